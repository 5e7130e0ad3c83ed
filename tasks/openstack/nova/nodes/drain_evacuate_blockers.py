"""Decide whether a compute node can be drained, evacuated or removed, and describe what happens to its instances."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from nornir_stack import RefusedError, Survey
from nornir_stack.tasks.openstack.declared.cloud_host import describe_cloud_count
from nornir_stack.tasks.openstack.nova.nodes.node_status import ComputeNode, ComputeNodes, NodeInstance, join_names

# Nova can migrate instances with these statuses (Nova's API guide, "Server concepts").
MIGRATION_METHODS = {"ACTIVE": "live", "PAUSED": "live, while it is paused", "SHUTOFF": "cold"}
# Nova can evacuate instances with these statuses (its API's action evacuate: vm_state active, stopped or error).
EVACUABLE_STATUSES = frozenset({"ACTIVE", "SHUTOFF", "ERROR"})
MIGRATING = "migrating"
DISABLED_REASON_PREFIX = "nornir-stack: "  # marks compute nodes that this library disabled, and may enable again
_CONFIRM = "Its owner must run `openstack server resize confirm {0}` or `openstack server resize revert {0}`."


@dataclass(frozen=True)
class EvacuationApproval:
    """The permission to rebuild the instances of a dead compute node on others.

    Only `evacuate_node` creates it, after three checks: Nova reports the node as down, the node does not answer, and the operator
    declares that its power is off.
    """

    node: str
    instances: tuple[str, ...]  # IDs


def require_compute_nodes(survey: Survey[ComputeNodes]) -> ComputeNodes:
    """Return the compute nodes of the inventory's only cloud.

    Raises:
        RefusedError: The cloud does not answer, or the inventory does not have exactly one.
    """
    survey.require_all()
    if len(survey) != 1:
        raise RefusedError(describe_cloud_count(survey))
    return next(iter(survey.values()))


def unknown_node_blockers(nodes: ComputeNodes, host: str) -> list[str]:
    """Report a compute node that Nova does not know."""
    if nodes.find(host):
        return []
    return [
        f"{host}: Nova does not know this compute node. It knows: {', '.join(each.host for each in nodes.nodes) or 'none'}."
    ]


def role_blockers(nodes: ComputeNodes, host: str) -> list[str]:
    """Report a host that the inventory does not declare as a compute node."""
    if host in nodes.declared:
        return []
    return [f"{host} does not have the role compute. Hosts with this role: {', '.join(nodes.declared) or 'none'}."]


def enable_blockers(node: ComputeNode) -> list[str]:
    """Report a compute node that an operator disabled."""
    if node.enabled or node.disabled_reason.startswith(DISABLED_REASON_PREFIX):
        return []
    return [
        (
            f"{node.host}: an operator disabled this compute node ({node.disabled_reason or 'no reason given'})."
            f" If the reason no longer applies, run `openstack compute service set --enable {node.host} nova-compute`."
        )
    ]


def drain_blockers(nodes: ComputeNodes, host: str) -> list[str]:
    """List why a compute node cannot be drained."""
    node = nodes.find(host)
    if node is None:
        return unknown_node_blockers(nodes, host)
    if node.instances and not node.up:
        return [
            (
                f"{host}: nova-compute is down, so its instances cannot migrate. Repair the host. If its power is off, run"
                " nova.evacuate_node."
            )
        ]
    blockers = [
        f"{each.name} left {host} in a resize that is not confirmed. {_CONFIRM.format(each.id)}" for each in node.resized
    ]
    for instance in node.instances:
        if instance.task_state and instance.task_state != MIGRATING:
            blockers.append(f"{instance.name}: Nova is busy with this instance ({instance.task_state}). Wait until this ends.")
        elif instance.status == "VERIFY_RESIZE":
            blockers.append(f"{instance.name} has an unconfirmed resize or migration. {_CONFIRM.format(instance.id)}")
        elif instance.status not in {*MIGRATION_METHODS, "MIGRATING"}:
            blockers.append(
                f"{instance.name} has the status {instance.status}, in which Nova cannot migrate it. Repair, stop or delete it."
            )
    return blockers + capacity_blockers(nodes, host, [each for each in node.instances if each.task_state != MIGRATING])


def capacity_blockers(nodes: ComputeNodes, host: str, instances: Iterable[NodeInstance]) -> list[str]:
    """List the instances for which the other compute nodes do not have enough free resources.

    The largest instance is placed first, on the node with the most free memory. Nova's scheduler may find a better
    distribution. On the other hand, this does not know its filters: zones, server groups and traits.
    """
    pending = sorted(instances, key=_size, reverse=True)
    free = {each.host: dict(each.free_resources) for each in nodes.targets(host)}
    if pending and not free:
        return [f"No other compute node is enabled and up, so these instances cannot move: {join_names(pending)}."]
    blockers = []
    for instance in pending:
        needed = instance.resources
        candidates = [name for name, room in free.items() if all(room.get(kind, 0) >= n for kind, n in needed.items())]
        if not candidates:
            available = "; ".join(f"{name} has {format_resources(room, needed)}" for name, room in free.items())
            blockers.append(
                f"{instance.name} needs {format_resources(needed)}. No other compute node has this free: {available}."
            )
            continue
        target = free[max(candidates, key=lambda name: free[name].get("MEMORY_MB", 0))]
        for kind, n in needed.items():
            target[kind] -= n
    return blockers


def _size(instance: NodeInstance) -> tuple[int, ...]:
    return tuple(instance.resources.get(kind, 0) for kind in ("MEMORY_MB", "VCPU", "DISK_GB"))


def format_resources(resources: Mapping[str, int], kinds: Iterable[str] = ()) -> str:
    """Format amounts of the given resource classes, or of all."""
    return ", ".join(f"{resources.get(kind, 0)} {kind}" for kind in (kinds or resources)) or "nothing"


def describe_migrations(node: ComputeNode) -> list[str]:
    """Describe how each instance will leave the compute node."""
    migrations = [
        f"{each.name} is already migrating from {node.host}."
        if each.task_state == MIGRATING
        else f"{each.name} will migrate from {node.host} ({MIGRATION_METHODS[each.status]})."
        for each in node.instances
    ]
    return migrations + [f"The cold migration of {each.name} from {node.host} will be confirmed." for each in node.unconfirmed]


def remaining_instance_problems(survey: Survey[ComputeNodes], *, node: str, instances: Sequence[str] = ()) -> list[str]:
    """List the instances that are still on a compute node.

    Args:
        survey: The compute nodes.
        node: The compute node.
        instances: Only check the instances with these IDs. By default, check all.
    """
    found = require_compute_nodes(survey).find(node)
    remaining = [each for each in (found.instances if found else ()) if not instances or each.id in instances]
    return [f"{each.name} is still on {node} ({each.status})." for each in remaining]


def evacuation_blockers(nodes: ComputeNodes, host: str, *, fenced: str, instances: Sequence[NodeInstance]) -> list[str]:
    """List why the instances of a compute node must not be rebuilt on others.

    If an instance ran twice, both copies would write to the same disks and use the same address.
    """
    node = nodes.find(host)
    if node is None:
        return unknown_node_blockers(nodes, host)
    if node.up:
        return [
            (
                f"{host}: nova-compute was up within the last minute, so the instances may run. Move them with"
                " nova.drain_node. Or cut the power of the host, and run this again after a minute."
            )
        ]
    if fenced != host:
        return [
            (
                f"{host} does not answer, but its instances may still run. Cut its power, check that it is off, and add"
                f" fenced={host}."
            )
        ]
    pending = [instance for instance in instances if not is_rebuilding(instance)]
    blockers = [
        f"{each.name} has the status {each.status}, in which Nova cannot evacuate it. Select the other instances with"
        f" instances=, or run `openstack server set --state error {each.id}`."
        for each in pending
        if each.status not in EVACUABLE_STATUSES
    ]
    return blockers + capacity_blockers(nodes, host, pending)


def local_disk_blockers(host: str, instances: Sequence[NodeInstance]) -> list[str]:
    """Name the instances that would start again from their images, because their disks are on the dead compute node."""
    losing = [instance for instance in instances if instance.has_local_disk and not is_rebuilding(instance)]
    if not losing:
        return []
    loss = (
        f"{host}: an evacuation loses the local disks of {join_names(losing)}. If {host} can boot again, they keep their data."
    )
    command = f"nova.evacuate_node node={host} fenced={host} instances=NAME,NAME"
    return [f"{loss} Otherwise name each instance to rebuild: run {command}. {host} has: {join_names(instances)}."]


def own_probe_blockers(answers: Survey[Any], host: str) -> list[str]:
    """Report a compute node that answers this machine, although it should be dead."""
    if host in answers:
        return [f"{host} answers, so its instances may run. Cut its power before an evacuation."]
    return []


def controller_probe_blockers(answers: Survey[str], host: str) -> list[str]:
    """Report a compute node that answers a controller, and controllers that could not ask it.

    A controller may be silent if another one has asked, because a machine takes its control VM with it.
    """
    if not answers.hosts:
        return [f"The inventory has no host with the role controller, which must check whether {host} answers."]
    blockers = [answers.describe_missing(name) for name in answers.missing if name in answers.failed or not answers]
    for controller, answer in answers.items():
        if answer:
            blockers.append(f"{host} answers {controller}: {answer}. Cut its power before an evacuation.")
    return blockers


def is_rebuilding(instance: NodeInstance) -> bool:
    """Whether Nova rebuilds the instance: rebuilding, rebuild_block_device_mapping or rebuild_spawning."""
    return instance.task_state.startswith("rebuild")


def select_instances(nodes: ComputeNodes, host: str, names: Sequence[str]) -> tuple[NodeInstance, ...]:
    """Return the instances of a compute node with these names or IDs, or all. Skip those that run on other nodes now.

    Raises:
        RefusedError: An instance is on no compute node.
    """
    known = {name for node in nodes.nodes for each in node.instances for name in (each.id, each.name)}
    node = nodes.find(host)
    instances = node.instances if node else ()
    if unknown := [name for name in names if name not in known]:
        raise RefusedError(f"Unknown instance: {', '.join(unknown)}. {host} has: {join_names(instances) or 'none'}.")
    return tuple(each for each in instances if not names or each.id in names or each.name in names)


def describe_rebuilds(node: ComputeNode, instances: Iterable[NodeInstance], *, has_ceph: bool = False) -> list[str]:
    """Describe what an evacuation does to each instance."""
    disk = " WARNING: the data on its local disk is lost, unless the compute nodes share their instance directory."
    if has_ceph:
        disk = " It keeps its disk, which is in Ceph."
    return [
        f"{each.name} is already being rebuilt on another compute node."
        if is_rebuilding(each)
        else f"{each.name} ({each.status}) will be rebuilt on another compute node than {node.host}."
        f"{disk if each.has_local_disk else ''}"
        for each in instances
    ]


def removal_blockers(nodes: ComputeNodes, host: str, *, fenced: bool = False) -> list[str]:
    """List why the records of a compute node must stay. A node that Nova does not know has no blockers."""
    node = nodes.find(host)
    if node is None:
        similar = [each.host for each in nodes.nodes if each.host.startswith(f"{host}.")]
        return [f"{host}: Nova calls this compute node {name}. Use the same name in the inventory." for name in similar]
    if node.instances:
        return [
            (
                f"{host} has instances: {join_names(node.instances)}. Run nova.drain_node first, or nova.evacuate_node if"
                " the host is dead."
            )
        ]
    if unconfirmed := (*node.unconfirmed, *node.resized):
        return [
            (
                f"{host} still has the disks of {join_names(unconfirmed)}, because a migration or resize is not confirmed."
                " nova.drain_node confirms migrations. The owner confirms a resize with `openstack server resize confirm`."
                " If the host is dead, check the instance and run `openstack server set --state active`."
            )
        ]
    if node.enabled:
        return [f"{host} is enabled, so Nova may start an instance on it at any time. Run nova.drain_node first."]
    if fenced and node.up:
        return [f"{host}: nova-compute is up, so the power is not off. Omit fenced=."]
    return [orphan_allocations_blocker(host, node.orphan_allocations)] if node.orphan_allocations else []


def orphan_allocations_blocker(host: str, consumers: Iterable[str]) -> str:
    """Explain allocations without an instance. Their deletion could free resources that are in use."""
    return (
        f"{host}: Placement has allocations that belong to no instance there: {', '.join(consumers)}. Check each with"
        " `openstack server show ID`. Delete unused ones with `openstack resource provider allocation delete ID`, and run this"
        " again."
    )
