# shellcheck shell=sh disable=SC2154
# Start and stop a private server on the prepared data. It has a socket in its folder, but no network, no Galera and no binary log.
# The caller sets $run, the folder of this run, and $stage, the staging folder.
# mariadb-admin and mariadb-binlog read no option files: they reject options under [client] that only `mariadb` accepts (MySQL bug 68313).
# The option files may name other folders, which belong to the running server. So may DATA DIRECTORY in a binary log, which
# --skip-symbolic-links switches off.
start_server() {
    data=$stage/data socket=$stage/data/private.sock
    chmod 0711 -- "$stage" && chown -R mysql:mysql -- "$data" && chmod 0750 -- "$data" || return
    server=$(command -v mariadbd || command -v mysqld) || return
    runuser -u mysql -- "$server" --datadir="$data" --wsrep-on=OFF --wsrep-provider=none --skip-networking --socket="$socket" \
        --innodb-data-home-dir="$data" --innodb-log-group-home-dir="$data" --innodb-undo-directory="$data" --aria-log-dir-path="$data" \
        --pid-file="$data/private.pid" --skip-log-bin --event-scheduler=OFF --skip-slave-start --innodb-buffer-pool-size=128M \
        --max-allowed-packet=1G --max-statement-time=0 --skip-symbolic-links --log-error="$data/private.err" >/dev/null 2>&1 &
    pid=$!
    try=0
    until mariadb-admin --no-defaults --user=root --socket="$socket" ping >/dev/null 2>&1; do
        try=$((try + 1))
        if ! kill -0 "$pid" 2>/dev/null || [ "$try" -ge 3000 ]; then
            tail -n 8 "$data/private.err" >"$run/server.log"
            return 1
        fi
        sleep 0.2
    done
}
# Apply binary logs. $1: offset in the first log, $2: option with the end or '', then the logs.
replay() {
    first=$1 end=$2; shift 2
    {
        mariadb-binlog --no-defaults --start-position="$first" ${end:+"$end"} --verify-binlog-checksum -- "$@" 2>"$run/logs.log" ||
            : >"$run/failed"
    } |
        mariadb --user=root --socket="$socket" --binary-mode --max-allowed-packet=1G 2>"$run/replay.log" || : >"$run/failed"
}
# Fail if this or an earlier step failed.
stop_server() {
    mariadb --user=root --socket="$socket" -e SHUTDOWN 2>"$run/down.log" || : >"$run/failed"
    wait "$pid" || : >"$run/failed"
    rm -f -- "$data/private.err" "$data/private.pid" "$socket"
    [ ! -e "$run/failed" ]
}
