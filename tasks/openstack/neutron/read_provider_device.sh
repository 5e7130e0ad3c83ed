# shellcheck shell=sh
# Print what is true of the device $1, which may connect the Open vSwitch bridge $2 to a provider network.
device=/sys/class/net/$1
[ -e "$device" ] || exit 0
echo "exists yes"
if [ -d "$device/bridge" ]; then
    echo "bridge yes"
    if [ -e "$device/brif/$2" ]; then echo "connected yes"; fi
    exit 0
fi
owner=$(ovs-vsctl --timeout=10 port-to-br "$1" 2>/dev/null)
if [ "$owner" = "$2" ]; then echo "connected yes"; fi
for upper in "$device"/upper_*; do
    if [ -e "$upper" ]; then exit 0; fi
done
if [ -z "$owner$(ip -o address show dev "$1" scope global)" ]; then echo "free yes"; fi
