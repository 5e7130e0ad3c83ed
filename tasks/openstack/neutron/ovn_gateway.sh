# shellcheck shell=sh
# Stop being a gateway of OVN ($1 is `lost`), or become one again (`back`). OVN itself watches only the tunnels, not the LAN.
# Neutron then moves the routers of this host to the other gateways. On its return it becomes their standby.
role=enable-chassis-as-gw
present=$(ovs-vsctl --timeout=5 --if-exists get Open_vSwitch . external_ids:ovn-cms-options) || exit
present=$(echo "$present" | tr -d '"')
case $1:,$present, in
    back:*,$role,*) exit 0 ;;
    back:*) wanted=${present:+$present,}$role ;;
    lost:*,$role,*) wanted=$(echo "$present" | tr , '\n' | grep -vxF "$role" | paste -s -d ,) ;;
    *) exit 0 ;;
esac
ovs-vsctl --timeout=5 --no-wait set Open_vSwitch . "external_ids:ovn-cms-options=\"$wanted\""
