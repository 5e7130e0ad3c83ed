"""Reboot a machine that has no substitute: say what that interrupts, ask, stop everything in order, and start it again."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace

from nornir_stack import Chain, Cluster, RefusedError, Run, Selector, Survey, bind, chain, hosts
from nornir_stack.tasks.ceph.parts.health import service_problems as ceph_problems
from nornir_stack.tasks.ceph.parts.state import cluster_state
from nornir_stack.tasks.ceph.settings import CEPH
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.maintenance.outage.ceph_flag import has_noout, set_noout
from nornir_stack.tasks.maintenance.outage.instances import stop_instances
from nornir_stack.tasks.maintenance.outage.note import UNIT, resume_at_boot, write_note
from nornir_stack.tasks.maintenance.outage.plan import (
    Outage,
    command_blockers,
    hosts_on,
    instance_blockers,
    plan_outage,
    quorum_blockers,
    vm_blockers,
)
from nornir_stack.tasks.maintenance.outage.vms import active_vms, shut_down_vms
from nornir_stack.tasks.maintenance.pending_updates import PendingUpdates, pending_updates
from nornir_stack.tasks.maintenance.power import require_database_can_stop, stop_database, stop_services
from nornir_stack.tasks.maintenance.resume import end_outage, left_out_blockers
from nornir_stack.tasks.maintenance.upgrade_host import reboot_after_exit, reboot_host
from nornir_stack.tasks.openstack.cloud import CLOUD
from nornir_stack.tasks.openstack.nova.node_rules import require_compute_nodes
from nornir_stack.tasks.openstack.nova.node_status import ComputeNode, list_compute_nodes
from nornir_stack.tasks.openstack.topology import COMPUTE
from nornir_stack.text import join_words


def reboot_machines(
    run: Run, machines: Sequence[str], before: Survey[PendingUpdates], *, agreed: Collection[str], clusters: Sequence[Cluster]
) -> set[str]:
    """Reboot those of the machines that need it, or warn that their reboot is pending. Return the hosts that boot.

    Args:
        machines: Their reboot interrupts VMs, instances or the whole cloud.
        before: All hosts, before their updates.
        agreed: The machines for which the operator is not asked.
        clusters: The operator's own clusters.
    """
    survey = run.read(pending_updates, hosts(*machines), name="new reboots")
    survey.require_all()
    waiting = [host for host, updates in survey.items() if updates.reboot_reason]
    waiting.sort(key=lambda host: not survey[host].is_hypervisor)  # its VMs boot with it

    chosen: list[Outage] = []
    covered: set[str] = set()
    for machine in waiting:
        if machine in covered:
            continue
        required = f"{machine}: reboot required ({survey[machine].reboot_reason})."
        try:
            outage = _plan(run, machine, before, clusters)
        except RefusedError as error:
            run.warn([f"{required} {error}"])
            continue
        covered.update(outage.hosts)
        effect = f"{required} That interrupts {outage}."
        if machine in agreed or run.ask(f"{effect}\nReboot {machine} now?"):
            run.explain([effect])
            chosen.append(outage)
        else:
            run.warn([f"{effect} To reboot {machine}, run maintenance.patch nodes={machine} reboot=yes."])

    chosen.sort(key=lambda outage: survey[outage.machine].is_this_machine)  # nothing can follow that
    booting: set[str] = set()
    for outage in chosen:
        steps = _reboot(outage=outage, is_this_machine=survey[outage.machine].is_this_machine)
        unfinished = f"Parts of {outage.machine} may be stopped. Run maintenance.resume."
        run.include(Chain(outage.machine, steps, uninterruptible=True, unfinished=unfinished))
        booting.update(outage.hosts, outage.instance_hosts)
    return booting


def _plan(run: Run, machine: str, before: Survey[PendingUpdates], clusters: Sequence[Cluster]) -> Outage:
    """Find out what stops with a machine.

    Raises:
        RefusedError: The machine must not reboot now. The message has the way forward.
    """
    by_hand = f"Run maintenance.shutdown, reboot {machine}, and run maintenance.startup."
    answers = run.read(active_vms, hosts(machine), name="VMs")
    answers.require_all()
    vms = answers[machine]
    stopping = hosts(*hosts_on(machine, vms, run.inventory))
    try:
        nodes = _read_compute_nodes(run, stopping)
    except RefusedError as error:
        raise RefusedError(f"Its instances are unknown. {error} {by_hand}") from None
    outage = plan_outage(machine, vms, nodes, run.inventory)
    if blockers := quorum_blockers([*outage.hosts, *outage.instance_hosts], run.inventory, clusters):
        raise RefusedError(f"It does not reboot alone, because {'; '.join(blockers)}. {by_hand}")

    blockers = [
        *left_out_blockers(run, outage),
        *vm_blockers(vms, is_compute=before[machine].is_compute),
        *instance_blockers(nodes),
        *command_blockers(outage, before),
    ]
    ceph_hosts = (stopping & CEPH).resolve(run.inventory)
    if ceph_hosts and (problems := ceph_problems(run.read(cluster_state, CEPH, name="Ceph"))):
        blockers += [*problems, "ceph.status shows how to repair Ceph."]
    if blockers:
        raise RefusedError(f"{' '.join(blockers)} Then run maintenance.patch again.")

    if ceph_hosts:
        flags = run.read(has_noout, hosts(ceph_hosts[0]), name="flags of Ceph")
        flags.require_all()
        if not flags[ceph_hosts[0]]:
            outage = replace(outage, ceph_host=ceph_hosts[0])
    failed_units = []
    for host, updates in before.items():
        failed_units += [f"{host}:{unit}" for unit in updates.failed_units]
    return replace(outage, failed_units=failed_units)


def _read_compute_nodes(run: Run, stopping: Selector) -> list[ComputeNode]:
    """List the compute nodes whose instances must stop. If Ceph stops, all instances lose their disks."""
    has_ceph = bool((stopping & CEPH).resolve(run.inventory))
    names = (COMPUTE if has_ceph else stopping & COMPUTE).resolve(run.inventory)
    if not names:
        return []
    cloud = require_compute_nodes(run.read(list_compute_nodes, CLOUD, name="instances"))
    if unknown := [name for name in names if not cloud.find(name)]:
        raise RefusedError(f"Nova does not have a compute node {join_words(unknown)}.")
    return [node for node in cloud.nodes if node.host in names]


@chain("reboot", hosts=hosts())
def _reboot(run: Run, *, outage: Outage, is_this_machine: bool) -> None:
    """Stop everything from the top down, and reboot. The note comes first, so that any later run can start it all again."""
    machine = hosts(outage.machine)
    has_database = bool((hosts(*outage.hosts) & DB).resolve(run.inventory))
    instances_have_database = bool((hosts(*outage.instance_hosts) & DB).resolve(run.inventory))
    if has_database or instances_have_database:
        require_database_can_stop(run)
    if is_this_machine:
        run.stage("continue at boot", [resume_at_boot], machine)
    run.stage("write note", [bind(write_note, outage=outage)], machine)

    if instances_have_database:
        run.include(stop_database())
    if outage.instances:
        run.stage("stop instances", [bind(stop_instances, ids=outage.instances)], CLOUD)
    stop_services(run, hosts(*outage.hosts), database=has_database)
    if outage.ceph_host:
        run.stage("set noout", [bind(set_noout, wanted=True)], hosts(outage.ceph_host))
    run.stage("stop VMs", [bind(shut_down_vms, vms=outage.vms)], machine)

    if is_this_machine:
        run.stage("reboot", [reboot_after_exit], machine)
        result = f"Read the result with `journalctl -u {UNIT}`. If that run fails, run maintenance.resume."
        run.warn([f"{outage.machine} reboots after this command, and then starts everything again. {result}"])
        return
    run.stage("reboot", [reboot_host], machine)
    if not run.dry_run:  # it has stopped nothing
        run.include(end_outage(outage=outage))
