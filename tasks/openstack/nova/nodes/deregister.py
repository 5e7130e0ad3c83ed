"""Stop the services of a compute node, and delete its records in Nova, Placement and Neutron."""

from functools import partial
from typing import Any

from nornir.core.task import Task

from nornir_stack import Node, OpenStackClient, RefusedError, refuse
from nornir_stack.tasks import system
from nornir_stack.tasks.openstack.nova.nodes.drain_evacuate_blockers import orphan_allocations_blocker, removal_blockers
from nornir_stack.tasks.openstack.nova.nodes.node_status import get_json, raise_for_status, read_compute_nodes
from nornir_stack.tasks.openstack.services.neutron import OVN_HOST, OVN_METADATA_AGENT, OVS_AGENT
from nornir_stack.tasks.openstack.topology import CONTROLLER, NETWORK

COMPUTE_UNITS = ("nova-compute.service", "openstack-nova-compute.service")  # Debian, Red Hat
_TELEMETRY_UNITS = ("ceilometer-agent-compute.service", "openstack-ceilometer-compute.service")
_NETWORK_UNITS = (f"{OVS_AGENT}.service", f"{OVN_METADATA_AGENT}.service", f"{OVN_HOST}.service")


def stop_compute_services(task: Task) -> None:
    """Stop and disable the services of a compute node. Otherwise they would register it again."""
    routes = task.host.has_parent_group("network") or task.host.has_parent_group("controller")
    for unit in (*COMPUTE_UNITS, *_TELEMETRY_UNITS, *(() if routes else _NETWORK_UNITS)):
        system.service(task, unit=unit, state="stopped", enabled=False)


def deregister_node(task: Task, *, node: str) -> None:
    """Delete the records of a compute node: its service in Nova, its provider in Placement, its agents in Neutron.

    Agents of hosts that also route stay.

    Args:
        node: The compute node.

    Raises:
        RefusedError: The node is enabled, has instances, or has allocations that belong to no instance.
    """
    cloud_host = Node(task)
    cloud, nodes = OpenStackClient(cloud_host), read_compute_nodes(cloud_host)
    refuse(removal_blockers(nodes, node))
    found = nodes.find(node)
    others = {each.provider for each in nodes.nodes if each.host != node}
    find_providers = partial(_find_providers, node=node, known=found.provider if found else "", others=others)
    for provider in cloud.read(f"resource providers of {node}", find_providers):
        _delete_allocations(cloud, node, provider)
    if found:
        path = f"/os-services/{found.service_id}"
        cloud.change(
            f"delete nova-compute of {node} in Nova",
            lambda c: raise_for_status(c.compute.delete(path, microversion="2.53")),
        )
    inventory = task.nornir.inventory
    routers = {*NETWORK.resolve(inventory), *CONTROLLER.resolve(inventory)}
    for agent, host, binary in nodes.agents if node not in routers else ():
        if host == node:
            delete = partial(_delete_agent, agent=agent)
            cloud.change(f"delete {binary} of {node} in Neutron", delete, idempotent=True)
    # Nova deletes the provider with the service, but does not report a failure.
    for provider in cloud.read(f"resource providers of {node}", find_providers):
        delete = partial(_delete_provider, provider=provider)
        cloud.change(f"delete the resource provider of {node} in Placement", delete, idempotent=True)


def _delete_allocations(cloud: OpenStackClient, node: str, provider: str) -> None:
    """Delete allocations of instances that run on other nodes now.

    An evacuated node cannot release them itself, and then Nova would keep its provider (Launchpad bug 1829479).
    """
    allocations = cloud.read("remaining allocations", partial(_list_allocations, provider=provider))
    if orphans := [consumer for consumer, remaining in allocations.items() if not remaining["allocations"]]:
        raise RefusedError(orphan_allocations_blocker(node, orphans))
    for consumer, remaining in allocations.items():
        cloud.change(
            f"delete the allocation of {consumer} on {node}, which it has left",
            partial(_put_allocation, consumer=consumer, allocation=remaining),
            idempotent=True,
        )


def _list_allocations(cloud: Any, provider: str) -> dict[str, dict[str, Any]]:
    """Map each consumer of a provider to its allocation without this provider. It is empty if the consumer has no other."""
    found = {}
    path = f"/resource_providers/{provider}/allocations"
    for consumer in get_json(cloud.placement, path, default={"allocations": {}})["allocations"]:
        whole = get_json(cloud.placement, f"/allocations/{consumer}", "1.28")
        others = {each: {"resources": value["resources"]} for each, value in whole["allocations"].items() if each != provider}
        owner = {key: whole[key] for key in ("consumer_generation", "project_id", "user_id") if key in whole}
        found[consumer] = {"allocations": others, **owner}
    return found


def _find_providers(cloud: Any, node: str, known: str, others: set[str]) -> list[str]:
    """Find a node's resource providers: the known one, and one of its name whose service was deleted earlier."""
    rows = get_json(cloud.placement, "/resource_providers", "1.14")["resource_providers"]
    roots = [row for row in rows if not row["parent_provider_uuid"] and row["uuid"] not in others]
    named = [row["uuid"] for row in roots if f"{row['name']}.".startswith(f"{node}.") and row["uuid"] != known]
    # A provider of shared disks may have such a name, too. Only compute nodes have memory.
    inventories = {each: get_json(cloud.placement, f"/resource_providers/{each}/inventories")["inventories"] for each in named}
    return [row["uuid"] for row in roots if row["uuid"] == known] + [each for each in named if "MEMORY_MB" in inventories[each]]


def _put_allocation(cloud: Any, consumer: str, allocation: dict[str, Any]) -> None:
    raise_for_status(cloud.placement.put(f"/allocations/{consumer}", json=allocation, microversion="1.28"))


def _delete_agent(cloud: Any, agent: str) -> None:
    cloud.network.delete_agent(agent)


def _delete_provider(cloud: Any, provider: str) -> None:
    raise_for_status(cloud.placement.delete(f"/resource_providers/{provider}", microversion="1.14"))
