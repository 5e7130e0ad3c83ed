# shellcheck shell=sh disable=SC2086,SC2034  # the words of `ip` are split on purpose; `again` and `round` only count
# Save and restore the state of the kernel: devices, links, addresses, routes, rules and packet filters.
# Each list_* function prints a line per object, without what changes by itself.

# NAME UP MTU MASTER MAC. A bond takes the MAC address of the port that joins first, and neighbours would keep the old one.
list_links() {
    for device in /sys/class/net/*; do
        [ -e "$device/flags" ] || continue
        read -r flags <"$device/flags"
        read -r mtu <"$device/mtu"
        master=-
        if [ -e "$device/master" ]; then master=$(readlink "$device/master"); master=${master##*/}; fi
        mac=-
        if [ -d "$device/bonding" ]; then read -r mac <"$device/address"; fi
        echo "${device##*/} $((flags & 1)) $mtu $master $mac"
    done
}

list_addresses() {
    ip -o address show "$@" | sed -E -e 's/^[0-9]+: *//' -e 's/\\.*//' -e 's/@[^ ]*//' \
        -e 's/ (dynamic|secondary|tentative|dadfailed|temporary|mngtmpaddr|deprecated|permanent)\b//g' \
        -e 's/ +/ /g' -e 's/ +$//'
}

# FRR's static routes have the protocol 196, which its package names `static`. Only FRR can restore them.
list_routes() {
    ip -o "$1" route show table all | sed -E -e '/^(local|broadcast|multicast|anycast) /d' -e '/^ff00::\/8 /d' \
        -e '/ proto (ra|bgp|ospf|isis|rip|babel|eigrp|zebra|bird|196) /d' -e '/ nhid .* proto static .*metric 20\b/d' \
        -e '/ expires /d' -e 's/[\\\t]/ /g' \
        -e 's/ (linkdown|dead|offload|trap|rt_offload|rt_trap)\b//g' -e 's/ +/ /g' -e 's/ +$//'
}

list_rules() { ip "$1" rule show | sed -E -e 's/:/ /' -e 's/[[:space:]]+/ /g' -e 's/ $//'; }

