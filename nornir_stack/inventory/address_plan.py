"""Plan the addresses of networks: who uses which address, what is free, and which public addresses instances cannot use."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address
from itertools import pairwise

from nornir_stack.inventory.network_settings import Network, Pool, reserved_addresses


@dataclass(frozen=True)
class AddressOwner:
    """An address of a host, and the setting that has it (`hostname`, `galera.address`)."""

    address: IPv4Address | IPv6Address
    host: str
    use: str = ""


@dataclass(frozen=True)
class AddressRange:
    """A range of addresses with the same use, with both ends."""

    first: IPv4Address | IPv6Address
    last: IPv4Address | IPv6Address
    use: str

    @property
    def count(self) -> int:
        return int(self.last) - int(self.first) + 1


@dataclass(frozen=True)
class UnusableAddress:
    """A public address that instances cannot use, with the reason. `remedy` is how to free it, or an empty string."""

    address: IPv4Address | IPv6Address
    holder: str
    why: str
    remedy: str = ""


@dataclass(frozen=True)
class Uplink:
    """An uplink of a hypervisor: a network leaves through `bridge` and `interface`."""

    network: str
    host: str
    interface: str
    bridge: str


@dataclass(frozen=True)
class NetworkPlan:
    """A network with all of its addresses in order."""

    name: str
    network: Network
    ranges: tuple[AddressRange, ...]
    unusable: tuple[UnusableAddress, ...]
    uplinks: tuple[Uplink, ...] = ()


def address_plan(
    networks: Mapping[str, Network], holders: Iterable[AddressOwner], uplinks: Sequence[Uplink] = ()
) -> list[NetworkPlan]:
    """Plan all networks in the order of the inventory."""
    known = [*holders, *(AddressOwner(at, who) for network in networks.values() for who, at in network.static.items())]
    return [
        NetworkPlan(
            name,
            network,
            address_ranges(network, known),
            unusable_addresses(network),
            tuple(way for way in uplinks if way.network == name),
        )
        for name, network in networks.items()
    ]


def address_ranges(network: Network, holders: Sequence[AddressOwner]) -> tuple[AddressRange, ...]:
    """List every address of a network once. Neighbours with the same use are one range."""
    single = _single_addresses(network, holders)
    ranges = [(int(pool.first), int(pool.last), what) for pool, what in _ranges(network)]
    start, end = int(network.cidr.network_address), int(network.cidr.broadcast_address)
    cuts = {start, end + 1, *single, *(address + 1 for address in single)}
    cuts |= {cut for first, last, _ in ranges for cut in (first, last + 1)}
    edges = sorted(cuts)
    found: list[AddressRange] = []
    for first, following in pairwise(edges):
        what = next((name for low, high, name in ranges if low <= first <= high), "free")
        who = single.get(first, what)
        if found and first not in single and found[-1].use == who:
            found[-1] = AddressRange(found[-1].first, _address(following - 1, network), who)
        else:
            found.append(AddressRange(_address(first, network), _address(following - 1, network), who))
    return tuple(found)


def unusable_addresses(network: Network) -> tuple[UnusableAddress, ...]:
    """List the addresses of a public network that instances cannot use."""
    if network.kind != "public":
        return ()
    found = [
        UnusableAddress(address, what, f"Hosts cannot use the {what} address.")
        for address, what in reserved_addresses(network.cidr).items()
    ]
    if network.gateway is not None:
        why = "It is the first hop of the instances."
        found.append(UnusableAddress(network.gateway, "gateway", why))
    if network.bridge_address is not None:
        why = f"{network.bridge} does not need a public address."
        how = f"remove it from {network.bridge} and add the route {network.cidr} dev {network.bridge}."
        found.append(UnusableAddress(network.bridge_address, f"bridge {network.bridge}", why, how))
    found += [
        UnusableAddress(router, "router", "It is the gateway of the instances behind the router.") for router in network.routers
    ]
    return tuple(sorted(found, key=lambda one: int(one.address)))


def _single_addresses(network: Network, holders: Sequence[AddressOwner]) -> dict[int, str]:
    names: dict[int, list[str]] = {int(address): [what] for address, what in reserved_addresses(network.cidr).items()}
    special = [(network.gateway, "gateway"), (network.bridge_address, f"bridge {network.bridge}")]
    for address, name in [*special, *((router, "router") for router in network.routers)]:
        if address is not None:
            names.setdefault(int(address), []).append(name)
    for holder in holders:
        if holder.address in network.cidr:
            use = "" if holder.use in {"", "hostname"} else f" ({holder.use})"
            mine = names.setdefault(int(holder.address), [])
            if not any(name.partition(" (")[0] == holder.host for name in mine):
                mine.append(f"{holder.host}{use}")
    return {address: ", ".join(who) for address, who in names.items()}


def _ranges(network: Network) -> list[tuple[Pool, str]]:
    return [*((pool, "floating") for pool in network.floating), *((pool, "pool") for pool in network.pools)]


def _address(number: int, network: Network) -> IPv4Address | IPv6Address:
    return type(network.cidr.network_address)(number)
