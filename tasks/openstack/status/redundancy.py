"""Ask the hosts of a cloud which of its parts work, and wait until it would survive the loss of a machine."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from http import HTTPStatus

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Check, MemberState, Node, Result, Selector, Survey, UsageError, hosts, join_words
from nornir_stack.tasks.ceph.door import ceph_state, count_ceph_copies, find_ceph_problems
from nornir_stack.tasks.galera.door import member_status
from nornir_stack.tasks.loadbalancer.door import backend_status, virtual_ip_status
from nornir_stack.tasks.openstack.api.http_probe import BaseUrl, http_get
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD_DB
from nornir_stack.tasks.openstack.firewall.ports import CLOUD_HOSTS
from nornir_stack.tasks.openstack.neutron.ovn_cluster import has_router_without_standby, ovn_state
from nornir_stack.tasks.openstack.proxies.haproxy import PROXY_UNIT, list_api_ports, list_api_units
from nornir_stack.tasks.openstack.rabbitmq.cluster import has_critical_queue, rabbitmq_state
from nornir_stack.tasks.openstack.services.common_options import LOOPBACK
from nornir_stack.tasks.openstack.services.neutron import L3_AGENT, OVN_CONTROLLER
from nornir_stack.tasks.openstack.services.swift import OBJECT_STORE
from nornir_stack.tasks.openstack.status.clusters import cloud_clusters
from nornir_stack.tasks.openstack.status.equipment import EquipmentFault, find_equipment_faults
from nornir_stack.tasks.openstack.status.status_headline import Part, part_problems
from nornir_stack.tasks.openstack.swift.replication import is_replicated
from nornir_stack.tasks.openstack.swift.rings import SERVERS, get_layout, ring_status
from nornir_stack.tasks.openstack.topology import (
    CLOUD_CEPH,
    COMPUTE,
    CONTROLLER,
    NETWORK,
    STORAGE,
    Topology,
    address_of,
    get_topology,
    local_topology,
)
from nornir_stack.tasks.system.door import list_running
from nornir_stack.tasks.vm.door import machine_of

VIRTUAL_IPS, APIS, DATABASE, MESSAGES = "virtual IPs", "APIs", "database", "messages"
NETWORKS, GATEWAYS, INSTANCES, DISKS, OBJECTS = "networks", "gateways", "compute", "disks", "objects"
_PART_OF_EQUIPMENT = {"address": VIRTUAL_IPS, "nic": GATEWAYS, "chassis": GATEWAYS, "folder": OBJECTS, "alarm": MESSAGES}
_RETURN_SECONDS = 3600.0  # Ceph copies what a machine has missed, and a member may need an SST


@dataclass(frozen=True)
class HostParts:
    """The parts of the cloud that work on a host.

    Attributes:
        risks: For a part that works, why it needs more hosts than their number shows.
        silent: Units that do not answer a request. Only the first, because each further one may take a whole timeout.
        has_virtual_ip: The host has the internal virtual IP.
        ceph_problems: What `ceph.status` would report about the cluster.
        faults: Why a part does not work although its programs run.
    """

    working: tuple[str, ...]
    risks: Mapping[str, str]
    silent: tuple[str, ...] = ()
    has_virtual_ip: bool = False
    ceph_problems: tuple[str, ...] = ()
    faults: tuple[EquipmentFault, ...] = ()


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
    apis = [f"{host}: {unit} does not answer." for host, own in found.items() for unit in own.silent]
    faults = [fault.problem for own in found.values() for fault in own.faults]
    return [*found.missing_problems(), *part_problems(parts, silent=found.missing), *apis, *faults]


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
    if has_ovn(topology):
        yield part(NETWORKS, CONTROLLER)
    if NETWORK.resolve(inventory):
        yield part(GATEWAYS, NETWORK, needed=1)
    if COMPUTE.resolve(inventory):
        yield part(INSTANCES, COMPUTE, needed=1)
    if CLOUD_CEPH.resolve(inventory):
        yield part(DISKS, CLOUD_CEPH)
    if nodes := get_layout(inventory).nodes:
        yield part(OBJECTS, hosts(*nodes))


def has_ovn(topology: Topology) -> bool:
    return topology.runs_instances and topology.network_driver == "ovn"


def host_parts(task: Task, *, down: Mapping[str, Collection[str]] | None = None) -> Result[HostParts]:
    """Ask the programs of this host whether they serve.

    Args:
        down: For each host, the parts that are known not to work. They are not asked, because a frozen one would take minutes.
    """
    node, inventory, topology = Node(task), task.nornir.inventory, local_topology(task)
    layout = get_layout(inventory)
    skipped = (down or {}).get(node.name, ())
    router = OVN_CONTROLLER if has_ovn(topology) else L3_AGENT
    running = list_running(node, (router, "nova-compute"))
    works = {GATEWAYS: router in running, INSTANCES: "nova-compute" in running}
    risks: dict[str, str] = {}
    silent: list[str] = []
    has_virtual_ip, ceph_problems = False, []
    faults = [fault for fault in find_equipment_faults(node) if _PART_OF_EQUIPMENT[fault.kind] not in skipped]
    if CONTROLLER.matches(task.host):
        balancer = virtual_ip_status(task).value
        has_virtual_ip = balancer.has_address
        proxies = list_running(node, [PROXY_UNIT, "apache2"])
        works[VIRTUAL_IPS] = balancer.haproxy and balancer.keepalived == balancer.shared and PROXY_UNIT in proxies
        if APIS not in skipped:
            silent += _find_silent(node, _list_apis(topology))
        works[APIS] = "apache2" in proxies and not silent
        broker = None if MESSAGES in skipped else rabbitmq_state(task).value
        works[MESSAGES] = bool(broker and broker.healthy)
        faults += _list_alarms(broker)
        works[NETWORKS] = NETWORKS not in skipped and has_ovn(topology) and ovn_state(task).value.healthy
        if topology.is_redundant and not skipped:
            risks = _controller_risks(node, works, has_lost_lan=balancer.has_lost_lan)
    if CLOUD_DB.matches(task.host) and DATABASE not in skipped:
        works[DATABASE] = member_status(task).value.synced
    if CLOUD_CEPH.matches(task.host) and DISKS not in skipped:
        ceph = ceph_state(task).value
        works[DISKS], ceph_problems = ceph.serves_clients, find_ceph_problems(ceph)
        if works[DISKS] and (not ceph.is_clean or ceph.copies < count_ceph_copies(inventory)):
            risks[DISKS] = "some data do not have all their copies"
    if node.name in layout.nodes and OBJECTS not in skipped:
        silent_servers = _find_silent(node, _list_swift_servers(address_of(task.host)))
        silent += silent_servers
        works[OBJECTS] = not silent_servers
        if not layout.is_in(ring_status(task).value):
            risks[OBJECTS] = "the rings do not have all devices"
        elif len(layout.nodes) > 1 and not is_replicated(node):
            risks[OBJECTS] = f"the replicators of {node.name} have not yet copied everything"
    works |= {_PART_OF_EQUIPMENT[fault.kind]: False for fault in faults}
    working = tuple(name for name, is_up in works.items() if is_up and name not in skipped)
    return node.result(HostParts(working, risks, tuple(silent), has_virtual_ip, tuple(ceph_problems), tuple(faults)))


def _list_alarms(broker: MemberState | None) -> list[EquipmentFault]:
    return [EquipmentFault("alarm", f"{broker.problem}.", "maintenance.check_health")] if broker and broker.problem else []


def _controller_risks(node: Node, works: Mapping[str, bool], *, has_lost_lan: bool) -> dict[str, str]:
    risks = {}
    if has_lost_lan:
        risks[VIRTUAL_IPS] = f"{node.name} does not reach the LAN"
    if works[MESSAGES] and has_critical_queue(node):
        risks[MESSAGES] = f"a queue would stop without {node.name}"
    if works[NETWORKS] and has_router_without_standby(node):
        risks[GATEWAYS] = "a router does not have a second gateway"
    if drained := backend_status(node.task).value.drained.intersection(CLOUD_DB.resolve(node.inventory)):
        risks[DATABASE] = f"{min(drained)} is still drained"
    return risks


def _list_apis(topology: Topology) -> dict[str, BaseUrl]:
    """Return the address of this host's own program for each API. At the virtual IP, that of another host might answer."""
    units = list_api_units(topology)
    return {units[api]: BaseUrl("http", LOOPBACK, port) for api, port in list_api_ports(topology).items()}


def _list_swift_servers(address: str) -> dict[str, BaseUrl]:
    servers = {f"swift-{kind}": BaseUrl("http", address, port) for kind, port in SERVERS.items()}
    return {**servers, "swift-proxy": BaseUrl("http", LOOPBACK, OBJECT_STORE.port)}


def _find_silent(node: Node, servers: Mapping[str, BaseUrl]) -> list[str]:
    for unit, url in servers.items():
        if not _answers(node, url):
            return [f"{unit}.service"]
    return []


def _answers(node: Node, url: BaseUrl) -> bool:
    """Accept a refusal too. The metadata API and Swift's servers may refuse a request without a path."""
    answer = http_get(node, url)
    return bool(answer.kind) or 0 < answer.status < HTTPStatus.INTERNAL_SERVER_ERROR
