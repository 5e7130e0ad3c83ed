# shellcheck shell=sh disable=SC2034,SC2154
# Start a private server on the prepared data, and copy a database into a new one of the cluster. $1: folder of this run, $2: staging
# folder, $3: database in the backup, $4: its only table to copy, or '', $5: new database, $6: its comment when it is complete,
# $7: the member with the least free disk space, $8: its MiB. Warnings go to the file warnings.txt in the staging folder.
run=$1 stage=$2 database=$3 table=$4 target=$5 comment=$6 fullest=$7 free=$8
export LC_ALL=C
umask 077
cd -- "$stage" && start_server || exit
# A client of the cluster. Global values would be the defaults of its session. With RSU, other members do not get new tables.
cluster() { mariadb --user=root --init-command='SET max_statement_time = 0, autocommit = 1, wsrep_OSU_method = TOI' "$@"; }
sql() { cluster -N -B -e "$1" 2>>"$run/sql.log"; }
# Print the names of the tables in the backup that match the condition $1.
names() {
    private --default-character-set=utf8mb4 -N -B --raw 2>>"$run/dump.log" <<END
SELECT table_name FROM information_schema.tables WHERE table_schema = '$database' AND '$table' IN ('', table_name) AND $1;
END
}
# Galera replicates only the rows of InnoDB. A table that InnoDB does not accept keeps its engine, and gets a warning.
convert_engines() {
    names "engine IN ('MyISAM', 'Aria')" >engines || return
    # shellcheck disable=SC2016
    sed 's/`/``/g; s/.*/ALTER TABLE `&` ENGINE = InnoDB, ROW_FORMAT = DYNAMIC;/' engines |
        private --default-character-set=utf8mb4 --force "$database" 2>/dev/null || :
}
# Each member writes the tables, and their rows again to its binary log. A tenth is reserve.
fits() {
    needed=$(private -N -B 2>"$run/size.log" <<END
SELECT CEIL(IFNULL(SUM(data_length + index_length), 0) * 2.2 / 1048576) FROM information_schema.tables
WHERE table_schema = '$database' AND '$table' IN ('', table_name);
END
    ) || return
    [ "$needed" -le "$free" ] && return
    echo "$fullest: only $free MiB are free, but the copy needs $needed MiB on each member. Delete files or extend the disk." \
        >"$run/size.log"
    return 1
}
# Triggers and routines can bring an ALTER DATABASE with the old name, which would change the present database. MariaDB 11.8 writes each
# table as one transaction unless --skip-no-autocommit is set (MDEV-32250). Galera refuses transactions above 2 GiB.
# mariadb-dump refuses --dump-history for tables whose history has transaction IDs instead of times.
load() {
    history=$(private -N -B 2>"$run/dump.log" <<END
SELECT '--dump-history' FROM information_schema.tables
WHERE table_schema = '$database' AND '$table' IN ('', table_name) AND table_type = 'SYSTEM VERSIONED' AND NOT EXISTS (
    SELECT 1 FROM information_schema.columns
    WHERE table_schema = '$database' AND '$table' IN ('', table_name) AND generation_expression = 'ROW START' AND data_type = 'bigint'
) LIMIT 1;
END
    ) || return
    names "table_type = 'VIEW' AND LENGTH('$table') = 0" >views || return
    set --
    while IFS= read -r name; do set -- "$@" "--ignore-table=$database.$name"; done <views
    { mariadb-dump "$@" --user=root --socket="$socket" --single-transaction --skip-add-locks --skip-disable-keys --skip-triggers \
        --skip-no-autocommit --max-allowed-packet=1G ${history:+"$history"} -- "$database" ${table:+"$table"} 2>"$run/dump.log" ||
        : >"$run/failed"; } |
        cluster --max-allowed-packet=1G "$target" 2>"$run/load.log" &&
        [ ! -e "$run/failed" ]
}
# The tables are useful without a routine or an event, so one that the cluster does not accept only gets a warning. The private server
# disables the events first, so that none ever runs in the copy. The cluster would drop one whose time has passed, unless it is preserved.
load_programs() {
    [ -z "$table" ] || return 0
    private --default-character-set=utf8mb4 -N -B >programs 2>"$run/dump.log" <<END || return
SET sql_mode = '';
UPDATE mysql.event SET status = 'DISABLED', on_completion = IF(IFNULL(execute_at, ends) < UTC_TIMESTAMP(), 'PRESERVE', on_completion)
WHERE db = '$database';
SELECT kind, CONCAT('\`', REPLACE(name, '\`', '\`\`'), '\`'), settings FROM (
    SELECT LOWER(routine_type) AS kind, routine_name AS name,
        CONCAT('sql_mode = ', QUOTE(sql_mode), ', collation_connection = ', collation_connection) AS settings
    FROM information_schema.routines WHERE routine_schema = '$database'
    UNION ALL
    SELECT 'event', event_name,
        CONCAT('sql_mode = ', QUOTE(sql_mode), ', collation_connection = ', collation_connection, ', time_zone = ', QUOTE(time_zone))
    FROM information_schema.events WHERE event_schema = '$database'
) AS programs ORDER BY kind, name;
END
    while IFS=$(printf '\t') read -r kind name settings; do
        load_program 2>error </dev/null || printf 'The %s %s was not copied: %s\n' "$kind" "$name" "$(grep -m 1 '^ERROR' error)"
    done <programs
}
# The statement of SHOW CREATE does not name the database.
load_program() {
    if [ "$kind" = event ]; then column=4; else column=3; fi
    original=$(private --default-character-set=utf8mb4 -N -B -e "SHOW CREATE $kind $(printf %b "$name")" "$database") || return
    printf 'SET %b;\nDELIMITER ;;end;;\n%b\n;;end;;\n' "$settings" "$(printf '%s\n' "$original" | cut -f "$column")" |
        cluster --default-character-set=utf8mb4 --comments "$target"
}
# Parameters and variables of routines get the collation of their database.
create_database() {
    collation=$(private -N -B -e 'SELECT @@collation_database' "$database" 2>"$run/dump.log") &&
        sql "CREATE DATABASE \`$target\` COLLATE $collation COMMENT 'unfinished restore'"
}
# A view fails if it uses a function or a table that was dropped. The tables are useful without it.
# The definer of a view has no rights in the new database, so the copy runs with those of its reader.
load_views() {
    set --
    while IFS= read -r name; do set -- "$@" "$name"; done <views
    [ "$#" != 0 ] || return 0
    mariadb-dump --user=root --socket="$socket" --force --skip-lock-tables -- "$database" "$@" 2>/dev/null |
        sed 's|^\(/\*!50013 DEFINER=.* SQL SECURITY \)DEFINER \*/$|\1INVOKER */|' | cluster --force "$target" 2>/dev/null
    mariadb --user=root --default-character-set=utf8mb4 -N -B --raw -e 'SHOW TABLES' "$target" >copied 2>>"$run/sql.log" || return
    grep -vxF -f copied views | sed 's/.*/The view & was not copied. It may use a function or a table that does not exist./'
}
# The original statement of a trigger may name the present database, so the copy gets a new beginning. The body is the original one,
# because information_schema drops its backslashes. Both come from the client with escapes, which printf reverts.
load_triggers() {
    private --default-character-set=utf8mb4 -N -B >triggers 2>"$run/dump.log" <<END || return
SET sql_mode = '';
SELECT name, CONCAT(
    'SET sql_mode = ', QUOTE(sql_mode), ', collation_connection = ', collation_connection, ';\nDELIMITER ;;end;;\n',
    'CREATE DEFINER = ', QUOTE(LEFT(definer, CHAR_LENGTH(definer) - CHAR_LENGTH(host) - 1)), IF(host = '', '', CONCAT('@', QUOTE(host))),
    ' TRIGGER ', name, ' ', action_timing, ' ', event_manipulation, ' ON \`', REPLACE(event_object_table, '\`', '\`\`'), '\` FOR EACH ROW'
) FROM (
    SELECT *, CONCAT('\`', REPLACE(trigger_name, '\`', '\`\`'), '\`') AS name, SUBSTRING_INDEX(definer, '@', -1) AS host
    FROM information_schema.triggers WHERE trigger_schema = '$database' AND '$table' IN ('', event_object_table)
) AS triggers ORDER BY action_order;
END
    while IFS=$(printf '\t') read -r name beginning; do
        original=$(private --default-character-set=utf8mb4 -N -B -e "SHOW CREATE TRIGGER $(printf %b "$name")" "$database") || return
        body=$(printf '%s\n' "$original" | cut -f 3 | sed -E 's/FOR(\s|\\[nt])+EACH(\s|\\[nt])+ROW/\n/I; s/.*\n//')
        printf '%b\n;;end;;\nDELIMITER ;\n' "$beginning$body"
    done <triggers >triggers.sql 2>"$run/dump.log"
    [ ! -s triggers.sql ] || cluster --default-character-set=utf8mb4 --comments "$target" <triggers.sql 2>"$run/load.log"
}
warn_of_engines() {
    names "engine <> 'InnoDB'" | sed 's/.*/Galera does not replicate the table &, because it does not use InnoDB. Read its rows on this member./'
}
# An interrupted run left a database with this comment. Any other database of this name stays, and CREATE fails.
state=$(sql "SELECT schema_comment FROM information_schema.schemata WHERE schema_name = '$target'")
[ "$state" != 'unfinished restore' ] || sql "DROP DATABASE \`$target\`"
convert_engines && fits && create_database && load && load_triggers &&
    { load_programs && load_views && warn_of_engines; } >warnings.txt &&
    sql "ALTER DATABASE \`$target\` COMMENT '$comment'" || : >"$run/failed"
stop_server
