# shellcheck shell=sh
# Prepare a container of the lab for instances. A real machine needs none of this.
set -eu
# The lab's image also has the packages of a controller, and the unit of nova-compute would start them.
systemctl mask --quiet keystone mariadb rabbitmq-server
# In a container, QEMU can use neither control groups nor its own namespaces.
printf '%s\n' 'security_driver = "none"' 'cgroup_controllers = [ ]' 'namespaces = [ ]' >>/etc/libvirt/qemu.conf
# A reboot gives an instance a new NIC with the old name, but Open vSwitch in userspace keeps its socket on the old one.
# An unknown type makes it close that socket. After a stop it would be too early, because libvirt creates the NIC again to delete it.
mkdir -p /etc/libvirt/hooks
cat >/etc/libvirt/hooks/qemu <<'END'
#!/bin/sh
[ "$2" = prepare ] || exit 0
for nic in $(sed -n "s/.*<target dev='\(tap[^']*\)'.*/\1/p"); do
    for type in closed '""'; do ovs-vsctl --timeout=10 --if-exists set interface "$nic" type=$type; done
done
END
chmod +x /etc/libvirt/hooks/qemu
# Open vSwitch in userspace sometimes sets the NIC of an instance down. The kernel must not answer on the provider network's NIC.
cd /etc/systemd/network
printf '[Match]\nName=tap*\n[Link]\nActivationPolicy=always-up\n[Network]\nLinkLocalAddressing=no\n' >20-instances.network
printf '[Match]\nName=ex1 br-ex\n[Link]\nARP=no\n[Network]\nLinkLocalAddressing=no\n' >20-provider.network
networkctl reload
touch /root/prepared