list_forwarding() {
    net=/proc/sys/net
    grep -lsx 1 $net/ipv4/ip_forward $net/ipv6/conf/all/forwarding \
        $net/ipv4/conf/*/forwarding $net/ipv4/conf/*/proxy_arp $net/ipv6/conf/*/proxy_ndp || :
}

# ADDRESS dev LINK: the host answers its neighbours for this address. A link that goes down loses these entries.
list_proxies() { ip neighbour show proxy | cut -d ' ' -f 1-3; }

# uses_iptables nf_tables: iptables runs on nftables.
uses_iptables() { iptables -V 2>/dev/null | grep -q "$1"; }

# NAME WORDS: the words for `ip link add` that create the device again. Not listed are a veth whose other end is in another
# namespace, and a bridge that filters VLANs, since the VLANs of its ports would be lost.
list_devices() {
    ip -d -o link show | while read -r _ name line; do
        name=${name%:} over='' mac='' kind='' words='' last='' mode=''
        case $name in *@*) over=${name#*@} name=${name%%@*} ;; esac
        for word in $line; do
            case $kind-$last in
                -link/ether) mac=$word ;;
                bridge-vlan_filtering) [ "$word" = 0 ] || continue 2 ;;
                bond-mode) mode=$word words="$words mode $word" ;;
                bridge-forward_delay | bridge-hello_time | bridge-max_age | bridge-ageing_time | bridge-stp_state | \
                    bridge-priority | bridge-mcast_snooping | vlan-protocol | vlan-id | bond-xmit_hash_policy)
                    words="$words $last $word" ;;
                bond-miimon | bond-updelay | bond-downdelay | bond-min_links)
                    if [ "$word" != 0 ]; then words="$words $last $word"; fi ;;
                bond-lacp_rate) if [ "$mode" = 802.3ad ]; then words="$words $last $word"; fi ;;
            esac
            case $word in
                bridge_slave | bond_slave) break ;;
                bridge | vlan | bond | veth) if [ "$mac" ]; then kind=${kind:-$word}; fi ;;
            esac
            last=$word
        done
        case $kind in
            veth)
                [ -r "/sys/class/net/$over/address" ] || continue
                words=" peer name $over address $(cat "/sys/class/net/$over/address")"
                ;;
            vlan) echo "$name link $over name $name address $mac type vlan$words"; continue ;;
        esac
        [ -z "$kind" ] || echo "$name name $name address $mac type $kind$words"
    done
}

restore_devices() {
    for again in 1 2; do # a device can depend on another
        while read -r device words; do
            if ! [ -e "/sys/class/net/$device" ]; then ip link add $words 2>&1; fi
        done <"$1/devices"
    done
}

# FAMILY NAME of the nftables tables, without those that a process owns: nothing else may change them.
list_tables() {
    nft list tables 2>/dev/null | while read -r _ family name; do
        nft list table "$family" "$name" 2>/dev/null | grep -Eq '^[[:space:]]+flags .*owner' || echo "$family $name"
    done
}

# Print the tables that nft restores. iptables restores its own: on nftables they have expressions that nft cannot load.
dump_tables() {
    while read -r family name; do
        case $family in ip) other=$1/iptables ;; ip6) other=$1/ip6tables ;; *) other=/dev/null ;; esac
        if uses_iptables nf_tables && grep -qx "\*$name" "$other" 2>/dev/null; then continue; fi
        nft list table "$family" "$name" || :
    done <"$1/tables"
}

save_network() {
    mkdir -p "$1"
    list_links >"$1/links"
    list_forwarding >"$1/forwarding"
    if command -v ip >/dev/null; then
        list_devices >"$1/devices" 2>/dev/null
        list_addresses >"$1/addresses"
        list_proxies >"$1/proxies"
        for version in -4 -6; do
            list_routes $version >"$1/routes$version" 2>/dev/null
            list_rules $version >"$1/rules$version" 2>/dev/null
        done
    fi
    for program in iptables ip6tables; do
        if command -v $program-save >/dev/null; then
            $program-save 2>/dev/null | sed -E -e '/^#/d' -e 's/^(:.*) \[[0-9]+:[0-9]+\]$/\1/' >"$1/$program" || :
        fi
    done
    if command -v nft >/dev/null; then
        list_tables >"$1/tables"
        dump_tables "$1" >"$1/nft"
        while read -r family name; do nft -s list table "$family" "$name"; done <"$1/tables" >"$1/ruleset" 2>/dev/null || :
        # without the elements of sets, since traffic can add some
        while read -r family name; do
            nft -s -t list table "$family" "$name" || nft -s list table "$family" "$name"
        done <"$1/tables" >"$1/filter" 2>/dev/null || :
    fi
}

# lines_without A B: the lines of A that are not in B.
lines_without() { grep -Fvx -f "$2" "$1"; }

restore_firewall() {
    if command -v nft >/dev/null && ! cmp -s "$1/ruleset" "$2/ruleset"; then
        { echo flush ruleset; cat "$1/nft"; } | nft -f - || echo "nft did not accept its saved tables" >>"$1.failed"
        for program in iptables ip6tables; do
            if [ -s "$1/$program" ] && uses_iptables nf_tables; then
                $program-restore <"$1/$program" || echo "$program did not accept its saved rules" >>"$1.failed"
            fi
        done
    fi
    for program in iptables ip6tables; do
        if uses_iptables nf_tables || ! [ -e "$2/$program" ] || cmp -s "$1/$program" "$2/$program"; then continue; fi
        # Empty the tables that did not exist before.
        sed -n 's/^\*//p' "$2/$program" | while read -r table; do
            if grep -qx "\*$table" "$1/$program"; then continue; fi
            open=$(sed -n "/^\*$table\$/,/^COMMIT/s/^:\([A-Z]*\) [A-Z].*/:\1 ACCEPT/p" "$2/$program")
            printf '*%s\n%s\nCOMMIT\n' "$table" "$open" | $program-restore
        done
        if [ -s "$1/$program" ]; then
            $program-restore <"$1/$program" || echo "$program did not accept its saved rules" >>"$1.failed"
        fi
    done
}

restore_links() {
    lines_without "$1/links" "$2/links" | while read -r device up mtu master mac; do
        [ -e "/sys/class/net/$device" ] || { echo "the device $device does not exist"; continue; }
        case $master in
            -)
                case $(readlink "/sys/class/net/$device/master") in
                    '') ;;
                    */ovs-system) ovs-vsctl --timeout=10 del-port "$device" ;;
                    *) ip link set dev "$device" nomaster ;;
                esac
                ;;
            ovs-system) ;;
            *)
                if [ -d "/sys/class/net/$master/bonding" ]; then ip link set dev "$device" down; fi
                ip link set dev "$device" master "$master"
                ;;
        esac
        if [ "$mac" != - ]; then ip link set dev "$device" address "$mac"; fi
        ip link set dev "$device" mtu "$mtu"
        if [ "$up" = 1 ]; then ip link set dev "$device" up; else ip link set dev "$device" down; fi
    done
}

