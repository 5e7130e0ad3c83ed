# shellcheck shell=sh
# Print disk, clock, durations in seconds and the drain flag of a member. Arguments: DATADIR UNIT DRAIN_FLAG BACKUP_UNIT
export LC_ALL=C
folder=$1
while [ -n "$folder" ] && [ ! -d "$folder" ]; do folder=${folder%/*}; done
stat -f -c 'blocks %b
available %a
inodes %c
free_inodes %d
block_size %S' -- "${folder:-/}"
date +'clock %s.%N'
read -r uptime _ </proc/uptime
begun=$(systemctl show -p InactiveExitTimestampMonotonic --value -- "$2" 2>/dev/null)
echo "unit_age $((${uptime%.*} - ${begun:-0} / 1000000))"
galera_processes | while read -r pid name; do
    case $name in wsrep_sst_*) age=$(ps -o etimes= -p "$pid" 2>/dev/null) || continue ;; *) continue ;; esac
    # For a process that has just started, ps of Debian 12 sometimes prints 4123168608.
    [ $((age)) -gt "${uptime%.*}" ] || echo $((age))
done | sort -n | sed 's/^/sst_age /'
begun=$(systemctl show -p InactiveExitTimestampMonotonic --value -- "$4" 2>/dev/null) # 0 unless a backup runs
[ "${begun:-0}" = 0 ] || echo "backup_age $((${uptime%.*} - begun / 1000000))"
if [ -e "$3" ]; then echo "drained $(($(date +%s) - $(stat -c %Y -- "$3")))"; fi
