"""`maintenance.patch`: install updates on one host after the other, out of service where that is needed."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from nornir_stack import (
    Chain,
    Check,
    Cluster,
    OpenStackClient,
    RefusedError,
    Run,
    Stage,
    Survey,
    bind,
    chain,
    hosts,
    role,
    shell_hosts,
)
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.observe import member_status
from nornir_stack.tasks.galera.member.time_limits import AGREE_SECONDS
from nornir_stack.tasks.galera.planning.compatibility import pending_other_release
from nornir_stack.tasks.galera.planning.health import join_problems
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.galera.steps.rolling import drain_stage, return_to_service, safe_to_stop
from nornir_stack.tasks.loadbalancer.deploy import FAILOVER_SECONDS
from nornir_stack.tasks.loadbalancer.keepalived import (
    failover_blockers,
    failover_problems,
    shared_ip_problems,
    virtual_ip_status,
)
from nornir_stack.tasks.loadbalancer.settings import LOADBALANCER
from nornir_stack.tasks.maintenance.leftovers import describe_leftovers, read_leftovers
from nornir_stack.tasks.maintenance.pending_updates import ROLE_ORDER, PendingUpdates, pending_updates
from nornir_stack.tasks.maintenance.power import stop_member
from nornir_stack.tasks.maintenance.upgrade_host import (
    reboot_host,
    refresh_package_lists,
    set_keepalived,
    start_upgraded_member,
    upgrade_packages,
)
from nornir_stack.tasks.openstack.nova.node_rules import require_compute_nodes
from nornir_stack.tasks.openstack.nova.node_status import ComputeNodes, join_names, list_compute_nodes
from nornir_stack.text import shorten_list

CLOUD = role("cloud")
_REJOIN_SECONDS = 3600.0  # systemd may start the member at boot, and then an SST can follow
_SETTLE_SECONDS = 120.0
_REFRESH_LISTS = Stage("package lists", [refresh_package_lists], shell_hosts)


@chain("maintenance.patch", hosts=shell_hosts, needs=[OpenStackClient])
def patch(run: Run, *, nodes: Sequence[str] = (), reboot: bool = True, clusters: Sequence[Cluster] = ()) -> None:
    """Install updates on all hosts, one host after the other, and reboot where it is required.

    - A database member is drained, stopped, upgraded, and Synced again before the next host. The rules of galera.rolling_restart
      apply. The only member of a cluster has no other to wait for, so it is patched like any host.
    - A load balancer first gives its virtual IP to another one. The load balancer that has the virtual IP is the last.
    - Compute nodes stay in service for the upgrade. At the end those without instances reboot (nova.drain_node).
    - Hypervisors come last, and their VMs keep running. A required reboot is only reported, with the commands for it.

    The chain stops at the first problem: a failed unit, a member that is not Synced, or a host that does not come back. Run it
    again to continue. At the end it names the services that still run old code, and new configuration files that were not installed.

    Args:
        nodes: Patch only these hosts.
        reboot: Reboot hosts where a newer kernel or a package requires it.
        clusters: Your own clusters. All their members must be healthy before and after each of them is patched. On the command
            line, name the variable: `clusters=mymodule:etcd`.
    """
    for cluster in clusters:
        cluster.require_hosts(run.inventory)
    run.include(_REFRESH_LISTS)
    survey = run.read(pending_updates, shell_hosts, name="updates")
    _refuse_all(run, patch_blockers(survey, nodes))
    pending = select_pending(survey, nodes, reboot=reboot)
    order = patch_order(pending, reboot=reboot)
    _refuse_all(run, virtual_ip_blockers(survey, order))
    run.explain([f"{host}: {pending[host]}." for host in order] or ["No host has pending updates."])
    run.warn(manual_work_warnings(pending, reboot=reboot))

    # A reboot stops instances. So compute nodes reboot at the end, after Nova listed their instances.
    compute_nodes = []
    for host in order:
        updates = pending[host]
        if reboot and updates.is_compute and updates.may_reboot:
            compute_nodes.append(host)
            if _has_work(updates, reboot=False):
                _patch_member(run, host, patch_host(host, updates, reboot=False), clusters)
        else:
            _patch_member(run, host, patch_host(host, updates, reboot=reboot), clusters)
    if compute_nodes:
        _reboot_compute_nodes(run, compute_nodes, clusters)
    if order and not run.dry_run:
        _report_leftovers(run, {host: pending[host] for host in order}, reboot=reboot)
    if order:
        run.conclude(f"Patched {shorten_list(order)}.")


def refresh_lists() -> Chain:
    """Refresh the package lists of all hosts, if they are older than six hours.

    Nothing is installed. A dry run of maintenance.patch then shows the newest updates.
    """
    return Chain("maintenance.refresh_lists", _REFRESH_LISTS)


def _refuse_all(run: Run, blockers: Sequence[str]) -> None:
    if blockers:
        run.refuse([f"Nothing is patched: {'; '.join(blockers)}."])


def _patch_member(run: Run, host: str, steps: Chain, clusters: Sequence[Cluster]) -> None:
    """Run the steps of one host between the guards of its clusters."""
    own = [cluster for cluster in clusters if host in cluster.hosts.resolve(run.inventory)]
    for cluster in own:
        run.stage(f"{cluster.name} before {host}", [], hosts(host), before=cluster.guard())
    run.include(steps)
    for cluster in own:
        run.stage(f"{cluster.name} after {host}", [], hosts(host), after=cluster.guard())


def _report_leftovers(run: Run, patched: Mapping[str, PendingUpdates], *, reboot: bool) -> None:
    """Name what the updates have left to the operator. `patched` has the state of each host before them."""
    if manual := [host for host, before in patched.items() if not before.may_reboot and not before.reboot_reason]:
        run.warn(manual_work_warnings(run.read(pending_updates, hosts(*manual), name="new reboots"), reboot=reboot))
    for host, leftovers in run.read(read_leftovers, hosts(*patched), name="what is left").items():
        run.warn(describe_leftovers(host, leftovers))


def _reboot_compute_nodes(run: Run, names: Sequence[str], clusters: Sequence[Cluster]) -> None:
    """Reboot the compute nodes that need it, are disabled and have no instances. Warn about the others."""
    clouds = run.read(list_compute_nodes, CLOUD, name="compute nodes")
    survey = run.read(pending_updates, hosts(*names), name="reboots")
    survey.require_all()
    waiting = {host: updates for host, updates in survey.items() if updates.reboot_reason}
    if not waiting:
        return
    try:
        compute_nodes = require_compute_nodes(clouds)
    except RefusedError as error:
        compute_nodes = None
        run.warn([str(error)])

    free = []
    for host, updates in waiting.items():
        if blocker := reboot_blocker(compute_nodes, host):
            remedy = f"Run nova.drain_node node={host}, maintenance.patch nodes={host} and nova.add_node node={host}."
            run.warn([f"{host}: reboot required ({updates.reboot_reason}), but {blocker}. {remedy}"])
        else:
            free.append(host)
    free.sort(key=lambda host: _rank(waiting[host]))
    run.explain([f"{host} has no instances and reboots. Run nova.add_node node={host} afterwards." for host in free])
    for host in free:
        _patch_member(run, host, patch_host(host, waiting[host], reboot=True), clusters)


def select_pending(survey: Survey[PendingUpdates], nodes: Sequence[str], *, reboot: bool) -> dict[str, PendingUpdates]:
    """Select the hosts that have something to do. If `nodes` has names, only these hosts count."""
    wanted = [host for host in survey if not nodes or host in nodes]
    return {host: survey[host] for host in wanted if _has_work(survey[host], reboot=reboot)}


def patch_order(pending: Mapping[str, PendingUpdates], *, reboot: bool) -> list[str]:
    """List the hosts that the chain patches, in order."""
    order = []
    for host, updates in pending.items():
        if updates.packages or not _needs_manual_reboot(updates, reboot=reboot):
            order.append(host)
    return sorted(order, key=lambda host: _rank(pending[host]))


def manual_work_warnings(pending: Mapping[str, PendingUpdates], *, reboot: bool) -> list[str]:
    """List what the operator must reboot by hand."""
    waiting = {host: updates for host, updates in pending.items() if _needs_manual_reboot(updates, reboot=reboot)}
    return [describe_manual_reboot(host, updates) for host, updates in waiting.items()]


def describe_manual_reboot(host: str, updates: PendingUpdates) -> str:
    """Say why the chain does not reboot a host, and how to do it."""
    if not updates.is_hypervisor:
        return f"{host}: reboot by hand, because this command runs there ({updates.reboot_reason})."
    remedy = f"Run maintenance.shutdown, reboot {host}, and run maintenance.startup."
    return f"{host}: reboot required ({updates.reboot_reason}). That interrupts its VMs and instances. {remedy}"


def _needs_manual_reboot(pending: PendingUpdates, *, reboot: bool) -> bool:
    return reboot and not pending.may_reboot and bool(pending.reboot_reason)


def _has_work(pending: PendingUpdates, *, reboot: bool) -> bool:
    unfinished = pending.drained or pending.keepalived_stopped
    return bool(pending.packages or unfinished or (reboot and pending.reboot_reason))


def patch_blockers(survey: Survey[PendingUpdates], nodes: Sequence[str]) -> list[str]:
    """List what forbids to patch any host."""
    return [
        *(f"unknown host '{name}'" for name in nodes if name not in survey.hosts),
        *(f"no answer from {host}: {why}" for host, why in survey.unreachable.items()),
        *(f"{host}: {', '.join(one.failed_units)} failed" for host, one in survey.items() if one.failed_units),
        *(
            f"{host}: the updates contain database release {release}. Run galera.upgrade first"
            for host, one in survey.items()
            if one.role == "db"
            and (release := pending_other_release(one.database_version, [f"+{package}" for package in one.packages]))
        ),
    ]


def virtual_ip_blockers(survey: Survey[PendingUpdates], order: Sequence[str]) -> list[str]:
    """List why no load balancer could take the virtual IP. keepalived runs again on those that are patched before."""
    found = {host: one.virtual_ip for host, one in survey.items() if one.virtual_ip}
    balancers = Survey({host: replace(ip, keepalived=ip.keepalived or host in order) for host, ip in found.items()})
    owners = [host for host in order if host in found and found[host].has_address]
    return [why for host in owners for why in failover_blockers(balancers, host)]


def _rank(pending: PendingUpdates) -> tuple[bool, int, bool]:
    """Sort by role, with hypervisors at the end. Of the load balancers, that with the shared virtual IP is the last one."""
    has_address = bool(pending.virtual_ip and pending.virtual_ip.has_address)
    return pending.is_hypervisor, ROLE_ORDER.index(pending.role), pending.shares_virtual_ip and has_address


def reboot_blocker(compute_nodes: ComputeNodes | None, node: str) -> str:
    """Tell why a compute node must not reboot. Empty if it can. `compute_nodes` is None if Nova did not answer."""
    if compute_nodes is None:
        return "its instances are unknown"
    found = compute_nodes.find(node)
    if found is None:
        return "Nova does not have a compute node of that name"
    if found.instances:
        return f"it has instances ({join_names(found.instances)})"
    return "it is enabled, so Nova can start an instance there at any time" if found.enabled else ""


def patch_host(name: str, pending: PendingUpdates, *, reboot: bool) -> Chain:
    """Build the stages for one host: leave service, upgrade, reboot, return to service."""
    decide = partial(service_problems, name=name, active_before=pending.active_services)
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
    if pending.shares_virtual_ip:
        can_move = Check(virtual_ip_status, partial(failover_blockers, host=name), LOADBALANCER)
        moved = Check(virtual_ip_status, partial(failover_problems, host=name), LOADBALANCER, timeout=FAILOVER_SECONDS)
        shared = Check(virtual_ip_status, partial(shared_ip_problems, host=name), LOADBALANCER, timeout=FAILOVER_SECONDS)
        parts = [
            Stage("stop keepalived", [bind(set_keepalived, running=False)], hosts(name), before=can_move, after=moved),
            *parts[:-1],
            Stage("start keepalived", [bind(set_keepalived, running=True)], hosts(name), always=True, after=shared),
            parts[-1],
        ]
    return Chain(name, *parts, uninterruptible=True, unfinished=f"{name} may be out of service. Run maintenance.patch again.")


def _upgrade_member(name: str, upgrading: list[Any]) -> list[Stage]:
    """Build the stages for a database member. Before each of them the other members must be able to serve."""
    joined = Check(member_status, partial(join_problems, name=name), DB, timeout=AGREE_SECONDS)
    settled = Check(member_status, partial(rejoin_problems, name=name), DB, timeout=_REJOIN_SECONDS)
    return [
        drain_stage(name, safe_to_stop(name)),
        Stage("stop", [stop_member], hosts(name), before=safe_to_stop(name)),
        Stage("upgrade", upgrading, hosts(name), after=settled),
        Stage("start", [start_upgraded_member], hosts(name), before=safe_to_stop(name), after=joined),
        return_to_service(name),
    ]


def rejoin_problems(survey: Survey[Member], *, name: str) -> list[str]:
    """Wait for a member that systemd started at boot. A member that is stopped or crashes is started by the next stage."""
    if name in survey and (not survey[name].running or survey[name].crashing):
        return []
    return join_problems(survey, name)


def service_problems(survey: Survey[PendingUpdates], *, name: str, active_before: Sequence[str]) -> list[str]:
    """List units that failed, and services that ran before the upgrade but not after it."""
    if name not in survey:
        return survey.missing_problems()
    now = survey[name]
    stopped = sorted(unit for unit in active_before if unit not in now.active_services and not _is_transient(unit))
    problems = [f"{name}: {unit} failed" for unit in now.failed_units]
    return problems + ([f"{name}: {', '.join(stopped)} stopped running"] if stopped else [])


def _is_transient(unit: str) -> bool:
    """Check for sessions, and for services that systemd starts for a moment or on demand."""
    return "@" in unit or unit.startswith(("user-", "apt-", "dnf-", "packagekit", "systemd-", "polkit", "run-", "man-db"))