restore_addresses() {
    list_addresses permanent >"$2/permanent"
    lines_without "$2/permanent" "$1/addresses" | while read -r device family address _; do
        if grep -q "^$device " "$1/links" || grep -Fq " $family $address " "$1/addresses"; then
            ip address delete "$address" dev "$device"
        fi
    done
    lines_without "$1/addresses" "$2/addresses" | while read -r device family address rest; do
        if [ "$family" = inet ]; then rest="${rest% *} label ${rest##* }"; fi
        ip address replace "$address" $rest dev "$device"
    done
}

# routes_to NETWORK FILE: its routes in the main table. The order of the tables means nothing.
routes_to() { grep -v ' table ' "$2" | while read -r first rest; do [ "$first" != "$1" ] || echo "$first $rest"; done; }

# list_reordered A B: the networks that have the same routes in another order. The kernel uses the first.
list_reordered() {
    cut -d ' ' -f 1 "$1" | sort | uniq -d | while read -r target; do
        old=$(routes_to "$target" "$1") new=$(routes_to "$target" "$2")
        if [ "$old" != "$new" ] && [ "$(echo "$old" | sort)" = "$(echo "$new" | sort)" ]; then echo "$target"; fi
    done
}

restore_routes() {
    list_routes "$3" >"$2/routes$3"
    lines_without "$2/routes$3" "$1/routes$3" | while read -r line; do ip "$3" route delete $line; done
    for again in 1 2; do # the route to a gateway can come after the routes by that gateway
        list_routes "$3" >"$2/routes$3"
        lines_without "$1/routes$3" "$2/routes$3" | while read -r line; do
            ip "$3" route append $line 2>&1 || [ $again = 1 ] # two routes can differ only in their source
        done >"$2/messages"
    done
    cat "$2/messages"
    lines_without "$2/rules$3" "$1/rules$3" | while read -r line; do ip "$3" rule delete pref $line; done
    lines_without "$1/rules$3" "$2/rules$3" | while read -r line; do ip "$3" rule add pref $line; done
}

# IPv6 has no such order: it shares the packets among equal routes.
restore_route_order() {
    list_routes -4 >"$2/routes-4"
    list_reordered "$1/routes-4" "$2/routes-4" | while read -r target; do
        routes_to "$target" "$1/routes-4" | while read -r line; do ip -4 route delete $line && ip -4 route append $line; done
    done
}

is_restored() {
    for file in links addresses proxies routes-4 routes-6 rules-4 rules-6 ruleset iptables ip6tables; do
        ! [ -e "$1/$file" ] || cmp -s "$1/$file" "$1.now/$file" || return
    done
}

# Print what is missing, and what is new on devices that existed before: nothing removes other devices.
list_differences() {
    for file in links addresses proxies routes-4 routes-6 rules-4 rules-6 filter; do
        if ! [ -e "$1/$file" ] || ! [ -e "$1.now/$file" ] || cmp -s "$1/$file" "$1.now/$file"; then continue; fi
        lines_without "$1/$file" "$1.now/$file" | while read -r line; do echo "not restored, $file: $line"; done
        if [ $file = routes-4 ]; then
            list_reordered "$1/$file" "$1.now/$file" | sed 's/^/not restored, the order of the routes to /'
        fi
        now=$file
        case $file in links | proxies) continue ;; addresses) now=permanent ;; esac
        lines_without "$1.now/$now" "$1/$file" | while read -r line; do
            case $file in
                addresses) device=${line%% *} ;;
                routes*) device=${line#* dev } device=${device%% *} ;;
                *) device=lo ;;
            esac
            if grep -q "^$device " "$1/links"; then echo "not removed, $file: $line"; fi
        done
    done
}

# restore_network FOLDER ROUNDS: repeat until nothing differs, since restarted services may still change the network.
# FOLDER.problems lists the remaining differences.
restore_network() {
    for round in $(seq "$2"); do
        save_network "$1.now"
        : >"$1.failed"
        lines_without "$1/forwarding" "$1.now/forwarding" | while read -r sysctl; do echo 1 >"$sysctl"; done
        if is_restored "$1"; then
            sleep 0.5 # services may be about to start
        else
            restore_firewall "$1" "$1.now"
            if [ -e "$1/addresses" ]; then
                restore_links "$1" "$1.now"
                list_addresses >"$1.now/addresses"
                restore_addresses "$1" "$1.now"
                for version in -4 -6; do restore_routes "$1" "$1.now" $version; done
                restore_route_order "$1" "$1.now"
                while read -r entry; do ip neighbour replace proxy $entry; done <"$1/proxies"
            fi
        fi
        save_network "$1.now"
        if [ -e "$1/addresses" ]; then list_addresses permanent >"$1.now/permanent"; fi
        { cat "$1.failed"; list_differences "$1"; } | grep -v ', filter: }$' | head -n 12 >"$1.problems"
        [ -s "$1.problems" ] || break
        sleep 0.5
    done
    cat "$1.problems"
}
