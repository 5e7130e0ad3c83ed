"""Check the addresses of hosts: each is in its network, and only one host has it."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address

from nornir.core.inventory import Host

from nornir_stack.inventory.host_checks import SettingsByHost
from nornir_stack.inventory.network_settings import Network
from nornir_stack.inventory.problem_list import ProblemList
from nornir_stack.inventory.roles import Roles, has_role
from nornir_stack.selection.selectors import role
from nornir_stack.settings import AddressClaim, join_path
from nornir_stack.text import did_you_mean
from nornir_stack.value_parsers import as_address

_GATEWAYS = role("router") | role("network") | role("hypervisor")  # hosts that can be the gateway of a network
_HOSTNAME = ("hostname",)


@dataclass(frozen=True)
class _Taken:
    host: Host
    claim: AddressClaim
    path: tuple[str, ...]

    @property
    def name(self) -> str:
        return join_path(*self.path)


def check_addresses(problems: ProblemList, settings: SettingsByHost, networks: Mapping[str, Network], roles: Roles) -> None:
    """Report addresses outside their network, used twice, or equal to a gateway. Host names are not resolved.

    Two hosts without a role may have the same hostname, with a warning: Nornir's users list a device twice to try two logins.
    """
    literals = {host: as_address(host.hostname) for host in problems.inventory.hosts.values()}
    claims = [*_hostnames(literals), *_claims(problems, settings)]
    for taken in claims:
        if taken.path == _HOSTNAME:
            _check_hostname(problems, taken, networks)
        elif taken.claim.network:
            _check_network(problems, taken, networks)
    _check_twice(problems, claims, roles)
    _check_static(problems, claims, networks)
    _check_names(problems, [host for host, address in literals.items() if address is None], roles)


def _hostnames(literals: Mapping[Host, IPv4Address | IPv6Address | None]) -> Iterator[_Taken]:
    for host, address in literals.items():
        if address is not None and not address.is_loopback:
            yield _Taken(host, AddressClaim("hostname", address), _HOSTNAME)


def _claims(problems: ProblemList, settings: SettingsByHost) -> Iterator[_Taken]:
    for cls, mine in settings.items():
        for name, value in mine.items():
            claims = getattr(value, "addresses", tuple)
            for claim in claims():
                yield _Taken(problems.inventory.hosts[name], claim, (cls.key, *claim.field.split(".")))


def _report(problems: ProblemList, taken: _Taken, text: str, *, warning: bool = False) -> None:
    """Report at the line of the address. If a setting took its address from the hostname, that is the line."""
    if problems.is_set(taken.host, taken.path):
        problems.add_for(taken.host, taken.path, f"{taken.claim.address} {text}", warning=warning)
        return
    also = "" if taken.path == _HOSTNAME else f" (its {taken.name})"
    path = (taken.host.name, "hostname")
    problems.add_at(problems.sources.hosts, path, f"{taken.claim.address}{also} {text}", taken.host.name, warning=warning)


def _check_hostname(problems: ProblemList, taken: _Taken, networks: Mapping[str, Network]) -> None:
    if networks and not any(taken.claim.address in network.cidr for network in networks.values()):
        declared = ", ".join(f"{name} {network.cidr}" for name, network in networks.items())
        _report(problems, taken, f"is in none of the declared networks ({declared})", warning=True)


def _check_network(problems: ProblemList, taken: _Taken, networks: Mapping[str, Network]) -> None:
    name, address = taken.claim.network, taken.claim.address
    network = networks.get(name)
    if network is None:
        declared = problems.inventory.defaults.data.get("networks") or {}
        if isinstance(declared, Mapping) and name not in declared:  # otherwise the error about `networks` explains it
            text = f"{name!r} is not declared under networks in defaults.yaml{did_you_mean(name, networks)}"
            problems.add_for(taken.host, (*taken.path[:-1], "network"), text)
        return
    if address not in network.cidr:
        _report(problems, taken, f"is outside network {name!r} ({network.cidr})")
    elif network.cidr.num_addresses > 2 and address in {network.cidr.network_address, network.cidr.broadcast_address}:  # noqa: PLR2004
        _report(problems, taken, f"is the network or broadcast address of network {name!r} ({network.cidr})")
    elif address == network.gateway and not _GATEWAYS.matches(taken.host):
        _report(problems, taken, f"is the gateway of network {name!r}")
    elif any(address in pool for pool in (*network.pools, *network.floating)):
        _report(
            problems, taken, f"is in a pool of network {name!r}. DHCP or Neutron could assign it to another host.", warning=True
        )


def _check_twice(problems: ProblemList, claims: list[_Taken], roles: Roles) -> None:
    first: dict[IPv4Address | IPv6Address, _Taken] = {}
    reported: set[tuple[str, object]] = set()
    for taken in claims:
        address = taken.claim.address
        other = first.setdefault(address, taken)
        if not _clash(taken, other) or (taken.host.name, address) in reported:
            continue
        reported.add((taken.host.name, address))
        is_harmless = taken.path == other.path == _HOSTNAME and not (has_role(taken.host, roles) or has_role(other.host, roles))
        _report(problems, taken, f"is already used: {other.name} of {other.host.name}", warning=is_harmless)


def _check_static(problems: ProblemList, claims: list[_Taken], networks: Mapping[str, Network]) -> None:
    holders = {taken.claim.address: taken for taken in reversed(claims)}
    for name, network in networks.items():
        for who, address in network.static.items():
            taken = holders.get(address)
            if taken is not None and taken.host.name != who:
                text = f"{address} is already used: {taken.name} of {taken.host.name}"
                problems.add_at(problems.sources.defaults, ("data", "networks", name, "static", who), text)


def _check_names(problems: ProblemList, hosts: list[Host], roles: Roles) -> None:
    """Compare hostnames that are names. They are not resolved."""
    first: dict[tuple[str, int | None], str] = {}
    for host in hosts:
        name = (host.hostname or "").casefold()
        if name and name != "localhost":
            other = first.setdefault((name, host.port), host.name)
            if other != host.name:
                text = f"{host.hostname} is taken already: hostname of {other}"
                is_harmless = not (has_role(host, roles) or has_role(problems.inventory.hosts[other], roles))
                problems.add_at(problems.sources.hosts, (host.name, "hostname"), text, host.name, warning=is_harmless)


def _clash(one: _Taken, other: _Taken) -> bool:
    if one.host is other.host:
        return one.path != other.path and (one.claim.shared or other.claim.shared)
    if one.path == other.path == _HOSTNAME:
        return one.host.port == other.host.port  # one address can forward its ports to several hosts
    return not (one.claim.shared and other.claim.shared and one.path == other.path)
