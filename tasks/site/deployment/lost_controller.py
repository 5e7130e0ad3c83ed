"""Notice that a cloud has lost its controllers. A deployment would start an empty cloud on top of the old disks."""

from nornir.core.task import Task

from nornir_stack import Node, Result, Run, bind
from nornir_stack.tasks.openstack.services.nova import COMPUTE_ID
from nornir_stack.tasks.openstack.topology import COMPUTE, CONTROLLER, get_topology
from nornir_stack.tasks.system.master_secret import RECORD
from nornir_stack.text import join_words


def refuse_lost_controllers(run: Run) -> None:
    """Refuse if all controllers are empty, although compute nodes have been part of a cloud that `site.restore` can rebuild."""
    topology = get_topology(run.inventory)
    if not topology.ceph:
        return
    controllers = run.read(bind(has_file, path=RECORD), CONTROLLER, name="earlier cloud", allow_missing=True)
    if controllers.missing or any(controllers.values()):
        return
    nodes = run.read(bind(has_file, path=COMPUTE_ID), COMPUTE, name="earlier compute nodes", allow_missing=True)
    if survivors := [host for host, has_id in nodes.items() if has_id]:
        blocker = (
            f"The cloud has lost its data on {join_words(list(controllers))}, but not on {join_words(survivors)}. Run site.restore."
            " To begin a new cloud without the old instances and volumes, install all machines again."
        )
        run.refuse([blocker], run="site.restore")
    run.refuse([nodes.describe_missing(host, "It may have the instances of an earlier cloud.") for host in nodes.unreachable])


def has_file(task: Task, *, path: str) -> Result[bool]:
    """Show whether a file exists."""
    node = Node(task)
    return node.result(node.file_state(path) is not None)
