# shellcheck shell=sh
# Wait until file $2 says that the logs after backup $3 arrive. If they do not, print the log of unit $1.
attempt=0
until { read -r label _ _ _ complete _ <"$2"; } 2>/dev/null && [ "$label" = "$3" ] && [ "$complete" != 0 ]; do
    attempt=$((attempt + 1))
    if [ "$attempt" -gt 120 ]; then journalctl -q -o cat -n 5 -u "$1" >&2; exit 1; fi
    sleep 1
done
