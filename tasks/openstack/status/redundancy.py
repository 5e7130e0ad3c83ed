"""Ask the hosts of a cloud which of its parts work, and wait until it would survive the loss of a machine."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from functools import partial

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Check, Node, Result, Selector, Survey, UsageError, hosts, join_words
from nornir_stack.tasks.ceph.door import ceph_state, count_ceph_copies
from nornir_stack.tasks.galera.door import member_status
from nornir_stack.tasks.loadbalancer.door import backend_status, virtual_ip_status
from nornir_stack.tasks.openstack.api.http_probe import BaseUrl, http_get
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD_DB
from nornir_stack.tasks.openstack.firewall.ports import CLOUD_HOSTS
from nornir_stack.tasks.openstack.neutron.ovn_cluster import has_router_without_standby, ovn_state
from nornir_stack.tasks.openstack.proxies.haproxy import PROXY_UNIT
from nornir_stack.tasks.openstack.rabbitmq.cluster import has_critical_queue, rabbitmq_state
from nornir_stack.tasks.openstack.services.common_options import LOOPBACK
from nornir_stack.tasks.openstack.services.service import CatalogEntry
from nornir_stack.tasks.openstack.services.swift import OBJECT_STORE
from nornir_stack.tasks.openstack.status.clusters import cloud_clusters
from nornir_stack.tasks.openstack.status.verdict import Part, part_problems
from nornir_stack.tasks.openstack.swift.replication import is_replicated
from nornir_stack.tasks.openstack.swift.rings import get_layout, ring_status
from nornir_stack.tasks.openstack.topology import (
    CLOUD_CEPH,
    COMPUTE,
    CONTROLLER,
    NETWORK,
    STORAGE,
    Topology,
    get_topology,
    local_topology,
)
from nornir_stack.tasks.system.door import list_running
from nornir_stack.tasks.vm.door import machine_of

VIRTUAL_IPS, APIS, DATABASE, MESSAGES = "virtual IPs", "APIs", "database", "messages"
NETWORKS, GATEWAYS, INSTANCES, DISKS, OBJECTS = "networks", "gateways", "compute", "disks", "objects"
_RETURN_SECONDS = 3600.0  # Ceph copies what a machine has missed, and a member may need an SST


@dataclass(frozen=True)
class HostParts:
    """The parts of the cloud that work on a host.

    Attributes:
        risks: For a part that works, why it needs more hosts than their number shows.
        silent_api: The first service of this controller whose API does not answer.
    """

    working: tuple[str, ...]
    risks: Mapping[str, str]
    silent_api: str = ""


def redundant_machines(inventory: Inventory) -> set[str]:
    """Return the machines of a cloud that is meant to survive the loss of one. Any other cloud has none."""
    if not cloud_clusters(inventory) or not get_topology(inventory).ceph:
        return set()
    return {machine_of(inventory, host) for host in CLOUD_HOSTS.resolve(inventory)}


def require_machine(inventory: Inventory, name: str, *, for_vm: str) -> None:
    """Raise UsageError unless this is a machine of a redundant cloud. `for_vm` is the advice if it is a VM."""
    machines = redundant_machines(inventory)
    if name in machines:
        return
    if name in inventory.hosts and (machine := machine_of(inventory, name)) in machines:
        raise UsageError(f"{name} is a VM on the machine {machine}. {for_vm}")
    raise UsageError(f"{name} is not a machine of this cloud. These are: {join_words(sorted(machines))}.")


def is_one_spare_machine(inventory: Inventory, down: Collection[str]) -> bool:
    """Tell whether these hosts belong to one machine of a redundant cloud.

    Without VMs the inventory does not say which hosts share a machine. So this allows one host of each role.
    """
    roles = (CONTROLLER, CLOUD_DB, CLOUD_CEPH, STORAGE)
    counts = [len((role & hosts(*down)).resolve(inventory)) for role in roles]
    return bool(redundant_machines(inventory)) and max(counts) <= 1


def full_redundancy(inventory: Inventory) -> Check[HostParts]:
    """Check that each part of the cloud works on all its hosts, and that all data have all their copies."""
    return Check(host_parts, partial(redundancy_problems, inventory=inventory), CLOUD_HOSTS, timeout=_RETURN_SECONDS)


def redundancy_problems(found: Survey[HostParts], *, inventory: Inventory) -> list[str]:
    """List the hosts without an answer, and the parts that are down or at risk."""
    parts = list(list_parts(inventory, get_topology(inventory), found))
    apis = [f"{host}: {own.silent_api} does not answer." for host, own in found.items() if own.silent_api]
    return [*found.missing_problems(), *part_problems(parts, silent=found.missing), *apis]


def list_parts(inventory: Inventory, topology: Topology, found: Mapping[str, HostParts]) -> Iterator[Part]:
    """Combine what the hosts have found."""

    def part(name: str, members: Selector, *, needed: int = 0) -> Part:
        declared = members.resolve(inventory)
        return Part(
            name=name,
            machines={host: machine_of(inventory, host) for host in declared},
            working=tuple(host for host in declared if host in found and name in found[host].working),
            needed=needed or len(declared) // 2 + 1,
            risk=next((own.risks[name] for own in found.values() if name in own.risks), ""),
        )

    yield part(VIRTUAL_IPS, CONTROLLER, needed=1)
    yield part(APIS, CONTROLLER, needed=1)
    yield part(DATABASE, CLOUD_DB)
    yield part(MESSAGES, CONTROLLER)
    if topology.network_driver == "ovn":
        yield part(NETWORKS, CONTROLLER)
        yield part(GATEWAYS, NETWORK, needed=1)
    yield part(INSTANCES, COMPUTE, needed=1)
    yield part(DISKS, CLOUD_CEPH)
    if nodes := get_layout(inventory).nodes:
        yield part(OBJECTS, hosts(*nodes))


def host_parts(task: Task) -> Result[HostParts]:
    """Ask the programs of this host whether they serve."""
    node, inventory = Node(task), task.nornir.inventory
    running = list_running(node, ("ovn-controller", "nova-compute"))
    works = {GATEWAYS: "ovn-controller" in running, INSTANCES: "nova-compute" in running}
    risks, silent_api = {}, ""
    layout = get_layout(inventory)
    if CONTROLLER.matches(task.host):
        balancer = virtual_ip_status(task).value
        works[VIRTUAL_IPS] = (
            balancer.haproxy and balancer.keepalived == balancer.shared and bool(list_running(node, [PROXY_UNIT]))
        )
        silent_api = _find_silent_api(node)
        works[APIS] = not silent_api
        works[MESSAGES] = rabbitmq_state(task).value.healthy
        works[NETWORKS] = ovn_state(task).value.healthy
        if local_topology(task).is_redundant:
            risks = _controller_risks(node, works)
    if CLOUD_DB.matches(task.host):
        works[DATABASE] = member_status(task).value.synced
    if CLOUD_CEPH.matches(task.host):
        ceph = ceph_state(task).value
        works[DISKS] = ceph.serves_clients
        if works[DISKS] and (not ceph.is_clean or ceph.copies < count_ceph_copies(inventory)):
            risks[DISKS] = "some data do not have all their copies"
    if node.name in layout.nodes:
        works[OBJECTS] = _answers(node, OBJECT_STORE)
        if not layout.is_in(ring_status(task).value):
            risks[OBJECTS] = "the rings do not have all devices"
        elif len(layout.nodes) > 1 and not is_replicated(node):
            risks[OBJECTS] = f"the replicators of {node.name} have not yet copied everything"
    return node.result(HostParts(tuple(name for name, is_up in works.items() if is_up), risks, silent_api))


def _controller_risks(node: Node, works: Mapping[str, bool]) -> dict[str, str]:
    risks = {}
    if works[MESSAGES] and has_critical_queue(node):
        risks[MESSAGES] = f"a queue would stop without {node.name}"
    if works[NETWORKS] and has_router_without_standby(node):
        risks[GATEWAYS] = "a router does not have a second gateway"
    if drained := backend_status(node.task).value.drained.intersection(CLOUD_DB.resolve(node.task.nornir.inventory)):
        risks[DATABASE] = f"{min(drained)} is still drained"
    return risks


def _find_silent_api(node: Node) -> str:
    """Name only the first, because each further one may take a whole timeout."""
    if not list_running(node, ["apache2"]):
        return "Apache"
    for service in local_topology(node.task).own_services:
        if service.catalog_entry and not _answers(node, service.catalog_entry):
            return service.name
    return ""


def _answers(node: Node, entry: CatalogEntry) -> bool:
    """Ask this host's own program. At the virtual IP, that of another host might answer."""
    return bool(http_get(node, BaseUrl("http", LOOPBACK, entry.port)).kind)
