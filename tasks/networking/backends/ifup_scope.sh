# shellcheck shell=sh
# A change and its rollback run in units, whose end would also end the DHCP client that ifup has left behind. The host would then
# lose its address with the lease. So each ifup runs in a separate scope, which lasts as long as that client.

# end_ifup LINK: end our last ifup of the link, and what it has left behind.
end_ifup() { systemctl stop "nornir-stack-ifup-$1.scope" 2>/dev/null; }

# run_ifup LINK OPTION...
run_ifup() {
    ifup_link=$1
    shift
    end_ifup "$ifup_link"
    systemd-run --quiet --collect --scope --unit="nornir-stack-ifup-$ifup_link.scope" ifup "$@" "$ifup_link"
}
