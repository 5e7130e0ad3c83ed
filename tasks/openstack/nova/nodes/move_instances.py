"""Disable and enable compute nodes, and move their instances to others."""

from collections.abc import Callable
from functools import partial
from typing import Any

from nornir.core.task import Task

from nornir_stack import (
    ConnectError,
    ConnectReason,
    Node,
    OpenStackClient,
    RefusedError,
    Result,
    TimedOutError,
    parses_arguments,
    refuse,
)
from nornir_stack.tasks.openstack.nova.nodes.drain_evacuate_blockers import (
    DISABLED_REASON_PREFIX,
    MIGRATING,
    EvacuationApproval,
    drain_blockers,
    enable_blockers,
    is_rebuilding,
    unknown_node_blockers,
)
from nornir_stack.tasks.openstack.nova.nodes.node_status import (
    NOT_FOUND,
    ComputeNode,
    ComputeNodes,
    NodeInstance,
    get_json,
    raise_for_status,
    read_compute_nodes,
)
from nornir_stack.tasks.openstack.topology import address_of
from nornir_stack.text import format_duration

_MIGRATION_SECONDS = 3600.0
_SECONDS_PER_GIB = 800  # of memory and disk. Then Nova aborts a live migration (live_migration_completion_timeout)
_CLEANUP_SECONDS = 120.0
_REPORT_SECONDS = 90.0
_REPORT_PAUSE = 2.0
_PAUSE = 0.5
_SSH = 22
# What the API would show of an instance that its owner deleted in the meantime.
_DELETED = {"server": {"OS-EXT-SRV-ATTR:host": None, "status": "DELETED", "OS-EXT-STS:task_state": None}}


@parses_arguments
def disable_node(task: Task, *, node: str, reason: str = "drained") -> Result[None]:
    """Disable a compute node, so that Nova starts no new instances on it. Its instances keep running.

    Args:
        node: The compute node.
        reason: The reason that Nova shows.
    """
    cloud_host = Node(task)
    _disable(OpenStackClient(cloud_host), _require_node(read_compute_nodes(cloud_host), node), reason)
    return cloud_host.result()


@parses_arguments
def enable_node(task: Task, *, node: str) -> Result[None]:
    """Enable a compute node that this library disabled: Nova starts instances on it again.

    The task first waits for the next report of its nova-compute, which usually comes within ten seconds.

    Args:
        node: The compute node.

    Raises:
        RefusedError: The node does not report within 90 seconds, or an operator disabled it.
    """
    cloud_host = Node(task)
    found = _require_node(read_compute_nodes(cloud_host), node)
    refuse(enable_blockers(found))
    if found.up and found.enabled:
        return cloud_host.result()
    is_up = found.up if cloud_host.dry_run or found.forced_down else _wait_for_report(cloud_host, found)
    if not is_up:
        raise RefusedError(f"{node}: nova-compute is down. Start nova-compute before you enable the node.")
    if not found.enabled:
        _update_service(OpenStackClient(cloud_host), f"enable {node}", found, {"status": "enabled"})
    return cloud_host.result()


def undo_disable(task: Task, *, before: ComputeNode) -> None:
    """Enable a compute node again if a drain has moved none of its instances.

    Args:
        before: The compute node before the drain.
    """
    cloud_host = Node(task)
    if cloud_host.dry_run:
        return
    now = _require_node(read_compute_nodes(cloud_host), before.host)
    stayed = {instance.id for instance in now.instances if instance.task_state != MIGRATING}
    if not now.enabled and not enable_blockers(now) and all(instance.id in stayed for instance in before.instances):
        description = f"enable {now.host} again, because no instance has left"
        _update_service(OpenStackClient(cloud_host), description, now, {"status": "enabled"})


def migrate_instances(task: Task, *, node: str) -> Result[tuple[str, ...]]:
    """Migrate all instances from a compute node, one after the other. Nova's scheduler chooses the targets.

    Running instances migrate live, stopped ones cold.

    Args:
        node: The compute node.

    Returns:
        The names of the instances.

    Raises:
        RefusedError: An instance cannot migrate, or the others lack free resources. Then no instance has moved. Or an instance
            did not leave.
    """
    cloud_host = Node(task)
    cloud, nodes = OpenStackClient(cloud_host), read_compute_nodes(cloud_host)
    refuse(drain_blockers(nodes, node))
    found = _require_node(nodes, node)
    for instance in found.instances:
        if instance.task_state != MIGRATING:
            _migrate(cloud, node, instance)
        if not cloud_host.dry_run:
            _wait_until_moved(cloud_host, cloud, instance, node, migration_seconds(instance))
    for instance in (*found.unconfirmed, *(each for each in found.instances if each.status == "SHUTOFF")):
        _confirm_migration(cloud_host, cloud, instance, node)
    return cloud_host.result(tuple(instance.name for instance in found.instances))


