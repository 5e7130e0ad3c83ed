"""Read the network of a host: links, addresses, routes, rules, Open vSwitch, and its network managers."""

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from ipaddress import ip_address, ip_interface, ip_network
from typing import Any, ClassVar

from nornir_stack import Node, read_script, sh
from nornir_stack.tasks.networking.devices.ovs_database import BridgeState, parse_bridges
from nornir_stack.tasks.networking.link_settings import AnyInterface
from nornir_stack.tasks.networking.planning.dns import NO_DNS, DnsConfig, parse_dns
from nornir_stack.tasks.networking.settings import NetworkSettings
from nornir_stack.tasks.networking.state.networkmanager_state import NetworkManagerState, parse_networkmanager
from nornir_stack.value_parsers import IPV4, AnyAddress, AnyNetwork

_OBSERVE = read_script("observe.sh")
_MIN_PREFIX = 8  # a larger network is a default route, which a VPN splits in two
_UNITS = ("systemd-networkd", "NetworkManager", "networking", "network", "openvswitch-switch", "openvswitch")  # as observe.sh


@dataclass(frozen=True)
class LinkState:
    """A network device of the kernel."""

    name: str
    kind: str = ""  # the kernel's, such as `bridge`; '' for a NIC
    up: bool = False
    carrier: bool = False  # LOWER_UP of ip-link(8): a connected cable; for a bond, a port that it uses
    mtu: int = 1500
    mac: str = ""
    master: str = ""  # the bridge or bond that it is a port of
    parent: str = ""  # of a VLAN
    vlan: int = 0
    bond_mode: str = ""
    miimon: int = 0  # of a bond, in milliseconds; 0: it does not check the carrier of its ports
    permanent_mac: str = ""  # of a NIC on a hardware bus; '' for other devices
    addresses: tuple[AnyInterface, ...] = ()
    dynamic: tuple[AnyInterface, ...] = ()  # addresses from DHCP or router advertisements

    @property
    def dhcp_addresses(self) -> list[AnyInterface]:
        """The IPv4 addresses that the link has from DHCP."""
        return [address for address in self.dynamic if address.version == IPV4]


def is_virtual_ip(address: AnyInterface) -> bool:
    """Return whether an address has no network, as the virtual IPs of keepalived and Pacemaker."""
    return address.network.num_addresses == 1


@dataclass(frozen=True)
class RouteState:
    """A route of any table, in the words of ip-route(8)."""

    target: AnyNetwork
    via: str  # '' for a route directly on the link
    link: str
    table: str = "main"
    metric: int = 0
    kind: str = "unicast"
    protocol: str = ""  # who added it: `kernel` for an address, `dhcp`, `ra`, `boot`, `static`
    is_multipath: bool = field(default=False, compare=False, repr=False)  # one of several next hops of a route
    source: str = field(default="", compare=False, repr=False)  # the preferred source address


@dataclass(frozen=True)
class NetworkState:
    """The network of a host."""

    COLUMNS: ClassVar = ("management_address", "link_names", "forwarding")

    links: Mapping[str, LinkState] = field(default_factory=dict)
    routes: tuple[RouteState, ...] = ()
    rules: tuple[str, ...] = ()
    bridges: Mapping[str, BridgeState] = field(default_factory=dict)  # of Open vSwitch
    has_ovs: bool = False
    kernel_ovs: bool = False  # the kernel has Open vSwitch's datapath
    forwarding: bool = False
    proxy_arp: tuple[str, ...] = ()
    ipv6_disabled: frozenset[str] = frozenset()  # links with the kernel setting disable_ipv6, and `default` for new links
    tx_checksum_offload_disabled: frozenset[str] = frozenset()
    units: frozenset[str] = frozenset()  # running services
    files: frozenset[str] = frozenset()  # existing files of network managers
    management_address: AnyAddress | None = None  # the address of this SSH connection; None for other connections
    configured_links: frozenset[tuple[str, str]] = frozenset()  # a network manager, and a link that its files configure
    dns: Mapping[str, DnsConfig] = field(default_factory=dict)  # by link, from these files; without DHCP
    link_files: Mapping[str, str] = field(
        default_factory=dict
    )  # the text of the ini or shell file that configures a link. `netdev NAME` creates it
    networkmanager: NetworkManagerState = field(default_factory=NetworkManagerState)

    @property
    def datapath(self) -> str:
        """The datapath for a new Open vSwitch bridge."""
        return "system" if self.kernel_ovs else "netdev"

    @property
    def used_networks(self) -> dict[AnyNetwork, str]:
        """The networks in which the host has an address, or to which it has a route, each with its link."""
        used = {route.target: route.link for route in self.routes if route.target.prefixlen >= _MIN_PREFIX}
        for link in self.links.values():
            used |= {address.network: link.name for address in (*link.addresses, *link.dynamic)}
        return used

    @property
    def link_names(self) -> list[str]:
        return list(self.links)

    def links_with(self, address: AnyAddress) -> list[str]:
        """Return the names of the links that have an address."""
        names = []
        for name, link in self.links.items():
            names += [name for held in (*link.addresses, *link.dynamic) if held.ip == address]
        return names


