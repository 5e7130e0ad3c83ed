"""What the reboot of a machine without a substitute interrupts, and what forbids it. No host is contacted."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from nornir.core.inventory import Inventory

from nornir_stack import Cluster, role, shell_hosts
from nornir_stack.tasks.ceph.settings import CEPH
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.maintenance.pending_updates import PendingUpdates
from nornir_stack.tasks.openstack.cloud import INSTANCES
from nornir_stack.tasks.openstack.nova.node_status import ComputeNode
from nornir_stack.tasks.openstack.topology import CONTROLLER
from nornir_stack.text import join_words

# These need a majority of their members. Each controller is a member of RabbitMQ and of OVN's databases.
_CLUSTERS = {"the database cluster": DB | role("arbitrator"), "Ceph": CEPH, "the control plane": CONTROLLER}
# An instance with one of these has no process that a reboot would end.
_OFF = frozenset({"SHUTOFF", "SUSPENDED", "SHELVED", "SHELVED_OFFLOADED", "ERROR"})
_VM_REMEDIES = {
    "paused": "Continue it with `virsh resume`, or stop it",
    "transient": "It could not start again, so define it with `virsh define`, or stop it",
    "instance": "Give the machine the role compute, or stop the instance",
}


@dataclass(frozen=True, kw_only=True)
class Outage:
    """What stops for the reboot of a machine. The machine stores this until all of it runs again.

    Attributes:
        hosts: The machine, and those of its running VMs that are hosts of the inventory.
        vms: All its running VMs, without the instances.
        compute_nodes: The compute nodes whose instances stop.
        instances: The running ones among these: ID to name.
        instance_hosts: Those of the instances that are hosts of the inventory.
        ceph_host: The host that sets Ceph's flag noout. Empty if Ceph continues, or if an operator has set the flag.
        failed_units: `HOST:UNIT` of the units that had failed before.
        in_turn: The other machines keep the cloud working meanwhile.
        disabled_nodes: The compute nodes that were enabled, and get no instances until the end.
    """

    machine: str
    hosts: Sequence[str]
    vms: Sequence[str] = ()
    compute_nodes: Sequence[str] = ()
    instances: Mapping[str, str] = field(default_factory=dict)
    instance_hosts: Sequence[str] = ()
    ceph_host: str = ""
    failed_units: Sequence[str] = ()
    in_turn: bool = False
    disabled_nodes: Sequence[str] = ()

    def __str__(self) -> str:
        parts = [f"all services of {self.machine}"]
        if self.vms:
            parts.append(f"VMs: {', '.join(self.vms)}")
        if self.instances:
            parts.append(f"instances: {', '.join(sorted(self.instances.values()))}")
        return "; ".join(parts)


def hosts_on(machine: str, vms: Mapping[str, str], inventory: Inventory) -> list[str]:
    """List the machine, and the hosts of the inventory that are its VMs."""
    return [host for host in shell_hosts.resolve(inventory) if host == machine or host in vms]


def plan_outage(machine: str, vms: Mapping[str, str], nodes: Sequence[ComputeNode], inventory: Inventory) -> Outage:
    """List what stops with a machine that has these VMs, and the instances of these compute nodes."""
    instances: dict[str, str] = {}
    for node in nodes:
        instances |= {instance.id: instance.name for instance in node.instances if instance.status == "ACTIVE"}
    return Outage(
        machine=machine,
        hosts=hosts_on(machine, vms, inventory),
        vms=[name for name, kind in vms.items() if kind != "instance"],
        compute_nodes=[node.host for node in nodes],
        instances=instances,
        instance_hosts=[host for host in (INSTANCES & shell_hosts).resolve(inventory) if host in instances.values()],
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


def instance_blockers(nodes: Sequence[ComputeNode]) -> list[str]:
    """Name the instances that Nova cannot shut down now."""
    blockers = []
    for node in nodes:
        if node.instances and not node.up:
            blockers.append(f"nova-compute is down on {node.host}. Start it.")
        for instance in node.instances:
            if instance.task_state or instance.status not in {"ACTIVE", *_OFF}:
                state = instance.task_state or instance.status
                blockers.append(f"The instance {instance.name} is {state}. It must be ACTIVE or SHUTOFF.")
    return blockers


def command_blockers(outage: Outage, updates: Mapping[str, PendingUpdates]) -> list[str]:
    """Name the VM or instance on which this command runs. Its shutdown would end the run before the reboot."""
    guests = [host for host in (*outage.hosts, *outage.instance_hosts) if host != outage.machine]
    here = [host for host in guests if host in updates and updates[host].is_this_machine]
    return [
        f"This command runs on {host}, which stops first. Run it on {outage.machine}, or on another machine." for host in here
    ]
