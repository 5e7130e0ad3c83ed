"""Restart the copies of a service in turn. If all restarted at the same time, none would serve, and a cluster would lose its quorum."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Any

from nornir.core.task import Task

from nornir_stack import Check, Cluster, Node, Result, Run, bind, chain, hosts
from nornir_stack.tasks import system
from nornir_stack.tasks.openstack.topology import CONTROLLER
from nornir_stack.tasks.system.door import is_stale


@dataclass(frozen=True)
class MemberUnit:
    """A unit, and the files that it reads only at its start."""

    name: str
    files: tuple[str, ...]


def take_turns(run: Run, name: str, task: Callable[..., object], order: Sequence[str], *, after: Check[Any]) -> None:
    """Run a task on one host after the other. The check reads only that host, because later ones may not have the service yet."""
    for host in order:
        stage = f"{name} on {host}" if len(order) > 1 else name
        run.stage(stage, [task], hosts(host), after=replace(after, hosts=hosts(host)))


def start_member(node: Node, unit: MemberUnit) -> None:
    """Start a member. The only one also restarts for new files, but one of several waits for `restart_stale_members`."""
    if len(CONTROLLER.resolve(node.inventory)) == 1:
        node.run_task(system.restart_if_stale, unit=unit.name, files=unit.files)
    else:
        node.run_task(system.service, unit=unit.name, state="started", enabled=True)


@chain("new files", hosts=CONTROLLER)
def restart_stale_members(run: Run, *, cluster: Cluster, unit: MemberUnit) -> None:
    """Restart the members that have new files, one after the other. The cluster must be complete before and after each."""
    members = run.read(bind(has_new_files, unit=unit), CONTROLLER, name=cluster.name).require_all()
    if stale := [host for host, needs_restart in members.items() if needs_restart]:
        restart = bind(system.restart_if_stale, unit=unit.name, files=unit.files)
        is_complete = cluster.guard()
        run.stage(f"restart {cluster.name}", [restart], hosts(*stale), serial=1, before=is_complete, after=is_complete)


def has_new_files(task: Task, *, unit: MemberUnit) -> Result[bool]:
    """Show whether a member started before one of its files was written."""
    node = Node(task)
    return node.result(is_stale(node, unit.name, unit.files))
