"""`site.replace_machine`: let an empty machine take the place of one that is lost for good."""

from functools import partial

from nornir.core.inventory import Inventory

from nornir_stack import Chain, Check, DeviceClient, LibvirtClient, OpenStackClient, Run, UsageError, bind, chain, hosts
from nornir_stack.tasks.ceph.parts.noout import has_noout
from nornir_stack.tasks.ceph.replace import replace_host
from nornir_stack.tasks.galera.steps.rolling import return_to_service
from nornir_stack.tasks.openstack.cloud import CLOUD, CLOUD_DB
from nornir_stack.tasks.openstack.nova.identity import describe_stranded, restore_identity, was_reinstalled
from nornir_stack.tasks.openstack.nova.node_rules import enable_blockers, require_compute_nodes
from nornir_stack.tasks.openstack.nova.node_status import ComputeNode, join_names, list_compute_nodes
from nornir_stack.tasks.openstack.nova.nodes import add_node
from nornir_stack.tasks.openstack.systems import read_system
from nornir_stack.tasks.openstack.topology import CLOUD_CEPH
from nornir_stack.tasks.openstack.upkeep.instances import instance_problems, reboot_failed_instances
from nornir_stack.tasks.openstack.upkeep.redundancy import full_redundancy, redundant_machines, require_machine
from nornir_stack.tasks.site.deploy_cloud import SITE_HOSTS, check_site, deploy_services, deploy_storage
from nornir_stack.tasks.vm.hypervisor.cloud_machines import deploy_machines
from nornir_stack.tasks.vm.settings import machine_of


@chain("site.replace_machine", hosts=SITE_HOSTS, needs=[DeviceClient, LibvirtClient, OpenStackClient])
def replace_machine(run: Run, *, machine: str, fenced: str = "", confirm: str = "") -> None:
    """Rebuild one of three machines from the other two. The cloud goes on working meanwhile.

    First install Debian 13 on the new machine, with the name and the addresses of the lost one. It gets its control VM, and its copies
    of all disks, databases and objects. The instances that were not evacuated start on it again, with their data. The chain ends when
    the cloud would survive the loss of a machine again. After a failure, run it again: it continues where it ended.

    Args:
        machine: The name of the lost machine, and of the new one.
        fenced: The machine again. This confirms that the old one is off, and never boots from its disks again. Necessary if it
            still has instances.
        confirm: The token that a refusal printed. Necessary if a new disk of Ceph is not empty: all its data are deleted.
    """
    _check_names(run.inventory, machine, fenced)
    _require_installed(run, machine)
    untried_kvm = check_site(run, confirm)
    known = require_compute_nodes(run.read(list_compute_nodes, CLOUD, name="compute nodes")).find(machine)
    lost = known if known and was_reinstalled(run, known) else None
    if lost and lost.instances:
        run.refuse(_fence_blockers(lost, fenced))
        run.explain([f"{describe_stranded(lost)} Those that ran start there again."])

    deploy_machines(run, untried_kvm)
    if machine in CLOUD_CEPH.resolve(run.inventory):
        run.include(replace_host(host=machine, confirm=confirm))
    if lost and run.dry_run:  # the deployment would still find the old members
        run.explain([f"Then {machine} gets the services of the cloud, and joins their clusters."])
        return
    deploy_storage(run, confirm)
    if lost:
        run.stage("identity", [bind(restore_identity, uuid=lost.provider)], hosts(machine))
    deploy_services(run)
    _return_to_service(run, known)
    _end_maintenance(run, machine)
    if known:
        _start_instances(run, known)
    run.stage("redundancy", [], hosts(machine), after=full_redundancy(run.inventory))
    run.conclude(f"{machine} is complete. The cloud would survive the loss of any machine.")


def _check_names(inventory: Inventory, machine: str, fenced: str) -> None:
    if not redundant_machines(inventory):
        raise UsageError("This cloud does not have three machines, so no other one has its data. Run site.restore.")
    require_machine(inventory, machine, for_vm="To rebuild only this VM, delete it with vm.delete, and run site.deploy_cloud.")
    if fenced not in {"", machine}:
        raise UsageError(f"fenced={fenced} must name the same machine as machine={machine}.")


def _require_installed(run: Run, machine: str) -> None:
    systems = run.read(read_system, hosts(machine), name="new machine")
    advice = (
        "The new machine needs Debian 13, with the name and the addresses of the old one."
        " Until then, nova.evacuate_node starts its instances on the others."
    )
    run.refuse(systems.describe_missing(host, advice) for host in systems.missing)


def _fence_blockers(lost: ComputeNode, fenced: str) -> list[str]:
    """Keep an instance from running twice, with two writers on one disk."""
    if fenced:
        return []
    remedy = f"Check that the old machine is off and cannot boot from its disks again, and add fenced={lost.host}."
    return [f"{describe_stranded(lost)} They may still run on the old one. {remedy}"]


def _return_to_service(run: Run, known: ComputeNode | None) -> None:
    """Enable a compute node that was evacuated or drained. One that an operator has disabled stays so."""
    if known is None or (known.enabled and not known.forced_down):
        return
    if reasons := enable_blockers(known):
        run.warn([*reasons, f"Then run nova.add_node node={known.host}."])
    else:
        run.include(add_node(node=known.host))


def _start_instances(run: Run, known: ComputeNode) -> None:
    """Start the instances that ran before, and name those that had failed already. An earlier run may have left them so."""
    if failed := [instance for instance in known.instances if instance.status == "ERROR"]:
        run.warn([f"These instances have an error: {join_names(failed)}. Try: openstack server reboot --hard NAME"])
    if ids := [instance.id for instance in known.instances if instance.status == "ACTIVE"]:
        are_running = Check(list_compute_nodes, partial(instance_problems, ids=ids), CLOUD)
        run.stage("instances", [bind(reboot_failed_instances, ids=ids)], CLOUD, after=are_running)


def _end_maintenance(run: Run, machine: str) -> None:
    """Undo what the others remember of a machine that did not return from a reboot or a repair. Its own note is lost."""
    inventory = run.inventory
    members = [name for name in CLOUD_DB.resolve(inventory) if machine_of(inventory, name) == machine]
    if members:
        run.include(Chain("return to service", *map(return_to_service, members)))
    flags = run.read(has_noout, hosts(machine) & CLOUD_CEPH, name="flags of Ceph", allow_missing=True)
    run.warn(flags.unreachable_problems())
    if any(flags.values()):
        run.warn(
            ["Ceph has the flag noout, so it never gives up a dead disk. Unless you need that, run `ceph osd unset noout`."]
        )
