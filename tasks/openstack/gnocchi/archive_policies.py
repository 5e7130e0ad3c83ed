"""Archive policies of Gnocchi: how long and how finely it stores measured values."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from nornir.core.task import Task

from nornir_stack import ApiError, Node, OpenStackClient, RefusedError, Result, UsageError, parses_arguments
from nornir_stack.text import format_days, format_diff
from nornir_stack.value_parsers import parse_duration

_URL = "/v1/archive_policy"
_HTTP_ERRORS = 400


@dataclass(frozen=True)
class PolicyStep:
    """One row of a policy: one point every `granularity` seconds, stored for `timespan` seconds."""

    granularity: int
    timespan: int

    def __str__(self) -> str:
        return f"every {self.granularity} s for {format_days(self.timespan / 86400)}"


@dataclass(frozen=True)
class ArchivePolicy:
    """An archive policy. `methods` are its aggregation methods, such as mean and max."""

    label: str
    steps: tuple[PolicyStep, ...]
    methods: tuple[str, ...] = ()


def list_archive_policies(task: Task) -> Result[tuple[ArchivePolicy, ...]]:
    """List all archive policies."""
    node = Node(task)
    return node.result(_read_policies(node))


@parses_arguments
def archive_policy(task: Task, *, label: str, steps: Sequence[str], methods: Sequence[str] = ()) -> Result[ArchivePolicy]:
    """Create an archive policy, or change how long it stores points.

    Gnocchi only changes the timespans of an existing policy. It then shortens its metrics, or lets them grow.

    Args:
        task: Nornir's task.
        label: The policy's name.
        steps: Granularity and timespan of each step, such as `steps=5m:30d,1h:365d`.
        methods: Aggregation methods of a new policy. By default Gnocchi's own.

    Raises:
        RefusedError: A granularity of the existing policy would change.
        UsageError: A step is not valid.
    """
    wanted = tuple(sorted({parse_step(text) for text in steps}, key=lambda step: step.granularity))
    node = Node(task)
    current = next((policy for policy in _read_policies(node) if policy.label == label), None)
    body: dict[str, Any] = {"definition": [{"granularity": step.granularity, "timespan": step.timespan} for step in wanted]}
    old = current.steps if current else ()
    diff = format_diff(
        f"archive policy {label}",
        removed=[str(step) for step in old if step not in wanted],
        added=[str(step) for step in wanted if step not in old],
    )
    if current is None:
        body |= {"name": label, **({"aggregation_methods": list(methods)} if methods else {})}
        OpenStackClient(node).change(
            f"create the archive policy {label}", lambda cloud: _request(cloud, "POST", _URL, body), diff=diff
        )
    elif timespans_differ(current, wanted):
        OpenStackClient(node).change(
            f"change the archive policy {label}",
            lambda cloud: _request(cloud, "PATCH", f"{_URL}/{label}", body),
            diff=diff,
            idempotent=True,
        )
    return node.result(lambda: next(policy for policy in _read_policies(node) if policy.label == label))


def timespans_differ(current: ArchivePolicy, wanted: tuple[PolicyStep, ...]) -> bool:
    """Return whether the timespans differ.

    Raises:
        RefusedError: The granularities differ. Gnocchi cannot make finer points of coarse ones.
    """
    if [step.granularity for step in current.steps] != [step.granularity for step in wanted]:
        existing = ", ".join(f"{step.granularity} s" for step in current.steps)
        raise RefusedError(
            f"The archive policy {current.label} has the granularities {existing}, which Gnocchi cannot change."
            " Use the same granularities, or create another policy."
        )
    return current.steps != wanted


def parse_step(text: str) -> PolicyStep:
    """Parse a granularity and a timespan.

    >>> parse_step("5m:30d")
    PolicyStep(granularity=300, timespan=2592000)
    """
    found = re.fullmatch(r"([1-9][0-9]{0,9}[smhdw]):([0-9]{1,10}[smhdw])", text.strip())
    if not found:
        raise UsageError(f"{text!r} is not a step of a policy. Write granularity:timespan, such as 5m:30d.")
    granularity, timespan = int(parse_duration(found[1])), int(parse_duration(found[2]))
    if timespan < granularity or timespan % granularity:
        raise UsageError(f"{text!r}: the timespan must be a multiple of the granularity.")
    return PolicyStep(granularity, timespan)


def parse_policy(body: dict[str, Any]) -> ArchivePolicy:
    """Parse a policy of the API."""
    steps = [PolicyStep(parse_timespan(row["granularity"]), parse_timespan(row["timespan"])) for row in body["definition"]]
    return ArchivePolicy(
        body["name"], tuple(sorted(steps, key=lambda step: step.granularity)), tuple(sorted(body["aggregation_methods"]))
    )


def parse_timespan(span: str | float) -> int:
    """Convert a timespan of the API to seconds.

    >>> parse_timespan("30 days, 1:00:05"), parse_timespan(60.0)
    (2595605, 60)
    """
    if isinstance(span, int | float):
        return int(span)
    found = re.fullmatch(r"(?:(\d+) days?, )?(\d+):(\d+):(\d+)(?:\.\d+)?", span)
    if not found:
        raise UsageError(f"Gnocchi returned an unknown timespan: {span!r}")
    days, hours, minutes, seconds = (int(part or 0) for part in found.groups())
    return ((days * 24 + hours) * 60 + minutes) * 60 + seconds


def _read_policies(node: Node) -> tuple[ArchivePolicy, ...]:
    return OpenStackClient(node).read("archive policies", lambda cloud: tuple(map(parse_policy, _request(cloud, "GET", _URL))))


def _request(cloud: Any, method: str, url: str, body: dict[str, Any] | None = None) -> Any:
    service = {"service_type": "metric"}
    answer = cloud.session.request(url, method, json=body, endpoint_filter=service, raise_exc=False)
    if answer.status_code >= _HTTP_ERRORS:
        raise ApiError("gnocchi", answer.status_code, str(answer.text)[:300])
    return answer.json()
