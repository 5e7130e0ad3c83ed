# shellcheck shell=sh
# Wait until a process listens on port $1, at most $2 tenths of a second. Else print the end of the logs in directory $3.
attempt=0
until [ "$(ss -H -l -t -n "sport = :$1")" ]; do
    attempt=$((attempt + 1))
    [ "$attempt" -lt "$2" ] || { tail -q -n 5 "$3"/*.log >&2; exit 1; }
    sleep 0.1
done
