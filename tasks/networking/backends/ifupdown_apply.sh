# shellcheck shell=sh
# Bring up the links $@ from the new files. ifup fails on an address that exists, and ifdown would delete an Open vSwitch
# bridge with its ports: so remove the addresses only. Stop a former DHCP client, or its next renewal restores its address.
# This follows ifupdown_bring_up.sh.
for link; do
    for pid_file in "/run/dhclient.$link.pid" "/run/dhclient6.$link.pid"; do
        if [ -s "$pid_file" ]; then kill "$(cat "$pid_file")" 2>/dev/null; rm -f "$pid_file"; fi
    done
    if [ -e "/sys/class/net/$link" ]; then ip address flush dev "$link" scope global; fi
    bring_up "$link" || exit
done
