"""Settings of a host's own network: the inventory key `networking`, with links, addresses, routes and policy rules."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import ClassVar, Literal

from nornir.core.inventory import Host, Inventory

from nornir_stack import role
from nornir_stack.inventory import read_networks
from nornir_stack.settings import AddressClaim, SettingsProblem, join_path
from nornir_stack.tasks.networking.link_settings import DeclaredNetwork
from nornir_stack.tasks.networking.planning.settings_problems import networking_problems
from nornir_stack.value_parsers import AnyAddress, as_address

# Hosts of these roles may have the gateway's address of a network. So does the check of all other addresses.
_GATEWAYS = role("router") | role("network") | role("hypervisor")
BackendName = Literal["networkd", "ifupdown", "netplan", "networkmanager", "ifcfg"]
ROLLBACK_SECONDS = 60.0  # in which a new login must confirm a change of the network. Otherwise the host undoes it


@dataclass(frozen=True, kw_only=True)
class NetworkSettings(DeclaredNetwork):
    """Links, routes and rules of a host. Links that are not declared stay as they are."""

    key: ClassVar[str] = "networking"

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

    An installation can have a management network that no host declares. So a single host proves nothing.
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
