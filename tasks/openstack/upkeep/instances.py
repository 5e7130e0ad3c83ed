"""Stop instances before a reboot, and start them again. Both go through Nova, so that it shows their true status."""

from collections.abc import Collection

from nornir.core.task import Task

from nornir_stack import Node, OpenStackClient, RefusedError, Result, Survey
from nornir_stack.tasks.openstack.nova.node_status import ComputeNodes, NodeInstance, join_names, list_compute_nodes

_SETTLE_SECONDS = 600.0  # Nova gives a guest 60 seconds to shut down (shutdown_timeout), and handles many at a time
_START_ATTEMPTS = 3  # for a minute after the boot, Nova may still show a nova-compute as up from before


def stop_instances(task: Task, *, ids: Collection[str]) -> Result[None]:
    """Shut down these instances, and wait until they are off.

    Raises:
        RefusedError: An instance still runs.
    """
    node = Node(task)
    for instance in _wait_until_settled(node, ids):
        if instance.status == "ACTIVE":
            _set_power(node, instance, running=False)
    if node.dry_run:
        return node.result()
    if running := [instance for instance in _wait_until_settled(node, ids) if instance.status != "SHUTOFF"]:
        raise RefusedError(
            f"These instances did not stop: {join_names(running)}. `openstack server event list NAME` shows why."
            " Run maintenance.resume to start the others again.",
            run="maintenance.resume",
        )
    return node.result()


def start_instances(task: Task, *, ids: Collection[str]) -> Result[None]:
    """Start those of these instances that are off. `instance_problems` names those that did not start."""
    node = Node(task)
    for _ in range(_START_ATTEMPTS):
        stopped = [instance for instance in _wait_until_settled(node, ids) if instance.status == "SHUTOFF"]
        for instance in stopped:
            _set_power(node, instance, running=True)
        if not stopped or node.dry_run:
            break
    return node.result()


def reboot_failed_instances(task: Task, *, ids: Collection[str]) -> Result[None]:
    """Give a hard reboot to those of these instances that nova-compute could not start by itself.

    At its own start it has no token, so it cannot fetch what a new disk lacks, such as a kernel (`_hard_reboot` of Nova's libvirt driver).
    """
    node = Node(task)
    for instance in _wait_until_settled(node, ids):
        if instance.status == "ERROR":
            _reboot_hard(node, instance)
    _wait_until_settled(node, ids)
    return node.result()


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
        timeout=_SETTLE_SECONDS,
        pause=3.0,
        check=False,
    )


def _select(cloud: ComputeNodes, ids: Collection[str]) -> list[NodeInstance]:
    """Return these instances, without those that were deleted."""
    instances = []
    for compute_node in cloud.nodes:
        instances += [instance for instance in compute_node.instances if instance.id in ids]
    return instances


def compute_problems(clouds: Survey[ComputeNodes], *, names: Collection[str]) -> list[str]:
    """Check that Nova, Placement and Neutron answer, and that these compute nodes are up."""
    problems = clouds.missing_problems()
    for cloud in clouds.values():
        down = [compute_node.host for compute_node in cloud.nodes if compute_node.host in names and not compute_node.up]
        problems += [f"{host}: nova-compute is down. Read its log, then run maintenance.resume." for host in down]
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
