"""Stop instances before a reboot, and start them again. Both go through Nova, so that it shows their true status."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

from nornir.core.task import Task

from nornir_stack import Check, Node, OpenStackClient, RefusedError, Run, Survey, bind, join_words
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD
from nornir_stack.tasks.openstack.nova.manage_nodes import drain_node
from nornir_stack.tasks.openstack.nova.nodes.drain_evacuate_blockers import drain_blockers, require_compute_nodes
from nornir_stack.tasks.openstack.nova.nodes.move_instances import disable_node, enable_node
from nornir_stack.tasks.openstack.nova.nodes.node_status import (
    ComputeNode,
    ComputeNodes,
    NodeInstance,
    join_names,
    list_compute_nodes,
)
from nornir_stack.tasks.openstack.topology import CONTROLLER
from nornir_stack.tasks.system.door import boot_seconds, shutdown_seconds

# An instance with one of these has no process that a reboot would end.
_OFF = frozenset({"SHUTOFF", "SUSPENDED", "SHELVED", "SHELVED_OFFLOADED", "ERROR"})
_SETTLE_SECONDS = 600.0  # Nova gives a guest 60 seconds to shut down (shutdown_timeout), and handles many at a time
_RETURN_SECONDS = 900.0  # for the APIs after a boot
_START_ATTEMPTS = 3  # for a minute after the boot, Nova may still show a nova-compute as up from before


@dataclass(frozen=True, kw_only=True)
class NodePlan:
    """What happens to the instances of compute nodes that stop.

    Attributes:
        nodes: The compute nodes.
        enabled: Those of them that get new instances.
        instances_by_node: The running instances that must stop: ID to name. Only a host of the inventory has that host's bare name.
        obstacles: Why they cannot migrate.
        blockers: Why they cannot stop now.
    """

    nodes: Sequence[str] = ()
    enabled: Sequence[str] = ()
    instances_by_node: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    obstacles: Sequence[str] = ()
    blockers: Sequence[str] = ()

    @property
    def instances(self) -> dict[str, str]:
        """Those of all nodes: ID to name."""
        return {number: name for of_node in self.instances_by_node.values() for number, name in of_node.items()}


def plan_nodes(run: Run, names: Sequence[str], *, may_migrate: bool) -> NodePlan:
    """Ask Nova what stops with these compute nodes. Raise RefusedError if it does not tell."""
    cloud = require_compute_nodes(run.read(list_compute_nodes, CLOUD, name="instances", allow_missing=True))
    if unknown := [name for name in names if not cloud.find(name)]:
        remedy = " Run site.deploy_cloud." if may_migrate else ""
        raise RefusedError(f"Nova does not have a compute node {join_words(unknown)}.{remedy}")
    nodes = [node for node in cloud.nodes if node.host in names]
    obstacles = [blocker for name in names for blocker in drain_blockers(cloud, name)] if may_migrate else []
    stopping = [] if may_migrate and not obstacles else nodes
    return NodePlan(
        nodes=[node.host for node in nodes],
        enabled=[node.host for node in nodes if node.enabled],
        instances_by_node={node.host: _running_instances(node) for node in stopping},
        obstacles=obstacles,
        blockers=instance_blockers(stopping),
    )


def _running_instances(node: ComputeNode) -> dict[str, str]:
    names = {}
    for instance in node.instances:
        if instance.status == "ACTIVE":
            names[instance.id] = f"{instance.name} ({instance.id})" if instance.is_namesake else instance.name
    return names


def empty_nodes(
    run: Run,
    *,
    drain: Sequence[str] = (),
    disable: Sequence[str] = (),
    stop: Collection[str] = (),
    undo: str = "maintenance.resume",
) -> None:
    """Migrate the instances of the nodes `drain`, keep new ones away from the nodes `disable`, and `stop` instances by their IDs.

    `undo` is the chain that starts them again.
    """
    for name in drain:
        run.include(drain_node(node=name))
    if disable:
        run.stage("disable", [bind(disable_node, node=name) for name in disable], CLOUD)
    if stop:
        run.stage("stop instances", [bind(stop_instances, ids=stop, undo=undo)], CLOUD)


def refill_nodes(
    run: Run, names: Sequence[str], *, enable: Sequence[str], start: Collection[str], again: str = "maintenance.resume"
) -> None:
    """Wait for these compute nodes, `enable` some, and `start` instances by their IDs. `again` is the chain that continues."""
    if names:
        timeout = boot_seconds(run.inventory, [*names, *CONTROLLER.resolve(run.inventory)], _RETURN_SECONDS)
        is_up = Check(list_compute_nodes, partial(compute_problems, names=names, again=again), CLOUD, timeout=timeout)
        run.stage("wait for the cloud", [], CLOUD, after=is_up)
    if enable:
        run.stage("enable", [bind(enable_node, node=name) for name in enable], CLOUD)
    if start:
        run.stage("start instances", [bind(start_instances, ids=start)], CLOUD, retries=2)


def instances_run(ids: Collection[str], *, timeout: float) -> Check[ComputeNodes]:
    """Check that these instances run."""
    return Check(list_compute_nodes, partial(instance_problems, ids=ids), CLOUD, timeout=timeout)


def read_reboot_blockers(run: Run, names: Sequence[str]) -> tuple[dict[str, str], list[str]]:
    """Tell why each of these compute nodes must not reboot, or ''. Also return the warning if Nova does not answer."""
    try:
        cloud = require_compute_nodes(run.read(list_compute_nodes, CLOUD, name="compute nodes", allow_missing=True))
    except RefusedError as error:
        return dict.fromkeys(names, "its instances are unknown"), [str(error)]
    return {name: _reboot_blocker(cloud, name) for name in names}, []


def stop_instances(task: Task, *, ids: Collection[str], undo: str) -> None:
    """Shut down these instances, and wait until they are off.

    Raises:
        RefusedError: An instance still runs.
    """
    node = Node(task)
    for instance in _wait_until_settled(node, ids):
        if instance.status == "ACTIVE":
            _set_power(node, instance, running=False)
    if node.dry_run:
        return
    if running := [instance for instance in _wait_until_settled(node, ids) if instance.status != "SHUTOFF"]:
        raise RefusedError(
            f"These instances did not stop: {join_names(running)}. `openstack server event list NAME` shows why."
            f" Run {undo} to start the others again.",
            run=undo,
        )


def start_instances(task: Task, *, ids: Collection[str]) -> None:
    """Start those of these instances that are off. `instance_problems` names those that did not start."""
    node = Node(task)
    for _ in range(_START_ATTEMPTS):
        stopped = [instance for instance in _wait_until_settled(node, ids) if instance.status == "SHUTOFF"]
        for instance in stopped:
            _set_power(node, instance, running=True)
        if not stopped or node.dry_run:
            break


def reboot_failed_instances(task: Task, *, ids: Collection[str]) -> None:
    """Give a hard reboot to those of these instances that nova-compute could not start by itself.

    At its own start it has no token, so it cannot fetch what a new disk lacks, such as a kernel (`_hard_reboot` of Nova's libvirt driver).
    """
    node = Node(task)
    for instance in _wait_until_settled(node, ids):
        if instance.status == "ERROR":
            _reboot_hard(node, instance)
    _wait_until_settled(node, ids)


def _reboot_hard(node: Node, instance: NodeInstance) -> None:
    OpenStackClient(node).change(f"start {instance.name}", lambda cloud: cloud.compute.reboot_server(instance.id, "HARD"))


def _set_power(node: Node, instance: NodeInstance, *, running: bool) -> None:
    client = OpenStackClient(node)
    if running:
        client.change(f"start {instance.name}", lambda cloud: cloud.compute.start_server(instance.id), idempotent=True)
    else:
        client.change(f"stop {instance.name}", lambda cloud: cloud.compute.stop_server(instance.id), idempotent=True)


def _wait_until_settled(node: Node, ids: Collection[str]) -> list[NodeInstance]:
    """Wait until Nova does nothing with these instances, and return them."""
    return node.wait_until(
        "Nova has finished with the instances",
        lambda: _select(list_compute_nodes(node.task).value, ids),
        lambda instances: not any(instance.task_state for instance in instances),
        timeout=shutdown_seconds(node.inventory, node.inventory.hosts, _SETTLE_SECONDS),
        pause=3.0,
        check=False,
    )


def _select(cloud: ComputeNodes, ids: Collection[str]) -> list[NodeInstance]:
    """Return these instances, without those that were deleted."""
    instances = []
    for compute_node in cloud.nodes:
        instances += [instance for instance in compute_node.instances if instance.id in ids]
    return instances


def compute_problems(clouds: Survey[ComputeNodes], *, names: Collection[str], again: str = "maintenance.resume") -> list[str]:
    """Check that Nova, Placement and Neutron answer, and that these compute nodes are up."""
    problems = clouds.missing_problems()
    for cloud in clouds.values():
        down = [compute_node.host for compute_node in cloud.nodes if compute_node.host in names and not compute_node.up]
        problems += [f"{host}: nova-compute is down. Read its log, then run {again}." for host in down]
    return problems


def instance_problems(clouds: Survey[ComputeNodes], *, ids: Collection[str]) -> list[str]:
    """Check that these instances run."""
    problems = clouds.missing_problems()
    for cloud in clouds.values():
        problems += [
            f"{instance.name} is {instance.status}. `openstack server event list {instance.id}` shows why it did not start."
            for instance in _select(cloud, ids)
            if instance.status != "ACTIVE"
        ]
    return problems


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


def _reboot_blocker(compute_nodes: ComputeNodes, node: str) -> str:
    found = compute_nodes.find(node)
    if found is None:
        return "Nova does not have a compute node of that name"
    if found.instances:
        return f"it has instances ({join_names(found.instances)})"
    return "it is enabled, so Nova can start an instance there at any time" if found.enabled else ""
