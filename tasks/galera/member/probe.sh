# shellcheck shell=sh disable=SC2154  # find_server_files sets $tablespace, $state_folder and $binlog_index
# Print all that a member's host shows without SQL. This changes nothing. It needs coreutils, util-linux, systemctl and ss.
# Arguments: DATADIR UNIT BOOTSTRAP_UNIT MOUNT_POINT PEERS GROUPS (BOOTSTRAP_UNIT, MOUNT_POINT and PEERS can be empty)
# PEERS: other servers to connect to, such as "10.0.0.2/4567 10.0.0.2/3306". This needs bash.
export LC_ALL=C
datadir=$(readlink -m -- "$1") unit=$2 bootstrap_unit=$3 mount_point=$4 peers=$5 groups=$6

# Whether people have tables in a data directory. A folder with a file ibdata1 is another data directory.
has_tables() {
    (cd -- "$1" && find . -mindepth 2 -maxdepth 2 \( -name '*.frm' -o -name '*.ibd' \) ! -path './mysql/*' ! -path './sys/*' \
        ! -path './performance_schema/*' ! -name mysql.ibd -print -quit | grep -q .)
}

# Whether a data directory has a cluster UUID. That says nothing about one of MySQL 8, which has mysql.ibd: Percona's package starts a
# cluster of one there during its installation.
is_of_a_member() {
    [ ! -e "$1/mysql.ibd" ] && grep -qs '^uuid:[ 0-9a-f-]*[1-9a-f]' "$1/grastate.dat"
}

# Each systemctl takes as long as several other programs, so server_options reuses both outputs.
units=$(systemctl show -p Id,LoadState,ActiveState,SubState,MainPID,ExecMainStartTimestampMonotonic \
    -p Environment,EnvironmentFiles,ExecStart "$unit" ${bootstrap_unit:+"$bootstrap_unit"} 2>/dev/null)
environment=$(systemctl show-environment 2>/dev/null)
# shellcheck disable=SC2034  # for server_options
unit_properties=${units%%"

"*}
printf '%s\n\n' "$units" | while IFS= read -r line; do
    case $line in Environment=*|EnvironmentFiles=*|ExecStart=*) ;; *) printf '%s\n' "$line" ;; esac
done
printf '%s\n' "$environment" | while IFS= read -r line; do
    case $line in _WSREP_NEW_CLUSTER=*) echo "environment $line" ;; esac
done

processes=$(galera_processes)
[ -z "$processes" ] || echo "$processes" | while read -r pid name; do
    echo "process $pid $name"
    case $name in
    mariadbd|mysqld) printf 'argv '; tr '\000\n' '\t ' 2>/dev/null <"/proc/$pid/cmdline"; echo ;;
    esac
done

# Not /proc/net/tcp: for each read of that file the kernel walks the connections of the whole machine.
listeners=$(ss -H -l -t -n 'sport = :3306 or sport = :4444 or sport = :4567 or sport = :4568' 2>/dev/null)
[ -z "$listeners" ] || echo "$listeners" | while read -r _ _ _ address _; do echo "port ${address##*:}"; done
case $listeners in
*:4444\ *) ss -H -l -t -n -p 'sport = :4444' 2>/dev/null | while IFS= read -r line; do echo "holder $line"; done ;;
esac

# A server in a container, or any other program, that uses the ports of this host's own server.
case $processes in
*mariadbd*|*mysqld*|*garbd*) ;;
*) case $listeners in
    *:3306\ *|*:4567\ *)
        ss -H -l -t -n -p 'sport = :3306 or sport = :4567' 2>/dev/null | while IFS= read -r line; do echo "occupant $line"; done ;;
    esac ;;
esac

if [ -n "$peers" ]; then
    command -v bash >/dev/null || { echo "bash is not installed, so this host cannot ask other members" >&2; exit 69; }
    for peer in $peers; do
        # shellcheck disable=SC2016  # the inner shell expands $0
        timeout 3 bash -c ': <"/dev/tcp/$0"' "$peer" 2>/dev/null && echo "answer $peer" &
    done
    wait
fi