def read_network(node: Node) -> NetworkState:
    """Read the network of a host with one command."""
    return parse_network(node.read(sh(_OBSERVE, label="read the network")).stdout)


def parse_network(text: str) -> NetworkState:
    """Parse the output of observe.sh."""
    parts = {title: body for title, _, body in (part.partition("\n") for part in text.split("\x1e")[1:])}
    by_index = {str(item["ifindex"]): item["ifname"] for item in _json(parts["links"]) if "ifindex" in item}
    settings = dict(line.split() for line in parts["sysctl"].splitlines())
    prefix = "/proc/sys/net/ipv4/conf/"
    return NetworkState(
        links=_links(_json(parts["links"]), _json(parts["addresses"])),
        routes=tuple(_routes(_json(parts["routes"]), 4)) + tuple(_routes(_json(parts["routes6"]), 6)),
        rules=tuple(rule for version in ("rules", "rules6") for rule in _rules(_json(parts[version]))),
        bridges=parse_bridges(*(parts.get(f"ovs-{table}", "") for table in ("Bridge", "Port", "Interface"))),
        has_ovs="ovs-Bridge" in parts,
        kernel_ovs="openvswitch" in parts["kernel"],
        forwarding=settings["/proc/sys/net/ipv4/ip_forward"] == "1",
        proxy_arp=tuple(
            key.removeprefix(prefix).removesuffix("/proxy_arp")
            for key, value in settings.items()
            if key.startswith(prefix) and value == "1"
        ),
        ipv6_disabled=frozenset(parts.get("ipv6_disabled", "").split()),
        tx_checksum_offload_disabled=frozenset(parts["tx_checksum_offload_disabled"].split()),
        units=frozenset(unit for unit, state in zip(_UNITS, parts["units"].splitlines(), strict=False) if state == "active"),
        files=frozenset(parts["files"].split()),
        management_address=_management_address(parts["management_address"]),
        configured_links=frozenset(_configured_links(parts["configured_links"], by_index)),
        dns=parse_dns(parts["dns"], by_index),
        link_files=_link_files(parts.get("link_files", ""), by_index),
        networkmanager=parse_networkmanager(parts.get("networkmanager", "")),
    )


def dns_of_links(settings: NetworkSettings, now: NetworkState) -> dict[str, DnsConfig]:
    """Return the DNS configuration for each declared link: as declared, or what it has now, or its ports, or its bridge."""
    found = {}
    for name, link in settings.links.items():
        master = now.links[name].master if name in now.links else ""
        sources = (name, *link.ports, master) if link.addresses or link.dhcp else ()
        present = next((now.dns[one] for one in sources if one in now.dns), NO_DNS)
        dns = DnsConfig(tuple(map(str, link.name_servers)) or present.servers, link.search_domains or present.search)
        if dns != NO_DNS:
            found[name] = dns
    return found


def _management_address(text: str) -> AnyAddress | None:
    """Return the server's address from SSH_CONNECTION (ssh(1)). If sshd listens on IPv6 too, it has the form ::ffff:IPV4."""
    words = text.split()
    if len(words) != 4:  # noqa: PLR2004  client, port, server, port
        return None
    found = ip_address(words[2].partition("%")[0])
    return getattr(found, "ipv4_mapped", None) or found


