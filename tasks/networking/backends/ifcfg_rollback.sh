# shellcheck shell=sh
# The rollback restores the kernel's state. Only deleted devices and DHCP clients of the links $@ need ifup.
# This follows ifup_scope.sh.
for link; do
    end_ifup "$link"
    if ! [ -e "/sys/class/net/$link" ] || grep -Eqs "^BOOTPROTO=[\"']?dhcp" "/etc/sysconfig/network-scripts/ifcfg-$link"; then
        run_ifup "$link"
    fi
done
:
