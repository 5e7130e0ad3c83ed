# shellcheck shell=sh disable=SC2034
# Start a private server on the prepared data, and replay the transactions that the file replay.txt names.
# Each line of it has a log, its index, and the first and last line in the index. reached.txt gets the time of the last transaction.
# $1: folder of this run, $2: staging folder, $3: the folder of a backup whose recorded queries are repeated afterwards, or ''.
run=$1 stage=$2 record=$3
export LC_ALL=C TZ=UTC0
umask 077
cd -- "$stage/from" && start_server || exit
print_transactions() {
    while read -r log table first last; do
        start=$(sed -n "$first{s/ .*//p;q}" "$table") stop=$(sed -n "$((last + 1)){s/ .*//;p;q}" "$table")
        mariadb-binlog --no-defaults --start-position="${start:?}" --stop-position="${stop:?}" --verify-binlog-checksum -- "$log" || return
        sed -n "$last{s/.* //p;q}" "$table" >"$stage/reached.txt"
    done <"$stage/replay.txt"
    : >"$run/printed"
}
print_transactions 2>"$run/logs.log" | private --binary-mode --max-allowed-packet=1G 2>"$run/replay.log" && [ -e "$run/printed" ] ||
    : >"$run/failed"
[ -z "$record" ] || private --default-character-set=utf8mb4 --force -N -B <"$record/tables/queries.sql" >"$stage/found.txt" 2>"$run/tables.log"
# All members get a copy of this data, so an enabled event would run on each. The restore enables it on one.
private -N -B >>"$stage/events.txt" 2>"$run/events.log" <<'END' || : >"$run/failed"
SELECT CONCAT(HEX(db), '.', HEX(name)) FROM mysql.event WHERE status = 'ENABLED';
UPDATE mysql.event SET status = 'SLAVESIDE_DISABLED' WHERE status = 'ENABLED';
END
stop_server
