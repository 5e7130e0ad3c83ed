# shellcheck shell=sh
# Stream a backup and its binary logs into the command after the first four arguments.
# $1: folder of this run, $2: LSN of the base for an increment, $3: first binary log, $4: `yes` to leave flow control.
# A pipe in sh returns the exit code of its last command. Earlier failures create the file `failed`.
run=$1 lsn=$2 first=$3 desync=$4; shift 4
export LC_ALL=C TZ=UTC0
umask 077
sql() { mariadb --user=root -N -B -e "$1" 2>>"$run/sql.log"; }
# The record of the tables and the binary logs follow the data in the same stream. The logs are links, because the stream tool keeps
# the names of its arguments.
logs() {
    [ -n "$1" ] || return 0
    mkdir -p "$run/links/binlogs.d" && cd "$run/links" || return
    # All members log this commit with the same number, so a restore can continue here with the logs of another one.
    timeout 60 mariadb --user=root 2>>"$run/sql.log" \
        -e "INSERT INTO nornir_stack.heartbeat VALUES ('backup', 1) ON DUPLICATE KEY UPDATE beats = beats + 1"
    tables=
    if record_tables tables.d; then tables='tables.d/queries.sql tables.d/results.txt'; fi
    sql 'FLUSH LOCAL BINARY LOGS' || return
    all=$(sql 'SHOW BINARY LOGS' | cut -f 1) && base=$(sql 'SELECT @@log_bin_basename') || return
    last=${all##*
}
    copy=
    for name in $all; do
        [ "$name" != "${first:-$1}" ] || copy=yes
        [ -z "$copy" ] || [ "$name" = "$last" ] || ln -s -- "${base%/*}/$name" "binlogs.d/$name" || return
    done
    # shellcheck disable=SC2086 # two names, or none
    mbstream -c binlogs.d/* $tables 2>>"$run/logs.log"
}
produce() {
    start=$(sql 'SHOW MASTER STATUS') || return
    mariadb-backup --backup --user=root --stream=mbstream --galera-info --target-dir="$run/tmp" \
        ${lsn:+"--incremental-lsn=$lsn"} 2>"$run/backup.log" || return
    logs "$(printf '%s' "$start" | cut -f 1)"
}
# In this mode, a schema change during the backup blocks the backup and the member for ever (measured, MariaDB 10.11).
case $(sql "SHOW GLOBAL VARIABLES LIKE 'wsrep_mode'") in *BF_ABORT_MARIABACKUP*)
    echo "wsrep_mode has BF_ABORT_MARIABACKUP, so a schema change could block this member. Remove this value." >"$run/mode.log"
    exit 1
esac
if [ -n "$desync" ]; then sql 'SET GLOBAL wsrep_desync = ON' || exit; fi
{ produce || : >"$run/failed"; } | "$@" 2>"$run/way.log" || : >"$run/failed"
[ ! -e "$run/failed" ]
