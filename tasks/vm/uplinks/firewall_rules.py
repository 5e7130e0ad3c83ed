"""The nftables rules that protect the provider's network from a hypervisor with public networks.

The host answers ARP only for its own addresses and ranges. It drops packets from instances with a
foreign source address. Guests of others stay reachable. Neither instances nor the uplink reach the private addresses of the host and
of its VMs, and instances do not reach other private networks.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from nornir_stack.tasks.networking.door import (
    PRIVATE_RANGES,
    NetworkState,
    RouteState,
    UplinkMode,
    format_nft_chain,
    format_nft_names,
    format_nft_set,
    format_nft_tables,
)
from nornir_stack.tasks.vm.uplinks.proxy_arp import MARK

# Hosts have a table of this name. A new name would leave the old rules loaded.
TABLE = "nornir_stack_external"
FAMILIES = ("ip", "ip6", "arp", "bridge")
_REJECT = "reject with icmp admin-prohibited"
# The comment of a rule. By it, later runs know that the host did not forward before.
NO_ROUTER = "this host was no router"
_GUEST_KINDS = ("bridge", "tun", "veth")  # of the devices behind which guests are
_NEW = "ct state new ct status & dnat == 0"  # a forwarded port is meant to be open
_CLIENT_PORTS = "32768-65535"  # from which Linux, macOS and Windows send requests
# The source of an ARP probe, before a host uses an address (RFC 5227).
_ARP_PROBE = "0.0.0.0"  # noqa: S104  an address in a rule


@dataclass(frozen=True)
class PublicNetwork:
    """A public network behind a hypervisor.

    `ranges` are its own addresses. `gateway` is the host's address in it, or ''. `guest_networks` are those in which
    proxy ARP also serves the guests of others. The host's own addresses do not depend on them.
    `translated` leads from each address outside to its address in the network. `is_shared` says that other hypervisors have guests
    with addresses of the same ranges. `isolated_ranges` are the addresses of instances that must not reach the `lan` of a bridged uplink.
    """

    mode: UplinkMode
    interface: str
    bridge: str
    ranges: tuple[str, ...]
    gateway: str = ""
    guest_networks: tuple[str, ...] = ()
    translated: Mapping[str, str] = field(default_factory=dict)
    is_shared: bool = False
    isolated_ranges: tuple[str, ...] = ()
    lan: str = ""


@dataclass(frozen=True, kw_only=True)
class Isolation:
    """What a hypervisor keeps apart. libvirt has some of these rules too, but loses them when nftables restarts.

    Attributes:
        instance_bridges: Each bridge on which the host routes for instances, with its network.
        gateways: The addresses of the host on these bridges.
        uplinks: The interfaces to the outside.
        private_networks: The networks of its VMs that are isolated, behind NAT, or shared only with other hypervisors.
        masqueraded: The networks behind NAT, each with its only way out or ''.
        open_networks: Private networks that instances may reach.
        name_servers: Instances may ask them, even at private addresses.
        declared_networks: The other private networks of the inventory. The uplink does not reach them through the host.
        was_router: The host forwarded packets before it got an uplink. Otherwise it forwards only to guests.
    """

    instance_bridges: Mapping[str, str] = field(default_factory=dict)
    gateways: tuple[str, ...] = ()
    uplinks: tuple[str, ...] = ()
    private_networks: tuple[str, ...] = ()
    masqueraded: Mapping[str, str] = field(default_factory=dict)
    open_networks: tuple[str, ...] = ()
    name_servers: tuple[str, ...] = ()
    declared_networks: tuple[str, ...] = ()
    was_router: bool = False


def rules(networks: Sequence[PublicNetwork], routed_networks: Sequence[str] = (), isolation: Isolation | None = None) -> str:
    """Write a file for `nft -f` that replaces earlier rules in one transaction.

    Args:
        networks: The public networks of the host.
        routed_networks: Other networks that can be reached through the host.
        isolation: What instances and outsiders must not reach.
    """
    isolation = isolation or Isolation()
    bodies = {
        "ip": list(_ip(networks, routed_networks, isolation)),
        "ip6": _ip6(isolation),
        "arp": list(_arp(networks, isolation)),
        "bridge": [*_bridge(networks), *_isolate_bridged(networks, isolation)],
    }
    return format_nft_tables(TABLE, bodies, comment="written by nornir_stack from `uplinks` and `hypervisor` in the inventory")


def _by_interface(networks: Sequence[PublicNetwork]) -> dict[str, list[PublicNetwork]]:
    found: dict[str, list[PublicNetwork]] = {}
    for network in networks:
        found.setdefault(network.interface, []).append(network)
    return found


def _ip(networks: Sequence[PublicNetwork], routed_networks: Sequence[str], isolation: Isolation) -> Iterator[str]:
    routed = [network for network in networks if network.mode != "bridged"]
    forward, gateway = [], []
    for network in routed:
        own = format_nft_set(network.ranges)
        forward.append(f'iifname "{network.bridge}" ip saddr != {own} drop')
        forward.append(f'oifname "{network.bridge}" ip daddr != {own} drop')
        if network.mode == "nat":
            forward.append(f'iifname "{network.interface}" oifname "{network.bridge}" {_NEW} drop')
        if network.gateway:
            match = f'iifname "{network.bridge}" ip daddr {network.gateway} ct state new'
            gateway.append(f"{match} {_REJECT}")
    yield from format_nft_chain(
        "forward", [*forward, *_isolate_forwarded(isolation), *_limit_uplinks(routed, routed_networks, isolation)]
    )
    yield from format_nft_chain("input", [*gateway, *_isolate_host(isolation)])
    for hook in ("prerouting", "output"):
        yield from format_nft_chain(hook, _translate_targets(networks), kind="nat", priority=-110)  # before Docker's ports
    sources = [*_translate_sources(networks), *_masquerade(isolation)]
    yield from format_nft_chain("postrouting", sources, kind="nat", priority=110)  # after libvirt's


def _translate_targets(networks: Sequence[PublicNetwork]) -> list[str]:
    lines = []
    for network in networks:
        lines += [f"ip daddr {outside} dnat to {inside}" for outside, inside in network.translated.items()]
    return lines


def _translate_sources(networks: Sequence[PublicNetwork]) -> Iterator[str]:
    """Give a packet the outside address of its sender, or else the address of the host."""
    for network in networks:
        if network.mode != "nat":
            continue
        way_out, own = f'oifname "{network.interface}"', format_nft_set(network.ranges)
        yield from (f"{way_out} ip saddr {inside} snat to {outside}" for outside, inside in network.translated.items())
        yield f"{way_out} ip saddr {own} masquerade"
        # An instance uses the outside address of another one. The answer must pass the host too.
        yield f'oifname "{network.bridge}" ip saddr {own} ct status dnat masquerade'


def _limit_uplinks(networks: Sequence[PublicNetwork], routed_networks: Sequence[str], isolation: Isolation) -> Iterator[str]:
    """Keep the uplink from using the host as a router. No rule lists the guests, because others come later."""
    for interface, mine in _by_interface(networks).items():
        own = [address for network in mine for address in network.ranges]
        # A packet for a forwarded port has the address of a VM or container behind NAT at this point.
        match = f'iifname "{interface}" {_NEW}'
        yield f"{match} ip daddr {format_nft_set([*own, *routed_networks])} accept"
        yield from (f"{match} ip daddr {network} drop" for network in isolation.declared_networks)
        if not isolation.was_router:
            yield f"{match} meta oifkind {format_nft_names(_GUEST_KINDS)} accept"
            yield f'{match} drop comment "{NO_ROUTER}"'


def _isolate_host(isolation: Isolation) -> list[str]:
    lines = []
    closed = [*isolation.private_networks, *isolation.gateways]
    if isolation.uplinks and closed:
        match = f"iifname {format_nft_names(isolation.uplinks)} ct state new meta l4proto {{ tcp, udp }}"
        lines.append(f"{match} ip daddr {format_nft_set(closed)} drop")
    if isolation.instance_bridges:
        match = f"iifname {format_nft_names(isolation.instance_bridges)}"
        lines.append(f"{match} udp dport 67 accept")  # libvirt's DHCP
        if isolation.gateways:
            lines.append(f"{match} ip daddr {format_nft_set(isolation.gateways)} udp dport 53 accept")  # and its name server
        if isolation.open_networks:
            lines.append(f"{match} ip daddr {format_nft_set(isolation.open_networks)} accept")
        lines += [
            f"{match} ct state new ip daddr {format_nft_set(each)} {_REJECT}" for each in (PRIVATE_RANGES, closed) if each
        ]
    return lines


def _isolate_forwarded(isolation: Isolation) -> list[str]:
    lines = []
    outside = [*isolation.uplinks, *isolation.instance_bridges]
    if outside and isolation.private_networks:
        lines.append(f"iifname {format_nft_names(outside)} {_NEW} ip daddr {format_nft_set(isolation.private_networks)} drop")
    if isolation.instance_bridges:
        match = f"iifname {format_nft_names(isolation.instance_bridges)}"
        lines += _accept_name_servers(match, isolation)
        lines += [
            f"{match} ip daddr {each} accept" for each in (*isolation.instance_bridges.values(), *isolation.open_networks)
        ]
        lines.append(f"{match} {_NEW} ip daddr {format_nft_set(PRIVATE_RANGES)} {_REJECT}")
    return lines


def _accept_name_servers(match: str, isolation: Isolation) -> list[str]:
    return [f"{match} ip daddr {server} meta l4proto {{ tcp, udp }} th dport 53 accept" for server in isolation.name_servers]


def _isolate_bridged(networks: Sequence[PublicNetwork], isolation: Isolation) -> list[str]:
    """Let instances only answer the LAN and the host. Connection tracking would slow all bridges, and lose its state in a failover."""
    lines = []
    for network in networks:
        if not network.isolated_ranges:
            continue
        match = f'iifname != "{network.interface}" ip saddr {format_nft_set(network.isolated_ranges)}'
        lines.append(f"{match} tcp flags & (syn | ack) != syn accept")
        lines.append(f"{match} udp dport {_CLIENT_PORTS} accept")
        lines.append(f"{match} icmp type != echo-request accept")
        lines.append(f"{match} ip frag-off & 0x1fff != 0 accept")  # only the first fragment has ports
        lines += _accept_name_servers(match, isolation)
        lines += [f"{match} ip daddr {each} accept" for each in (format_nft_set(network.ranges), *isolation.open_networks)]
        lines += [f"{match} ip daddr {each} drop" for each in (format_nft_set(PRIVATE_RANGES), network.lan)]
    return format_nft_chain("prerouting", lines)


def _masquerade(isolation: Isolation) -> list[str]:
    lines = []
    for network, uplink in isolation.masqueraded.items():
        way_out = f'oifname "{uplink}" ' if uplink else ""
        lines.append(f"{way_out}ip saddr {network} ip daddr != {{ {network}, 224.0.0.0/24, 255.255.255.255 }} masquerade")
    return lines


def _ip6(isolation: Isolation) -> list[str]:
    """Close the link-local address of the host, and its private ones."""
    if not isolation.instance_bridges:
        return []
    match = f"iifname {format_nft_names(isolation.instance_bridges)} ct state new meta l4proto {{ tcp, udp }}"
    return format_nft_chain("input", [f"{match} ip6 daddr {{ fc00::/7, fe80::/10 }} drop"])


def _arp(networks: Sequence[PublicNetwork], isolation: Isolation) -> Iterator[str]:
    """Mark the requests that the host may answer only for itself. Its addresses in the networks of its VMs stay hidden."""
    lines = []
    for interface, mine in _by_interface([network for network in networks if network.mode == "proxy_arp"]).items():
        own = [address for network in mine for address in network.ranges]
        guests = dict.fromkeys(cidr for network in mine for cidr in network.guest_networks)
        request = f'iifname "{interface}" arp operation request'
        lines.append(f'iifname "{interface}" arp saddr ip {format_nft_set(own)} drop')
        lines += [f"{request} arp daddr ip {cidr} drop" for cidr in isolation.private_networks]
        lines += [f"{request} arp daddr ip {served} accept" for served in (format_nft_set(own), *guests)]
        lines.append(f"{request} meta mark set {MARK}")
    yield from format_nft_chain("input", lines)


def _bridge(networks: Sequence[PublicNetwork]) -> Iterator[str]:
    """Allow only the instances of a bridged network to use its own ranges."""
    lines = []
    for interface, mine in _by_interface([network for network in networks if network.mode == "bridged"]).items():
        own = [address for network in mine for address in network.ranges]
        lines.append(f'oifname "{interface}" arp saddr ip != {format_nft_set([*own, _ARP_PROBE])} drop')
        lines.append(f'oifname "{interface}" ip saddr != {format_nft_set(own)} drop')
        lines.append(f'iifname "{interface}" arp operation request arp daddr ip != {format_nft_set(own)} drop')
        # The guests of the other hypervisors come through the uplink too.
        if only_here := [address for network in mine if not network.is_shared for address in network.ranges]:
            lines.append(f'iifname "{interface}" arp saddr ip {format_nft_set(only_here)} drop')
    yield from format_nft_chain("forward", lines)


def docker_exceptions(networks: Iterable[PublicNetwork]) -> list[str]:
    """Return the rules of iptables that let the packets of instances pass on a host with Docker.

    Docker drops all forwarded packets that no rule of the chain FORWARD accepts, also those within a bridge
    (docs.docker.com, "Packet filtering and firewalls"). What our own tables deny stays denied.
    """
    paths = []
    for network in networks:
        outside = network.bridge if network.mode == "bridged" else network.interface
        paths += [(outside, network.bridge), (network.bridge, outside), (network.bridge, network.bridge)]
    return [f"FORWARD -i {start} -o {end} -m comment --comment {TABLE} -j ACCEPT" for start, end in dict.fromkeys(paths)]


def proxied_routes(state: NetworkState, interface: str) -> list[RouteState]:
    """Return the routes for which the kernel answers ARP requests on an interface, without the rules.

    These are all routes through other interfaces, also a default route. The kernel checks only that the interfaces are
    different (arp_process).
    """
    return [
        route
        for route in state.routes
        if route.table == "main"
        and route.kind == "unicast"
        and route.target.version == 4  # noqa: PLR2004  IPv4
        and route.link not in {interface, "lo", ""}
    ]
