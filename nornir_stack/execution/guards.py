"""Ask whether hosts may be interrupted.

Before each turn, the guards of the roles are asked. Packages declare them as entry points of the group `nornir_stack.guards`,
in setup.cfg: `db = mypackage.checks:guard`. A guard takes the names of the hosts and returns a check.
Each `Cluster` of the program has a guard too.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

from nornir.core.inventory import Host, Inventory

from nornir_stack.entry_points import entry_points
from nornir_stack.execution.chain_parts import Check
from nornir_stack.selection.peers import HYPERVISOR, GuardedCluster, clusters_of
from nornir_stack.settings import data_layers

GROUP = "nornir_stack.guards"


def guard_checks(batch: Sequence[str], inventory: Inventory, *, is_first: bool) -> Iterator[Check[Any]]:
    """Yield the checks that must pass before these hosts are interrupted.

    Args:
        batch: The hosts.
        inventory: The whole inventory.
        is_first: The run has not interrupted any host yet. Then nothing can recover, and the checks do not wait.
    """
    hypervisors = [name for name in batch if inventory.hosts[name].has_parent_group(HYPERVISOR)]
    affected = [host for host in inventory.hosts.values() if host.name in batch or _may_run_on(host, hypervisors, inventory)]
    for check in _checks_of(affected, is_first=is_first):
        yield replace(check, timeout=0.0) if is_first else check


def _checks_of(affected: Sequence[Host], *, is_first: bool) -> Iterator[Check[Any]]:
    for entry in sorted(entry_points(group=GROUP)):
        if names := [host.name for host in affected if host.has_parent_group(entry.name)]:
            yield entry.load()(names)
    clusters: dict[str, GuardedCluster] = {}
    for host in affected:
        clusters |= clusters_of(host)
    for cluster in clusters.values():
        yield cluster.guard([host.name for host in affected if cluster.hosts.matches(host)], is_first=is_first)


def _may_run_on(host: Host, hypervisors: Sequence[str], inventory: Inventory) -> bool:
    """Tell whether a host may be a guest of one of these. It may, unless the inventory puts it elsewhere or calls it a machine."""
    if not hypervisors:
        return False
    if not host.has_parent_group("vm"):
        return not host.has_parent_group(HYPERVISOR)
    for layer in data_layers(host):
        if declared := (layer.get("vm") or {}).get("hypervisor"):
            is_machine = declared in inventory.hosts and not inventory.hosts[declared].has_parent_group("vm")
            return declared in hypervisors or not is_machine
    return True