def evacuate_instances(task: Task, *, approval: EvacuationApproval) -> Result[tuple[str, ...]]:
    """Rebuild the instances of a dead compute node on others, one after the other.

    Nova ignores the reports of the node until nova.add_node.

    Args:
        approval: The compute node and its instances.

    Returns:
        The names of the instances.
    """
    cloud_host = Node(task)
    cloud = OpenStackClient(cloud_host)
    node = _require_node(read_compute_nodes(cloud_host), approval.node)
    if node.up:
        raise RefusedError(f"{node.host}: nova-compute is up again, so no instance was evacuated.")
    if not node.forced_down:
        _update_service(cloud, f"declare {node.host} down", node, {"forced_down": True})
    _disable(cloud, node, "dead, its power cut")
    # A rebuild that already runs may be stuck. So this waits for it after the others are safe.
    instances = sorted((each for each in node.instances if each.id in approval.instances), key=is_rebuilding)
    for instance in instances:
        if not is_rebuilding(instance):
            evacuate = partial(_post_action, instance=instance.id, body={"evacuate": {}}, microversion="2.14")
            cloud.change(f"rebuild {instance.name} on another compute node than {node.host}", evacuate)
        if not cloud_host.dry_run:
            _wait_until_moved(cloud_host, cloud, instance, node.host, _MIGRATION_SECONDS)
    return cloud_host.result(tuple(instance.name for instance in instances))


def clear_forced_down(task: Task, *, node: str) -> None:
    """Let Nova accept the reports of an evacuated compute node again.

    Restart its nova-compute first: it then deletes its copies of the evacuated instances. The task waits for this, because Nova
    refuses the change before.
    """
    cloud_host = Node(task)
    cloud, found = OpenStackClient(cloud_host), _require_node(read_compute_nodes(cloud_host), node)
    if found.forced_down:
        query = f"/os-migrations?migration_type=evacuation&status=done&source_compute={node}"

        def is_clean() -> bool:
            return not cloud.read("evacuations", lambda c: get_json(c.compute, query, "2.23")["migrations"])

        if not cloud_host.dry_run:
            _wait_until(cloud_host, f"nova-compute on {node}", is_clean, _CLEANUP_SECONDS)
        _update_service(cloud, f"accept reports of {node} again", found, {"forced_down": False})


def probe_ssh(task: Task, *, node: str) -> Result[str]:
    """Check from this host whether a compute node answers at the SSH port.

    Returns:
        The answer, or '' if there is none.
    """
    prober = Node(task)
    address = (address_of(task.nornir.inventory.hosts[node]), _SSH)

    def probe() -> str:
        try:
            prober.connection.open_socket(address).close()
        except ConnectError as error:
            if not prober.connection.alive:
                raise
            return explain_connect_error(error, prober.name)
        return "it accepts SSH connections"

    return prober.result(prober.gate.read(f"probe {node}", probe))


def explain_connect_error(error: ConnectError, prober: str) -> str:
    """Tell a refused connection from no answer at all ('').

    Raises:
        RefusedError: The error proves neither.
    """
    if error.reason is ConnectReason.CLOSED:
        return "it refuses SSH connections"
    if error.reason in {ConnectReason.NO_ROUTE, ConnectReason.TIMEOUT}:
        return ""
    raise RefusedError(f"{prober}: cannot find out whether the compute node answers: {error}")


def _require_node(nodes: ComputeNodes, host: str) -> ComputeNode:
    node = nodes.find(host)
    if node is None:
        raise RefusedError("\n".join(unknown_node_blockers(nodes, host)))
    return node


def _wait_for_report(cloud_host: Node, node: ComputeNode) -> bool:
    """Wait for the next report of a nova-compute, and return whether it came.

    After a restart, "up" may rest on the last report of the old process. That can expire before the new one reports.
    """
    cloud = OpenStackClient(cloud_host)

    def read_reports() -> set[str]:
        services = cloud.read("reports", lambda c: get_json(c.compute, "/os-services?binary=nova-compute", "2.53")["services"])
        return {each["updated_at"] for each in services if each["host"] == node.host and each["state"] == "up"}

    earlier = read_reports()
    return cloud_host.wait_until(
        f"nova-compute on {node.host} reports",
        lambda: bool(read_reports() - earlier),
        timeout=_REPORT_SECONDS,
        pause=_REPORT_PAUSE,
        check=False,
    )


