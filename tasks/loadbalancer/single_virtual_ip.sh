# shellcheck shell=sh
# $1: the virtual IP. Prints whether this host has it, the highest arp_ignore, and whether another host answers at it.
if ip -o address show to "$1" | grep -q .; then echo present; fi
cat /proc/sys/net/ipv4/conf/*/arp_ignore | sort -n | tail -n 1 | sed 's/^/arp_ignore /'
if ! ip -o address show to "$1" | grep -q . && command -v ping >/dev/null && ping -c 1 -W 1 "$1" >/dev/null 2>&1; then
    echo elsewhere
fi
