"""Read the compute nodes of the cloud: their status, instances and free resources."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from functools import cache, partial
from typing import Any

from nornir.core.inventory import Inventory
from nornir.core.task import Task
lazy from openstack.exceptions import raise_from_response

from nornir_stack import Node, OpenStackClient, Result, settings_of
from nornir_stack.tasks.openstack.api.lookups import find_project, list_servers
from nornir_stack.tasks.openstack.declared.cloud_host import INSTANCES
from nornir_stack.tasks.openstack.declared.nova_settings import InstanceSettings
from nornir_stack.tasks.openstack.neutron.agents import switch_agent
from nornir_stack.tasks.openstack.services.neutron import OVS_AGENT
from nornir_stack.tasks.openstack.topology import COMPUTE

NOT_FOUND = 404


@dataclass(frozen=True)
class NodeInstance:
    """An instance on a compute node.

    Attributes:
        id: Nova's ID.
        name: Nova's name.
        status: Nova's status, such as ACTIVE.
        task_state: What Nova does with it at the moment, or ''.
        resources: Its allocation in Placement: resource class to amount.
        has_local_disk: Its disk is on the compute node, and was created from an image.
        is_namesake: It has the name of a host of the inventory, but is not that host.
    """

    id: str
    name: str
    status: str
    task_state: str = ""
    resources: Mapping[str, int] = field(default_factory=dict)
    has_local_disk: bool = False
    is_namesake: bool = False


@dataclass(frozen=True)
class ComputeNode:
    """A compute node, as Nova and Placement know it.

    Attributes:
        host: Nova's name of the host.
        service_id: The ID of its nova-compute.
        enabled: Nova may start instances on it.
        up: Its nova-compute reported within the last minute.
        forced_down: An operator declared it down. Nova ignores its reports.
        disabled_reason: The reason of the operator who disabled it.
        address: The address that it reports, or '' if it never reported.
        provider: The ID of its resource provider in Placement, or '' if it never reported.
        free_resources: Resource class to amount, as Placement would still allocate it.
        instances: The instances on it.
        unconfirmed: Instances that left it in a cold migration. It keeps their disks until the migration is confirmed.
        resized: Instances that left it in a resize. Their owner may still revert this.
        orphan_allocations: Consumers in Placement that are not instances of the cloud.
    """

    host: str
    service_id: str
    enabled: bool = True
    up: bool = True
    forced_down: bool = False
    disabled_reason: str = ""
    address: str = ""
    provider: str = ""
    free_resources: Mapping[str, int] = field(default_factory=dict)
    instances: tuple[NodeInstance, ...] = ()
    unconfirmed: tuple[NodeInstance, ...] = ()
    resized: tuple[NodeInstance, ...] = ()
    orphan_allocations: tuple[str, ...] = ()


@dataclass(frozen=True)
class ComputeNodes:
    """All compute nodes of the cloud.

    Attributes:
        nodes: The compute nodes that Nova knows.
        agents: Neutron's agents: ID, host and binary.
        declared: The inventory's hosts with the role `compute`.
        switch_agent: The agent of Neutron that each of them needs.
    """

    nodes: tuple[ComputeNode, ...] = ()
    agents: tuple[tuple[str, str, str], ...] = ()
    declared: tuple[str, ...] = ()
    switch_agent: str = OVS_AGENT

    def find(self, host: str) -> ComputeNode | None:
        """Return the compute node of this name, or None."""
        return next((node for node in self.nodes if node.host == host), None)

    def targets(self, host: str) -> tuple[ComputeNode, ...]:
        """Return the compute nodes to which Nova may move the instances of this one."""
        return tuple(node for node in self.nodes if node.host != host and node.enabled and node.up)


def list_compute_nodes(task: Task) -> Result[ComputeNodes]:
    """List the compute nodes with their instances and free resources."""
    node = Node(task)
    return node.result(read_compute_nodes(node))


def node_status(task: Task) -> Result[dict[str, str]]:
    """Show for each compute node whether it is enabled, its free resources and its instances."""
    node = Node(task)
    return node.result({each.host: describe_node(each) for each in read_compute_nodes(node).nodes})


def describe_node(node: ComputeNode) -> str:
    """Describe a compute node in one line."""
    status = "enabled" if node.enabled else f"disabled ({node.disabled_reason or 'no reason given'})"
    free = ", ".join(f"{name} {amount}" for name, amount in node.free_resources.items())
    instances = ", ".join(each.name if each.status == "ACTIVE" else f"{each.name} ({each.status})" for each in node.instances)
    unconfirmed = join_names((*node.unconfirmed, *node.resized))
    parts = [
        f"{status}, {'up' if node.up else 'down'}",
        f"free: {free or 'unknown'}",
        f"instances: {instances or 'none'}",
        f"unconfirmed migrations: {unconfirmed}" if unconfirmed else "",
        f"unknown allocations: {', '.join(node.orphan_allocations)}" if node.orphan_allocations else "",
    ]
    return "; ".join(filter(None, parts))


def read_compute_nodes(node: Node) -> ComputeNodes:
    """Read all compute nodes from Nova, Placement and Neutron."""
    return OpenStackClient(node).read("compute nodes", partial(_read_compute_nodes, inventory=node.inventory))


def _read_compute_nodes(cloud: Any, inventory: Inventory) -> ComputeNodes:
    services = get_json(cloud.compute, "/os-services?binary=nova-compute", "2.53")["services"]
    hypervisors = get_json(cloud.compute, "/os-hypervisors/detail", "2.53")["hypervisors"]
    finished = get_json(cloud.compute, "/os-migrations?status=finished", "2.23")["migrations"]
    migrations = {each["instance_uuid"]: (each["source_compute"], each["migration_type"]) for each in finished}
    servers = list_servers(cloud)
    unconfirmed = [server for server in servers if server.status == "VERIFY_RESIZE"]
    namesakes = _find_namesakes(cloud, servers, inventory)
    nodes = []
    for service in services:
        host = service["host"]
        hypervisor: dict[str, Any] = next((each for each in hypervisors if each["service"]["host"] == host), {})
        provider = str(hypervisor.get("id", ""))
        free, allocations = _read_resources(cloud.placement, provider)
        left = {
            kind: tuple(_node_instance(server, {}) for server in unconfirmed if migrations.get(server.id) == (host, kind))
            for kind in ("migration", "resize")
        }
        nodes.append(
            ComputeNode(
                host=host,
                service_id=service["id"],
                enabled=service["status"] == "enabled",
                up=service["state"] == "up",
                forced_down=bool(service["forced_down"]),
                disabled_reason=service["disabled_reason"] or "",
                address=hypervisor.get("host_ip") or "",
                provider=provider,
                free_resources=free,
                instances=tuple(
                    _node_instance(server, allocations, namesakes) for server in servers if server.compute_host == host
                ),
                unconfirmed=left["migration"],
                resized=left["resize"],
                orphan_allocations=tuple(sorted(set(allocations) - {server.id for server in servers})),
            )
        )
    agents = tuple((agent.id, agent.host, agent.binary) for agent in cloud.network.agents())
    return ComputeNodes(
        tuple(sorted(nodes, key=lambda node: node.host)), agents, COMPUTE.resolve(inventory), switch_agent(inventory)
    )


def _find_namesakes(cloud: Any, servers: Iterable[Any], inventory: Inventory) -> set[str]:
    """Return the IDs of the servers that only have the name of a host. Any tenant can choose it, so the project decides."""
    declared = INSTANCES.resolve(inventory)
    read_project = cache(partial(find_project, cloud))
    namesakes = set()
    for server in servers:
        if server.name in declared:
            project = read_project(settings_of(inventory.hosts[server.name], InstanceSettings).project)
            if project is None or project.id != server.project_id:
                namesakes.add(server.id)
        elif server.name in inventory.hosts:
            namesakes.add(server.id)
    return namesakes


def _node_instance(server: Any, allocations: Mapping[str, Mapping[str, int]], namesakes: Collection[str] = ()) -> NodeInstance:
    return NodeInstance(
        id=server.id,
        name=server.name,
        status=server.status,
        task_state=server.task_state or "",
        resources=allocations.get(server.id, {}),
        has_local_disk=bool(server.image and server.image.id),
        is_namesake=server.id in namesakes,
    )


def _read_resources(placement: Any, provider: str) -> tuple[dict[str, int], dict[str, Mapping[str, int]]]:
    """Return the free resources of a provider, and the resources of each consumer."""
    if not provider:
        return {}, {}
    path = f"/resource_providers/{provider}"
    inventories = get_json(placement, f"{path}/inventories", default={"inventories": {}})["inventories"]
    usages = get_json(placement, f"{path}/usages", default={"usages": {}})["usages"]
    allocations = get_json(placement, f"{path}/allocations", default={"allocations": {}})["allocations"]
    return free_resources(inventories, usages), {consumer: each["resources"] for consumer, each in allocations.items()}


def free_resources(inventories: Mapping[str, Mapping[str, Any]], usages: Mapping[str, int]) -> dict[str, int]:
    """Compute how much of each resource class Placement would still allocate.

    Placement's rule is: used + requested <= (total - reserved) * allocation_ratio.
    """
    return {
        name: int((each["total"] - each["reserved"]) * each["allocation_ratio"]) - usages.get(name, 0)
        for name, each in inventories.items()
    }


def get_json(service: Any, path: str, microversion: str | None = None, default: Any = None) -> Any:
    """Get the JSON at a path of a service's API, or `default` if the path does not exist."""
    response = service.get(path, microversion=microversion)
    if default is not None and response.status_code == NOT_FOUND:
        return default
    return raise_for_status(response).json()


def raise_for_status(response: Any) -> Any:
    """Return the response, or raise openstacksdk's HttpException if it is an error."""
    raise_from_response(response)
    return response


def join_names(instances: Iterable[NodeInstance]) -> str:
    """Join the names of instances."""
    return ", ".join(instance.name for instance in instances)
