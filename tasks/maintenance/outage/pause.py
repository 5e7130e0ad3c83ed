"""Find out whether the services of a host were stopped on purpose."""

from nornir.core.task import Task

from nornir_stack import Node
from nornir_stack.tasks.maintenance.outage.resume_note import read_note
from nornir_stack.tasks.maintenance.service_state import STATE_FILE, parse_stopped_services
from nornir_stack.tasks.system.door import list_running


def find_pause(task: Task) -> str:
    """Return the chain that returns this host to service, or ''. After a shutdown, a boot may have started everything again."""
    node = Node(task)
    if read_note(task).value:
        return "maintenance.resume"
    stopped = [unit for units in parse_stopped_services(node.read_file(STATE_FILE)).values() for unit in units]
    if stopped and len(list_running(node, stopped)) < len(stopped):
        return "maintenance.startup"
    return ""
