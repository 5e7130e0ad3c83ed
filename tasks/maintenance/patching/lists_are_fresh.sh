# shellcheck shell=sh
# Print "fresh" if the package lists were refreshed in the last $1 minutes. If a repository has not changed, dnf only updates the time
# of the file `primary`, not of repomd.xml.
if [ -e /var/cache/apt/nornir-stack-unreachable ]; then : # a repository failed at the last refresh
elif command -v apt-get >/dev/null; then find /var/lib/apt/lists/partial -maxdepth 0 -mmin "-$1" -exec echo fresh ';' 2>/dev/null
else find /var/cache/dnf -name '*primary.xml*' -mmin "-$1" -exec echo fresh ';' -quit 2>/dev/null; fi
:
