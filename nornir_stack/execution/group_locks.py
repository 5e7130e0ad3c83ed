"""Keep two runs from changing different hosts which depend on each other.

Each group has a lock on this machine. A run on another machine does not see it, so all runs of a site or a cluster also lock the same
few of its hosts, the witnesses.
"""

import threading
from collections.abc import Callable, Iterable, Sequence
from contextlib import ExitStack

from nornir.core.inventory import Host, Inventory

from nornir_stack.entry_points import entry_points
from nornir_stack.errors import CancelledError, NornirStackError
from nornir_stack.execution.guards import GROUP
from nornir_stack.execution.locks import inventory_lock
from nornir_stack.selection.peers import ALWAYS_PEERS, HYPERVISOR, clusters_of, peer_groups
from nornir_stack.selection.selectors import has_shell

# The parts of a cloud or a database share guards and APIs, so all of them have one lock. It has no group name.
_SITE = ""
_SITE_ROLES = ALWAYS_PEERS | {"arbitrator", "ceph", "cloud", "instance", "vm"}
_GUESTS = {"instance", "vm"}
_WITNESSES = 3  # so two runs still meet while one host is dead and another one reboots


class GroupLocks:
    """The locks of one run. It keeps each until its end.

    Args:
        inventory: The whole inventory.
        owner: One line that describes the run.
        wait: Seconds to wait for another run, before LockedError is raised.
        lock_hosts: Locks hosts without waiting, and tells whether that has worked.
    """

    def __init__(self, inventory: Inventory, owner: str, wait: float, lock_hosts: Callable[[Sequence[str]], bool]) -> None:
        self._lock_hosts = lock_hosts
        self._inventory, self._owner, self._wait = inventory, owner, wait
        self._held: set[str] = set()
        self._files = ExitStack()
        self._mutex = threading.Lock()  # for background stages

    def lock_for_changes(self, names: Sequence[str], stopping: Callable[[], bool]) -> list[str]:
        """Lock the site and the clusters of these hosts, and return their witnesses. Other hosts need only their own lock."""
        site_roles = _list_site_roles()
        groups: set[str] = set()
        for name in names:
            host = self._inventory.hosts[name]
            groups.update(clusters_of(host))
            if not has_shell(host) or site_roles & _group_names(host):
                groups.add(_SITE)
        self._lock(groups, stopping, self._list_witnesses)
        return [name for group in sorted(groups) for name in self._list_witnesses(group)]

    def lock_for_turns(self, names: Sequence[str], stopping: Callable[[], bool]) -> None:
        """Lock the user's own groups in which these hosts take turns. A hypervisor may have guests of any group."""
        hosts = [self._inventory.hosts[name] for name in names]
        if any(host.has_parent_group(HYPERVISOR) for host in hosts):
            hosts = list(self._inventory.hosts.values())
        groups: set[str] = set()
        for host in hosts:
            groups |= peer_groups(host)
        self._lock(groups - _SITE_ROLES, stopping, self._list_peers)

    def release(self) -> None:
        """Release all locks."""
        self._files.close()
        self._held.clear()

    def _lock(self, groups: Iterable[str], stopping: Callable[[], bool], list_hosts: Callable[[str], list[str]]) -> None:
        with self._mutex:
            for group in sorted(set(groups) - self._held):  # in one order, so that two runs do not wait for each other
                try:
                    self._files.enter_context(inventory_lock(self._inventory, self._owner, self._wait, stopping, group=group))
                except CancelledError:
                    raise
                except NornirStackError:
                    # Any user of this machine can hold or spoil the file. A real run also has the lock of one of these hosts.
                    if not self._lock_hosts(list_hosts(group)):
                        raise
                self._held.add(group)

    def _list_witnesses(self, group: str) -> list[str]:
        """List the first hosts of the site or of a cluster. A site prefers machines, because its guests may not exist yet."""
        if group != _SITE:
            return [host.name for host in self._list_lockable() if group in clusters_of(host)][:_WITNESSES]
        roles = _list_site_roles() - _GUESTS
        members = [host for host in self._list_lockable() if roles & _group_names(host)]
        machines = [host for host in members if not _GUESTS & _group_names(host)]
        return [host.name for host in machines or members][:_WITNESSES]

    def _list_peers(self, group: str) -> list[str]:
        return [host.name for host in self._list_lockable() if {group, HYPERVISOR} & peer_groups(host)]

    def _list_lockable(self) -> list[Host]:
        """List the hosts that have a lock, in an order that is the same for all operators."""
        hosts = [self._inventory.hosts[name] for name in sorted(self._inventory.hosts)]
        return [host for host in hosts if has_shell(host) and not host.get("skip")]


def _list_site_roles() -> frozenset[str]:
    return _SITE_ROLES | {entry.name for entry in entry_points(group=GROUP)}


def _group_names(host: Host) -> set[str]:
    return {group.name for group in host.extended_groups()}
