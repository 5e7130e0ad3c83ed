# shellcheck shell=sh
# Print a line for each VM that is on: its kind and its name. A transient VM has no definition, so it cannot start again.
command -v virsh >/dev/null || exit 0
names=$(ask_libvirt list --name) || exit
echo "$names" | while read -r name; do
    [ -n "$name" ] || continue
    case $(ask_libvirt dumpxml "$name"; ask_libvirt dominfo "$name" | tr -s ' ') in
    *openstack.org/xmlns/libvirt/nova*) echo "instance $name" ;;
    *"Persistent: no"*) echo "transient $name" ;;
    *"State: paused"*) echo "paused $name" ;;
    *) echo "running $name" ;;
    esac
done
