"""Give a reinstalled compute node the UUID under which Nova knows it.

Since 2023.1, a known nova-compute does not start without this file (Nova's admin guide, "Compute Node Identification").
"""

from uuid import UUID

from nornir.core.task import Task

from nornir_stack import Node, Result, Run, hosts
from nornir_stack.tasks import system
from nornir_stack.tasks.openstack.nova.nodes.node_status import ComputeNode, join_names
from nornir_stack.tasks.openstack.services import nova

_PLACES = (nova.COMPUTE_ID, "/etc/nova/compute_id")  # Nova writes the first, and also reads the second


def was_reinstalled(run: Run, known: ComputeNode) -> bool:
    """Tell whether the host of a known compute node has lost its UUID. Refuse if its predecessor still reports."""
    answers = run.read(has_identity, hosts(known.host), name="identity").require_all()
    if answers[known.host] or not known.provider:
        return False
    if known.up:
        problem = f"{known.host} is a new installation, but the old one reported to Nova within the last minute."
        run.refuse([f"{problem} Turn the old one off, and run this again after a minute."])
    return True


def describe_stranded(known: ComputeNode) -> str:
    """Name the instances that a reinstalled compute node would start."""
    return f"{known.host} is a new installation, and Nova still has these instances on it: {join_names(known.instances)}."


def has_identity(task: Task) -> Result[bool]:
    """Show whether this compute node has a UUID."""
    node = Node(task)
    return node.result(any(node.file_state(path) for path in _PLACES))


def restore_identity(task: Task, *, uuid: str) -> None:
    """Write the UUID of a compute node. Its nova-compute then starts the instances that ran there."""
    node = Node(task)
    node.run_task(system.packages, present=nova.COMPUTE_PACKAGES, no_start=True)  # for the user and its folder
    node.write_file(nova.COMPUTE_ID, f"{UUID(uuid)}\n", owner="nova:nova")
