"""The instances that `maintenance.shutdown` stops. Each compute node stores its own until they run again."""

import posixpath
from collections.abc import Collection, Mapping

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, Run, Survey, bind, hosts, join_words, shell_hosts
from nornir_stack.stored_formats import StoredFormat
from nornir_stack.tasks.maintenance.health.checks.instances import INSTANCES_ARE_OFF, INSTANCES_FILE
from nornir_stack.tasks.maintenance.service_state import ServiceState
from nornir_stack.tasks.openstack.door import (
    CLOUD,
    COMPUTE,
    INSTANCES,
    empty_nodes,
    instances_run,
    list_stopped_again,
    plan_nodes,
    refill_nodes,
)

type InstancesByNode = Mapping[str, Mapping[str, str]]  # the instances of each compute node: ID to name
_FORMAT = StoredFormat("the list of stopped instances")
_SETTLE_SECONDS = 120.0


def read_stopped_instances(run: Run, answering: Collection[str]) -> InstancesByNode:
    """Return what a shutdown has stopped on the compute nodes among these hosts."""
    nodes = [name for name in COMPUTE.resolve(run.inventory) if name in answering and not run.left_out(hosts(name))]
    if not (nodes and CLOUD.resolve(run.inventory)):
        return {}
    lists = run.read(stopped_instances, hosts(*nodes), name="stopped instances").require_all()
    return {name: instances for name, instances in lists.items() if instances}


def stopped_instance_problems(run: Run) -> list[str]:
    """Name the compute nodes whose instances still wait for maintenance.startup."""
    lists = run.read(stopped_instances, COMPUTE, name="stopped instances", allow_missing=True)
    return [*lists.missing_problems(), *(f"{name}: {INSTANCES_ARE_OFF}" for name, instances in lists.items() if instances)]


def find_running_instances(run: Run, services: Survey[ServiceState]) -> InstancesByNode:
    """Ask Nova what runs. If it cannot tell, only warn: the power goes off anyway, and the database must stop before.

    Raises:
        RefusedError: An instance is in a state from which Nova cannot shut it down.
    """
    nodes, unknown = [], []
    for name in COMPUTE.resolve(run.inventory):
        if name not in services or run.left_out(hosts(name)):
            continue
        if _has_nova(services[name].running):
            nodes.append(name)
        elif not _has_nova(services[name].stopped):  # otherwise an interrupted run is past the instances
            unknown.append(name)
    if unknown:
        run.warn([_describe_power_cut(unknown, "nova-compute does not run.")])
    if not nodes:
        return {}
    if left_out := run.left_out(CLOUD):
        run.warn([_describe_power_cut(nodes, f"The run leaves out {join_words(left_out)}.")])
        return {}
    try:
        plan = plan_nodes(run, nodes, may_migrate=False)
    except RefusedError as error:
        run.warn([_describe_power_cut(nodes, str(error))])
        return {}
    if plan.blockers:
        last_resort = "If that is impossible, stop nova-compute on the node. Its instances then end with it."
        raise RefusedError(f"Nothing was stopped. {' '.join(plan.blockers)} {last_resort}")
    return {name: instances for name, instances in plan.instances_by_node.items() if instances}


def _has_nova(units: Mapping[str, tuple[str, ...]]) -> bool:
    return any(unit.endswith("nova-compute.service") for unit in units.get("services", ()))


def _describe_power_cut(nodes: Collection[str], reason: str) -> str:
    return f"Instances on {join_words(nodes)} are not shut down, and end with their node. {reason}"


def list_instance_hosts(inventory: Inventory, instances: InstancesByNode) -> list[str]:
    """Return those of the instances that are hosts of the inventory."""
    names = {name for of_node in instances.values() for name in of_node.values()}
    return [host for host in (INSTANCES & shell_hosts).resolve(inventory) if host in names]


def without_instances(instances: InstancesByNode, names: Collection[str]) -> InstancesByNode:
    """Return the instances that have none of these names."""
    remaining = {}
    for node, of_node in instances.items():
        if others := {number: name for number, name in of_node.items() if name not in names}:
            remaining[node] = others
    return remaining


def _list_ids(instances: InstancesByNode) -> list[str]:
    return [number for of_node in instances.values() for number in of_node]


def shut_down_instances(run: Run, instances: InstancesByNode) -> None:
    """Store the instances on their nodes, and then let Nova shut them down."""
    if instances:
        run.stage("save instances", [bind(save_instances, instances=instances)], hosts(*instances))
        empty_nodes(run, stop=_list_ids(instances), undo="maintenance.startup")


def start_stopped_instances(run: Run, instances: InstancesByNode) -> InstancesByNode:
    """Wait for the cloud, and start the instances, except those that somebody has used and stopped since. Return the others."""
    nodes = list(instances)
    refill_nodes(run, nodes, enable=(), start=(), again="maintenance.startup")
    instances = _without_stopped_again(run, instances)
    refill_nodes(run, (), enable=(), start=_list_ids(instances))
    # Before the check. Otherwise one instance that cannot start would keep the lists for good.
    run.stage("delete lists of instances", [delete_instances_file], hosts(*nodes))
    run.stage("check instances", [], CLOUD, after=instances_run(_list_ids(instances), timeout=_SETTLE_SECONDS))
    return instances


def _without_stopped_again(run: Run, instances: InstancesByNode) -> InstancesByNode:
    since: dict[str, float] = {}
    for times in run.read(stop_times, hosts(*instances), name="times of the stops").require_all().values():
        for number, time in times.items():
            since[number] = max(time, since.get(number, 0))  # it may have migrated between two shutdowns
    (stopped,) = run.read(bind(list_stopped_again, since=since), CLOUD, name="later stops").require_all().values()
    names, remaining = [], {}
    for node, of_node in instances.items():
        names += [name for number, name in of_node.items() if number in stopped]
        remaining[node] = {number: name for number, name in of_node.items() if number not in stopped}
    if names:
        run.explain([f"These instances stay off, because somebody has stopped them since the shutdown: {join_words(names)}."])
    return remaining


def _read_list(node: Node) -> tuple[dict[str, str], dict[str, float]]:
    """Return the names and the times of the stored instances, by their IDs."""
    text = node.read_file(INSTANCES_FILE)
    if text is None:
        return {}, {}
    try:
        fields = _FORMAT.parse_json(text, where=INSTANCES_FILE)
        return dict(fields["instances"]), dict(fields.get("times", {}))
    except ValueError, TypeError, KeyError:
        raise RefusedError(f"{INSTANCES_FILE} is damaged. Delete it, and start the instances of this node by hand.") from None


def stopped_instances(task: Task) -> Result[dict[str, str]]:
    """Read which instances of this compute node a shutdown has stopped.

    Raises:
        RefusedError: The file is damaged.
    """
    node = Node(task)
    names, _ = _read_list(node)
    return node.result(names)


def stop_times(task: Task) -> Result[dict[str, float]]:
    """Read when a shutdown has last seen each of these instances run, in seconds since 1970."""
    node = Node(task)
    _, times = _read_list(node)
    return node.result(times)


def save_instances(task: Task, *, instances: InstancesByNode) -> None:
    """Add the instances of this node to its list. Those that an interrupted run stopped stay there."""
    node = Node(task)
    names, times = _read_list(node)
    names |= instances[node.name]
    times |= dict.fromkeys(instances[node.name], float(node.read("date", "+%s.%N").text))
    node.make_directory(posixpath.dirname(INSTANCES_FILE))
    node.write_file(INSTANCES_FILE, _FORMAT.format_json({"instances": names, "times": times}))


def delete_instances_file(task: Task) -> None:
    """Delete the list of this node."""
    Node(task).remove_file(INSTANCES_FILE)
