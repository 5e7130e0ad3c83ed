"""Settings of uplinks: how public networks reach the instances behind a physical host. The inventory key `uplinks`."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from ipaddress import IPv4Address, IPv4Network, IPv6Network, ip_address, ip_interface
from typing import ClassVar, Literal

from nornir.core.inventory import Host, Inventory

from nornir_stack import Node, RefusedError, settings_of, sh
from nornir_stack.inventory import Network, networks_of, read_networks
from nornir_stack.settings import Address, Device, Ipv4, SettingsProblem, Text, join_path
from nornir_stack.tasks.networking.link_settings import AnyInterface, Link, Route
from nornir_stack.tasks.networking.settings import NetworkSettings
from nornir_stack.tasks.networking.state.observe import LinkState, NetworkState, is_virtual_ip
from nornir_stack.text import did_you_mean
from nornir_stack.value_parsers import IPV4, IPV6, as_address

_LINK_LOCAL = IPv6Network("fe80::/64")  # the kernel gives each link this route
UplinkMode = Literal["bridged", "routed", "proxy_arp", "nat"]
_BRIDGE_PORT_KINDS = ("", "bond", "vlan", "veth")  # '' is a NIC
_LIST_WIRELESS = "cd /sys/class/net && ls -d -- */wireless 2>/dev/null | cut -d / -f 1"


@dataclass(frozen=True, kw_only=True)
class Uplink:
    """How a public network reaches a host: through its physical `interface`, and on through the `bridge` to the network node.

    `bridged`: the interface is a port of the bridge, and the bridge has the interface's addresses.
    `routed`: the upstream router has a route to this host.
    `proxy_arp`: this host answers ARP requests for the network on the interface.
    `nat`: the network is only behind this host, which translates each of the single `addresses` to one of the network.

    All modes keep the instances away from the LAN and from the host. With `isolated: false`, a bridged uplink does not.
    """

    mode: UplinkMode
    interface: Device
    bridge: Device
    next_hop: Address | None = None  # for `routed`; by default the hostname
    addresses: Mapping[Ipv4, Ipv4] = field(default_factory=dict)  # for `nat`: from outside to inside
    isolated: bool = True

    def __post_init__(self) -> None:
        if self.addresses and self.mode != "nat":
            raise ValueError("'addresses' are only valid in mode 'nat'")
        if not self.isolated and self.mode != "bridged":
            raise ValueError("'isolated: false' is only valid in mode 'bridged'. The other modes always isolate the instances")
        if len(set(self.addresses.values())) < len(self.addresses):
            raise ValueError("two 'addresses' lead to the same address. Give each its own")

    def public_ranges(self, network: Network) -> tuple[str, ...]:
        """Return our public addresses in nft's syntax: the planned ones on a shared segment, otherwise the whole network."""
        if self.mode != "bridged" or not network.floating:
            return (str(network.cidr),)
        single = [network.bridge_address, *network.routers, *network.static.values()]
        ranges = [f"{pool.first}-{pool.last}" for pool in network.floating]
        outside = [
            address for address in single if address is not None and not any(address in pool for pool in network.floating)
        ]
        return (*ranges, *map(str, outside))


@dataclass(frozen=True, kw_only=True)
class UplinkSettings:
    """Public networks, by their name in the address plan, with the uplink of this host."""

    key: ClassVar[str] = "uplinks"

    networks: Mapping[Text, Uplink] = field(default_factory=dict)

    @property
    def is_bridged(self) -> bool:
        """Whether a NIC of the host is a port of a bridge for a public network."""
        return any(uplink.mode == "bridged" for uplink in self.networks.values())

    @staticmethod
    def check(mine: Mapping[str, UplinkSettings], inventory: Inventory) -> Iterator[SettingsProblem]:
        """Yield errors in the uplinks of all hosts."""
        networks, _ = read_networks(inventory.defaults.data)
        for host, settings in mine.items():
            for name in settings.networks:
                for text in settings.list_problems(name, networks):
                    yield SettingsProblem(host, join_path("networks", name), text)

    def list_problems(self, name: str, networks: Mapping[str, Network]) -> Iterator[str]:
        """Yield errors in the uplink of a network. `networks` is the address plan."""
        uplink, network = self.networks[name], networks.get(name)
        if network is None:
            yield f"{name!r} is not declared under networks in defaults.yaml{did_you_mean(name, networks)}"
            return
        if network.kind != "public":
            yield f"network {name!r} is private. Set 'kind: public' for it, or remove the uplink."
        if not isinstance(network.cidr, IPv4Network):
            yield f"{network.cidr} is IPv6. Uplinks support only IPv4."
        if uplink.mode != "bridged" and network.gateway is None:
            yield f"network {name!r} has no 'gateway'. {uplink.bridge} needs it as its own address."
        for outside, inside in uplink.addresses.items():
            if outside in network.cidr or inside not in network.cidr:
                yield f"addresses: '{outside}: {inside}' must lead from an address outside of {network.cidr} to one inside."
        yield from _device_problems(name, self)


def _device_problems(name: str, settings: UplinkSettings) -> Iterator[str]:
    uplink = settings.networks[name]
    if uplink.interface == uplink.bridge:
        yield f"'interface' and 'bridge' are both {uplink.interface}"
    owner = next((other for other, one in settings.networks.items() if one.bridge == uplink.bridge), name)
    if owner != name:
        yield f"{uplink.bridge} is already the bridge of network {owner!r}"
    for other, one in settings.networks.items():
        if other != name and one.interface == uplink.interface and one.mode == "bridged":
            yield f"{uplink.interface} is a port of {one.bridge} for network {other!r}. It cannot have another uplink."


