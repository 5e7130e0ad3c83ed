"""The keys of a network in defaults.yaml."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from typing import Literal

from nornir_stack.settings import Address, Cidr, Device, Domain, Text
from nornir_stack.value_parsers import IPV4


@dataclass(frozen=True, kw_only=True)
class Pool:
    """A range of addresses for DHCP or floating IPs, with both ends."""

    first: Address
    last: Address

    def __contains__(self, address: object) -> bool:
        same = type(address) is type(self.first) is type(self.last)
        return same and int(self.first) <= int(address) <= int(self.last)  # type: ignore[call-overload]


@dataclass(frozen=True, kw_only=True)
class Network:
    """A network.

    Attributes:
        cidr: Such as `10.77.0.0/24`.
        kind: The hosts of a `private` network may reach the internal ports of a cloud.
        gateway: The address of its router.
        pools: Ranges that DHCP assigns.
        floating: Ranges of floating IPs.
        bridge: The bridge that connects instances (`br-ex`).
        bridge_address: The address of this bridge, if it has one.
        routers: Addresses of virtual routers.
        static: Other addresses by name: of hosts in the inventory, or of anything else (`switch1`).
        name_servers: Name servers of new VMs in this network. By default those of their hypervisor.
        search_domains: Domains in which new VMs look up short names.
    """

    cidr: Cidr
    kind: Literal["private", "public"] = "private"
    gateway: Address | None = None
    pools: tuple[Pool, ...] = ()
    floating: tuple[Pool, ...] = ()
    bridge: Device | None = None
    bridge_address: Address | None = None
    routers: tuple[Address, ...] = ()
    static: Mapping[Text, Address] = field(default_factory=dict)
    name_servers: tuple[Address, ...] = ()
    search_domains: tuple[Domain, ...] = ()


def reserved_addresses(cidr: IPv4Network | IPv6Network) -> dict[IPv4Address | IPv6Address, str]:
    """Get the addresses of a network that hosts cannot use, with their meaning.

    Networks of one or two addresses have none (RFC 3021, RFC 6164). An IPv6 network has no broadcast address, and its first
    address is the anycast address of routers (RFC 4291, 2.6.1).
    """
    if cidr.num_addresses <= 2:  # noqa: PLR2004  explained above
        return {}
    ends: dict[IPv4Address | IPv6Address, str] = {cidr.network_address: "network"}
    if cidr.version == IPV4:
        ends[cidr.broadcast_address] = "broadcast"
    return ends
