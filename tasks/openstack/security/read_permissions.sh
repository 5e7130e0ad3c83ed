# shellcheck shell=sh
# Arguments: pairs of a path and a group. Print USER:GROUP, the mode and the path, if both exist.
while [ $# -gt 0 ]; do
    if [ -e "$1" ] && getent group "$2" >/dev/null; then stat -L -c '%U:%G %a %n' -- "$1"; fi
    shift 2
done
