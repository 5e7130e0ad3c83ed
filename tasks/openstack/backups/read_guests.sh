# shellcheck shell=sh
# Print the name of this hypervisor, and all its VMs with their states, as one XML document. This follows ask_libvirt.sh.
if ! command -v libvirtd >/dev/null && ! command -v virsh >/dev/null; then
    echo "<node/>"
    exit 0
fi
if ! name=$(ask_libvirt hostname); then
    echo "libvirt does not answer, so the guests are unknown. Start it with 'systemctl start libvirtd', and run site.restore again." >&2
    exit 1
fi
vms=$(ask_libvirt list --all --uuid) || exit
saved=$(ask_libvirt list --all --uuid --with-managed-save) || exit
echo "<node name='$name'>"
for vm in $vms; do
    state=$(ask_libvirt domstate --reason "$vm") || exit
    case $saved in *"$vm"*) state=saved ;; esac
    echo "<vm state='$state'>"
    definition=$(ask_libvirt dumpxml "$vm") || exit
    printf '%s\n' "$definition"
    # A rescued guest is defined without its volumes. Nova keeps the definition to which it returns.
    case $definition in *"${vm}_disk.rescue"*) cat "/var/lib/nova/instances/$vm/unrescue.xml" || exit ;; esac
    echo "</vm>"
done
echo "</node>"
