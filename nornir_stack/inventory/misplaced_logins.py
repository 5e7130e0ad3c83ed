"""Find settings of the login under `data:`, where they have no effect. The same names can be the user's own keys."""

from collections.abc import Mapping
from typing import Any

from nornir.core.inventory import Defaults, Host

from nornir_stack.connections import login_parameters
from nornir_stack.inventory.problem_list import ProblemList

_NEXT_TO_DATA = ("hostname", "username", "port", "connection_options")
_IN_EXTRAS = ("sudo", "sudo_password", "known_hosts", "client_keys")
_KEYS = frozenset((*_NEXT_TO_DATA, *_IN_EXTRAS))


def check_misplaced_logins(problems: ProblemList) -> None:
    """Warn about such a key, unless the host also has the real setting."""
    inventory = problems.inventory
    owners: tuple[Host | Defaults, ...] = (*inventory.hosts.values(), *inventory.groups.values(), inventory.defaults)
    if all(_KEYS.isdisjoint(owner.data) for owner in owners):  # the lookups below are slow in a large inventory
        return
    for host in inventory.hosts.values():
        data = host.extended_data()
        for key in sorted(_KEYS.intersection(data)):
            if advice := _advise(host, key, data):
                problems.add_for(host, (key,), f"the login does not read this key under 'data:'. {advice}", warning=True)
                problems.near_misses.append(problems.warnings[-1])


def _advise(host: Host, key: str, data: Mapping[str, Any]) -> str:
    plugin = str(data.get("connection") or "ssh")
    if data[key] is None or plugin not in {"ssh", "local"}:
        return ""
    login = login_parameters(host, plugin)
    if key in _IN_EXTRAS:
        is_missing = key not in login["extras"] and not isinstance(data[key], Mapping)
        return f"Move it to 'connection_options.{plugin}.extras', or rename it if it is your own" if is_missing else ""
    if plugin == "local" or login.get(key) is not None:
        return ""
    # A port alone mostly belongs to an application, unless it looks like one for SSH: 22, 2022, 2222.
    if key == "port" and not str(data[key]).endswith("22"):
        return ""
    return "Move it next to 'data:', or rename it if it is your own"
