# shellcheck shell=sh
# Prepare a container of the lab for instances. A real machine needs none of this.
set -eu
# The lab's image also has the packages of a controller, and the unit of nova-compute would start them.
systemctl mask --quiet keystone mariadb rabbitmq-server
# In a container, QEMU can use neither control groups nor its own namespaces.
printf '%s\n' 'security_driver = "none"' 'cgroup_controllers = [ ]' 'namespaces = [ ]' >>/etc/libvirt/qemu.conf
# Open vSwitch in userspace sometimes sets the NIC of an instance down. The kernel must not answer on the provider network's NIC.
cd /etc/systemd/network
printf '[Match]\nName=tap*\n[Link]\nActivationPolicy=always-up\n[Network]\nLinkLocalAddressing=no\n' >20-instances.network
printf '[Match]\nName=ex1 br-ex\n[Link]\nARP=no\n[Network]\nLinkLocalAddressing=no\n' >20-provider.network
networkctl reload
touch /root/prepared
