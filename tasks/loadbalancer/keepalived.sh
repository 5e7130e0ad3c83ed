# shellcheck shell=sh
# Find out which host has the virtual IP, and which virtual routers are in the network.
# $1 own address, $2 virtual IP, $3 checksum of the loaded configuration, then the peers.
# The kernel learns the MAC address of a host that answers ARP after a ping, even if the host drops the ping itself. The entry of
# a host that left stays for up to a minute. The loop waits until the entry is confirmed or removed.
own=$1 virtual=$2 loaded=$3
shift 3
nic=$(ip -o -4 address show to "$own" | { read -r _ name _; echo "$name"; })
[ -z "$nic" ] || echo "interface $nic"
[ ! -e "$loaded" ] || { read -r sum _ <"$loaded"; echo "loaded $sum"; }
# The folders of keepalived's scripts that others than root may change.
find /usr/local /usr/local/sbin -maxdepth 0 -type d \( ! -user root -o ! -perm -1000 \( -perm -002 -o -perm -020 ! -group root \) \) \
    -printf 'writable %p\n' 2>/dev/null
if ip -o -4 address show to "$virtual" | grep -q .; then echo present; else set -- "$virtual" "$@"; fi
if [ -n "$nic" ]; then
    for address; do ping -c 1 -W 1 "$address" >/dev/null 2>&1 & done
    wait
    if [ "$1" = "$virtual" ]; then
        tries=60
        while [ "$tries" -gt 0 ]; do
            case $(ip -4 neighbour show "$virtual" dev "$nic") in
            *REACHABLE*|*STALE*|*DELAY*|*PROBE*) ping -c 1 -W 1 "$virtual" >/dev/null 2>&1 && break ;;
            *) break ;;
            esac
            tries=$((tries - 1))
        done
    fi
    for address; do
        ip -4 neighbour show "$address" dev "$nic" | sed -n 's/.*lladdr \([0-9a-f:]*\) .*/\1/p' | {
            read -r mac && echo "neighbour $address $mac"
        }
    done
    ip -4 neighbour show dev "$nic" | sed -n 's/^\([^ ]*\) .*lladdr 00:00:5e:00:01:\(..\) .*/router \2 \1/p'
fi
:
