"""`site.status`: does the cloud work, and would it survive the loss of a machine?"""

import time
from dataclasses import replace

from nornir.core.task import Task

from nornir_stack import Node, OpenStackClient, Result, Run, UsageError, bind, chain
from nornir_stack.tasks.maintenance.door import find_maintenance_pause, stopped_instance_problems
from nornir_stack.tasks.monitoring.door import MONITORING
from nornir_stack.tasks.openstack.door import CLOUD, CLOUD_HOSTS, RESTORE_MARKER, report_cloud_status
from nornir_stack.tasks.system.door import write_textfile


@chain("site.status", hosts=CLOUD_HOSTS | CLOUD, needs=[OpenStackClient], locks=False)
def status(run: Run, *, textfile: str = "") -> None:
    """Show whether the cloud works, and whether it would survive the loss of a machine now.

    Nothing is changed. Exit code 1 means that a part is down on some host, or that the cloud is less redundant than its inventory
    declares. A cloud on one machine is fine as long as it works. The command takes no lock, so it works during other runs.

    Args:
        textfile: The folder of node_exporter's textfile collector on the monitoring host. It gets the answer in cloud.prom.
    """
    if textfile and not MONITORING.resolve(run.inventory):
        raise UsageError("textfile= needs a host with the role monitoring.")
    cloud = report_cloud_status(run, read_pause=read_pause)
    # Instances can start only in a cloud that works. They are not a pause, which would keep site.repair_services from that.
    if not cloud.problems and (problems := stopped_instance_problems(run)):
        cloud = replace(cloud, problems=problems, remedy="maintenance.startup")
    if textfile:
        write = bind(write_metrics, folder=textfile, works=cloud.works, is_complete=not cloud.problems)
        run.stage("metrics", [write], MONITORING)
    run.refuse(cloud.problems, run=cloud.remedy)


def write_metrics(task: Task, *, folder: str, works: bool, is_complete: bool) -> None:
    """Give the answer to Prometheus, with its time."""
    node = Node(task)
    values = {"works": works, "complete": is_complete, "status_timestamp_seconds": time.time()}
    text = "".join(f"nornir_stack_cloud_{name} {int(value)}\n" for name, value in values.items())
    write_textfile(node, folder, "cloud.prom", text)


def read_pause(task: Task) -> Result[str]:
    """Show which chain ends the restore, the reboot or the shutdown of this host, if it is in one."""
    node = Node(task)
    if node.file_state(RESTORE_MARKER):
        return node.result("site.restore")
    return node.result(find_maintenance_pause(task))