def _disable(cloud: OpenStackClient, node: ComputeNode, reason: str) -> None:
    if node.enabled:
        status = {"status": "disabled", "disabled_reason": f"{DISABLED_REASON_PREFIX}{reason}"}
        _update_service(cloud, f"disable {node.host}", node, status)


def _update_service(cloud: OpenStackClient, description: str, node: ComputeNode, values: dict[str, Any]) -> None:
    """Update a nova-compute (Nova's API reference, "Update Compute Service")."""
    path = f"/os-services/{node.service_id}"
    cloud.change(
        description, lambda c: raise_for_status(c.compute.put(path, json=values, microversion="2.53")), idempotent=True
    )


def _migrate(cloud: OpenStackClient, node: str, instance: NodeInstance) -> None:
    body: dict[str, Any] = {"os-migrateLive": {"host": None, "block_migration": "auto"}}
    method, microversion = "live", "2.30"
    if instance.status == "SHUTOFF":
        body, method, microversion = {"migrate": None}, "cold", "2.1"
    cloud.change(
        f"migrate {instance.name} from {node} ({method})",
        partial(_post_action, instance=instance.id, body=body, microversion=microversion),
    )


def _confirm_migration(cloud_host: Node, cloud: OpenStackClient, instance: NodeInstance, node: str) -> None:
    confirm = partial(_post_action, instance=instance.id, body={"confirmResize": None}, microversion="2.1")
    cloud.change(f"confirm the migration of {instance.name}, which deletes its copy on {node}", confirm, idempotent=True)
    if not cloud_host.dry_run:
        _wait_until(cloud_host, instance.name, lambda: _read_instance_state(cloud, instance)[1] != "VERIFY_RESIZE")


def _post_action(cloud: Any, instance: str, body: dict[str, Any], microversion: str) -> None:
    """Request an action on an instance. Do nothing if its owner deleted it in the meantime."""
    response = cloud.compute.post(f"/servers/{instance}/action", json=body, microversion=microversion)
    if response.status_code != NOT_FOUND:
        raise_for_status(response)


def migration_seconds(instance: NodeInstance) -> float:
    """Return how long to wait for a migration: longer than Nova does, which would otherwise go on without us."""
    if instance.task_state == MIGRATING:  # since an earlier run. Nova may have lost this migration
        return _MIGRATION_SECONDS
    gib = instance.resources.get("MEMORY_MB", 0) / 1024 + instance.resources.get("DISK_GB", 0)
    return _MIGRATION_SECONDS + gib * _SECONDS_PER_GIB


def _wait_until_moved(cloud_host: Node, cloud: OpenStackClient, instance: NodeInstance, node: str, timeout: float) -> None:
    """Wait until Nova has finished with an instance. Raise RefusedError if it is still on the node, or in ERROR."""
    _wait_until(cloud_host, instance.name, lambda: not _is_moving(cloud, instance, node), timeout)
    host, status, _ = _read_instance_state(cloud, instance)
    if host == node or (status == "ERROR" and instance.status != "ERROR"):
        remedy = f"`openstack server event list {instance.id}` shows what failed. Then run this command again."
        raise RefusedError(f"{instance.name} did not leave {node} properly: it is {status} on {host}. {remedy}")


def _is_moving(cloud: OpenStackClient, instance: NodeInstance, node: str) -> bool:
    """Return whether Nova works on an instance.

    An evacuation clears the task state before it records the new host (nova/compute/manager.py, `rebuild_instance`).
    """
    host, _, task_state = _read_instance_state(cloud, instance)
    if task_state or host != node:
        return bool(task_state)
    query = f"/os-migrations?migration_type=evacuation&status=pre-migrating&instance_uuid={instance.id}"
    return bool(cloud.read("evacuations", lambda c: get_json(c.compute, query, "2.23")["migrations"]))


def _read_instance_state(cloud: OpenStackClient, instance: NodeInstance) -> tuple[str, str, str]:
    """Read the host, the status and the task state of an instance."""
    path = f"/servers/{instance.id}"
    server = cloud.read(instance.name, lambda c: get_json(c.compute, path, "2.1", _DELETED))["server"]
    return server["OS-EXT-SRV-ATTR:host"] or "", server["status"], server["OS-EXT-STS:task_state"] or ""


def _wait_until(cloud_host: Node, name: str, is_done: Callable[[], bool], timeout: float = _MIGRATION_SECONDS) -> None:
    if not cloud_host.wait_until(f"Nova has finished its work on {name}", is_done, timeout=timeout, pause=_PAUSE, check=False):
        raise TimedOutError(
            f"{name}: Nova has not finished after {format_duration(timeout, roughly=True)}. Read the log of nova-compute."
        )
