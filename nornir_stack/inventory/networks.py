"""Read and check the networks of defaults.yaml: `data: {networks: {data: {cidr: 10.77.0.0/24}}}`."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from typing import Any, ClassVar, Literal

from nornir.core.inventory import Defaults

from nornir_stack import validation as schema
from nornir_stack.errors import InventoryError
from nornir_stack.settings import Address, Cidr, Device, Domain, Text
from nornir_stack.validation import ValidationProblem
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


@dataclass(frozen=True, kw_only=True)
class _NetworksData:
    key: ClassVar[str] = "networks"
    networks: Mapping[str, Network]


def read_networks(data: Mapping[str, Any]) -> tuple[dict[str, Network], list[ValidationProblem]]:
    """Read the networks from the data of defaults.yaml. Return them with all problems."""
    declared = data.get("networks") or {}
    if not isinstance(declared, Mapping):
        declared, found = {}, [ValidationProblem(("networks",), "expected a mapping of names to networks")]
        return {}, found
    networks: dict[str, Network] = {}
    found = []
    for name, raw in declared.items():
        network, wrong = schema.validate(Network, raw)
        if network is not None:
            networks[name] = network
            wrong = list(network_problems(network))
        found += [problem.below("networks", name) for problem in wrong]
    found += [problem.below("networks") for problem in overlap_problems(networks)]
    return networks, found


def networks_of(defaults: Defaults) -> dict[str, Network]:
    """Get the networks of an inventory from `host.defaults`.

    Raises:
        InventoryError: The networks have errors.
    """
    networks, found = read_networks(defaults.data)
    if found:
        raise InventoryError([f"{'.'.join(map(str, c.path))}: {c.text}" for c in found])
    return networks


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


def network_problems(network: Network) -> Iterator[ValidationProblem]:
    """Check one network."""
    yield from _address_problems(network)
    good: list[tuple[str, int, Pool]] = []
    for key, ranges in (("pools", network.pools), ("floating", network.floating)):
        for index, pool in enumerate(ranges):
            wrong = list(_range_problems(network, pool))
            yield from (problem.below(key, index) for problem in wrong)
            good += [] if wrong else [(key, index, pool)]
    for number, (key, index, pool) in enumerate(good):
        for other_key, other_index, other in good[:number]:
            if int(pool.first) <= int(other.last) and int(other.first) <= int(pool.last):
                yield ValidationProblem((key, index), f"{_format(pool)} overlaps {other_key}.{other_index} ({_format(other)})")
    if network.bridge_address is not None and network.bridge is None:
        yield ValidationProblem(("bridge_address",), f"{network.bridge_address} needs a bridge. Set 'bridge'.")


def overlap_problems(networks: Mapping[str, Network]) -> Iterator[ValidationProblem]:
    """Find networks with common addresses. Report the later one."""
    names = list(networks)
    for number, name in enumerate(names):
        for other in names[:number]:
            one, two = networks[name].cidr, networks[other].cidr
            if one.version == two.version and one.overlaps(two):
                yield ValidationProblem((name, "cidr"), f"{one} overlaps network {other!r} ({two})")


def _fixed_addresses(network: Network) -> Iterator[tuple[tuple[str | int, ...], IPv4Address | IPv6Address]]:
    if network.gateway is not None:
        yield ("gateway",), network.gateway
    if network.bridge_address is not None:
        yield ("bridge_address",), network.bridge_address
    for index, router in enumerate(network.routers):
        yield ("routers", index), router
    for name, address in network.static.items():
        yield ("static", name), address


def _address_problems(network: Network) -> Iterator[ValidationProblem]:
    ends = reserved_addresses(network.cidr)
    taken: dict[IPv4Address | IPv6Address, str] = {}
    for path, address in _fixed_addresses(network):
        name = ".".join(map(str, path))
        if address not in network.cidr:
            yield ValidationProblem(path, f"{address} is outside {network.cidr}")
        elif address in ends:
            yield ValidationProblem(path, f"{address} is the {ends[address]} address of {network.cidr}")
        elif address in taken:
            yield ValidationProblem(path, f"{address} is already the {taken[address]}")
        taken.setdefault(address, name)


def _range_problems(network: Network, pool: Pool) -> Iterator[ValidationProblem]:
    outside = [end for end in ("first", "last") if getattr(pool, end) not in network.cidr]
    for end in outside:
        yield ValidationProblem((end,), f"{getattr(pool, end)} is outside {network.cidr}")
    if pool.first.version != pool.last.version:
        return
    if int(pool.first) > int(pool.last):
        yield ValidationProblem((), f"'first' ({pool.first}) is after 'last' ({pool.last})")
    elif not outside:
        yield from _contained_addresses(network, pool)


def _contained_addresses(network: Network, pool: Pool) -> Iterator[ValidationProblem]:
    """Check that a range does not contain fixed addresses. Router addresses are allowed: Neutron takes them from it."""
    bridge = f"the address of {network.bridge or 'the bridge'}"
    for address, what in (
        (network.gateway, "the gateway"),
        (network.bridge_address, bridge),
        *((end, f"the {what} address") for end, what in reserved_addresses(network.cidr).items()),
        *((address, f"the address of {name}") for name, address in network.static.items()),
    ):
        if address is not None and address in pool:
            yield ValidationProblem((), f"{_format(pool)} contains {what} ({address})")


def _format(pool: Pool) -> str:
    return f"{pool.first}-{pool.last}"
