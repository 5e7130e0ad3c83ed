"""Find the host through which this machine reaches an address, from the routes that the inventory declares."""

import socket
from collections.abc import Iterable, Mapping
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, ip_address
from pathlib import Path
from typing import Protocol

from nornir.core.inventory import Defaults, Host

from nornir_stack.paths import state_folder
from nornir_stack.value_parsers import IPV4, as_address
lazy from nornir_stack.settings import Route


class Jump(Protocol):
    """Connects to an address and a port that this machine does not reach itself."""

    def open_socket(self, target: tuple[str, int]) -> socket.socket: ...


class RoutedDefaults(Defaults):
    """The defaults of an inventory. All its hosts have them, so a connection finds the jump host here."""

    routes: tuple[Route, ...] = ()
    jump_hosts: frozenset[str] = frozenset()  # the values of the key `jump_host`
    hosts: Mapping[str, Host]
    names: Mapping[str, str] = {}
    folder: Path | None = None  # of hosts.yaml


def learned_keys_file(defaults: Defaults) -> Path:
    """Return the known_hosts file for the keys of VMs and instances. It is in the inventory, or else in the user's state folder."""
    folder = defaults.folder if isinstance(defaults, RoutedDefaults) else None
    return (folder or state_folder()) / "known_hosts"


def declared_jump_host(host: Host) -> str | None:
    """Return the key `jump_host`. The jump host itself may inherit it from a group or from the defaults, and ignores it."""
    name: str | None = host.get("jump_host")
    return None if name == host.name else name


def jump_hosts_of(host: Host, address: str | None) -> list[Host]:
    """List the jump hosts for a login to a host at its address. Its key `jump_host` comes before the routes."""
    name = declared_jump_host(host)
    if name is None or not isinstance(host.defaults, RoutedDefaults):
        return find_jump_hosts(address, host.defaults)
    jump_host = host.defaults.hosts[name]
    return [] if jump_host.get("connection") == "local" else [jump_host]


def find_jump_hosts(address: str | None, defaults: Defaults) -> list[Host]:
    """List the hosts of which any leads from this machine to an address. The list is empty if it needs none.

    Args:
        address: The address, or a name. Names are not resolved, and need no jump host.
        defaults: The defaults of the inventory. Only an inventory that was loaded from a folder has routes.
    """
    if not isinstance(defaults, RoutedDefaults) or not defaults.routes:
        return []
    target = as_address(address)
    if target is None:
        return []
    hosts = [defaults.hosts[name] for name in choose_jump_hosts(target, defaults.routes, _own_address(target))]
    return [host for host in hosts if not host.get("skip")] or hosts


def choose_jump_hosts(
    target: IPv4Address | IPv6Address, routes: Iterable[Route], own_address: IPv4Address | IPv6Address | None
) -> list[str]:
    """Name the jump hosts for an address. The smallest network wins, then the first. Only a shared network has several.

    Args:
        target: The address.
        routes: The routes of the inventory.
        own_address: From which this machine would send to the target. If both are in one network, it needs no jump host.
    """
    found = [route for route in routes if target in route.network]
    if not found or any(own_address in route.network for route in found if own_address):
        return []
    best = max(found, key=lambda route: route.network.prefixlen)
    if not best.is_shared:
        return [best.jump_host]
    return [route.jump_host for route in found if route.is_shared and route.network == best.network]


def _own_address(target: IPv4Address | IPv6Address) -> IPv4Address | IPv6Address | None:
    """Ask the kernel from which address it would send to another. A UDP socket sends nothing when it connects."""
    family = socket.AF_INET if target.version == IPV4 else socket.AF_INET6
    with suppress(OSError), socket.socket(family, socket.SOCK_DGRAM) as probe:
        probe.connect((str(target), 9))  # any port
        return ip_address(probe.getsockname()[0].partition("%")[0])
    return None
