# shellcheck shell=sh
# Print for each VM whether it belongs to Nova. Print nothing while nova-compute runs.
! systemctl is-active --quiet nova-compute || exit 0
for vm in $(virsh -c qemu:///system list --all --uuid); do
    xml=$(virsh -c qemu:///system dumpxml "$vm") || exit
    case $xml in *openstack.org/xmlns/libvirt/nova*) echo nova ;; *) echo other ;; esac
done
