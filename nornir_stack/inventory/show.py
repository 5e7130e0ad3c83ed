"""List the hosts of an inventory with address and settings, without secrets."""

import dataclasses
import re
from collections.abc import Mapping
from typing import Any

from nornir.core.inventory import Host

from nornir_stack.connections import login_parameters
from nornir_stack.connections.jump_hosts import jump_hosts_of
from nornir_stack.inventory.address_plan import AddressOwner
from nornir_stack.inventory.common_keys import data_keys
from nornir_stack.inventory.loader import LoadedInventory
from nornir_stack.inventory.roles import classes_of
from nornir_stack.redaction.masking import MASK, redact, redact_lines
from nornir_stack.secret import Secret
from nornir_stack.settings import join_path, settings_of
from nornir_stack.value_parsers import as_address

# Wider than the rule of `inventory check`, because a needless mask does no harm.
_SECRET_KEY = re.compile(r"pass|pwd?$|secret|token|keys?$|psk|credential|community", re.IGNORECASE)


@dataclasses.dataclass(frozen=True)
class HostRow:
    """A host in `nornir-stack inventory show`. `settings` are plain data by key."""

    host: str
    roles: tuple[str, ...]
    address: str
    connection: str
    skip: str
    settings: Mapping[str, Mapping[str, Any]]


def host_rows(loaded: LoadedInventory) -> list[HostRow]:
    """List all hosts in the order of the inventory.

    Raises:
        InventoryError: The files have errors.
    """
    loaded.require()
    return [_row(host, loaded) for host in loaded.inventory.hosts.values()]


def own_data(host: Host, loaded: LoadedInventory) -> dict[str, Any]:
    """Return the keys under `data:` that the library does not read, as a task gets them from the host. Secrets are masked."""
    known = data_keys(loaded.roles) - {"site"}  # only Dask reads it, and no other part of the output has it
    data = {key: value for key, value in host.extended_data().items() if key not in known}
    return dict(_to_plain_data(_mask_plain_secrets(data)))


def _mask_plain_secrets(value: Any, key: str = "") -> Any:
    """Mask what looks like a secret without `!secret`. Everything below a key such as `tokens` counts."""
    if isinstance(value, Secret):
        return value
    if _SECRET_KEY.search(key):
        return MASK
    if isinstance(value, Mapping):
        return {name: _mask_plain_secrets(inner, str(name)) for name, inner in value.items()}
    if isinstance(value, (list, tuple)):
        return [_mask_plain_secrets(inner) for inner in value]
    return "\n".join(redact_lines(value)) if isinstance(value, str) else value


def address_owners(loaded: LoadedInventory) -> list[AddressOwner]:
    """List the addresses of hosts, from hostnames and settings. Host names are not resolved."""
    loaded.require()
    found = []
    for host in loaded.inventory.hosts.values():
        if address := as_address(host.hostname):
            found.append(AddressOwner(address, host.name, "hostname"))
        for _, cls in classes_of(host, loaded.roles):
            settings = settings_of(host, cls)
            claims = getattr(settings, "addresses", tuple)
            found += [AddressOwner(claim.address, host.name, join_path(cls.key, claim.field)) for claim in claims()]
    return found


def _row(host: Host, loaded: LoadedInventory) -> HostRow:
    return HostRow(
        host=host.name,
        roles=tuple(group.name for group in host.extended_groups()),
        address=redact(host.hostname or ""),
        connection=redact(_connection(host)),
        skip=redact(str(host.get("skip") or "")),
        settings={cls.key: _to_plain_data(settings_of(host, cls)) for _, cls in classes_of(host, loaded.roles)},
    )


def _connection(host: Host) -> str:
    kind = str(host.get("connection") or "ssh")
    if kind in {"local", "openstack"}:  # without login data
        return kind
    login = login_parameters(host, kind)
    user, port = login["username"], login["port"]
    if not login["hostname"]:
        return f"{kind}, no address"
    jump_hosts = jump_hosts_of(host, login["hostname"]) if kind == "ssh" else []
    through = f" through {jump_hosts[0].name}" if jump_hosts else ""
    return f"{kind} {f'{user}@' if user else ''}{login['hostname']}{f':{port}' if port else ''}{through}"


def _to_plain_data(value: Any) -> Any:
    if isinstance(value, Secret):
        return f"{MASK} ({value.reference})" if value.reference else MASK
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {field.name: _to_plain_data(getattr(value, field.name)) for field in dataclasses.fields(value)}
    if isinstance(value, Mapping):
        return {str(key): _to_plain_data(one) for key, one in value.items()}
    if isinstance(value, (list, tuple)):
        return [_to_plain_data(one) for one in value]
    return value if type(value) in {str, int, float, bool, type(None)} else str(value)
