"""`maintenance.patch`: install updates on one host after the other, out of service where that is needed."""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace

from nornir_stack import (
    Chain,
    Cluster,
    LibvirtClient,
    OpenStackClient,
    Result,
    Run,
    Stage,
    Survey,
    chain,
    hosts,
    role,
    shell_hosts,
)
from nornir_stack.tasks.maintenance.outage.resume_note import Outage, read_note
from nornir_stack.tasks.maintenance.patching.leftovers import leftover_warnings, read_leftovers
from nornir_stack.tasks.maintenance.patching.order_and_blockers import (
    has_work,
    left_out_warnings,
    manual_work_warnings,
    old_code_warnings,
    order_blockers,
    patch_blockers,
    patch_order,
    pending_reboot_warnings,
    rank,
    select_pending,
    silent_blockers,
    with_unfinished,
    without_accepted_roles,
)
from nornir_stack.tasks.maintenance.patching.pending_updates import PatchState, patch_state
from nornir_stack.tasks.maintenance.patching.steps import patch_host, patch_member
from nornir_stack.tasks.maintenance.patching.upgrade_host import refresh_package_lists
from nornir_stack.tasks.maintenance.role_hooks import upkeep_in
from nornir_stack.tasks.system.door import time_service
from nornir_stack.text import did_you_mean, shorten_list
lazy from nornir_stack.tasks.maintenance.outage.compute_nodes import reboot_compute_nodes
lazy from nornir_stack.tasks.maintenance.outage.reboot_with_downtime import reboot_machines
lazy from nornir_stack.tasks.maintenance.resume import end_outage
lazy from nornir_stack.tasks.vm.door import machine_of, replace_fixed_kernels


@chain("maintenance.patch", hosts=shell_hosts, needs=[OpenStackClient])
def patch(
    run: Run,
    *,
    nodes: Sequence[str] = (),
    reboot: bool | None = None,
    accept: Sequence[str] = (),
    clusters: Sequence[Cluster] = (),
) -> None:
    """Install updates on all hosts, one host after the other, and reboot where it is required.

    - A database member is drained, stopped, upgraded, and Synced again before the next host. The rules of galera.rolling_restart
      apply. The only member of a cluster has no other to wait for, so it is patched like any host.
    - A load balancer first gives its virtual IP to another one. The load balancer that has the virtual IP is the last.
    - Compute nodes stay in service for the upgrade. At the end those without instances reboot (nova.drain_node).
    - Debian's packages restart their services. An update that would interrupt instances, or the only APIs, waits for the host's reboot.
    - A service that is left with old code requires a reboot. That stays pending if it would end sessions or VMs without a question.
    - Hypervisors come last, and their VMs keep running during the upgrade.
    - The machines of a redundant cloud reboot in turn. Their instances migrate first, and the next one waits for full redundancy.
    - Before a hypervisor or another host without a substitute reboots, the chain says what that interrupts, and asks. It then
      stops instances, services and VMs in order, and starts them after the reboot, even if it runs on that machine itself.

    The chain stops at the first problem: a failed unit, a member that is not Synced, or a host that does not come back. Run it
    again to continue. At the end it names new configuration files that were not installed.

    Args:
        nodes: Patch only these hosts.
        reboot: By default, hosts reboot where a newer kernel, a package or old code requires it, and the chain asks before an outage.
            Without a terminal, such a reboot stays pending. Yes agrees to the outage, and no forbids all reboots.
        accept: Causes of refusals that only protect availability, for this run: `HOST` that does not answer, `HOST:UNIT` that has
            failed, `HOST:virtual-ip` that no other load balancer would take, and `HOST:instances` that stop for a reboot.
        clusters: Your own clusters. All their members must be healthy before and after each of them is patched. On the command
            line, name the variable: `clusters=mymodule:etcd`.
    """
    for cluster in clusters:
        cluster.require_hosts(run.inventory)
    for upkeep, _ in upkeep_in(run.inventory).values():
        clusters = [*clusters, *upkeep.clusters(run.inventory)]
    accept = [*accept, *(vm for vm in role("vm").resolve(run.inventory) if machine_of(run.inventory, vm) in accept)]
    notes = run.read(read_note, shell_hosts, name="interrupted reboots", allow_missing=True)
    if outages := [outage for outage in notes.values() if outage]:
        run.explain([f"An earlier run has stopped {outage}. These start first." for outage in outages])
        for outage in outages:
            run.include(end_outage(outage=outage))
        if run.dry_run:  # the stopped hosts cannot list their updates
            return
        notes = run.read(read_note, shell_hosts, name="hosts", allow_missing=True)
    survey = _read_updates(run, nodes, accept, notes)
    _refuse_all(run, patch_blockers(survey, accept))
    run.warn(left_out_warnings(survey, nodes))
    _patch_all(run, survey, nodes=nodes, reboot=reboot, accept=accept, clusters=clusters)


