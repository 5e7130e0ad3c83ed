# shellcheck shell=sh
# Print for each VM whether it belongs to Nova. Print nothing while nova-compute runs.
! systemctl is-active --quiet nova-compute || exit 0
vms=$(ask_libvirt list --all --uuid) || exit
for vm in $vms; do
    xml=$(ask_libvirt dumpxml "$vm") || exit
    case $xml in *openstack.org/xmlns/libvirt/nova*) echo nova ;; *) echo other ;; esac
done
