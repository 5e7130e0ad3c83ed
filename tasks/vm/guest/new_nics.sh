# shellcheck shell=sh
# Usage: ROOT STAMP FOLDER   ROOT is '' except in tests.
# Print `nic MAC DEVICE` for each NIC, then the lines that match NICs in the files of systemd-networkd. Print nothing for a VM
# without the stamp: cloud-init or the operator configures its network.
[ -e "$1/$2" ] || exit 0
for nic in "$1"/sys/class/net/*; do
    # A bridge or a VLAN has no device.
    [ ! -e "$nic/device" ] || echo "nic $(cat "$nic/address") ${nic##*/}"
done
grep -h -i -s -E '^((Permanent)?MACAddress|Name)=' "$1$3"/*.network || :
