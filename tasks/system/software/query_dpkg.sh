# shellcheck shell=sh
# Print the state and version of these packages.
# A library (`Multi-Arch: same`) of another architecture is a separate package. apt reads a plain name as the host's own.
# dpkg-query ends with 1 for a package that it does not know, and with 2 if it cannot read its database.
known=$(dpkg-query -W -f '${db:Status-Abbrev}\t${Package}\t${Version}\t${Multi-Arch}\t${Architecture}\n' "$@") || [ $? = 1 ] || exit
printf '%s' "$known" | awk -F '\t' -v OFS='\t' -v own="$(dpkg --print-architecture)" '$4 != "same" || $5 == own { print $1, $2, $3 }'
if [ -d /var/lib/nornir-stack/no-start ]; then echo unfinished; fi
