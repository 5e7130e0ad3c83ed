"""Keep hosts that need each other apart, when tasks can interrupt them.

The members of a Galera cluster, a pair of load balancers, or the compute nodes of a cloud replace each other. So a task that
cuts off or restarts its host (`interrupts_host`) never runs on two hosts of one role at the same time, whatever the chain says.
Before each batch, the guards of the roles are asked. Packages declare them as entry points of the group `nornir_stack.guards`,
in setup.cfg: `db = mypackage.checks:guard`. A guard takes the names of the hosts and returns a check.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any

from nornir_stack.entry_points import entry_points

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from nornir.core.inventory import Host, Inventory

    from nornir_stack.chain import Check

GROUP = "nornir_stack.guards"
# The VMs of a hypervisor can have any role. So a hypervisor has no other host in its batch.
HYPERVISOR = "hypervisor"
_ROLES = ("db", "loadbalancer", "controller", "compute", "network", "storage", "router")


def separate_peers(batch: Sequence[str], inventory: Inventory) -> list[tuple[str, ...]]:
    """Divide a batch into smaller ones without two hosts of the same role. The order of the hosts stays."""
    found: list[list[str]] = []
    for name in batch:
        place = next((part for part in found if not any(_are_peers(name, other, inventory) for other in part)), None)
        if place is None:
            found.append([name])
        else:
            place.append(name)
    return [tuple(part) for part in found]


def _are_peers(one: str, two: str, inventory: Inventory) -> bool:
    first, second = inventory.hosts[one], inventory.hosts[two]
    shared = any(first.has_parent_group(role) and second.has_parent_group(role) for role in _ROLES)
    return shared or _is_hypervisor(first) or _is_hypervisor(second)


def _is_hypervisor(host: Host) -> bool:
    return host.has_parent_group(HYPERVISOR)


def guard_checks(batch: Sequence[str], inventory: Inventory, *, is_first: bool) -> Iterator[Check[Any]]:
    """Yield the checks that must pass before these hosts are interrupted.

    Args:
        batch: The hosts.
        inventory: The whole inventory.
        is_first: The run has not interrupted any host yet. Then nothing can recover, and the checks do not wait.
    """
    has_hypervisor = any(_is_hypervisor(inventory.hosts[name]) for name in batch)
    for entry in sorted(entry_points(group=GROUP)):
        members = [name for name, host in inventory.hosts.items() if host.has_parent_group(entry.name)]
        if names := [name for name in members if name in batch or has_hypervisor]:
            check: Check[Any] = entry.load()(names)
            yield replace(check, timeout=0.0) if is_first else check
