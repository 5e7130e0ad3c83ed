# shellcheck shell=sh
# Create the WireGuard device, and send the tunnels to the peers in a file through it. Arguments: DEVICE TABLE -4|-6 PORT FILE
# Only the packets of the tunnels use the table, so the hosts need no further addresses, and other connections stay as they are.
set -eu
device=$1 table=$2 family=$3 port=$4 peers=
[ ! -e "$5" ] || peers=$(cat "$5")

# These routes outlive the device, so nothing is sent in clear text without it. They come last, or they would cost packets.
# systemd-networkd would remove routes and rules of any other protocol than `kernel`.
refuse_clear_text() {
    for peer in $peers; do
        ip "$family" route replace unreachable "$peer" table "$table" metric 2 protocol kernel
    done
}
trap refuse_clear_text EXIT
trap 'exit 1' TERM

# The rule for the source port is for a strict rp_filter, which looks for the way back of a packet that arrives.
# It would not look at the ports if the rules had `iif lo`.
for end in dport sport; do
    ip "$family" rule show table "$table" | grep -q " $end $port " ||
        ip "$family" rule add priority "$table" ipproto udp "$end" "$port" table "$table" protocol kernel
done

[ -d "/sys/class/net/$device" ] || ip link add "$device" type wireguard
wg syncconf "$device" "/etc/wireguard/$device.conf"
# Without any address, even a loose rp_filter would drop the packets of a peer that has its routes before this host.
ip address replace 169.254.61.81/32 scope link dev "$device"
# Instances keep the MTU of their networks. The NIC splits a packet that no longer fits.
ip link set "$device" mtu 16384 up
for peer in $peers; do
    ip "$family" route replace "$peer" dev "$device" table "$table" metric 1 protocol kernel
done

ip "$family" route show table "$table" type unreachable 2>/dev/null | while read -r _ old _; do
    if ! echo "$peers" | grep -qxF "$old"; then ip "$family" route flush table "$table" exact "$old"; fi
done
