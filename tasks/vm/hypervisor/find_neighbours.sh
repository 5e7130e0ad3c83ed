# shellcheck shell=sh
# Print those of the addresses $2... that another machine answers for at the NIC $1. A datagram to the discard port makes the kernel
# ask by ARP, which no firewall drops. Some providers' routers answer for every address, so their answers do not count.
nic=$1
shift
mac_of() { ip -4 neighbour show to "$1" dev "$nic" | sed -n 's/.*lladdr \([^ ]*\).*/\1/p'; }
gateway=$(ip -4 route show default dev "$nic" | sed -n '1s/.*via \([^ ]*\).*/\1/p')
for address in $gateway "$@"; do
    case $(ip -4 route get "$address" 2>/dev/null) in
    "$address dev $nic "*) bash -c 'echo >"/dev/udp/$1/9"' bash "$address" 2>/dev/null ;;
    esac
done
sleep 1
router=${gateway:+$(mac_of "$gateway")}
for address; do
    mac=$(mac_of "$address")
    if [ -n "$mac" ] && [ "$mac" != "$router" ]; then echo "$address"; fi
done
