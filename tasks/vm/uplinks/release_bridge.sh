# shellcheck shell=sh
# Usage: NETWORK BRIDGE PORT...   Stop a network of libvirt, which deletes its bridge. Create a plain bridge with the same ports.
set -e
network=$1 bridge=$2
shift 2
virsh -q -c qemu:///system net-autostart --disable "$network"
virsh -q -c qemu:///system net-destroy "$network"
ip link add name "$bridge" up type bridge
for port; do
    [ ! -e "/sys/class/net/$port" ] || ip link set dev "$port" master "$bridge" up
done
