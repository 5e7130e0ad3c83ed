"""Selectors: sets of hosts as values."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from fnmatch import fnmatchcase
from functools import cache, reduce
from operator import and_, or_, sub

from nornir.core.inventory import Groups, Host, Inventory

from nornir_stack.entry_points import entry_points
from nornir_stack.errors import UsageError
from nornir_stack.text import did_you_mean

ROLE_ENTRY_POINTS = "nornir_stack.roles"
_LOGIN_KEYS = ("hostname", "port", "username", "platform")
_BOOLEANS = {True: ("true", "yes"), False: ("false", "no")}


@cache
def declared_roles() -> frozenset[str]:
    """Return the names of the roles that installed packages declare. An inventory does not need a group for each of them."""
    return frozenset(entry.name.partition(".")[0] for entry in entry_points(group=ROLE_ENTRY_POINTS))


@dataclass(frozen=True)
class Selector:
    """A named set of hosts. Combine selectors with `|`, `&` and `-`.

        (role("db") - hosts("db3")).resolve(inventory)

    Attributes:
        text: The name for reports.
        matches: Returns whether a host is in the set.
        names: Hosts that the inventory must have.
        roles: Roles that the inventory must have as groups, unless a package declares them.
    """

    text: str
    matches: Callable[[Host], bool]
    names: frozenset[str] = frozenset()
    roles: frozenset[str] = frozenset()

    def resolve(self, inventory: Inventory) -> tuple[str, ...]:
        """List the hosts, in the order of the inventory.

        Raises:
            UsageError: The inventory does not have one of the hosts or roles, or it is a filtered copy. With a copy, decisions for all
                hosts would depend on some of them.
        """
        if missing := [name for name in getattr(inventory.groups, "declared", ()) if name not in inventory.hosts]:
            raise UsageError(
                f"This Nornir object was filtered and does not have {', '.join(missing)}."
                " Run the task in a chain, or with the runner 'stack', which nornir_stack.open() chooses."
            )
        for name in sorted(self.names - set(inventory.hosts)):
            raise UsageError(f"Unknown host '{name}'{did_you_mean(name, inventory.hosts)}")
        for name in sorted(self.roles - set(inventory.groups) - declared_roles()):
            known = {*inventory.groups, *declared_roles()}
            raise UsageError(f"Unknown role '{name}'{did_you_mean(name, known)}")
        return tuple(name for name, host in inventory.hosts.items() if self.matches(host))

    def __or__(self, other: Selector) -> Selector:
        return self._combined("|", other, lambda h: self.matches(h) or other.matches(h))

    def __and__(self, other: Selector) -> Selector:
        return self._combined("&", other, lambda h: self.matches(h) and other.matches(h))

    def __sub__(self, other: Selector) -> Selector:
        return self._combined("-", other, lambda h: self.matches(h) and not other.matches(h))

    def _combined(self, sign: str, other: Selector, matches: Callable[[Host], bool]) -> Selector:
        require_selector(f"{self} {sign} {other}", other)
        return Selector(f"{self} {sign} {other}", matches, self.names | other.names, self.roles | other.roles)

    def __str__(self) -> str:
        return self.text


def require_selector(where: str, value: object) -> None:
    """Raise UsageError if `value` is not a selector but, for example, the name of a role."""
    if not isinstance(value, Selector):
        hint = f"role({value!r}) or hosts({value!r})" if isinstance(value, str) else 'role("db") or hosts("db1", "db2")'
        raise UsageError(f"{where}: {value!r} is not a selector of hosts. Write {hint}.")


def role(name: str) -> Selector:
    """Select the hosts of a role: the members of the group with that name, also through other groups."""
    return Selector(name, lambda host: host.has_parent_group(name), roles=frozenset({name}))


def hosts(*names: str) -> Selector:
    """Select hosts by name."""
    return Selector(",".join(names) or "no host", lambda host: host.name in names, frozenset(names))


def has_shell(host: Host) -> bool:
    """Check whether commands can run on the host. A host with `connection: openstack`, for example, has only APIs."""
    return host.get("connection") in {None, "ssh", "local"}


all_hosts = Selector("all hosts", lambda _: True)
shell_hosts = Selector("hosts with a shell", has_shell)


class DeclaredGroups(Groups):
    """The groups of an inventory, with all declared hosts by name. All filtered copies of the inventory share them."""

    declared: dict[str, Host]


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
