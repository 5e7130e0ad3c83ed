"""Which hosts `maintenance.patch` patches, in which order, and what forbids it. No host is contacted."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from nornir_stack import (
    Survey,
)
from nornir_stack.tasks.galera.planning.compatibility import pending_other_release
from nornir_stack.tasks.loadbalancer.keepalived import (
    VirtualIpStatus,
    failover_blockers,
)
from nornir_stack.tasks.maintenance.health.checks.packages import describe_unreachable
from nornir_stack.tasks.maintenance.pending_updates import ROLE_ORDER, PendingUpdates
from nornir_stack.tasks.openstack.nova.node_status import ComputeNodes, join_names
from nornir_stack.text import join_words, shorten_list


def select_pending(survey: Survey[PendingUpdates], nodes: Sequence[str], *, reboot: bool) -> dict[str, PendingUpdates]:
    """Select the hosts that have something to do. If `nodes` has names, only these hosts count."""
    wanted = [host for host in survey if not nodes or host in nodes]
    return {host: survey[host] for host in wanted if has_work(survey[host], reboot=reboot)}


def patch_order(pending: Mapping[str, PendingUpdates], *, reboot: bool) -> list[str]:
    """List the hosts that the chain patches, in order."""
    order = [host for host, updates in pending.items() if has_work(updates, reboot=reboot and updates.may_reboot)]
    return sorted(order, key=lambda host: rank(pending[host]))


def manual_work_warnings(pending: Mapping[str, PendingUpdates]) -> list[str]:
    """Name the machine that runs the command if it needs a reboot, and has nothing that must stop and start in order."""
    return [
        f"{host}: reboot by hand, because this command runs there ({updates.reboot_reason})."
        for host, updates in pending.items()
        if updates.reboot_reason and updates.is_this_machine and not updates.needs_outage
    ]


def left_out_warnings(survey: Mapping[str, PendingUpdates], nodes: Sequence[str]) -> list[str]:
    """Name the updates that the run cannot see, or does not install. If `nodes` has names, only these hosts count."""
    warnings = []
    for host, updates in survey.items():
        if nodes and host not in nodes:
            continue
        if updates.unreachable:
            warnings.append(f"{host}: {describe_unreachable(updates.unreachable)}")
        if updates.kept_back:
            warnings.append(
                f"{host}: apt keeps back the updates of {shorten_list(updates.kept_back)}. They are on hold (`apt-mark showhold`),"
                " or would remove other packages."
            )
    return warnings


def pending_reboot_warnings(survey: Mapping[str, PendingUpdates], nodes: Sequence[str]) -> list[str]:
    """Name the hosts that need a reboot after a run that forbade it. If `nodes` has names, only these hosts count."""
    waiting = [host for host, updates in survey.items() if updates.reboot_reason and (not nodes or host in nodes)]
    if not waiting:
        return []
    return [f"Reboot pending on {join_words(waiting)}. Run maintenance.patch without reboot=no."]


def has_work(pending: PendingUpdates, *, reboot: bool) -> bool:
    """Check for updates, a reboot that is required and allowed, and steps that an interrupted run has left."""
    return bool(pending.packages or pending.is_unfinished or (reboot and pending.reboot_reason))


def silent_blockers(unreachable: Mapping[str, str], accept: Sequence[str]) -> list[str]:
    """Name the hosts without an answer. Each cluster still checks its own members before one of them stops."""
    return [
        f"no answer from {host}: {why.removesuffix('.')}. To patch the other hosts, add accept={host}"
        for host, why in unreachable.items()
        if host not in accept
    ]


def patch_blockers(survey: Survey[PendingUpdates], accept: Sequence[str] = ()) -> list[str]:
    """List what forbids to patch any host."""
    blockers = silent_blockers(survey.unreachable, accept)
    for host, updates in survey.items():
        for unit in updates.failed_units:
            if f"{host}:{unit}" not in accept:
                blockers.append(f"{host}: {unit} failed. Repair it, or add accept={host}:{unit}")
        changes = [f"+{package}" for package in updates.packages]
        if updates.role == "db" and (release := pending_other_release(updates.database_version, changes)):
            blockers.append(f"{host}: the updates contain database release {release}. Run galera.upgrade first")
    return blockers


def virtual_ip_blockers(survey: Survey[PendingUpdates], order: Sequence[str], accept: Sequence[str] = ()) -> list[str]:
    """List why no load balancer could take the virtual IP. keepalived runs again on those that are patched before."""
    found = {host: one.virtual_ip for host, one in survey.items() if one.virtual_ip}
    balancers = Survey({host: replace(ip, keepalived=ip.keepalived or host in order) for host, ip in found.items()})
    owners = [host for host in order if host in found and found[host].has_address]
    blockers = []
    for host in owners:
        if f"{host}:virtual-ip" not in accept:
            blockers += takeover_blockers(balancers, host)
    return blockers


def takeover_blockers(balancers: Survey[VirtualIpStatus], host: str) -> list[str]:
    """Say why no other load balancer could serve the clients of this one, and how to accept that."""
    remedy = f"To patch {host} anyway, which interrupts clients, add accept={host}:virtual-ip"
    return [f"{why}. {remedy}" for why in failover_blockers(balancers, host)]


def keep_virtual_ips(pending: Mapping[str, PendingUpdates], accept: Sequence[str]) -> dict[str, PendingUpdates]:
    """Treat the accepted load balancers like hosts without a virtual IP."""
    kept = {host: replace(updates, virtual_ip=None) for host, updates in pending.items() if f"{host}:virtual-ip" in accept}
    return {**pending, **kept}


def rank(pending: PendingUpdates) -> tuple[bool, int, bool, bool]:
    """Sort by role, with hypervisors at the end. Within a role, a host that is out of service is first, and the virtual IP is last."""
    has_address = bool(pending.shares_virtual_ip and pending.virtual_ip and pending.virtual_ip.has_address)
    return pending.is_hypervisor, ROLE_ORDER.index(pending.role), not pending.is_unfinished, has_address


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
