"""Take one machine of a redundant cloud out of service, while the others keep it working."""

from collections.abc import Collection, Sequence
from dataclasses import replace

from nornir_stack import Chain, Cluster, RefusedError, Run, Stage, Survey, chain, hosts
from nornir_stack.tasks.maintenance.outage.reboot_blockers import (
    command_blockers,
    hosts_on,
    majority_blockers,
    own_cluster_blockers,
    plan_outage,
    vm_blockers,
)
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
from nornir_stack.tasks.maintenance.patching.pending_updates import PatchState
from nornir_stack.tasks.maintenance.patching.upgrade_host import upgrade_packages
from nornir_stack.tasks.maintenance.resume import left_out_blockers
from nornir_stack.tasks.maintenance.role_hooks import upkeep_in
from nornir_stack.tasks.openstack.door import CLOUD_HOSTS, CLOUD_UPKEEP, COMPUTE, empty_nodes, full_redundancy, plan_nodes


def reboot_in_turn(
    run: Run, machine: str, reason: str, before: Survey[PatchState], *, agreed: Collection[str], clusters: Sequence[Cluster]
) -> list[str]:
    """Move all work away from a machine, reboot it, and wait for full redundancy. Return the hosts that boot.

    The operator is asked only if something must stop: a VM that is not a part of the cloud, or instances that cannot migrate.

    Args:
        reason: Why the machine needs a reboot.
        before: All hosts, before their updates.
        agreed: The machines for which the operator is not asked.
        clusters: All clusters, also those of the operator.
    """
    required = f"{machine}: reboot required ({reason})."
    cloud_hosts = CLOUD_HOSTS.resolve(run.inventory)
    if silent := [host for host in cloud_hosts if host not in before]:
        run.warn(
            [f"{required} But {silent[0]} does not answer, so the cloud would stop. Start it, and run maintenance.patch again."]
        )
        return []
    run.stage(f"redundancy before {machine}", [], hosts(machine), before=full_redundancy(run.inventory))
    try:
        outage, obstacles = plan_turn(run, machine, before, clusters)
    except RefusedError as error:
        run.warn([f"{required} {error}"])
        return []

    if effect := describe_interruption(outage, obstacles, cloud_hosts):
        if not is_agreed(run, machine, f"{required} {effect}", agreed):
            return []
    else:
        run.explain([f"{required} The other machines take its work meanwhile."])
    is_this_machine = before[machine].is_this_machine
    steps = _reboot(outage=outage, migrates=not obstacles, is_this_machine=is_this_machine)
    run_outage(run, outage, steps)
    return [*outage.hosts, *outage.instance_hosts]


def describe_interruption(outage: Outage, obstacles: Sequence[str], cloud_hosts: Collection[str]) -> str:
    """Say what stops and has no substitute, or return ''. `obstacles` tell why the instances cannot migrate."""
    sentences = []
    if vms := [vm for vm in outage.vms if vm not in cloud_hosts]:
        sentences.append(f"That interrupts these VMs: {', '.join(vms)}.")
    if outage.instances:
        sentences += [*obstacles, f"So these instances stop: {', '.join(sorted(outage.instances.values()))}."]
    return " ".join(sentences)


def plan_turn(run: Run, machine: str, before: Survey[PatchState], clusters: Sequence[Cluster]) -> tuple[Outage, Sequence[str]]:
    """Find out what stops with a machine. Also return why its instances cannot migrate, if that is so.

    Raises:
        RefusedError: The machine must not stop now. The message has the way forward.
    """
    inventory = run.inventory
    vms = read_vms(run, machine)
    names = (hosts(*hosts_on(machine, vms, inventory)) & COMPUTE).resolve(inventory)
    nodes = plan_nodes(run, names, may_migrate=True)
    outage = replace(plan_outage(machine, vms, nodes, inventory), in_turn=True, disabled_nodes=nodes.enabled)
    stopping = [*outage.hosts, *outage.instance_hosts]
    own_clusters = [cluster for cluster in clusters if cluster not in CLOUD_UPKEEP.clusters(inventory)]
    if blockers := majority_blockers(stopping, inventory) + own_cluster_blockers(stopping, inventory, own_clusters):
        raise RefusedError(f"It cannot stop alone, because {'; '.join(blockers)}. {BY_HAND.format(machine)}")
    blockers = [
        *left_out_blockers(run, outage),
        *vm_blockers(vms, is_compute=before[machine].is_compute),
        *nodes.blockers,
        *command_blockers(outage, before),
    ]
    if blockers:
        raise RefusedError(f"{' '.join(blockers)} Then run the command again.")
    return with_state_before(run, outage, before), nodes.obstacles


@chain("reboot", hosts=hosts())
def _reboot(run: Run, *, outage: Outage, migrates: bool, is_this_machine: bool) -> None:
    """Leave service, install the updates that have waited for this, reboot, and return."""
    leave_note(run, outage, is_this_machine=is_this_machine)
    leave_service(run, outage, migrates=migrates)
    run.stage("upgrade", [upgrade_packages], hosts(outage.machine))
    stop_vms_and_reboot(run, outage, is_this_machine=is_this_machine)


def leave_service(run: Run, outage: Outage, *, migrates: bool) -> None:
    """Move the instances and the clients away. The other services of a control VM leave their clusters when it shuts down."""
    if migrates:
        empty_nodes(run, drain=outage.compute_nodes)
    else:
        empty_nodes(run, disable=outage.disabled_nodes, stop=outage.instances)

    stages: list[Stage] = []
    for upkeep, members in upkeep_in(run.inventory).values():
        stages += [stage for name in members if name in outage.hosts for stage in upkeep.leave(name)]
    if stages:
        run.include(Chain("leave service", *stages))