def can_join_bridge(link: LinkState) -> bool:
    """Tell whether a device of this kind can be a port of a bridge. A tunnel or another bridge cannot."""
    return link.kind in _BRIDGE_PORT_KINDS


def list_wireless_nics(node: Node) -> tuple[str, ...]:
    """List the NICs for Wi-Fi. An access point drops the frames of guests, so the kernel does not bridge these NICs."""
    return tuple(node.read(sh(_LIST_WIRELESS, label="list the wireless NICs")).lines)


def with_uplink_bridges(host: Host, now: NetworkState, created: Mapping[str, str]) -> NetworkSettings:
    """Return the declared network of a host with the bridges of its uplinks.

    A bridge of others, such as libvirt's, stays as it is.

    Args:
        host: The host.
        now: The current state of its network.
        created: Devices that earlier runs created.

    Raises:
        RefusedError: The interface of a bridged uplink has its address by DHCP, and the bridge is not declared.
    """
    settings = settings_of(host, NetworkSettings)
    networks = networks_of(host.defaults)
    for name, uplink in settings_of(host, UplinkSettings).networks.items():
        is_foreign = uplink.bridge in now.links and uplink.bridge not in created and uplink.bridge not in settings.links
        if uplink.mode == "bridged":
            settings = _with_bridged_uplink(host.name, settings, uplink, now)
        elif name in networks and not is_foreign:
            settings = _with_gateway(settings, uplink, networks[name])
    return settings


def _with_gateway(settings: NetworkSettings, uplink: Uplink, network: Network) -> NetworkSettings:
    """Give the bridge the gateway's address of a routed network."""
    bridge = settings.links.get(uplink.bridge, Link(kind="bridge"))
    gateway = ip_interface(f"{network.gateway}/{network.cidr.prefixlen}")
    addresses = bridge.addresses if gateway in bridge.addresses else (*bridge.addresses, gateway)
    return replace(settings, links={**settings.links, uplink.bridge: replace(bridge, addresses=addresses)})


def _with_bridged_uplink(host: str, settings: NetworkSettings, uplink: Uplink, now: NetworkState) -> NetworkSettings:
    """Make the interface a port of the bridge, and move its addresses and routes to the bridge.

    Declared addresses come first. For an IP version without them, the bridge gets the addresses that the interface has now.
    """
    bridge = settings.links.get(uplink.bridge, Link(kind="bridge"))
    interface = settings.links.get(uplink.interface, Link())
    addresses, routes = bridge.addresses or interface.addresses, []
    dhcp = bridge.dhcp or interface.dhcp
    states = [now.links[name] for name in (uplink.bridge, uplink.interface) if name in now.links]
    leaseholder = next((state for state in states if state.dhcp_addresses), None)
    if leaseholder and not (addresses or dhcp):  # written to a file, the address would outlive its lease
        raise RefusedError(
            f"{host}: {leaseholder.name} has {', '.join(map(str, leaseholder.dhcp_addresses))} by DHCP. {uplink.bridge} would"
            f" take it over. Declare 'networking: {{links: {{{uplink.bridge}: {{kind: bridge, dhcp: true}}}}}}', or a static address there."
        )
    declared_versions = {address.version for address in addresses} | ({IPV4} if dhcp else set())
    for version in sorted({IPV4, IPV6} - declared_versions):
        if holder := next((state for state in states if _own_addresses(state, version)), None):
            addresses += _own_addresses(holder, version)
            routes += _current_routes(now, holder, uplink.bridge, version)
    ports = bridge.ports if uplink.interface in bridge.ports else (uplink.interface, *bridge.ports)
    bridge = replace(bridge, ports=ports, addresses=addresses, dhcp=dhcp)
    moved = [replace(route, link=uplink.bridge) if route.link == uplink.interface else route for route in settings.routes]
    for route in routes:
        if route.target not in [one.target for one in moved]:
            moved.append(route)
    links = {**settings.links, uplink.interface: replace(interface, addresses=(), dhcp=False), uplink.bridge: bridge}
    return replace(settings, links=links, routes=tuple(moved))


def _own_addresses(link: LinkState, version: int) -> tuple[AnyInterface, ...]:
    """Return the static addresses of a link without its virtual IPs. Single addresses count if it has no others."""
    addresses = tuple(address for address in link.addresses if address.version == version)
    return tuple(address for address in addresses if not is_virtual_ip(address)) or addresses


def _current_routes(now: NetworkState, link: LinkState, bridge: str, version: int) -> list[Route]:
    """Return the routes of a link in the main table, for the bridge. A declared route to its own network would replace the kernel's."""
    connected = [address.network for address in link.addresses]
    return [
        Route(to=route.target, via=ip_address(route.via) if route.via else None, link=bridge, metric=route.metric or None)
        for route in now.routes
        if route.link == link.name
        and route.table == "main"
        and route.target.version == version
        and route.protocol not in {"dhcp", "ra"}
        and route.target not in connected
        and route.target != _LINK_LOCAL
    ]


def next_hop(host: Host, uplink: Uplink) -> IPv4Address | None:
    """Return the address to which the upstream router sends a routed network; None if the inventory does not have it."""
    found = uplink.next_hop or as_address(host.hostname)
    return found if isinstance(found, IPv4Address) else None
