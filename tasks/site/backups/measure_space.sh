# shellcheck shell=sh disable=SC2034
# Set `free` and `reserve`, the bytes that must stay free, for the file system of the folder $1. Next to Ceph's monitor that is
# a tenth (FREE_PERCENT of Ceph), because the monitor stops at 5 %. A network share may not let root enter the folder.
measure_space() {
    sizes=$(stat -f -c '%a %b %S' -- "$1") && device=$(stat -L -c %d -- "$1") || return
    # shellcheck disable=SC2086 # three numbers
    set -- $sizes
    free=$(($1 * $3)) tenth=$(($2 * $3 / 10)) reserve=$((2 << 30))
    if [ "$device" = "$(stat -L -c %d /var/lib/ceph 2>/dev/null)" ] && [ "$tenth" -gt "$reserve" ]; then reserve=$tenth; fi
}
