"""Let a new machine take the place of a lost one as a compute node."""

from dataclasses import dataclass
from functools import partial

from nornir_stack import Check, Run, UsageError, bind, hosts
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD
from nornir_stack.tasks.openstack.hosts.systems import read_system
from nornir_stack.tasks.openstack.nova.manage_nodes import add_node
from nornir_stack.tasks.openstack.nova.nodes.drain_evacuate_blockers import enable_blockers, require_compute_nodes
from nornir_stack.tasks.openstack.nova.nodes.node_status import ComputeNode, join_names, list_compute_nodes
from nornir_stack.tasks.openstack.nova.nodes.node_uuid import describe_stranded, restore_identity, was_reinstalled
from nornir_stack.tasks.openstack.status.redundancy import redundant_machines, require_machine
from nornir_stack.tasks.openstack.upkeep.stop_and_start_instances import instance_problems, reboot_failed_instances


@dataclass(frozen=True, kw_only=True)
class ReplacedNode:
    """A compute node as Nova knew it before the replacement. It `is_lost` until the new machine has its UUID."""

    known: ComputeNode
    is_lost: bool

    def restore_identity(self, run: Run) -> None:
        """Give the new machine the UUID of the lost one."""
        if self.is_lost:
            run.stage("identity", [bind(restore_identity, uuid=self.known.provider)], hosts(self.known.host))

    def return_to_service(self, run: Run) -> None:
        """Enable a compute node that was evacuated or drained. One that an operator has disabled stays so."""
        known = self.known
        if known.enabled and not known.forced_down:
            return
        if reasons := enable_blockers(known):
            run.warn([*reasons, f"Then run nova.add_node node={known.host}."])
        else:
            run.include(add_node(node=known.host))

    def start_instances(self, run: Run) -> None:
        """Start the instances that ran before, and name those that had failed already. An earlier run may have left them so."""
        if failed := [instance for instance in self.known.instances if instance.status == "ERROR"]:
            run.warn([f"These instances have an error: {join_names(failed)}. Try: openstack server reboot --hard NAME"])
        if ids := [instance.id for instance in self.known.instances if instance.status == "ACTIVE"]:
            are_running = Check(list_compute_nodes, partial(instance_problems, ids=ids), CLOUD)
            run.stage("instances", [bind(reboot_failed_instances, ids=ids)], CLOUD, after=are_running)


def require_new_machine(run: Run, machine: str, fenced: str) -> None:
    """Refuse unless this is a machine of a redundant cloud, and it answers."""
    inventory = run.inventory
    if not redundant_machines(inventory):
        raise UsageError("This cloud does not have three machines, so no other one has its data. Run site.restore.")
    require_machine(inventory, machine, for_vm="To rebuild only this VM, delete it with vm.delete, and run site.deploy_cloud.")
    if fenced not in {"", machine}:
        raise UsageError(f"fenced={fenced} must name the same machine as machine={machine}.")
    systems = run.read(read_system, hosts(machine), name="new machine")
    advice = (
        "The new machine needs Debian 13, with the name and the addresses of the old one."
        " Until then, nova.evacuate_node starts its instances on the others."
    )
    run.refuse(systems.describe_missing(host, advice) for host in systems.missing)


def inspect_compute_node(run: Run, machine: str, fenced: str) -> ReplacedNode | None:
    """Return what Nova knows of a machine, if anything. Refuse if an instance could run twice, with two writers on one disk."""
    known = require_compute_nodes(run.read(list_compute_nodes, CLOUD, name="compute nodes")).find(machine)
    if known is None:
        return None
    is_lost = was_reinstalled(run, known)
    if is_lost and known.instances:
        if not fenced:
            remedy = f"Check that the old machine is off and cannot boot from its disks again, and add fenced={machine}."
            run.refuse([f"{describe_stranded(known)} They may still run on the old one. {remedy}"])
        run.explain([f"{describe_stranded(known)} Those that ran start there again."])
    return ReplacedNode(known=known, is_lost=is_lost)
