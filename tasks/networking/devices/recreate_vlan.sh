# shellcheck shell=sh
# Create VLAN $1 again, on parent $2 with ID $3.
# If the parent does not exist yet, the network manager creates the VLAN with it.
ip link delete dev "$1" 2>/dev/null
[ ! -e "/sys/class/net/$2" ] || ip link add link "$2" name "$1" type vlan id "$3"
