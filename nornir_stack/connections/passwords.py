"""The passwords of logins. Nornir's plugins need them as text, and outputs must not show them."""

import re
from collections.abc import Iterator, Mapping
from typing import Any

from nornir.core.configuration import Config
from nornir.core.inventory import Defaults, Host, Inventory
from nornir.core.plugins.connections import ConnectionPlugin

from nornir_stack.redaction.masking import hide_possible_word, remember_secret
from nornir_stack.redaction.own_keys import hide_plain_secrets
from nornir_stack.redaction.secret_encodings import MIN_LENGTH
from nornir_stack.secret import Secret
lazy from nornir_stack.validation import DataPath

# `secret` of netmiko and NAPALM, and `auth_secondary` of scrapli, are the password for `enable`.
_PASSWORD_KEY = re.compile(r"(password|passwd|passphrase|secret|token|auth_secondary)$")


def plain_passwords(options: Mapping[str, Any]) -> Iterator[tuple[DataPath, str]]:
    """Yield the path and the text of each password in the options of a login or a plugin. `data` has no logins."""
    for key, value in options.items():
        if isinstance(value, Mapping) and key != "data":
            for path, password in plain_passwords(value):
                yield (key, *path), password
        elif isinstance(value, str) and value and _PASSWORD_KEY.search(str(key)):
            yield (key,), value


def hide_passwords(options: Mapping[str, Any]) -> None:
    """Redact the plain passwords of these options in all texts from now on. A very short one would hide half of each text."""
    for _, password in plain_passwords(options):
        if len(password) >= MIN_LENGTH:
            remember_secret(password)
        else:
            hide_possible_word(password)


def hide_inventory_passwords(inventory: Inventory) -> None:
    """Redact the plain passwords of all logins and data of an inventory from now on."""
    owners: list[Host | Defaults] = [*inventory.hosts.values(), *inventory.groups.values(), inventory.defaults]
    for owner in owners:
        hide_passwords(owner.dict())
        hide_plain_secrets(owner.data)


def reveal_secrets(options: Any) -> Any:
    """Return a copy of options with the text of each secret, for a plugin of another package."""
    if isinstance(options, Mapping):
        return {key: reveal_secrets(value) for key, value in options.items()}
    return options.reveal() if isinstance(options, Secret) else options


class StackHost(Host):
    """A host whose `!secret` passwords also work in the tasks of other packages, which call Nornir's `get_connection`."""

    __slots__ = ()

    def open_connection(self, connection: str, configuration: Config, *args: Any, **login: Any) -> ConnectionPlugin:
        return super().open_connection(connection, configuration, *args, **reveal_secrets(login))
