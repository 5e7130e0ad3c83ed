"""Compare the address plan with the addresses that hosts have."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Interface, IPv6Address, IPv6Interface

from nornir_stack.inventory.address_plan import AddressOwner, NetworkPlan

type Interfaces = Mapping[str, Sequence[IPv4Interface | IPv6Interface]]  # by the name of the device


@dataclass(frozen=True)
class AddressProblem:
    """A difference between plan and hosts. `what` is an address or a device. `host` is empty if any host could have it."""

    host: str
    network: str
    what: IPv4Address | IPv6Address | str
    text: str


def address_problems(
    plans: Sequence[NetworkPlan], holders: Iterable[AddressOwner], seen: Mapping[str, Interfaces], over: Collection[str] = ()
) -> list[AddressProblem]:
    """Compare the plan with the addresses of hosts.

    Addresses outside of all planned networks are ignored. A shared address must be on one of its hosts.

    Args:
        plans: The networks.
        holders: The planned addresses of hosts.
        seen: The addresses that hosts have, by device.
        over: The network nodes. Missing bridges are reported only if all of them answered.
    """
    known = [(one.host, one.address) for one in holders]
    known += [(who, address) for plan in plans for who, address in plan.network.static.items()]
    found = []
    for plan in plans:
        found += [*_host_problems(plan, list(dict.fromkeys(known)), seen), *_uplink_problems(plan, seen)]
        if over and seen.keys() >= set(over):
            found += _bridge_problems(plan, seen)
    return found


def _bridge_problems(plan: NetworkPlan, seen: Mapping[str, Interfaces]) -> Iterator[AddressProblem]:
    bridge, address = plan.network.bridge, plan.network.bridge_address
    if bridge is None:
        return
    if not any(bridge in links for links in seen.values()):
        yield AddressProblem("", plan.name, bridge, f"No host has bridge {bridge} of network {plan.name}.")
    elif address is not None and not any(one.ip == address for links in seen.values() for _, one in _addresses_in(plan, links)):
        yield AddressProblem("", plan.name, address, f"No host has {address}, the address of bridge {bridge}.")


def _uplink_problems(plan: NetworkPlan, seen: Mapping[str, Interfaces]) -> Iterator[AddressProblem]:
    for way in plan.uplinks:
        for device in (way.interface, way.bridge):
            if way.host in seen and device not in seen[way.host]:
                text = f"{way.host} does not have {device}, the uplink of network {plan.name}."
                yield AddressProblem(way.host, plan.name, device, text)


def _host_problems(
    plan: NetworkPlan, known: Sequence[tuple[str, IPv4Address | IPv6Address]], seen: Mapping[str, Interfaces]
) -> Iterator[AddressProblem]:
    cidr = plan.network.cidr
    there = {host: list(_addresses_in(plan, links)) for host, links in seen.items()}
    for host, address in known:
        if host not in seen or address not in cidr:
            continue
        mine = next((one for _, one in there[host] if one.ip == address), None)
        sharing = [other for other, same in known if same == address and other in seen]
        if mine is None and not any(one.ip == address for other in sharing for _, one in there[other]):
            yield AddressProblem(host, plan.name, address, f"{host} does not have {address}.")
        elif mine is not None and cidr.num_addresses > 1 and mine.network.prefixlen not in {cidr.prefixlen, cidr.max_prefixlen}:
            text = f"{host} has {mine}, but network {plan.name} is {cidr}."
            yield AddressProblem(host, plan.name, address, text)
    for host, found in there.items():
        for link, one in found:
            if (host, one.ip) not in known and not _belongs_to_network(plan, one.ip):
                text = f"{host} has {one.ip} on {link}. In the plan this address is: {_planned_use(plan, one.ip)}."
                yield AddressProblem(host, plan.name, one.ip, text)


def _addresses_in(plan: NetworkPlan, links: Interfaces) -> Iterator[tuple[str, IPv4Interface | IPv6Interface]]:
    for link, addresses in links.items():
        for one in addresses:
            if one.version == plan.network.cidr.version and one.ip in plan.network.cidr:
                yield link, one


def _belongs_to_network(plan: NetworkPlan, address: IPv4Address | IPv6Address) -> bool:
    """Tell whether the address belongs to the network itself: gateway, bridge or router."""
    network = plan.network
    return address in {network.gateway, network.bridge_address, *network.routers}


def _planned_use(plan: NetworkPlan, address: IPv4Address | IPv6Address) -> str:
    return next((row.use for row in plan.ranges if int(row.first) <= int(address) <= int(row.last)), "outside")
