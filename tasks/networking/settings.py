"""Settings of a host's own network: the inventory key `networking`, with links, addresses, routes and policy rules."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from ipaddress import (
    IPv4Address,
    IPv4Interface,
    IPv4Network,
    IPv6Address,
    IPv6Interface,
    IPv6Network,
    ip_network,
)
from typing import Annotated, Any, ClassVar, Literal

from nornir.core.inventory import Host, Inventory
from pydantic import BeforeValidator, Field, Strict

from nornir_stack import role
from nornir_stack.inventory import read_networks
from nornir_stack.settings import Address, AddressClaim, Device, Domain, SettingsProblem, check_network, join_path, matching
from nornir_stack.tasks.networking.validation import networking_problems
from nornir_stack.values import as_address, parse_interface


def _interface(value: Any) -> Any:
    return parse_interface(str(value)) if isinstance(value, (str, int, float)) else value


def _target(value: Any) -> Any:
    return value if value == "default" else check_network(value)


AnyNetwork = IPv4Network | IPv6Network
AnyInterface = IPv4Interface | IPv6Interface
AnyAddress = IPv4Address | IPv6Address

Interface = Annotated[AnyInterface, BeforeValidator(_interface)]
Target = Annotated[AnyNetwork | Literal["default"], BeforeValidator(_target)]
Vlan = Annotated[int, Strict(), Field(ge=1, le=4094)]
Mtu = Annotated[int, Strict(), Field(ge=576, le=65535)]
Mac = Annotated[str, matching(r"([0-9a-f]{2}:){5}[0-9a-f]{2}", "a MAC address, such as 52:54:00:0a:0b:0c")]
Table = Annotated[int, Strict(), Field(ge=1, le=4294967295)]
Metric = Annotated[int, Strict(), Field(ge=1, le=4294967295)]
Priority = Annotated[int, Strict(), Field(ge=1, le=32765)]

# Hosts of these roles may have the gateway's address of a network. So does the check of all other addresses.
_GATEWAYS = role("router") | role("network") | role("hypervisor")
Kind = Literal["ethernet", "bridge", "bond", "vlan", "ovs-bridge", "ovs-bond", "ovs-patch"]
BackendName = Literal["networkd", "ifupdown", "netplan", "networkmanager", "ifcfg"]
# The kernel's bonding.txt has the first four. balance-tcp and balance-slb are Open vSwitch's (ovs-vswitchd.conf.db(5), Port).
BondMode = Literal["active-backup", "balance-rr", "balance-xor", "802.3ad", "balance-slb", "balance-tcp"]


@dataclass(frozen=True, kw_only=True)
class Link:
    """A network device, under its name. An `ethernet` link must exist; the other kinds are created."""

    kind: Kind = "ethernet"
    addresses: tuple[Interface, ...] = ()  # with their prefix length; others are removed
    dhcp: bool = False
    name_servers: tuple[Address, ...] = ()  # by default those that the host has now
    search_domains: tuple[Domain, ...] = ()
    mtu: Mtu | None = None
    mac: Mac | None = None  # a bridge has that of its first NIC by default, because neighbours know its address by it
    ports: tuple[Device, ...] = ()  # of a bridge or a bond
    bond_mode: BondMode | None = None  # active-backup by default
    parent: Device | None = None  # the device below a VLAN
    vlan: Vlan | None = None  # the number of a VLAN, or the tag of a port of an Open vSwitch bridge
    trunks: tuple[Vlan, ...] = ()  # VLANs that pass a port of an Open vSwitch bridge with their tag
    peer: Device | None = None  # the other end of an ovs-patch
    # False: the sender writes its checksums itself. Otherwise Open vSwitch's userspace datapath drops TCP.
    tx_checksum_offload: bool | None = None

    @property
    def effective_bond_mode(self) -> str:
        """The declared mode of a bond, or the default."""
        return self.bond_mode or "active-backup"


@dataclass(frozen=True, kw_only=True)
class Route:
    """A route to a network, through a gateway (`via`) or directly on a link. A gateway outside the link's networks needs both."""

    to: Target
    via: Address | None = None
    link: Device | None = None
    metric: Metric | None = None
    table: Table | None = None

    @property
    def target(self) -> AnyNetwork:
        """The network; 0.0.0.0/0 or ::/0 for `default`."""
        if isinstance(self.to, (IPv4Network, IPv6Network)):
            return self.to
        return ip_network("::/0" if self.via is not None and self.via.version == 6 else "0.0.0.0/0")  # noqa: PLR2004


