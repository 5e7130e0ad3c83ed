# shellcheck shell=sh
# This follows ifup_scope.sh.

# bring_up LINK: apply the stanzas of a link. If a bond exists already, the hook of ifenslave would leave its ports down.
bring_up() {
    if [ -e "/sys/class/net/$1/bonding" ] && ifquery "$1" | grep -Eq '^(bond[-_])?slaves:'; then
        run_ifup "$1" --force --no-scripts
    else
        run_ifup "$1" --force
    fi
}

# stop_dhcp LINK: end the DHCP client that ifup has started. That is dhcpcd on a new Debian 13, and dhclient before.
stop_dhcp() {
    for pid_file in "/run/dhclient.$1.pid" "/run/dhclient6.$1.pid"; do
        if [ -s "$pid_file" ]; then kill "$(cat "$pid_file")" 2>/dev/null; rm -f "$pid_file"; fi
    done
    if [ -s "/run/dhcpcd/$1.pid" ]; then dhcpcd --exit "$1"; fi
}
