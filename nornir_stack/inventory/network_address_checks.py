"""Check the addresses of the networks in defaults.yaml: gateways, pools, static addresses and overlaps."""

from collections.abc import Iterator, Mapping
from ipaddress import IPv4Address, IPv6Address

from nornir_stack.inventory.network_settings import Network, Pool, reserved_addresses
from nornir_stack.validation import ValidationProblem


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
