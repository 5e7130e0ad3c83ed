# shellcheck shell=sh
# Print `KIND NAME STATE` for each that is broken. Arguments: pairs of KIND (address, nic, chassis or folder) and NAME
while [ $# -gt 1 ]; do
    state=
    case $1 in
    address) [ -n "$(ip -o address show to "$2")" ] || state=missing ;;
    nic)
        if [ ! -e "/sys/class/net/$2" ]; then
            state=missing
        elif ! carrier=$(cat "/sys/class/net/$2/carrier" 2>/dev/null); then # it cannot be read while the NIC is down
            state=down
        elif [ "$carrier" = 0 ]; then
            state=unplugged
        fi
        ;;
    chassis) [ "$(ovn-appctl --timeout=3 --target="$2" connection-status 2>/dev/null)" != "not connected" ] || state=disconnected ;;
    # This also fails on a file system that an error has made read-only.
    folder) setpriv --reuid=swift --regid=swift --clear-groups test -w "$2/." 2>/dev/null || state=closed ;;
    esac
    [ -z "$state" ] || echo "$1 $2 $state"
    shift 2
done
