# shellcheck shell=sh
# Set kernel parameters. The arguments are pairs of a path below /proc/sys and a value.
while [ $# -gt 0 ]; do
    [ -w "/proc/sys/$1" ] || { printf '%s is read-only. For a container, set it on its host.\n' "$1" >&2; exit 1; }
    printf '%s\n' "$2" >"/proc/sys/$1" || { printf 'the kernel did not accept %s = %s. Correct the value.\n' "$1" "$2" >&2; exit 1; }
    shift 2
done
