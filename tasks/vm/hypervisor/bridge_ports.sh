# shellcheck shell=sh
# Print `port DEVICE BRIDGE` for each port of a bridge, and `management DEVICE` for each interface that carries the operator's
# SSH connection, with the interfaces below it. Print `ovs BRIDGE` for each bridge of Open vSwitch.
if command -v ovs-vsctl >/dev/null; then ovs-vsctl --timeout=5 list-br 2>/dev/null | sed 's/^/ovs /'; fi
for port in /sys/class/net/*/brport/bridge; do
    bridge=$(readlink "$port") || continue # no port, or the interface of a VM that stopped just now
    device=${port#/sys/class/net/}
    echo "port ${device%%/*} ${bridge##*/}"
done
print_with_lower() {
    echo "management $1"
    for below in "/sys/class/net/$1"/lower_*; do [ ! -e "$below" ] || print_with_lower "${below##*/lower_}"; done
}
# sudo removes SSH_CONNECTION from the environment. A parent process still has it.
pid=$$ client=
while [ -z "$client" ] && [ "${pid:-0}" -gt 1 ]; do
    client=$(tr '\0' '\n' <"/proc/$pid/environ" 2>/dev/null | sed -n 's/^SSH_CONNECTION=\([^ ]*\).*/\1/p')
    pid=$(sed -n 's/^PPid:[[:space:]]*//p' "/proc/$pid/status" 2>/dev/null)
done
case $client in
    '') ;;
    *%*) print_with_lower "${client#*%}" ;;
    *) for device in $(ip -o route get "$client" | sed -n 's/.* dev \([^ ]*\).*/\1/p'); do print_with_lower "$device"; done ;;
esac
