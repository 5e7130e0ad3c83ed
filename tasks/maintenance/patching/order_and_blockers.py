"""Which hosts `maintenance.patch` patches, in which order, and what forbids it. No host is contacted."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from nornir.core.inventory import Inventory

from nornir_stack import Survey
from nornir_stack.tasks.maintenance.health.checks.packages import describe_unreachable
from nornir_stack.tasks.maintenance.patching.pending_updates import ROLE_ORDER, PatchState
from nornir_stack.tasks.maintenance.role_hooks import upkeep_in
from nornir_stack.text import join_words, shorten_list


def select_pending(survey: Survey[PatchState], nodes: Sequence[str], *, reboot: bool) -> dict[str, PatchState]:
    """Select the hosts that have something to do. If `nodes` has names, only these hosts count."""
    wanted = [host for host in survey if not nodes or host in nodes]
    return {host: survey[host] for host in wanted if has_work(survey[host], reboot=reboot)}


def patch_order(pending: Mapping[str, PatchState], *, reboot: bool) -> list[str]:
    """List the hosts that the chain patches, in order."""
    order = [host for host, state in pending.items() if has_work(state, reboot=reboot and state.may_reboot)]
    return sorted(order, key=lambda host: rank(pending[host]))


def manual_work_warnings(pending: Mapping[str, PatchState]) -> list[str]:
    """Name the machine that runs the command if it needs a reboot, and has nothing that must stop and start in order."""
    return [
        f"{host}: reboot by hand, because this command runs there ({state.reboot_reason})."
        for host, state in pending.items()
        if state.reboot_reason and state.is_this_machine and not state.needs_outage
    ]


def left_out_warnings(survey: Mapping[str, PatchState], nodes: Sequence[str]) -> list[str]:
    """Name the updates that the run cannot see, or does not install. If `nodes` has names, only these hosts count."""
    warnings = []
    for host, state in survey.items():
        if nodes and host not in nodes:
            continue
        if state.updates.unreachable:
            warnings.append(f"{host}: {describe_unreachable(state.updates.unreachable)}")
        if state.updates.kept_back:
            warnings.append(
                f"{host}: apt keeps back the updates of {shorten_list(state.updates.kept_back)}. They are on hold (`apt-mark showhold`),"
                " or would remove other packages."
            )
    return warnings


def pending_reboot_warnings(survey: Mapping[str, PatchState], nodes: Sequence[str]) -> list[str]:
    """Name the hosts that need a reboot after a run that forbade it. If `nodes` has names, only these hosts count."""
    waiting = [host for host, state in survey.items() if state.outage_reason and (not nodes or host in nodes)]
    if not waiting:
        return []
    reasons = [f"{host}: {survey[host].outage_reason}." for host in waiting]
    return [f"Reboot pending on {join_words(waiting)}. Run maintenance.patch without reboot=no. {' '.join(reasons)}"]


def old_code_warnings(survey: Mapping[str, PatchState], nodes: Sequence[str]) -> list[str]:
    """Name the hosts that keep old code for the sake of their sessions or VMs. If `nodes` has names, only these hosts count."""
    warnings = []
    for host, state in survey.items():
        services = sorted({*state.updates.old_code, *state.updates.users})
        if services and state.is_occupied and not state.reboot_reason and (not nodes or host in nodes):
            warnings.append(
                f"{host}: old code stays in {shorten_list(services)}, because a reboot would end its {join_words(state.occupants)}."
                " Restart these services, or run maintenance.patch when the host is free."
            )
    return warnings


def has_work(pending: PatchState, *, reboot: bool) -> bool:
    """Check for updates, a reboot that is required and allowed, and steps that an interrupted run has left."""
    return bool(pending.updates.packages or pending.unfinished or (reboot and pending.reboot_reason))


def silent_blockers(unreachable: Mapping[str, str], accept: Sequence[str]) -> list[str]:
    """Name the hosts without an answer. Each cluster still checks its own members before one of them stops."""
    return [
        f"no answer from {host}: {why.removesuffix('.')}. To patch the other hosts, add accept={host}"
        for host, why in unreachable.items()
        if host not in accept
    ]


def patch_blockers(survey: Survey[PatchState], accept: Sequence[str] = ()) -> list[str]:
    """List what forbids to patch any host."""
    blockers = silent_blockers(survey.unreachable, accept)
    for host, state in survey.items():
        for unit in state.failed_units:
            if f"{host}:{unit}" not in accept:
                blockers.append(f"{host}: {unit} failed. Repair it, or add accept={host}:{unit}")
        blockers += [f"{host}: {role.blocker}" for role in state.domains.values() if role.blocker]
    return blockers


def without_accepted_roles(host: str, state: PatchState, accept: Sequence[str]) -> PatchState:
    """Drop the roles whose interruption the operator accepts, such as that of a virtual IP."""
    domains = {domain: role for domain, role in state.domains.items() if not role.cause or f"{host}:{role.cause}" not in accept}
    return replace(state, domains=domains)


def with_unfinished(host: str, state: PatchState, unfinished: Mapping[str, Mapping[str, str]]) -> PatchState:
    """Add what other hosts know about an interrupted run. `unfinished` has that for each domain, by host."""
    domains = {
        domain: replace(role, unfinished=unfinished[domain].get(host, role.unfinished))
        for domain, role in state.domains.items()
    }
    return replace(state, domains=domains)


def order_blockers(inventory: Inventory, survey: Survey[PatchState], order: Sequence[str], accept: Sequence[str]) -> list[str]:
    """Ask the domains why their hosts cannot take their turns in this order."""
    blockers = []
    for domain, (upkeep, members) in upkeep_in(inventory).items():
        states = {host: survey[host].domains[domain] for host in members if host in survey}
        blockers += upkeep.order_blockers(states, order, accept)
    return blockers


def rank(pending: PatchState) -> tuple[bool, int, bool, bool]:
    """Sort by role, with hypervisors at the end. Within a role, a host that is out of service is first."""
    is_last = any(role.is_last for role in pending.domains.values())
    return pending.is_hypervisor, ROLE_ORDER.index(pending.role), not pending.unfinished, is_last