def _link_files(text: str, names: Mapping[str, str]) -> dict[str, str]:
    files = [part.partition("\n") for part in text.split("\x1d")[1:]]
    return {names.get(link, link): body for link, _, body in reversed(files)}


def _configured_links(text: str, names: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    for manager, link in (line.split(maxsplit=1) for line in text.splitlines() if " " in line):
        yield manager, names.get(link, "") if manager == "networkd" else link


# linux/rtnetlink.h: RT_TABLE_*, RTN_*, RTPROT_*
_TABLES = {"253": "default", "254": "main", "255": "local"}
_TYPES = {
    "2": "local",
    "3": "broadcast",
    "4": "anycast",
    "5": "multicast",
    "6": "blackhole",
    "7": "unreachable",
    "8": "prohibit",
    "9": "throw",
}
_PROTOCOLS = {"2": "kernel", "3": "boot", "4": "static", "9": "ra", "16": "dhcp"}


def _name(names: Mapping[str, str], value: object) -> str:
    return names.get(str(value), str(value))


def _json(text: str) -> list[dict[str, Any]]:
    return [item for item in json.loads(text or "[]") if item]


def _links(links: list[dict[str, Any]], addresses: list[dict[str, Any]]) -> dict[str, LinkState]:
    held = {item["ifname"]: item.get("addr_info", []) for item in addresses}
    found = {}
    for item in links:
        info = item.get("linkinfo", {})
        kind = info.get("info_kind", "")
        data = info.get("info_data", {})
        mine = [one for one in held.get(item["ifname"], []) if one.get("scope") != "link" and "local" in one]
        found[item["ifname"]] = LinkState(
            name=item["ifname"],
            kind=kind,
            up="UP" in item.get("flags", []),
            carrier="LOWER_UP" in item.get("flags", []),
            mtu=item.get("mtu", 0),
            mac=item.get("address", ""),
            master=item.get("master", ""),
            parent=item.get("link", "") if kind == "vlan" else "",
            vlan=data.get("id", 0) if kind == "vlan" else 0,
            bond_mode=data.get("mode", "") if kind == "bond" else "",
            miimon=data.get("miimon", 0) if kind == "bond" else 0,
            permanent_mac=item.get("permaddr", item.get("address", "")) if "parentbus" in item and not kind else "",
            addresses=tuple(_address(one) for one in mine if not one.get("dynamic")),
            dynamic=tuple(_address(one) for one in mine if one.get("dynamic")),
        )
    return found


def _address(item: dict[str, Any]) -> AnyInterface:
    return ip_interface(f"{item['local']}/{item['prefixlen']}")


def _routes(items: list[dict[str, Any]], version: int) -> Iterator[RouteState]:
    default = "::/0" if version == 6 else "0.0.0.0/0"  # noqa: PLR2004
    for item in items:
        kind = _name(_TYPES, item.get("type", "unicast"))
        if kind in {"local", "broadcast", "multicast", "anycast"} or item["dst"].startswith("ff00:"):
            continue
        target = ip_network(default if item["dst"] == "default" else item["dst"])
        for hop in item.get("nexthops", [item]):
            via = hop.get("gateway") or hop.get("via", {}).get("host", "")
            table, protocol = _name(_TABLES, item.get("table", "main")), _name(_PROTOCOLS, item.get("protocol", ""))
            metric, source = item.get("metric", 0), item.get("prefsrc", "")
            yield RouteState(target, via, hop.get("dev", ""), table, metric, kind, protocol, "nexthops" in item, source)


_RULE_KEYS = frozenset({"priority", "src", "srclen", "dst", "dstlen", "table", "protocol"})


def _rules(items: list[dict[str, Any]]) -> Iterator[str]:
    for item in items:
        words = [f"{item['priority']}:"]
        for key, size in (("src", "srclen"), ("dst", "dstlen")):
            word = {"src": "from", "dst": "to"}[key]
            if key in item and item[key] != "all":
                words.append(f"{word} {ip_network(f'{item[key]}/{item[size]}' if size in item else item[key])}")
        words += [f"table {_name(_TABLES, item['table'])}"] if "table" in item else []
        words += [f"{key} {item[key]}" for key in item if key not in _RULE_KEYS]
        yield " ".join(words)
