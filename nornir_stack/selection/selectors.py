"""Selectors: sets of hosts as values."""

from collections.abc import Callable
from dataclasses import dataclass
from functools import cache

from nornir.core.inventory import Groups, Host, Inventory

from nornir_stack.entry_points import entry_points
from nornir_stack.errors import UsageError
from nornir_stack.text import did_you_mean

ROLE_ENTRY_POINTS = "nornir_stack.roles"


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
