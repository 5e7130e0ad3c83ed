# shellcheck shell=sh
# The rollback restores the kernel's state. Only deleted devices and DHCP clients of the links $@ need ifup.
# This follows ifupdown_bring_up.sh.
for link; do
    end_ifup "$link"
    if ! [ -e "/sys/class/net/$link" ] ||
        grep -Eqs "^[[:space:]]*iface[[:space:]]+${link}[[:space:]]+inet6?[[:space:]]+dhcp" \
            /etc/network/interfaces /etc/network/interfaces.d/*; then
        bring_up "$link"
    fi
done
:
