# shellcheck shell=sh
# Print the program that manages the firewall of this machine, or nothing. The other two run next to nftables.service.
if grep -qsx ENABLED=yes /etc/ufw/ufw.conf; then echo ufw
elif systemctl -q is-active firewalld 2>/dev/null; then echo firewalld
elif systemctl -q is-active nftables 2>/dev/null; then echo nftables
fi
