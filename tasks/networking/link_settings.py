"""The links, routes and rules that a host declares under the inventory key `networking`."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from ipaddress import IPv4Interface, IPv4Network, IPv6Interface, IPv6Network, ip_network
from typing import Annotated, Any, Literal

from pydantic import BeforeValidator, Field, Strict

from nornir_stack.settings import Address, Device, Domain, check_network, matching
from nornir_stack.value_parsers import AnyNetwork, parse_interface


def _interface(value: Any) -> Any:
    return parse_interface(str(value)) if isinstance(value, (str, int, float)) else value


def _target(value: Any) -> Any:
    return value if value == "default" else check_network(value)


AnyInterface = IPv4Interface | IPv6Interface

Interface = Annotated[AnyInterface, BeforeValidator(_interface)]
Target = Annotated[AnyNetwork | Literal["default"], BeforeValidator(_target)]
Vlan = Annotated[int, Strict(), Field(ge=1, le=4094)]
Mtu = Annotated[int, Strict(), Field(ge=576, le=65535)]
Mac = Annotated[str, matching(r"([0-9a-f]{2}:){5}[0-9a-f]{2}", "a MAC address, such as 52:54:00:0a:0b:0c")]
Table = Annotated[int, Strict(), Field(ge=1, le=4294967295)]
Metric = Annotated[int, Strict(), Field(ge=1, le=4294967295)]
Priority = Annotated[int, Strict(), Field(ge=1, le=32765)]
Kind = Literal["ethernet", "bridge", "bond", "vlan", "ovs-bridge", "ovs-bond", "ovs-patch"]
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
class DeclaredNetwork:
    """The links, routes and rules of a host."""

    links: Mapping[Device, Link] = field(default_factory=dict)
    routes: tuple[Route, ...] = ()
    rules: tuple[Rule, ...] = ()
