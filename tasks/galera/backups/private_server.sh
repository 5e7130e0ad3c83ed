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
    until timeout 60 mariadb-admin --no-defaults --user=root --socket="$socket" ping >/dev/null 2>&1; do
        try=$((try + 1))
        if ! kill -0 "$pid" 2>/dev/null || [ "$try" -ge 3000 ]; then
            tail -n 8 "$data/private.err" >"$run/server.log"
            return 1
        fi
        sleep 0.2
    done
    private -e 'DO 1' 2>"$run/login.log" && return
    echo "root cannot log in by the socket to the restored data, so no command could use them." >>"$run/login.log"
    stop_server
    return 1
}
private() { mariadb --user=root --socket="$socket" "$@"; }
# Fail if this or an earlier step failed. A signal needs no login. The server has ten minutes to write its pages.
stop_server() {
    server_pid=$(cat -- "$data/private.pid") && kill "$server_pid" || : >"$run/failed"
    try=0
    while [ -e "$data/private.pid" ] && kill -0 "$server_pid" 2>/dev/null; do
        try=$((try + 1))
        [ "$try" -lt 6000 ] || kill -KILL "$server_pid"
        sleep 0.1
    done
    [ -n "$server_pid" ] && wait "$pid" || : >"$run/failed"
    rm -f -- "$data/private.err" "$data/private.pid" "$socket"
    [ ! -e "$run/failed" ]
}
