# shellcheck shell=sh
# Print what a network change must not lose, as five lines of JSON and one of sysctls. -N: a table can have any name.
command -v ip >/dev/null || exit 0
for words in 'address' '-4 route show table all' '-6 route show table all' '-4 rule' '-6 rule'; do
    # shellcheck disable=SC2086  # several words
    printf '%s\n' "$(ip -N -j $words 2>/dev/null)"
done
grep -lsx 1 /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv6/conf/all/forwarding | tr '\n' ' '
