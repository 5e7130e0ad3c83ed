# shellcheck shell=sh
# Print the state and version of these packages.
# A library (`Multi-Arch: same`) of another architecture is a separate package. apt reads a plain name as the host's own.
dpkg-query -W -f '${db:Status-Abbrev}\t${Package}\t${Version}\t${Multi-Arch}\t${Architecture}\n' "$@" 2>/dev/null |
    awk -F '\t' -v OFS='\t' -v own="$(dpkg --print-architecture)" '$4 != "same" || $5 == own { print $1, $2, $3 }'
if [ -d /var/lib/nornir-stack/no-start ]; then echo unfinished; fi
