# shellcheck shell=sh
# Usage: BRIDGE DEVICE...   Attach devices to a bridge. Skip devices that no longer exist.
bridge=$1; shift
for device; do
    [ ! -e "/sys/class/net/$device" ] || ip link set dev "$device" master "$bridge" up || exit
done
