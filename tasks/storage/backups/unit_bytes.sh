# shellcheck shell=sh
# Print the most bytes that a process of the program $2 has written in the service $1.
# The place of a unit in /sys/fs/cgroup differs between hosts, so this asks each process for its unit.
grep -l -s -e "/$1\.service\$" /proc/[0-9]*/cgroup | while read -r file; do
    process=${file%/cgroup}
    read -r program <"$process/comm" || continue
    [ "$program" != "$2" ] || sed -n 's/^wchar: //p' "$process/io"
done | sort -n | tail -n 1
