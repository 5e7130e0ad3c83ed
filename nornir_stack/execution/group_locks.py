"""The locks on this machine that keep two runs from changing different hosts which depend on each other."""

import threading
from collections.abc import Callable, Iterable, Sequence
from contextlib import ExitStack

from nornir.core.inventory import Host, Inventory

from nornir_stack.entry_points import entry_points
from nornir_stack.execution.guards import GROUP
from nornir_stack.execution.locks import inventory_lock
from nornir_stack.selection.peers import ALWAYS_PEERS, HYPERVISOR, clusters_of, peer_groups
from nornir_stack.selection.selectors import has_shell

# The parts of a cloud or a database share guards and APIs, so all of them have one lock. It has no group name.
_SITE = ""
_SITE_ROLES = ALWAYS_PEERS | {"arbitrator", "ceph", "cloud", "instance", "vm"}


class GroupLocks:
    """The locks of one run. It keeps each until its end.

    Args:
        inventory: The whole inventory.
        owner: One line that describes the run.
        wait: Seconds to wait for another run, before LockedError is raised.
    """

    def __init__(self, inventory: Inventory, owner: str, wait: float) -> None:
        self._inventory, self._owner, self._wait = inventory, owner, wait
        self._held: set[str] = set()
        self._files = ExitStack()
        self._mutex = threading.Lock()  # for background stages

    def lock_for_changes(self, names: Sequence[str], stopping: Callable[[], bool]) -> None:
        """Lock the site and the clusters of these hosts. Other hosts need only their own lock."""
        site_roles = _SITE_ROLES | {entry.name for entry in entry_points(group=GROUP)}
        groups: set[str] = set()
        for name in names:
            host = self._inventory.hosts[name]
            groups.update(clusters_of(host))
            if not has_shell(host) or site_roles & _group_names(host):
                groups.add(_SITE)
        self._lock(groups, stopping)

    def lock_for_turns(self, names: Sequence[str], stopping: Callable[[], bool]) -> None:
        """Lock the user's own groups in which these hosts take turns. A hypervisor may have guests of any group."""
        hosts = [self._inventory.hosts[name] for name in names]
        if any(host.has_parent_group(HYPERVISOR) for host in hosts):
            hosts = list(self._inventory.hosts.values())
        groups: set[str] = set()
        for host in hosts:
            groups |= peer_groups(host)
        self._lock(groups - _SITE_ROLES, stopping)

    def release(self) -> None:
        """Release all locks."""
        self._files.close()
        self._held.clear()

    def _lock(self, groups: Iterable[str], stopping: Callable[[], bool]) -> None:
        with self._mutex:
            for group in sorted(set(groups) - self._held):  # in one order, so that two runs do not wait for each other
                self._files.enter_context(inventory_lock(self._inventory, self._owner, self._wait, stopping, group=group))
                self._held.add(group)


def _group_names(host: Host) -> set[str]:
    return {group.name for group in host.extended_groups()}
