"""Reboot a machine that has no substitute: say what that interrupts, ask, stop everything in order, and start it again."""

from collections.abc import Collection, Mapping, Sequence

from nornir_stack import Cluster, RefusedError, Run, Survey, chain, hosts
from nornir_stack.tasks.ceph.door import CEPH, ceph_service_problems, ceph_state
from nornir_stack.tasks.galera.door import DB, require_database_can_stop, stop_database
from nornir_stack.tasks.maintenance.outage.reboot_blockers import (
    command_blockers,
    hosts_on,
    plan_outage,
    quorum_blockers,
    vm_blockers,
)
from nornir_stack.tasks.maintenance.outage.reboot_in_turn import reboot_in_turn
from nornir_stack.tasks.maintenance.outage.resume_note import Outage
from nornir_stack.tasks.maintenance.outage.steps import (
    BY_HAND,
    is_agreed,
    leave_note,
    read_vms,
    run_outage,
    stop_vms_and_reboot,
    with_state_before,
)
from nornir_stack.tasks.maintenance.patching.pending_updates import PatchState, patch_state
from nornir_stack.tasks.maintenance.patching.upgrade_host import upgrade_packages
from nornir_stack.tasks.maintenance.power import stop_services
from nornir_stack.tasks.maintenance.resume import left_out_blockers
from nornir_stack.tasks.openstack.door import COMPUTE, NodePlan, empty_nodes, plan_nodes, redundant_machines


def reboot_machines(
    run: Run, machines: Sequence[str], before: Survey[PatchState], *, agreed: Collection[str], clusters: Sequence[Cluster]
) -> set[str]:
    """Reboot those of the machines that need it, or warn that their reboot is pending. Return the hosts that boot.

    Args:
        machines: Their reboot interrupts VMs, instances or the whole cloud.
        before: All hosts, before their updates.
        agreed: The machines for which the operator is not asked.
        clusters: The operator's own clusters.
    """
    survey = run.read(patch_state, hosts(*machines), name="new reboots").require_all()
    waiting = [host for host, state in survey.items() if state.outage_reason]
    waiting.sort(key=lambda host: not survey[host].is_hypervisor)  # its VMs boot with it

    reasons = {machine: survey[machine].outage_reason for machine in waiting}
    redundant = redundant_machines(run.inventory)
    others = {machine: reason for machine, reason in reasons.items() if machine not in redundant}
    in_turn = [machine for machine in waiting if machine in redundant]

    booting: set[str] = set()
    for machine in in_turn:
        if not before[machine].is_this_machine:
            booting.update(reboot_in_turn(run, machine, reasons[machine], before, agreed=agreed, clusters=clusters))
    booting |= _reboot_with_outage(run, others, before, agreed=agreed, clusters=clusters)
    for machine in in_turn:
        if before[machine].is_this_machine:  # nothing can follow that
            booting.update(reboot_in_turn(run, machine, reasons[machine], before, agreed=agreed, clusters=clusters))
    return booting


def _reboot_with_outage(
    run: Run,
    reasons: Mapping[str, str],
    before: Survey[PatchState],
    *,
    agreed: Collection[str],
    clusters: Sequence[Cluster],
) -> set[str]:
    """Ask about all these machines first, and then reboot them. Each has the reason for its reboot."""
    chosen: list[Outage] = []
    covered: set[str] = set()
    for machine, reason in reasons.items():
        if machine in covered:
            continue
        required = f"{machine}: reboot required ({reason})."
        try:
            outage = _plan(run, machine, before, clusters)
        except RefusedError as error:
            run.warn([f"{required} {error}"])
            continue
        covered.update(outage.hosts)
        if is_agreed(run, machine, f"{required} That interrupts {outage}.", agreed):
            chosen.append(outage)

    chosen.sort(key=lambda outage: before[outage.machine].is_this_machine)  # nothing can follow that
    booting: set[str] = set()
    for outage in chosen:
        upgrading = [host for host in outage.hosts if host in reasons]
        steps = _reboot(outage=outage, upgrading=upgrading, is_this_machine=before[outage.machine].is_this_machine)
        run_outage(run, outage, steps)
        booting.update(outage.hosts, outage.instance_hosts)
    return booting


def _plan(run: Run, machine: str, before: Survey[PatchState], clusters: Sequence[Cluster]) -> Outage:
    """Find out what stops with a machine.

    Raises:
        RefusedError: The machine must not reboot now. The message has the way forward.
    """
    by_hand = BY_HAND.format(machine)
    vms = read_vms(run, machine)
    stopping = hosts(*hosts_on(machine, vms, run.inventory))
    has_ceph = (stopping & CEPH).resolve(run.inventory)
    names = (COMPUTE if has_ceph else stopping & COMPUTE).resolve(run.inventory)  # without Ceph, all instances lose their disks
    try:
        nodes = plan_nodes(run, names, may_migrate=False) if names else NodePlan()
    except RefusedError as error:
        raise RefusedError(f"Its instances are unknown. {error} {by_hand}") from None
    outage = plan_outage(machine, vms, nodes, run.inventory)
    if blockers := quorum_blockers([*outage.hosts, *outage.instance_hosts], run.inventory, clusters):
        raise RefusedError(f"It does not reboot alone, because {'; '.join(blockers)}. {by_hand}")

    blockers = [
        *left_out_blockers(run, outage),
        *vm_blockers(vms, is_compute=before[machine].is_compute),
        *nodes.blockers,
        *command_blockers(outage, before),
    ]
    if has_ceph and (problems := ceph_service_problems(run.read(ceph_state, CEPH, name="Ceph", allow_missing=True))):
        blockers += [*problems, "ceph.status shows how to repair Ceph."]
    if blockers:
        raise RefusedError(f"{' '.join(blockers)} Then run maintenance.patch again.")

    return with_state_before(run, outage, before)


@chain("reboot", hosts=hosts())
def _reboot(run: Run, *, outage: Outage, upgrading: Sequence[str], is_this_machine: bool) -> None:
    """Stop everything from the top down, and reboot. The hosts `upgrading` get the updates that have waited for this."""
    has_database = bool((hosts(*outage.hosts) & DB).resolve(run.inventory))
    instances_have_database = bool((hosts(*outage.instance_hosts) & DB).resolve(run.inventory))
    if has_database or instances_have_database:
        require_database_can_stop(run)
    leave_note(run, outage, is_this_machine=is_this_machine)

    if instances_have_database:
        run.include(stop_database())
    empty_nodes(run, stop=outage.instances)
    run.stage("upgrade", [upgrade_packages], hosts(*upgrading))
    stop_services(run, hosts(*outage.hosts), database=has_database)
    stop_vms_and_reboot(run, outage, is_this_machine=is_this_machine)
