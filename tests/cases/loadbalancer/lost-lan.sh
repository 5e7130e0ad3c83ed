# shellcheck shell=sh
# Three machines with a control VM each, wired as `init --cloud` does. This namespace is the switch and the router.
# The folders control1 to control3 have the files of the VMs.
mount -t tmpfs none /run
ip link add lan up type bridge
ip link add data up type bridge
ip address add 192.0.2.1/24 dev lan
for n in 1 2 3; do
    ip netns add host$n
    ip netns add control$n
    ip link add cable$n master lan up type veth peer name eno1 netns host$n
    ip link add data$n master data up type veth peer name eth1 netns control$n
    ip -n host$n -batch - <<END
link add br-public up type bridge
link set eno1 master br-public up
address add 192.0.2.10$n/24 dev br-public
link add tap3 master br-public up type veth peer name eth3 netns control$n
link add tap0 up type veth peer name eth0 netns control$n
address add 192.168.10.1/24 dev tap0
END
    ip netns exec host$n sh -ec 'echo 1 >/proc/sys/net/ipv4/ip_forward
        nft "add table ip t; add chain ip t c { type nat hook postrouting priority 100; }; add rule ip t c ip saddr 192.168.10.0/24 masquerade"'
    ip -n control$n -batch - <<END
link set lo up
link set eth0 up
link set eth1 up
link set eth3 up
address add 192.168.10.1$n/24 dev eth0
address add 10.0.0.1$n/24 dev eth1
route add default via 192.168.10.1
rule add from 192.0.2.20 table 4443
END
done

boot() {
    # shellcheck disable=SC2016  # for the inner shell
    ip netns exec "control$1" sh -ec 'mount -t tmpfs -o mode=755 none /run; mount --bind "$1" /usr/local/sbin; cd "$1"
        echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind
        : >/run/nornir-stack-keepalived.loaded
        haproxy -db -f haproxy.cfg 2>haproxy.log &
        keepalived -n -l -f "$PWD/keepalived.conf" >keepalived.log 2>&1 &
        exec ./lan-watch' sh "control$1" &
}
# Print the numbers of the controllers with the virtual IPs, and what the hook of each was told last.
state() {
    for n in 1 2 3; do
        case $(ip -n control$n -o address) in *10.0.0.20/32*192.0.2.20/32*) printf %s $n ;; */32*) printf '?' ;; esac
    done
    echo ": $(cat control?/told 2>/dev/null | xargs)"
}
becomes() {
    start=$(date +%s)
    until state | grep -qx "$1"; do
        [ $(($(date +%s) - start)) -lt 60 ] || { echo "not '$1', but '$(state)'"; exit 1; }
        sleep 0.5
    done
    echo "'$(state)' after $(($(date +%s) - start)) s"
}
stays() {
    for _ in $(seq 25); do
        [ "$(state)" = "$1" ] || { echo "no longer '$1', but '$(state)'"; exit 1; }
        sleep 1
    done
}
answers() { ping -q -c 1 -w 10 192.0.2.20 >/dev/null; }

boot 1
becomes '1: back'
boot 2
boot 3
becomes '1: back back back'
answers

echo 'The first machine loses its cable, while the router ignores pings.'
echo 1 >/proc/sys/net/ipv4/icmp_echo_ignore_all
ip link set cable1 down
becomes '[23]: lost back back'
answers
echo 0 >/proc/sys/net/ipv4/icmp_echo_ignore_all
owner=$(state | cut -d : -f 1)

echo 'It returns as a standby.'
ip link set cable1 up
becomes "$owner: back back back"

echo 'The switch reboots, and nothing moves.'
for n in 1 2 3; do ip link set cable$n down; done
stays "$owner: back back back"

echo 'Only one port returns.'
ip link set cable1 up
becomes '1: back lost lost'
answers

echo 'That machine dies. The others still need the internal virtual IP.'
ip netns pids control1 | xargs kill -KILL
ip -n control1 address flush scope global
becomes '[23]: back back back'