def _patch_all(
    run: Run,
    survey: Survey[PatchState],
    *,
    nodes: Sequence[str],
    reboot: bool | None,
    accept: Sequence[str],
    clusters: Sequence[Cluster],
) -> None:
    """Patch the hosts. Then reboot the compute nodes, and at last the machines that need an outage."""
    may_reboot = reboot is not False
    selected = select_pending(survey, nodes, reboot=may_reboot)
    pending = {host: without_accepted_roles(host, state, accept) for host, state in selected.items()}
    order = patch_order(pending, reboot=may_reboot)
    _refuse_all(run, order_blockers(run.inventory, survey, order, accept))
    shown = sorted(pending, key=lambda host: rank(pending[host]))
    run.explain([f"{host}: {pending[host]}." for host in shown] or ["No host has pending updates."])

    if old_vms := [host for host, state in pending.items() if state.has_fixed_kernel]:
        hypervisors = {machine_of(run.inventory, vm) for vm in old_vms}
        boot_loaders = Stage("boot loaders", [replace_fixed_kernels], hosts(*sorted(hypervisors)))
        time_services = Stage("time services", [time_service], hosts(*old_vms))
        run.include(Chain("VMs with a fixed kernel", boot_loaders, time_services, needs=[LibvirtClient]))
    compute_nodes = _patch_hosts(run, {host: pending[host] for host in order}, survey, clusters, reboot=may_reboot)
    machines = [host for host, state in pending.items() if may_reboot and state.needs_outage]
    stoppable = [host for host in pending if f"{host}:instances" in accept]
    if compute_nodes:
        machines += reboot_compute_nodes(run, compute_nodes, stoppable, clusters)
    if may_reboot and (local := [host for host, state in pending.items() if state.is_this_machine]):
        run.warn(manual_work_warnings(_read_patched(run, patch_state, local, name="this machine")))
    updated = {**survey, **_read_patched(run, patch_state, order, name="pending reboots")}
    run.warn(old_code_warnings(updated, nodes))
    if not may_reboot:
        run.warn(pending_reboot_warnings(updated, nodes))
    # Read them before an outage, because this machine cannot ask afterwards.
    leftovers = {} if run.dry_run else _read_patched(run, read_leftovers, order, name="what is left")
    booting: set[str] = set()
    if machines:
        booting = reboot_machines(run, machines, survey, agreed=machines if reboot else stoppable, clusters=clusters)
    run.warn(leftover_warnings(leftovers))
    if patched := list(dict.fromkeys([*order, *(host for host in machines if host in booting)])):
        run.conclude(f"Patched {shorten_list(patched)}.")


def _read_patched[T](run: Run, task: Callable[..., Result[T]], names: Sequence[str], *, name: str) -> dict[str, T]:
    """Ask hosts what the patch has left to do. Warn about those that do not tell."""
    if not names:
        return {}
    answers = run.read(task, hosts(*names), name=name, allow_missing=True)
    run.warn(answers.unreachable_problems())
    return dict(answers)


def refresh_lists() -> Chain:
    """Refresh the package lists of all hosts, if they are older than six hours.

    Nothing is installed. A dry run of maintenance.patch then shows the newest updates.
    """
    return Chain("maintenance.refresh_lists", Stage("package lists", [refresh_package_lists], shell_hosts))


def _read_updates(run: Run, nodes: Sequence[str], accept: Sequence[str], answers: Survey[Outage | None]) -> Survey[PatchState]:
    """Refresh the package lists of the hosts that have given `answers`, and read the updates."""
    unknown = [name for name in nodes if name not in answers.hosts]
    run.refuse([f"Nothing is patched: unknown host '{name}'{did_you_mean(name, answers.hosts)}" for name in unknown])
    _refuse_all(run, silent_blockers(answers.unreachable, accept))
    wanted = hosts(*nodes) if nodes else shell_hosts
    run.stage("package lists", [refresh_package_lists], wanted - hosts(*answers.unreachable))
    domains = upkeep_in(run.inventory)
    unfinished = {domain: upkeep.find_unfinished(run, answers.missing) for domain, (upkeep, _) in domains.items()}
    survey = run.read(patch_state, shell_hosts, name="updates", allow_missing=True)
    return replace(survey, answers={host: with_unfinished(host, state, unfinished) for host, state in survey.items()})


def _refuse_all(run: Run, blockers: Sequence[str]) -> None:
    run.refuse([f"Nothing is patched: {blocker}." for blocker in blockers])


def _patch_hosts(
    run: Run,
    pending: Mapping[str, PatchState],
    survey: Survey[PatchState],
    clusters: Sequence[Cluster],
    *,
    reboot: bool,
) -> list[str]:
    """Patch one host after the other. Return the compute nodes, which reboot only after Nova has listed their instances."""
    compute_nodes = []
    for host, state in pending.items():
        if reboot and state.is_compute and state.may_reboot:
            compute_nodes.append(host)
            if has_work(state, reboot=False):
                patch_member(run, host, patch_host(host, state, reboot=False), clusters)
            continue
        if reboot and state.may_reboot and not state.unfinished:
            _wait_for_redundancy(run, host, survey)
        patch_member(run, host, patch_host(host, state, reboot=reboot), clusters)
    return compute_nodes


def _wait_for_redundancy(run: Run, host: str, answering: Collection[str]) -> None:
    for upkeep, _ in upkeep_in(run.inventory).values():
        if check := upkeep.redundancy(run.inventory, host, answering):
            run.stage(f"redundancy before {host}", [], hosts(host), before=check)
