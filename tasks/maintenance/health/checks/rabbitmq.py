"""RabbitMQ: its cluster, its alarms and its queues. Only where its unit is active."""

import json
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from nornir_stack.tasks.maintenance.health.check_definition import Context, HealthCheck, HealthProblem, severity_above
from nornir_stack.text import shorten_list

_MAX_QUEUES = 5


@dataclass(frozen=True)
class Queue:
    """A queue with its numbers of messages and consumers."""

    name: str
    messages: int
    consumers: int


@dataclass(frozen=True)
class RabbitMq:
    """A RabbitMQ server. `problem` tells why it gave no status. `stopped_nodes` belong to its cluster. `queues` are the fullest."""

    problem: str = ""
    alarms: tuple[str, ...] = ()
    partitions: tuple[str, ...] = ()
    stopped_nodes: tuple[str, ...] = ()
    queues: tuple[Queue, ...] = ()


def parse_rabbitmq(status: str, queues: str) -> RabbitMq | None:
    """Parse the JSON of `cluster_status` and `list_queues name messages consumers`. None if RabbitMQ is not active."""
    if not status:
        return None
    try:
        found = json.loads(status.removeprefix("active\n"))
    except ValueError:
        return RabbitMq(problem="The unit is active, but rabbitmqctl does not answer")
    nodes = {*found.get("disk_nodes", ()), *found.get("ram_nodes", ())}
    partitions = found.get("partitions") or {}
    return RabbitMq(
        alarms=tuple(sorted({_format_alarm(one) for one in found.get("alarms", ())})),
        partitions=tuple(f"{node} has no connection to {', '.join(others)}" for node, others in sorted(partitions.items())),
        stopped_nodes=tuple(sorted(nodes - set(found.get("running_nodes", ())))),
        queues=_parse_queues(queues),
    )


def _format_alarm(alarm: Any) -> str:
    """Format `{"node": "rabbit@c1", "resource": "disk", "type": "resource_limit"}`."""
    if not isinstance(alarm, dict):
        return str(alarm)
    return f"{alarm.get('resource') or alarm.get('type')} on {alarm.get('node')}"


def _parse_queues(text: str) -> tuple[Queue, ...]:
    """Parse one list for each virtual host."""
    rows = []
    while text := text.lstrip():
        try:
            queues, end = json.JSONDecoder().raw_decode(text)
        except ValueError:
            break
        rows += queues
        text = text[end:]
    found = [Queue(str(row.get("name")), int(row.get("messages") or 0), int(row.get("consumers") or 0)) for row in rows]
    return tuple(sorted(found, key=lambda queue: -queue.messages)[:_MAX_QUEUES])


def rabbitmq_problems(server: RabbitMq | None, context: Context) -> Iterator[HealthProblem]:
    """Report a broken cluster, alarms and full queues."""
    if server is None:
        return
    texts = [f"{server.problem}."] if server.problem else []
    texts += [f"The cluster is partitioned: {line}." for line in server.partitions]
    if server.stopped_nodes:
        texts.append(f"Nodes of the cluster are not running: {shorten_list(server.stopped_nodes)}.")
    texts += [f"Alarm: {alarm}. RabbitMQ blocks all publishers." for alarm in server.alarms]
    yield from (HealthProblem("severe", "rabbitmq", text) for text in texts)
    for queue in server.queues:
        if severity := severity_above(queue.messages, context.care.queue_messages):
            consumers = "" if queue.consumers else " and no consumer"
            yield HealthProblem(severity, "rabbitmq", f"Queue {queue.name} has {queue.messages} messages{consumers}.")


RABBITMQ = HealthCheck(
    name="rabbitmq",
    script="""\
systemctl is-active --quiet rabbitmq-server.service || exit
echo active; limit 40 rabbitmqctl -q --formatter json cluster_status
section queues
ask 40 rabbitmqctl -q --no-table-headers list_vhosts | while IFS= read -r vhost; do
    ask 40 rabbitmqctl -q --formatter json list_queues --vhost "$vhost" name messages consumers
done""",
    parse=lambda sections: parse_rabbitmq(sections["rabbitmq"], sections["queues"]),
    find_problems=rabbitmq_problems,
)
