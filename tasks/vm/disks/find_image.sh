# shellcheck shell=sh
# Usage: IMAGE TOOL...   Print `there IMAGE` if the image exists, and `missing TOOL` for each program or file that does not.
[ ! -e "$1" ] || echo "there $1"
shift
for each; do
    case $each in
        /*) [ -e "$each" ] ;;
        *) command -v "$each" >/dev/null ;;
    esac || echo "missing $each"
done