case $processes in *mariadbd*|*mysqld*|*wsrep_sst_*|*garbd*) version=running ;; *) version= ;; esac
for program in /usr/sbin/mariadbd /usr/sbin/mysqld /usr/libexec/mariadbd /usr/libexec/mysqld; do
    [ -x "$program" ] || continue
    echo "binary $program"
    [ -z "$version" ] || continue
    version=$("$program" --no-defaults --version 2>/dev/null) && echo "program ${version##*Ver }"
    version=printed
done

[ -n "$mount_point" ] || mount_point=$(find_data_mount "$datadir" "$unit")
if [ -n "$mount_point" ]; then
    echo "data_mount $mount_point"
    if mountpoint -q -- "$mount_point"; then echo "mounted yes"; else echo "mounted no"; fi
fi
folder=$datadir
while [ -n "$folder" ] && [ ! -d "$folder" ]; do folder=${folder%/*}; done
stat -f -c 'free %a %S' -- "${folder:-/}"
options=$(server_options "$unit" "$groups")
[ -z "$options" ] || printf '%s\n' "$options" | sed 's/^/option /'
find_server_files "$datadir" "$options"
# A tablespace in another folder remains when the data directory is emptied.
has_data=
if [ -e "$tablespace" ] && { [ "${tablespace%/*}" = "$datadir" ] || [ -d "$datadir/mysql" ]; }; then
    has_data=yes
    echo "data ${tablespace##*/}"
fi
[ ! -e "$datadir/sst_in_progress" ] || echo "marker sst_in_progress"
# Each start writes the index of the binary logs. Only a server with Galera writes the state file afterwards.
for file in "$datadir"/*.index "$binlog_index"; do
    # shellcheck disable=SC3013  # dash, bash and POSIX.1-2024 have -nt
    if [ -f "$state_folder/grastate.dat" ] && [ "$file" -nt "$state_folder/grastate.dat" ]; then echo "ran_without_galera yes"; fi
done
[ ! -e "$datadir/restore_in_progress" ] || echo "restoring yes"
[ ! -e /var/lib/nornir-stack/galera-restoring ] || echo "unfinished_restore yes"
[ ! -e /run/galera-health.drained ] || echo "drained yes"
for file in /run/mariadb-wsrep-new-cluster* /run/mysqld/wsrep-new-cluster* /run/mariadb/wsrep-new-cluster* \
    /var/lib/mysql/wsrep-new-cluster* "$datadir"/wsrep-new-cluster* /etc/nornir-stack/galera/wsrep-new-cluster
do
    [ ! -f "$file" ] || echo "leftover $file"
done

# Databases are folders. The empty database 'test', which old installations create, does not count.
for folder in "$datadir"/*/; do
    [ -d "$folder" ] || continue
    folder=${folder%/} file=
    case $folder in *[[:cntrl:]]*) folder=$datadir/strange-name ;; esac
    [ "${folder##*/}" != test ] || for file in "$folder"/*; do [ "${file##*/}" = db.opt ] || break; done
    case $file in "$folder/*"|*/db.opt) continue ;; esac
    echo "database ${folder##*/}"
done

# Without data in DATADIR, look for data where the server or the packages put them: of a cluster member, or tables of people in their
# databases. Skip this if DATADIR is empty because its data were archived.
if [ -z "$has_data" ] && ! ls -d -- "$datadir".given-up-* >/dev/null 2>&1; then
    # Do not ask `mariadbd --verbose --help` for the folder: it writes to the data directory.
    {
        echo /var/lib/mysql
        printf '%s\n' "$options" | sed -n 's/^--datadir=//p; s/^--loose[-_]datadir=//p'
    } | while IFS= read -r folder; do
        folder=${folder%/}
        if [ "$(readlink -m -- "$folder")" != "$datadir" ] && { [ -e "$folder/ibdata1" ] || [ -d "$folder/mysql" ]; } && {
            is_of_a_member "$folder" || has_tables "$folder"
        }; then
            echo "elsewhere $folder"
        fi
    done
fi

set --
for file in "$state_folder/grastate.dat" "$state_folder/gvwstate.dat" "$datadir/mysqld-auto.cnf" \
    /var/lib/nornir-stack/galera-given-up.json
do
    [ ! -f "$file" ] || set -- "$@" "$file"
done
echo files
if [ $# -gt 0 ]; then
    stat -L -c '%s %Y %n' -- "$@" 2>/dev/null
    echo contents
    tail -q -v -c +1 -- "$@" 2>/dev/null
fi
echo
echo "end of probe"
