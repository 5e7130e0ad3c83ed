"""Ask whether hosts may be interrupted.

Before each turn, the guards of the roles are asked. Packages declare them as entry points of the group `nornir_stack.guards`,
in setup.cfg: `db = mypackage.checks:guard`. A guard takes the names of the hosts and returns a check.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any

from nornir_stack.entry_points import entry_points
from nornir_stack.peers import HYPERVISOR

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from nornir.core.inventory import Inventory

    from nornir_stack.chain import Check

GROUP = "nornir_stack.guards"


def guard_checks(batch: Sequence[str], inventory: Inventory, *, is_first: bool) -> Iterator[Check[Any]]:
    """Yield the checks that must pass before these hosts are interrupted.

    Args:
        batch: The hosts.
        inventory: The whole inventory.
        is_first: The run has not interrupted any host yet. Then nothing can recover, and the checks do not wait.
    """
    has_hypervisor = any(inventory.hosts[name].has_parent_group(HYPERVISOR) for name in batch)
    for entry in sorted(entry_points(group=GROUP)):
        members = [name for name, host in inventory.hosts.items() if host.has_parent_group(entry.name)]
        if names := [name for name in members if name in batch or has_hypervisor]:
            check: Check[Any] = entry.load()(names)
            yield replace(check, timeout=0.0) if is_first else check
