# shellcheck shell=sh
# Find the last commit in a backup's own binary logs, and the same commit in those of another member. For both, print a line with the
# log and the position after the commit. $1: folder, $2: the offset at which the backup ends, $3: its own logs, then the other logs.
export LC_ALL=C
cd -- "$1" || exit
start=$2 own=$3; shift 3
# Print the Xid and the end of each commit.
commits() {
    mariadb-binlog --no-defaults --start-position="$2" -- "$1" 2>/dev/null |
        sed -n 's/^#[0-9]\{6\} .* end_log_pos \([0-9]*\) .*	Xid = \([0-9]*\)$/\2 \1/p'
}
xid=
for name in $own; do
    last=$(commits "$name" "$start" | tail -n 1) start=4
    [ -z "$last" ] || xid=${last% *} line="$name ${last#* }"
done
[ -n "$xid" ] || exit 0
for name; do
    same=$(commits "$name" 4 | grep -m 1 "^$xid ") || continue
    printf '%s\n' "$line" "$name ${same#* }"
    break
done
