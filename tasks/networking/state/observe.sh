# shellcheck shell=sh
# Print the state of the network. Each section begins with a line of the record separator and its name.
# iproute2 prints JSON since 4.14 (2017), and numbers (-N) since 5.3 (2019). Numbers are needed because /etc/iproute2/rt_tables
# may give a table any name.
export LC_ALL=C
section() { printf '\036%s\n' "$1"; }
# Print the file of networkd for the link whose state is in $1, with its drop-ins. Those of our own file stay in place.
networkd_text() {
    file=$(sed -n 's/^NETWORK_FILE=//p' "$1" 2>/dev/null)
    case $file in
        /etc/*/05-nornir-stack-*) cat "$file" ;;
        # The state of a link does not name the drop-ins on Debian 12. cat-config puts each path into a comment.
        /*) systemd-analyze cat-config "systemd/network/${file##*/}" | grep -v '^# /' ;;
    esac 2>/dev/null
}

section links
ip -j -d link show
section addresses
ip -j address show
section routes
ip -N -j -4 route show table all
section routes6
ip -N -j -6 route show table all
section rules
ip -N -j -4 rule show
section rules6
ip -N -j -6 rule show

section kernel
if [ -d /sys/module/openvswitch ] || modprobe --quiet --dry-run openvswitch 2>/dev/null; then echo openvswitch; fi
section sysctl
for file in /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv4/conf/*/proxy_arp; do echo "$file $(cat "$file")"; done
section ipv6_disabled
grep -lsx 1 /proc/sys/net/ipv6/conf/*/disable_ipv6 | sed 's|.*/conf/||; s|/.*||'
section units
systemctl is-active systemd-networkd NetworkManager networking network openvswitch-switch openvswitch
section files
ls -d /etc/netplan/*.yaml /usr/sbin/netplan /sbin/ifup /usr/sbin/ifup /etc/network/interfaces \
    /etc/sysconfig/network-scripts /usr/lib*/NetworkManager/*/libnm-device-plugin-ovs.so \
    /usr/lib/*/NetworkManager/*/libnm-device-plugin-ovs.so 2>/dev/null

# sshd sets SSH_CONNECTION for the first program that it starts. sudo removes the variable, so look at the parent processes.
section management_address
connection=$SSH_CONNECTION
pid=$$
while [ -z "$connection" ] && [ "${pid:-0}" -gt 1 ]; do
    connection=$({ tr '\0' '\n' <"/proc/$pid/environ" | sed -n 's/^SSH_CONNECTION=//p'; } 2>/dev/null)
    pid=$(sed -n 's/^PPid:[[:space:]]*//p' "/proc/$pid/status" 2>/dev/null)
done
echo "$connection"

# Which links have a file of which manager: `networkd INDEX`, `ifupdown NAME`, `ifcfg NAME`.
section configured_links
grep -ls '^NETWORK_FILE=/' /run/systemd/netif/links/* | sed 's|.*/|networkd |'
sed -n 's/^[[:space:]]*iface[[:space:]]\{1,\}\([^[:space:]]*\).*/ifupdown \1/p' \
    /etc/network/interfaces /etc/network/interfaces.d/* 2>/dev/null
for file in /etc/sysconfig/network-scripts/ifcfg-*; do
    if [ -e "$file" ]; then echo "ifcfg ${file#*/ifcfg-}"; fi
done

# DNS servers and search domains in these files: `MANAGER LINK KEY VALUES`.
section dns
for state in /run/systemd/netif/links/*; do
    networkd_text "$state" | sed -n "s/^[[:space:]]*\(DNS\|Domains\)[[:space:]]*=/networkd ${state##*/} \1 /p"
done
sed -n -e 's/^[[:space:]]*iface[[:space:]]\{1,\}\([^[:space:]]*\).*/iface \1/p' \
    -e 's/^[[:space:]]*\(dns-[a-z]*[[:space:]]\)/\1/p' /etc/network/interfaces /etc/network/interfaces.d/* 2>/dev/null |
    while read -r key value; do
        if [ "$key" = iface ]; then link=$value; else echo "ifupdown $link $key $value"; fi
    done
if systemctl -q is-active NetworkManager 2>/dev/null; then
    nmcli -t -e no -f DEVICE,FILENAME connection show --active | while IFS=: read -r link file; do
        sed -n "s/^\(dns\|dns-search\|DNS[0-9]*\|DOMAIN\)=/nm $link \1 /p" "$file"
    done
fi 2>/dev/null
for file in /etc/sysconfig/network-scripts/ifcfg-*; do
    if [ -e "$file" ]; then sed -n "s/^\(DNS[0-9]*\|DOMAIN\)=/ifcfg ${file#*/ifcfg-} \1 /p" "$file"; fi
done

# The text of the file that configures a link, for managers with a file for each link: networkd's with drop-ins of others.
section link_files
link_file() { printf '\035%s\n' "$1"; shift; cat "$@" 2>/dev/null; }
for state in /run/systemd/netif/links/*; do
    if grep -qs '^NETWORK_FILE=/etc/' "$state"; then networkd_text "$state" | link_file "${state##*/}" -; fi
done
for file in /etc/systemd/network/*.netdev; do  # the first file with a name counts, and ours comes first
    if [ -r "$file" ]; then link_file "netdev $(sed -n 's/^Name=//p' "$file")" "$file"; fi
done
if systemctl -q is-active NetworkManager 2>/dev/null; then
    nmcli -t -e no -f DEVICE,FILENAME connection show --active | while IFS=: read -r link file; do
        case $file in /etc/NetworkManager/* | /usr/lib/NetworkManager/*) link_file "$link" "$file" ;; esac
    done
fi 2>/dev/null
for file in /etc/sysconfig/network-scripts/ifcfg-*; do
    if [ -e "$file" ]; then link_file "${file#*/ifcfg-}" "$file"; fi
done

section networkmanager
if systemctl -q is-active NetworkManager 2>/dev/null; then
    nmcli -t -e no -f DEVICE,STATE device | sed 's/^/device /'
    nmcli -t -e no -f UUID,AUTOCONNECT,AUTOCONNECT-PRIORITY,DEVICE,NAME connection show |
        while IFS=: read -r uuid autoconnect priority link name; do
            case $autoconnect:$priority:$name in *:*:nornir-stack-*) continue ;; yes:[1-9]*) ;; *) continue ;; esac
            matches=$(nmcli -e no -g connection.interface-name,802-3-ethernet.mac-address connection show uuid "$uuid" | tr '\n' ' ')
            printf 'profile %s\t%s\t%s\t%s\n' "$uuid" "$priority" "$link $matches" "$name"
        done
fi 2>/dev/null

section tx_checksum_offload_disabled
if command -v ethtool >/dev/null; then
    for link in /sys/class/net/*; do
        if ethtool -k "${link##*/}" 2>/dev/null | grep -q '^tx-checksumming: off'; then echo "${link##*/}"; fi
    done
fi

if command -v ovs-vsctl >/dev/null; then
    for table in Bridge Port Interface; do
        section "ovs-$table"
        ovs-vsctl --timeout=5 --format=json list "$table" || ! systemctl -q is-active openvswitch-switch openvswitch || exit
    done
fi
:
