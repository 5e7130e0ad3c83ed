# shellcheck shell=sh
# Usage: [FOLDER]   Print `MAC DEVICE` for each NIC. Bridges and VLANs have the MAC address of their NIC, but no device.
for nic in "${1:-/sys/class/net}"/*; do
    [ ! -e "$nic/device" ] || echo "$(cat "$nic/address" 2>/dev/null) ${nic##*/}"
done