@dataclass(frozen=True, kw_only=True)
class Rule:
    """A policy rule (ip-rule(8)): packets from `source`, or to `target`, are routed by `table`."""

    table: Table
    priority: Priority
    source: Annotated[AnyNetwork, BeforeValidator(_target)] | None = None
    target: Annotated[AnyNetwork, BeforeValidator(_target)] | None = None


@dataclass(frozen=True, kw_only=True)
class NetworkSettings:
    """Links, routes and rules of a host. Links that are not declared stay as they are."""

    key: ClassVar[str] = "networking"

    links: Mapping[Device, Link] = field(default_factory=dict)
    routes: tuple[Route, ...] = ()
    rules: tuple[Rule, ...] = ()
    manager: BackendName | None = None  # only needed if several network managers are running

    @property
    def declared_addresses(self) -> frozenset[AnyAddress]:
        """The addresses of all links."""
        return frozenset(address.ip for link in self.links.values() for address in link.addresses)

    def addresses(self) -> Iterator[AddressClaim]:
        """Yield the addresses of the links."""
        for name, link in self.links.items():
            for address in link.addresses:
                yield AddressClaim(join_path("links", name), address.ip)

    @staticmethod
    def check(mine: Mapping[str, NetworkSettings], inventory: Inventory) -> Iterator[SettingsProblem]:
        """Yield contradictions in the settings, and conflicts with the address plan."""
        networks, _ = read_networks(inventory.defaults.data)
        yield from _unlike_others(mine, inventory)
        gateways = {network.gateway: name for name, network in networks.items() if network.gateway is not None}
        for host, settings in mine.items():
            yield from networking_problems(host, settings, networks)
            if not settings.links:
                continue
            yield from _login_problems(inventory.hosts[host], settings)
            for name, link in settings.links.items() if not _GATEWAYS.matches(inventory.hosts[host]) else ():
                for index, address in enumerate(link.addresses):
                    if address.ip in gateways:
                        text = f"{address.ip} is the gateway of network {gateways[address.ip]!r}"
                        yield SettingsProblem(host, join_path("links", name, "addresses", index), text)


def _login_problems(host: Host, settings: NetworkSettings) -> Iterator[SettingsProblem]:
    """Find a link whose declared address is next to the one for logins. `networking.links` would cut off the host."""
    login = as_address(host.hostname)
    if login is None or login in settings.declared_addresses:
        return
    for name, link in settings.links.items():
        for index, address in enumerate(link.addresses):
            if login in address.network:
                text = f"the hostname is {login}, but no link has this address. {address.ip} is in the same network. Correct one of them."
                yield SettingsProblem(host.name, join_path("links", name, "addresses", index), text)


def _unlike_others(mine: Mapping[str, NetworkSettings], inventory: Inventory) -> Iterator[SettingsProblem]:
    """Warn if a host's links lack the address for logins, although another host of its groups declares its own.

    A site can have a management network that no host declares. So a single host proves nothing.
    """
    logins = {
        host: as_address(inventory.hosts[host].hostname) for host, settings in mine.items() if settings.declared_addresses
    }
    usual = [host for host, login in logins.items() if login in mine[host].declared_addresses]
    for host, login in logins.items():
        groups = {group.name for group in inventory.hosts[host].groups}
        like = next(
            (other for other in usual if groups.intersection(group.name for group in inventory.hosts[other].groups)), None
        )
        if login is not None and like and host not in usual and not any(_login_problems(inventory.hosts[host], mine[host])):
            text = (
                f"no link has the address for logins, {login}. On {like}, a link has it. Correct the addresses or the hostname."
            )
            yield SettingsProblem(host, "links", text, warning=True)
