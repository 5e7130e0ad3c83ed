"""Find the settings classes of each role.

Packages declare them as entry points of the group `nornir_stack.roles`, in setup.cfg: `db = mypackage.settings:Galera`, and for
a second class of the role `db.backup = mypackage.settings:Backup`. The role `everyone` means all hosts.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cache
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import TYPE_CHECKING, Union

from nornir.core.inventory import ConnectionOptions

from nornir_stack.entry_points import entry_points
from nornir_stack.errors import InventoryError
from nornir_stack.selection import ROLE_ENTRY_POINTS
from nornir_stack.settings import AddressClaim, Settings, raw_settings, settings_of
from nornir_stack.validation import validate

if TYPE_CHECKING:
    from nornir.core.inventory import Host, Inventory

EVERYONE = "everyone"
ExtraSettings = Mapping[str, Union[type[Settings], Sequence[type[Settings]]]]  # noqa: UP007  evaluated, on Python 3.10 too
Roles = dict[str, tuple[type[Settings], ...]]


def known_roles(given: ExtraSettings | None = None) -> tuple[Roles, list[str]]:
    """List the settings classes of each role, and errors of entry points that cannot be imported."""
    roles: Roles = {}
    broken: list[str] = []
    for entry in sorted(entry_points(group=ROLE_ENTRY_POINTS)):
        try:
            _add(roles, entry.name.partition(".")[0], entry.load())
        except Exception as error:  # noqa: BLE001  a broken package must not break the other roles
            broken.append(f"cannot import the settings of role {entry.name!r} ({entry.value}): {error}")
    for role, classes in (given or {}).items():
        for cls in classes if isinstance(classes, Sequence) else (classes,):
            _add(roles, role, cls)
    return roles, broken


def _add(roles: Roles, role: str, cls: type[Settings]) -> None:
    if not isinstance(getattr(cls, "key", None), str):
        raise TypeError(f"{cls!r} has no `key`, the name of its settings in the inventory")
    if cls not in roles.get(role, ()):
        roles[role] = (*roles.get(role, ()), cls)


def classes_of(host: Host, roles: Roles) -> list[tuple[str, type[Settings]]]:
    """List the settings classes of a host, with the role that needs them."""
    mine = {EVERYONE, *(group.name for group in host.extended_groups())}
    return [(role, cls) for role, classes in roles.items() if role in mine for cls in classes]


def has_role(host: Host, roles: Roles) -> bool:
    """Tell whether a host has a role with settings. Then the library builds it, and the rules for it are stricter."""
    return any(group.name in roles for group in host.extended_groups())


def add_hostnames(inventory: Inventory, roles: Roles) -> None:
    """Set the hostname of hosts without one whose settings have an address. Errors in the settings are reported elsewhere."""
    for host in (host for host in inventory.hosts.values() if not host.hostname):
        for cls in (cls for _, cls in classes_of(host, roles) if not host.hostname and hasattr(cls, "login_addresses")):
            settings, _ = validate(cls, raw_settings(host, cls))
            if settings is not None:
                host.hostname, address = settings.login_addresses()
                options = host.connection_options.setdefault("ssh", ConnectionOptions())
                options.hostname = options.hostname or address


def service_address(host: Host, network: str) -> IPv4Address | IPv6Address:
    """Return the address at which a host offers the services of its roles, such as `galera.address`.

    An address in `network` comes first, then any other that a role declares, then the hostname.

    Raises:
        InventoryError: The host has no address.
    """
    claims = _claims(host, everyone=False)
    if claims:
        return next((claim for claim in claims if claim.network == network), claims[0]).address
    try:
        return ip_address(host.hostname or "")
    except ValueError:
        raise InventoryError(
            [f"{host.name}: the host has no address in network {network!r}. Use an address as its hostname."]
        ) from None


def addresses_of(host: Host) -> set[IPv4Address | IPv6Address]:
    """Return all addresses of a host: those in its settings, and its hostname. Virtual IPs that hosts share are not included."""
    found = {claim.address for claim in _claims(host, everyone=True)}
    try:
        return {*found, ip_address(host.hostname or "")}
    except ValueError:
        return found


def declared_names(inventory: Inventory) -> dict[str, str]:
    """Map the DNS names that settings give to addresses, such as the name of a virtual IP, to these addresses."""
    names: dict[str, str] = {}
    for host in inventory.hosts.values():
        for _, cls in classes_of(host, _installed_roles()):
            if hasattr(cls, "names"):
                names |= cls.names(settings_of(host, cls))
    return names


@cache
def _installed_roles() -> Roles:
    """List the settings classes only once, since each host needs them."""
    return known_roles()[0]


def _claims(host: Host, *, everyone: bool) -> list[AddressClaim]:
    roles = _installed_roles()
    settings = [settings_of(host, cls) for role, cls in classes_of(host, roles) if everyone or role != EVERYONE]
    return [claim for one in settings for claim in getattr(one, "addresses", tuple)() if not claim.shared]
