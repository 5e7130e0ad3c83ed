# shellcheck shell=sh
# Print the most bytes that a process of the program $2 has written in the unit $1.
group=$(systemctl show --property=ControlGroup --value -- "$1")
[ -n "$group" ] || exit
while read -r pid; do
    read -r program <"/proc/$pid/comm" || continue
    [ "$program" != "$2" ] || sed -n 's/^wchar: //p' "/proc/$pid/io"
done <"/sys/fs/cgroup$group/cgroup.procs" | sort -n | tail -n 1
