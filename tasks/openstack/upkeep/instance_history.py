"""Ask Nova what others did with instances after a shutdown had stopped them."""

from collections.abc import Iterable, Mapping
from datetime import UTC, datetime
from functools import partial
from typing import Any

from nornir.core.task import Task

from nornir_stack import Node, OpenStackClient, Result
from nornir_stack.tasks.openstack.nova.nodes.node_status import list_compute_nodes

_STARTS = frozenset({"start", "reboot", "unshelve"})  # the actions that let a stopped instance run, by Nova's names
_STOPS = frozenset({"stop", "shelve", "suspend", "pause"})


def list_stopped_again(task: Task, *, since: Mapping[str, float]) -> Result[tuple[str, ...]]:
    """List the IDs of the instances that were started after their time in `since`, and have stopped again."""
    node = Node(task)
    instances = [instance for compute_node in list_compute_nodes(task).value.nodes for instance in compute_node.instances]
    stopped = []
    for instance in instances:
        if instance.id in since and instance.status != "ACTIVE":
            actions = OpenStackClient(node).read(f"actions of {instance.name}", partial(_read_actions, number=instance.id))
            if has_stopped_again(actions, since[instance.id]):
                stopped.append(instance.id)
    return node.result(tuple(stopped))


def _read_actions(cloud: Any, number: str) -> list[tuple[float, str]]:
    """Return the time and the name of each action. Nova's times are in UTC, without a zone."""
    actions = []
    for action in cloud.compute.server_actions(number):
        began = datetime.fromisoformat(action.start_time).replace(tzinfo=UTC)
        actions.append((began.timestamp(), action.action))
    return actions


def has_stopped_again(actions: Iterable[tuple[float, str]], since: float) -> bool:
    """Tell whether a stop follows a start after this time. A start alone may be a failed one of an earlier startup."""
    has_started = False
    for time, name in sorted(actions):
        if name in _STARTS and time > since:
            has_started = True
        elif name in _STOPS and has_started:
            return True
    return False
