# shellcheck shell=sh
# Print the services and the rules that filter incoming packets.
PATH=$PATH:/usr/sbin:/sbin
section() { printf '\n@@%s\n' "$1"; }
# save PROGRAM: print its table `filter`, or fail. A kernel without the module or without IPv6 has no rules.
save() {
    command -v "$1" >/dev/null || return 0
    { error=$(LC_ALL=C "$1" -t filter 2>&1 >&3); } 3>&1 && return
    case $error in *'need to insmod'* | *'not supported'*) return 0 ;; esac
    echo "$1 cannot list the rules: $error" >&2
    exit 1
}
section units
# systemd searches its folders for each unit that it has not loaded. So ask only for those whose program exists.
set --
for pair in firewall-cmd:firewalld nft:nftables iptables:iptables ip6tables:ip6tables netfilter-persistent:netfilter-persistent; do
    if command -v "${pair%:*}" >/dev/null; then set -- "$@" "${pair#*:}.service"; fi
done
[ $# = 0 ] || systemctl show -p Id -p ActiveState -p UnitFileState -p ExecStart "$@" 2>/dev/null
if command -v firewall-cmd >/dev/null && systemctl is-active -q firewalld 2>/dev/null; then
    if command -v nft >/dev/null; then section others; nft -j list ruleset || exit 1; fi
    section policy
    exit 0
fi
if command -v nft >/dev/null; then section nft; nft -j list ruleset || exit 1; fi
if command -v iptables >/dev/null; then
    section backend; iptables -V
    section v4; save iptables-save
    section v6; save ip6tables-save
    # The kernel also applies the tables of iptables-legacy. Its programs would create a table that does not exist.
    if iptables -V | grep -q nf_tables; then
        if grep -qsx filter /proc/net/ip_tables_names; then section legacy4; save iptables-legacy-save; fi
        if grep -qsx filter /proc/net/ip6_tables_names; then section legacy6; save ip6tables-legacy-save; fi
    fi
    if iptables-save -t filter 2>/dev/null | grep -q '^-A INPUT -j ufw-'; then section ufw; LC_ALL=C ufw show added || exit 1; fi
fi
:
