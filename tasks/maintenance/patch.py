"""`maintenance.patch`: install updates on one host after the other, out of service where that is needed."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace

from nornir_stack import (
    Chain,
    Cluster,
    OpenStackClient,
    RefusedError,
    Result,
    Run,
    Stage,
    Survey,
    chain,
    hosts,
    shell_hosts,
)
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.loadbalancer.haproxy_runtime import backend_status
from nornir_stack.tasks.loadbalancer.settings import LOADBALANCER
from nornir_stack.tasks.maintenance.leftovers import describe_leftovers, read_leftovers
from nornir_stack.tasks.maintenance.outage.note import read_note
from nornir_stack.tasks.maintenance.outage.plan import Outage
from nornir_stack.tasks.maintenance.outage.reboot import reboot_machines
from nornir_stack.tasks.maintenance.patch_plan import (
    has_work,
    keep_virtual_ips,
    left_out_warnings,
    manual_work_warnings,
    patch_blockers,
    patch_order,
    pending_reboot_warnings,
    rank,
    reboot_blocker,
    select_pending,
    silent_blockers,
    virtual_ip_blockers,
)
from nornir_stack.tasks.maintenance.patch_steps import patch_host
from nornir_stack.tasks.maintenance.pending_updates import PendingUpdates, pending_updates
from nornir_stack.tasks.maintenance.resume import end_outage
from nornir_stack.tasks.maintenance.upgrade_host import (
    refresh_package_lists,
)
from nornir_stack.tasks.openstack.cloud import CLOUD
from nornir_stack.tasks.openstack.clusters import cloud_clusters
from nornir_stack.tasks.openstack.firewall.ports import CLOUD_HOSTS
from nornir_stack.tasks.openstack.nova.node_rules import require_compute_nodes
from nornir_stack.tasks.openstack.nova.node_status import list_compute_nodes
from nornir_stack.tasks.openstack.topology import COMPUTE
from nornir_stack.tasks.openstack.upkeep.redundancy import full_redundancy, redundant_machines
from nornir_stack.tasks.vm.settings import VMS, machine_of
from nornir_stack.text import did_you_mean, shorten_list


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
    - Hypervisors come last, and their VMs keep running during the upgrade.
    - The machines of a redundant cloud reboot in turn. Their instances migrate first, and the next one waits for full redundancy.
    - Before a hypervisor or another host without a substitute reboots, the chain says what that interrupts, and asks. It then
      stops instances, services and VMs in order, and starts them after the reboot, even if it runs on that machine itself.

    The chain stops at the first problem: a failed unit, a member that is not Synced, or a host that does not come back. Run it
    again to continue. At the end it names the services that still run old code, and new configuration files that were not installed.

    Args:
        nodes: Patch only these hosts.
        reboot: By default, hosts reboot where a newer kernel or a package requires it, and the chain asks before an outage.
            Without a terminal, such a reboot stays pending. Yes agrees to the outage, and no forbids all reboots.
        accept: Causes of refusals that only protect availability, for this run: `HOST` that does not answer, `HOST:UNIT` that has
            failed, `HOST:virtual-ip` that no other load balancer would take, and `HOST:instances` that stop for a reboot.
        clusters: Your own clusters. All their members must be healthy before and after each of them is patched. On the command
            line, name the variable: `clusters=mymodule:etcd`.
    """
    for cluster in clusters:
        cluster.require_hosts(run.inventory)
    clusters = [*clusters, *cloud_clusters(run.inventory)]
    accept = [*accept, *(vm for vm in VMS.resolve(run.inventory) if machine_of(run.inventory, vm) in accept)]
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
    survey: Survey[PendingUpdates],
    *,
    nodes: Sequence[str],
    reboot: bool | None,
    accept: Sequence[str],
    clusters: Sequence[Cluster],
) -> None:
    """Patch the hosts. Then reboot the compute nodes, and at last the machines that need an outage."""
    may_reboot = reboot is not False
    pending = keep_virtual_ips(select_pending(survey, nodes, reboot=may_reboot), accept)
    order = patch_order(pending, reboot=may_reboot)
    _refuse_all(run, virtual_ip_blockers(survey, order, accept))
    shown = sorted(pending, key=lambda host: rank(pending[host]))
    run.explain([f"{host}: {pending[host]}." for host in shown] or ["No host has pending updates."])

    compute_nodes = _patch_hosts(run, {host: pending[host] for host in order}, survey, clusters, reboot=may_reboot)
    machines = [host for host, updates in pending.items() if may_reboot and updates.needs_outage]
    stoppable = [host for host in pending if f"{host}:instances" in accept]
    redundant = redundant_machines(run.inventory)
    machines += [host for host in compute_nodes if host in redundant]
    if others := [host for host in compute_nodes if host not in redundant]:
        machines += _reboot_compute_nodes(run, others, stoppable, clusters)
    if may_reboot and (local := [host for host, updates in pending.items() if updates.is_this_machine]):
        run.warn(manual_work_warnings(_read_patched(run, pending_updates, local, name="this machine")))
    if not may_reboot:
        updated = _read_patched(run, pending_updates, order, name="pending reboots")
        run.warn(pending_reboot_warnings({**survey, **updated}, nodes))
    # Read them before an outage, because this machine cannot ask afterwards.
    leftovers = {} if run.dry_run else _read_patched(run, read_leftovers, order, name="what is left")
    booting: set[str] = set()
    if machines:
        booting = reboot_machines(run, machines, survey, agreed=machines if reboot else stoppable, clusters=clusters)
    for host, left in leftovers.items():
        run.warn(describe_leftovers(host, replace(left, services=()) if host in booting else left))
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


def _read_updates(
    run: Run, nodes: Sequence[str], accept: Sequence[str], answers: Survey[Outage | None]
) -> Survey[PendingUpdates]:
    """Refresh the package lists of the hosts that have given `answers`, and read the updates."""
    unknown = [name for name in nodes if name not in answers.hosts]
    run.refuse([f"Nothing is patched: unknown host '{name}'{did_you_mean(name, answers.hosts)}" for name in unknown])
    _refuse_all(run, silent_blockers(answers.unreachable, accept))
    wanted = hosts(*nodes) if nodes else shell_hosts
    run.stage("package lists", [refresh_package_lists], wanted - hosts(*answers.unreachable))
    drained = _read_drained_members(run, answers)
    survey = run.read(pending_updates, shell_hosts, name="updates", allow_missing=True)
    marked = {host: replace(updates, drained=True) for host, updates in survey.items() if host in drained}
    return replace(survey, answers={**survey, **marked})


def _read_drained_members(run: Run, answers: Survey[Outage | None]) -> set[str]:
    """Ask the load balancers, because a member loses its own flag when it reboots."""
    members, balancers = DB.resolve(run.inventory), LOADBALANCER - hosts(*answers.missing)
    if len(members) <= 1 or not balancers.resolve(run.inventory):
        return set()
    states = run.read(backend_status, balancers, name="load balancers", allow_missing=True)
    run.warn(states.unreachable_problems())
    return {name for state in states.values() for name in state.drained if name in members}


def _refuse_all(run: Run, blockers: Sequence[str]) -> None:
    run.refuse([f"Nothing is patched: {blocker}." for blocker in blockers])


def _patch_hosts(
    run: Run,
    pending: Mapping[str, PendingUpdates],
    survey: Survey[PendingUpdates],
    clusters: Sequence[Cluster],
    *,
    reboot: bool,
) -> list[str]:
    """Patch one host after the other. Return the compute nodes, which reboot only after Nova has listed their instances."""
    compute_nodes = []
    for host, updates in pending.items():
        if reboot and updates.is_compute and updates.may_reboot:
            compute_nodes.append(host)
            if has_work(updates, reboot=False):
                _patch_member(run, host, patch_host(host, updates, reboot=False), clusters)
            continue
        if reboot and updates.may_reboot and not updates.is_unfinished:
            _wait_for_redundancy(run, host, survey)
        _patch_member(run, host, patch_host(host, updates, reboot=reboot), clusters)
    return compute_nodes


def _wait_for_redundancy(run: Run, host: str, survey: Survey[PendingUpdates]) -> None:
    """Let a host of a redundant cloud wait until the others could do without it. A control VM also reboots without its machine.

    If the operator has accepted a silent host, full redundancy cannot come. Then only the guards of the clusters decide.
    """
    cloud_hosts = CLOUD_HOSTS.resolve(run.inventory) if redundant_machines(run.inventory) else ()
    if host in cloud_hosts and all(name in survey for name in cloud_hosts):
        run.stage(f"redundancy before {host}", [], hosts(host), before=full_redundancy(run.inventory))


def _patch_member(run: Run, host: str, steps: Chain, clusters: Sequence[Cluster]) -> None:
    """Run the steps of one host between the guards of its clusters."""
    own = [cluster for cluster in clusters if host in cluster.hosts.resolve(run.inventory)]
    for cluster in own:
        run.stage(f"{cluster.name} before {host}", [], hosts(host), before=cluster.guard())
    run.include(steps)
    for cluster in own:
        run.stage(f"{cluster.name} after {host}", [], hosts(host), after=cluster.guard())


def _reboot_compute_nodes(run: Run, names: Sequence[str], stoppable: Sequence[str], clusters: Sequence[Cluster]) -> list[str]:
    """Reboot the compute nodes that need it, are disabled and have no instances.

    Of the others, return the `stoppable` ones and the only node of a cloud, which cannot be drained. Warn about the rest.
    """
    clouds = run.read(list_compute_nodes, CLOUD, name="compute nodes", allow_missing=True)
    survey = run.read(pending_updates, hosts(*names), name="reboots")
    survey.require_all()
    waiting = {host: updates for host, updates in survey.items() if updates.reboot_reason}
    if not waiting:
        return []
    try:
        compute_nodes = require_compute_nodes(clouds)
    except RefusedError as error:
        compute_nodes = None
        run.warn([str(error)])

    free, in_use = [], []
    for host, updates in waiting.items():
        blocker = reboot_blocker(compute_nodes, host)
        if not blocker:
            free.append(host)
        elif host in stoppable or COMPUTE.resolve(run.inventory) == (host,):
            in_use.append(host)
        else:
            drain = f"Run nova.drain_node node={host}, maintenance.patch nodes={host} and nova.add_node node={host}."
            stop = f"To stop its instances for the reboot instead, add accept={host}:instances."
            run.warn([f"{host}: reboot required ({updates.reboot_reason}), but {blocker}. {drain} {stop}"])
    free.sort(key=lambda host: rank(waiting[host]))
    run.explain([f"{host} has no instances and reboots. Run nova.add_node node={host} afterwards." for host in free])
    for host in free:
        _patch_member(run, host, patch_host(host, waiting[host], reboot=True), clusters)
    return in_use
