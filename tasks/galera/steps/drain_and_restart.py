"""Change one member while the others serve clients: drain it, restart it, and return it to service."""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from nornir.core.task import Task

from nornir_stack import Chain, Check, Node, Result, Stage, bind, hosts
from nornir_stack.tasks.galera.health_endpoint import drain
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.observe import get_member_settings, member_status, read_member, require_no_leftovers
from nornir_stack.tasks.galera.member.server_unit import start_service, stop_service
from nornir_stack.tasks.galera.member.start_and_stop import prepare_to_join
from nornir_stack.tasks.galera.member.time_limits import DONOR_SECONDS, RETURN_SECONDS
from nornir_stack.tasks.galera.planning.health import return_problems
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.galera.planning.restart_order import RestartStep, rotation_problems, stop_blockers
from nornir_stack.tasks.galera.setup.package_upgrade import download_packages, upgrade_tables
from nornir_stack.tasks.galera.steps.checks import has_joined
from nornir_stack.tasks.galera.steps.read_restart_facts import RollingTarget, observe_target
from nornir_stack.tasks.loadbalancer.door import LOADBALANCER, backend_status, set_backend_state


def safe_to_stop(name: str, waiting: Sequence[str] = ()) -> Check[RollingTarget]:
    """Check that a member may stop: all others are healthy.

    Args:
        waiting: Members that are down until their own turn.
    """
    blockers = partial(stop_blockers, name=name, waiting=tuple(waiting))
    return Check(observe_target, blockers, DB | LOADBALANCER, timeout=DONOR_SECONDS)


def drain_stage(name: str, safe: Check[RollingTarget]) -> Stage:
    """Drain a member in the declared load balancers, and by its own flag for all others."""
    return Stage("drain", [bind(set_drained, member=name, drained=True)], LOADBALANCER | hosts(name), before=safe)


def return_to_service(name: str) -> Stage:
    """Undrain a member, even after a failure. A member that is not healthy stays drained."""
    healthy = Check(member_status, partial(return_problems, name=name), DB)
    trusted = Check(backend_status, partial(rotation_problems, name=name), LOADBALANCER, timeout=RETURN_SECONDS)
    undrain = bind(set_drained, member=name, drained=False)
    return Stage("undrain", [undrain], LOADBALANCER | hosts(name), before=healthy, after=trusted, always=True)


def set_drained(task: Task, *, member: str, drained: bool) -> None:
    """Drain or undrain a member: by its flag if this host is the member, and in HAProxy if this host is a load balancer."""
    node = Node(task)
    if node.name == member:
        drain(task, drained=drained)
    if LOADBALANCER.matches(task.host):
        set_backend_state(task, server=member, state="drain" if drained else "ready")


def member_chain(
    step: RestartStep,
    *,
    command: str,
    upgrade: Callable[..., Result[Any]] | None = None,
    waiting: Sequence[str] = (),
) -> Chain:
    """Build the chain for one member: drain, restart or upgrade, join, and return to service.

    Args:
        command: The command that continues after a failure.
        upgrade: The task that replaces the server. Without it, the server only restarts.
        waiting: Members that are down until their own turn.
    """
    name = step.name
    safe = safe_to_stop(name, waiting)
    parts: list[Stage] = []
    if step.restart:
        restart = Stage(
            "upgrade" if upgrade else "restart", [upgrade or restart_member], hosts(name), before=safe, after=has_joined(name)
        )
        parts = [drain_stage(name, safe), restart]
    if step.restart and upgrade:
        download = Stage("download packages", [download_packages], hosts(name), before=safe)
        parts = [download, *parts, Stage("upgrade system tables", [upgrade_tables], hosts(name), before=safe)]
    return Chain(name, *parts, return_to_service(name), uninterruptible=True, unfinished=still_drained(name, command))


def still_drained(name: str, command: str) -> str:
    """Return the sentence for a report of an interrupted run."""
    return f"{name} may still be drained. Run {command} again."


def restart_member(task: Task) -> Result[Member]:
    """Restart this member, or start it if it is stopped. Return when its server is ready."""
    node = Node(task)
    _, product = get_member_settings(node)
    now = read_member(node)
    require_no_leftovers(node, now)
    if not now.running:
        prepare_to_join(node, now)
    elif now.in_bootstrap_mode and product.bootstrap_unit:  # the normal unit does not start next to it
        stop_service(node, product.bootstrap_unit)
    return start_service(node, product.unit, verb="restart", diff=f"+{node.name} restarts")
