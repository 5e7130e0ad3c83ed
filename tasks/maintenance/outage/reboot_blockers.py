"""What the reboot of a machine without a substitute interrupts, and what forbids it. No host is contacted."""

from collections.abc import Mapping, Sequence

from nornir.core.inventory import Inventory

from nornir_stack import Cluster, join_words, role, shell_hosts
from nornir_stack.tasks.ceph.door import CEPH
from nornir_stack.tasks.galera.door import DB
from nornir_stack.tasks.maintenance.outage.resume_note import Outage
from nornir_stack.tasks.maintenance.patching.pending_updates import PatchState
from nornir_stack.tasks.openstack.door import CONTROLLER, INSTANCES, NodePlan

# These need a majority of their members. Each controller is a member of RabbitMQ and of OVN's databases.
_CLUSTERS = {"the database cluster": DB | role("arbitrator"), "Ceph": CEPH, "the control plane": CONTROLLER}
_VM_REMEDIES = {
    "paused": "Continue it with `virsh resume`, or stop it",
    "transient": "It could not start again, so define it with `virsh define`, or stop it",
    "instance": "Give the machine the role compute, or stop the instance",
}


def hosts_on(machine: str, vms: Mapping[str, str], inventory: Inventory) -> list[str]:
    """List the machine, and the hosts of the inventory that are its VMs."""
    return [host for host in shell_hosts.resolve(inventory) if host == machine or host in vms]


def plan_outage(machine: str, vms: Mapping[str, str], nodes: NodePlan, inventory: Inventory) -> Outage:
    """List what stops with a machine that has these VMs, and the instances of these compute nodes."""
    return Outage(
        machine=machine,
        hosts=hosts_on(machine, vms, inventory),
        vms=[name for name, kind in vms.items() if kind != "instance"],
        compute_nodes=nodes.nodes,
        instances=nodes.instances,
        instance_hosts=[host for host in (INSTANCES & shell_hosts).resolve(inventory) if host in nodes.instances.values()],
    )


def quorum_blockers(stopping: Sequence[str], inventory: Inventory, clusters: Sequence[Cluster]) -> list[str]:
    """Name the clusters that would lose members while others continue, and own clusters, whose order of a stop is unknown."""
    blockers = []
    for name, selector in _CLUSTERS.items():
        members = selector.resolve(inventory)
        others = [member for member in members if member not in stopping]
        if others and len(others) < len(members):
            blockers.append(f"{name} has members that would continue without it ({join_words(others)})")
    return blockers + own_cluster_blockers(stopping, inventory, clusters)


def majority_blockers(stopping: Sequence[str], inventory: Inventory) -> list[str]:
    """Name the clusters of which this machine has too many members."""
    blockers = []
    for name, selector in _CLUSTERS.items():
        members = selector.resolve(inventory)
        others = [member for member in members if member not in stopping]
        if len(others) < len(members) and 2 * len(others) <= len(members):
            blockers.append(f"{name} would lose its majority")
    return blockers


def own_cluster_blockers(stopping: Sequence[str], inventory: Inventory, clusters: Sequence[Cluster]) -> list[str]:
    """Name the operator's clusters that would lose members."""
    affected = [cluster for cluster in clusters if set(cluster.hosts.resolve(inventory)).intersection(stopping)]
    return [f"it would stop members of {cluster.name}" for cluster in affected]


def vm_blockers(vms: Mapping[str, str], *, is_compute: bool) -> list[str]:
    """Name the VMs that cannot shut down and start again."""
    harmless = {"running", "instance"} if is_compute else {"running"}
    return [
        f"The VM {name} is of the kind '{kind}'. {_VM_REMEDIES[kind]}." for name, kind in vms.items() if kind not in harmless
    ]


def command_blockers(outage: Outage, updates: Mapping[str, PatchState]) -> list[str]:
    """Name the VM or instance on which this command runs. Its shutdown would end the run before the reboot."""
    guests = [host for host in (*outage.hosts, *outage.instance_hosts) if host != outage.machine]
    here = [host for host in guests if host in updates and updates[host].is_this_machine]
    return [
        f"This command runs on {host}, which stops first. Run it on {outage.machine}, or on another machine." for host in here
    ]
