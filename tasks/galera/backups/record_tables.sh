# shellcheck shell=sh disable=SC2154
# Record the rows of all tables, and the checksums of tables up to 64 MiB, at one position of the binary log. galera.test_restore
# compares them with the restored data. $1: folder for queries.sql and results.txt. The caller sets $run.
# Small tables are first. After half an hour the rest has only its queries: meanwhile the transfer is idle, and socat ends it after an hour.
record_tables() {
    mkdir -p -- "$1" || return
    mariadb --user=root --default-character-set=utf8mb4 -N -B --raw >"$1/queries.sql" 2>"$run/tables.log" <<'END' || return
SET max_statement_time = 1800;
SELECT CONCAT('SELECT ', QUOTE(name), ', COUNT(*) FROM ', name, ';', IF(size <= 67108864, CONCAT(' CHECKSUM TABLE ', name, ';'), ''))
FROM (
    SELECT CONCAT('`', REPLACE(table_schema, '`', '``'), '`.`', REPLACE(table_name, '`', '``'), '`') AS name, data_length AS size
    FROM information_schema.tables
    WHERE table_type = 'BASE TABLE' AND engine = 'InnoDB' AND table_schema NOT IN ('mysql', 'sys')
) AS tables ORDER BY size, name;
END
    # The server continues a query without its client, so it has a limit too.
    {
        echo "SET max_statement_time = 1800;"
        echo "START TRANSACTION WITH CONSISTENT SNAPSHOT; SHOW STATUS LIKE 'Binlog_snapshot_%';"
        cat -- "$1/queries.sql"
    } | timeout 1800 mariadb --user=root --default-character-set=utf8mb4 -N -B --unbuffered >"$1/results.txt" 2>>"$run/tables.log"
    case $? in
    0) ;;
    124) grep -q '^Binlog_snapshot_position' "$1/results.txt" ;;
    *) return 1 ;;
    esac
}
