# shellcheck shell=sh
# Print the start time of a server, newer configuration files, and running backups. $1: unit, $2: drain flag, then the paths of the
# configuration. systemd has the start time by the monotonic clock, as /proc/uptime does. Files have the wall clock.
export LC_ALL=C
unit=$1 flag=$2; shift 2
now=$(date +%s)
read -r up _ </proc/uptime
start=$(systemctl show -p ExecMainStartTimestampMonotonic --value "$unit")
pid=$(systemctl show -p MainPID --value "$unit")
echo "started $(( now - ${up%.*} + ${start:-0} / 1000000 ))"
exe=$(readlink "/proc/$pid/exe" 2>/dev/null)
case $exe in *' (deleted)') echo "replaced $exe";; esac
[ ! -e "$flag" ] || echo drained
# Only files with a group of the server count. Clients and tools read the others.
find -L "$@" -type f -name '*.cnf' -exec grep -lE '^[[:space:]]*\[(mysqld|mariadbd?|server|galera)(-[0-9.]+)?\]' {} + 2>/dev/null |
    while IFS= read -r path; do stat -L -c 'config %Y %n' -- "$path"; done
:
