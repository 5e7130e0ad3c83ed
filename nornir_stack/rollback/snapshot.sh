# shellcheck shell=sh
# Print what a network change must not lose: six lines of JSON, one of sysctls and one of packet filters.
# -N: a table can have any name.
command -v ip >/dev/null || exit 0
for words in 'address' '-4 route show table all' '-6 route show table all' '-4 rule' '-6 rule' 'neighbour show proxy'; do
    # shellcheck disable=SC2086  # several words
    printf '%s\n' "$(ip -N -j $words 2>/dev/null)"
done
net=/proc/sys/net
grep -lsx 1 $net/ipv4/ip_forward $net/ipv6/conf/all/forwarding \
    $net/ipv4/conf/*/forwarding $net/ipv4/conf/*/proxy_arp $net/ipv6/conf/*/proxy_ndp | tr '\n' ' '
echo
# The tasks of this library check their own tables and rules. A table of iptables cannot be deleted, only emptied.
{
    nft list tables | grep -v nornir_stack | cut -d ' ' -f 2-
    for program in iptables ip6tables; do
        $program-save | grep -v nornir_stack | grep -e '^\*' -e '^-A' | grep -B 1 '^-A' | sed -n "s/^\*/$program /p"
    done
} 2>/dev/null | tr '\n' ,
