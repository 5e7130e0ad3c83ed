"""Parse the hosts that `--limit` and `limit=` name: hosts, roles, patterns and values of keys."""

from collections.abc import Mapping
from fnmatch import fnmatchcase
from functools import reduce
from operator import and_, or_, sub

from nornir.core.inventory import Host, Inventory

from nornir_stack.errors import UsageError
from nornir_stack.selection.selectors import Selector, all_hosts, hosts, role
from nornir_stack.text import did_you_mean

_LOGIN_KEYS = ("hostname", "port", "username", "platform")
_BOOLEANS = {True: ("true", "yes"), False: ("false", "no")}


def parse_selection(text: str, inventory: Inventory) -> Selector:
    """Parse a selection such as `db,web*&rack=a,-db3`.

    Commas add hosts, `&` intersects, and a leading `-` excludes, at any place. A term is a host, a role, a pattern for their names,
    or `KEY=VALUE`.

    Raises:
        UsageError: A term matches nothing. It may be misspelled, and an exclusion would then protect no host.
    """
    chosen: list[Selector] = []
    excluded: list[Selector] = []
    for word in filter(None, (part.strip() for part in text.split(","))):
        terms = [_parse_term(term.strip(), inventory) for term in word.removeprefix("-").split("&")]
        (excluded if word.startswith("-") else chosen).append(reduce(and_, terms))
    if not chosen and not excluded:
        raise UsageError("The selection is empty. Name hosts or roles, such as db,lb1.")
    return reduce(sub, excluded, reduce(or_, chosen) if chosen else all_hosts)


def _parse_term(term: str, inventory: Inventory) -> Selector:
    if term in inventory.hosts:
        return hosts(term)
    if term in inventory.groups:
        return role(term)
    if term.startswith("!") or (":!" in term and "=" not in term):  # as in Ansible
        name = term.rpartition("!")[2]
        raise UsageError(f"'{term}': a minus excludes hosts, and commas separate terms. Write --limit=-{name} or ROLE,-{name}.")
    key, has_value, value = term.partition("=")
    if has_value:
        names = {name for name, host in inventory.hosts.items() if _has_value(host, key, value)}
        if not names:
            raise UsageError(f"No host has {term}. Check the key and its value in the inventory.")
    elif any(character in term for character in "*?["):
        names = {name for name, host in inventory.hosts.items() if _has_name(host, term)}
        if not names:
            raise UsageError(f"No host or role with hosts matches '{term}'.")
    else:
        raise UsageError(f"Unknown host or role '{term}'{did_you_mean(term, [*inventory.hosts, *inventory.groups])}")
    return Selector(term, lambda host: host.name in names)


def _has_name(host: Host, pattern: str) -> bool:
    return any(fnmatchcase(owner.name, pattern) for owner in (host, *host.extended_groups()))


def _has_value(host: Host, key: str, pattern: str) -> bool:
    """Compare a key, or one below it such as `galera.segment`, with a pattern. In a list, one matching item suffices."""
    value = _find_value(host, key)
    for item in value if isinstance(value, list | tuple) else [value]:
        words = _BOOLEANS[item] if isinstance(item, bool) else (str(item),)
        if item is not None and not isinstance(item, Mapping) and any(fnmatchcase(word, pattern) for word in words):
            return True
    return False


def _find_value(host: Host, key: str) -> object:
    """Return the value of the host, or else that of its groups or of the defaults. Mappings merge key by key."""
    if key in _LOGIN_KEYS:
        return getattr(host, key)
    for data in (host.data, *(group.data for group in host.extended_groups()), host.defaults.data):
        value: object = data
        for name in key.split("."):
            if not isinstance(value, Mapping):
                return None
            if name not in value:
                break
            value = value[name]
        else:
            return value
    return None
