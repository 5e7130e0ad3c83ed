"""The stages in which `maintenance.patch` takes one host out of service, upgrades it, and returns it."""

from collections.abc import Sequence
from functools import partial
from typing import Any

from nornir_stack import (
    Chain,
    Check,
    Stage,
    Survey,
    bind,
    hosts,
)
from nornir_stack.tasks.ceph.parts.health import guard as ceph_guard
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.observe import member_status
from nornir_stack.tasks.galera.member.time_limits import AGREE_SECONDS
from nornir_stack.tasks.galera.planning.health import join_problems
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.galera.steps.rolling import drain_stage, return_to_service, safe_to_stop
from nornir_stack.tasks.galera.steps.shutdown import stop_member
from nornir_stack.tasks.loadbalancer.deploy import FAILOVER_SECONDS
from nornir_stack.tasks.loadbalancer.keepalived import (
    failover_problems,
    shared_ip_problems,
    virtual_ip_status,
)
from nornir_stack.tasks.loadbalancer.settings import LOADBALANCER
from nornir_stack.tasks.maintenance.patch_plan import takeover_blockers
from nornir_stack.tasks.maintenance.pending_updates import PendingUpdates, pending_updates
from nornir_stack.tasks.maintenance.upgrade_host import (
    reboot_host,
    set_keepalived,
    start_upgraded_member,
    upgrade_packages,
)

_REJOIN_SECONDS = 3600.0  # systemd may start the member at boot, and then an SST can follow
_SETTLE_SECONDS = 120.0


def patch_host(name: str, pending: PendingUpdates, *, reboot: bool) -> Chain:
    """Build the stages for one host: leave service, upgrade, reboot, return to service."""
    decide = partial(service_problems, name=name, active_before=pending.active_services, failed_before=pending.failed_units)
    healthy = Check(pending_updates, decide, hosts(name), timeout=_SETTLE_SECONDS)
    upgrading = [upgrade_packages, *([reboot_host] if reboot and pending.may_reboot else [])]
    # All services run only after the database and keepalived were started, so their check comes last.
    check_services = Stage("check services", [], hosts(name), after=healthy)
    if pending.role == "db" and not pending.is_only_member:
        parts = [*_upgrade_member(name, upgrading), check_services]
    elif pending.shares_virtual_ip:
        parts = [Stage("upgrade", upgrading, hosts(name)), check_services]
    else:
        parts = [Stage("upgrade", upgrading, hosts(name), after=healthy)]
    if pending.has_ceph and reboot_host in upgrading:
        parts.insert(0, Stage("check Ceph", [], hosts(name), before=ceph_guard([name])))
    if pending.shares_virtual_ip:
        parts = [release_virtual_ip(name), *parts[:-1], share_virtual_ip(name), parts[-1]]
    return Chain(name, *parts, uninterruptible=True, unfinished=f"{name} may be out of service. Run maintenance.patch again.")


def release_virtual_ip(name: str) -> Stage:
    """Stop keepalived on a load balancer, if another one can take the virtual IP."""
    can_move = Check(virtual_ip_status, partial(takeover_blockers, host=name), LOADBALANCER)
    moved = Check(virtual_ip_status, partial(failover_problems, host=name), LOADBALANCER, timeout=FAILOVER_SECONDS)
    return Stage("stop keepalived", [bind(set_keepalived, running=False)], hosts(name), before=can_move, after=moved)


def share_virtual_ip(name: str) -> Stage:
    """Start keepalived again, even after a failure."""
    shared = Check(virtual_ip_status, partial(shared_ip_problems, host=name), LOADBALANCER, timeout=FAILOVER_SECONDS)
    return Stage("start keepalived", [bind(set_keepalived, running=True)], hosts(name), always=True, after=shared)


def stop_for_update(name: str) -> list[Stage]:
    """Drain and stop a database member. Before each step the other members must be able to serve."""
    return [drain_stage(name, safe_to_stop(name)), Stage("stop", [stop_member], hosts(name), before=safe_to_stop(name))]


def _upgrade_member(name: str, upgrading: list[Any]) -> list[Stage]:
    """Build the stages for a database member. Before each of them the other members must be able to serve."""
    joined = Check(member_status, partial(join_problems, name=name), DB, timeout=AGREE_SECONDS)
    settled = Check(member_status, partial(rejoin_problems, name=name), DB, timeout=_REJOIN_SECONDS)
    return [
        *stop_for_update(name),
        Stage("upgrade", upgrading, hosts(name), after=settled),
        Stage("start", [start_upgraded_member], hosts(name), before=safe_to_stop(name), after=joined),
        return_to_service(name),
    ]


def rejoin_problems(survey: Survey[Member], *, name: str) -> list[str]:
    """Wait for a member that systemd started at boot. A member that is stopped or crashes is started by the next stage."""
    if name in survey and (not survey[name].running or survey[name].crashing):
        return []
    return join_problems(survey, name)


def service_problems(
    survey: Survey[PendingUpdates], *, name: str, active_before: Sequence[str], failed_before: Sequence[str] = ()
) -> list[str]:
    """List units that failed since the upgrade, and services that ran before it but not after it."""
    if name not in survey:
        return survey.missing_problems()
    now = survey[name]
    stopped = sorted(unit for unit in active_before if unit not in now.active_services and not _is_transient(unit))
    problems = [f"{name}: {unit} failed" for unit in now.failed_units if unit not in failed_before]
    return problems + ([f"{name}: {', '.join(stopped)} stopped running"] if stopped else [])


def _is_transient(unit: str) -> bool:
    """Check for sessions, and for services that systemd starts for a moment or on demand."""
    return "@" in unit or unit.startswith(("user-", "apt-", "dnf-", "packagekit", "systemd-", "polkit", "run-", "man-db"))
