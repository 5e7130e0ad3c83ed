"""What happened in a run: stages, hosts, tasks.

Texts never contain secrets. The values of tasks are kept as they are, for `Report.value`; `to_plain_data` redacts them before they
are shown or written.
"""

import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, cast

from pydantic_core import to_jsonable_python

from nornir_stack import exit_codes
from nornir_stack.errors import UsageError
from nornir_stack.redaction.masking import redact_fields
from nornir_stack.results.plain_data import to_plain_data
from nornir_stack.results.status import Status, worst_status
from nornir_stack.results.task_result import Result, function_name, is_same_task

REPORT_VERSION = 1


@dataclass(frozen=True)
class Attempt:
    """One attempt of a task. `started` is in seconds since the epoch, `duration` in seconds."""

    status: Status
    error: str
    started: float
    duration: float

    def __post_init__(self) -> None:
        redact_fields(self, "error")


@dataclass(frozen=True)
class TaskReport:
    """One task on one host.

    Attributes:
        changes: What the task changed, or in a dry run would change.
        reason: Why the task was skipped, or why its result is unknown.
        remedy: The chain that solves the error, if there is one.
        is_unexpected: The error is not one that the library raises for the state of a host. No pending change can explain it.
        diff_lengths: For each change, the number of its lines in `diff`.
        notes: The lines that the task gave to `Node.explain`.
        ends_early: The dry run could not follow the task to its end, so more changes may follow. `reason` names the place.
        failed_changes: Those of `changes` that ended with an error.
        undone_changes: Those of `changes` that the host has undone.
        is_usage_error: The error is about the arguments of the task.
    """

    task: str
    status: Status
    changed: bool = False
    diff: str = ""
    value: Any = None
    error: str = ""
    reason: str = ""
    changes: tuple[str, ...] = ()
    attempts: tuple[Attempt, ...] = ()
    started: float = 0.0
    duration: float = 0.0
    function: str = ""
    remedy: str = ""
    is_unexpected: bool = False
    diff_lengths: tuple[int, ...] = ()
    notes: tuple[str, ...] = ()
    ends_early: bool = False
    failed_changes: tuple[str, ...] = ()
    undone_changes: tuple[str, ...] = ()
    is_usage_error: bool = False

    def __post_init__(self) -> None:
        redact_fields(self, "diff", "error", "reason", "changes", "notes", "failed_changes", "undone_changes")

    @property
    def lasting_changes(self) -> int:
        """The number of changes that neither failed nor were undone."""
        return (len(self.changes) or int(self.changed)) - len(self.failed_changes) - len(self.undone_changes)


@dataclass(frozen=True)
class HostReport:
    """One host in one stage. `reason` tells why the host was skipped or not reached."""

    host: str
    status: Status
    reason: str = ""
    tasks: tuple[TaskReport, ...] = ()

    def __post_init__(self) -> None:
        redact_fields(self, "reason")

    @property
    def changed(self) -> bool:
        return any(task.changed for task in self.tasks)

    @property
    def error(self) -> str:
        return next((task.error for task in self.tasks if task.error), "")

    @property
    def notes(self) -> tuple[str, ...]:
        return tuple(note for task in self.tasks for note in task.notes)

    @property
    def is_incomplete(self) -> bool:
        """Whether a real run may do more on this host than the dry run shows."""
        return self.status is Status.UNKNOWN or any(task.ends_early for task in self.tasks)

    @property
    def why_incomplete(self) -> str:
        """What the dry run could not know."""
        reasons = [task.reason for task in self.tasks if task.ends_early or task.status is Status.UNKNOWN]
        return self.reason or next(filter(None, reasons), "no reason was given")

    @property
    def has_unexpected_error(self) -> bool:
        return any(task.is_unexpected for task in self.tasks)


@dataclass(frozen=True)
class StageReport:
    """One stage or plan, with every host that it selected.

    Attributes:
        name: The path in the chain, such as `bootstrap/join db2`.
        kind: `stage`, or `plan` for a read of a chain function with the decision that follows it.
        problems: What a check or a decision found.
        assumptions: What a dry run had to assume.
        decided: The reasons for a decision, why the hosts of a stage took turns, and the new notes of its tasks.
        warnings: What a plan found that an operator should fix.
        remedy: The chain that solves the problems, if there is one.
    """

    name: str
    kind: str
    status: Status
    hosts: tuple[HostReport, ...] = ()
    problems: tuple[str, ...] = ()
    assumptions: tuple[str, ...] = ()
    decided: tuple[str, ...] = ()
    started: float = 0.0
    duration: float = 0.0
    warnings: tuple[str, ...] = ()
    remedy: str = ""

    def __post_init__(self) -> None:
        redact_fields(self, "problems", "assumptions", "decided", "warnings")

    def host(self, name: str) -> HostReport:
        for report in self.hosts:
            if report.host == name:
                return report
        raise UsageError(f"Stage '{self.name}' did not select host '{name}'.")

    @property
    def changed(self) -> bool:
        return any(host.changed for host in self.hosts)

    @property
    def failed_hosts(self) -> tuple[HostReport, ...]:
        """The hosts that make the run fail. In a read, only a bug does: the chain decides what a missing answer means."""
        failed = tuple(host for host in self.hosts if host.status.is_failure)
        if self.kind == "stage":
            return failed
        return tuple(host for host in failed if host.has_unexpected_error)


@dataclass(frozen=True)
class ReportData:
    """What happened in a run. `Report` describes the fields, and adds the ways to show them."""

    chain: str
    run: str
    dry_run: bool = False
    stages: tuple[StageReport, ...] = ()
    interrupted: bool = False
    error: str = ""
    unfinished: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    started: float = 0.0
    duration: float = 0.0
    version: int = field(default=REPORT_VERSION)
    command: str = ""
    answer: str = ""
    is_outage: bool = False
    down: tuple[str, ...] = ()

    def __post_init__(self) -> None:
        redact_fields(self, "error", "unfinished", "warnings", "command", "answer")

    def stage(self, name: str) -> StageReport:
        for report in self.stages:
            if report.name == name:
                return report
        raise UsageError(f"Unknown stage '{name}'. The report has: {', '.join(stage.name for stage in self.stages)}")

    def value[T](self, task: Callable[..., Result[T]], host: str) -> T:
        """Get the last value that a task returned on a host.

        Raises:
            UsageError: The task did not end well on that host.
        """
        wanted = function_name(task)
        for stage in reversed(self.stages):
            for report in stage.hosts:
                for done in reversed(report.tasks):
                    if report.host == host and is_same_task(done.function, wanted) and not done.status.is_failure:
                        return cast("T", done.value)
        raise UsageError(f"{wanted} has no value for host '{host}' in this report.")

    @property
    def hosts(self) -> Mapping[str, Status]:
        """Every host that a stage selected, with its worst status."""
        statuses: dict[str, list[Status]] = {}
        for stage in self.stages:
            for host in stage.hosts:
                statuses.setdefault(host.host, []).append(host.status)
        return {host: worst_status(found) for host, found in statuses.items()}

    @property
    def changed(self) -> tuple[str, ...]:
        """What was changed, or in a dry run would be: `STAGE HOST: CHANGE`, in order."""
        return tuple(
            f"{stage.name} {host.host}: {change}"
            for stage in self.stages
            for host in stage.hosts
            for task in host.tasks
            if task.changed
            for change in task.changes or (task.task,)
        )

    @property
    def ok(self) -> bool:
        """True if nothing failed. A failed host counts, even if its stage continued without that host.

        A host that did not answer a read counts, unless the read has `allow_missing=True`. A bug in a read always counts.
        """
        has_failed_stage = any(stage.status.is_failure or stage.failed_hosts for stage in self.stages)
        return not (self.error or self.interrupted or has_failed_stage)

    @property
    def failed(self) -> bool:
        """The opposite of `ok`. A run can fail without a failed host, for example if it refuses to act."""
        return not self.ok

    def __bool__(self) -> bool:
        """Refuse `if report:`, which would be true after a failed run."""
        raise TypeError("A report is neither true nor false. Use report.ok, report.failed or report.changed.")

    @property
    def exit_code(self) -> int:
        """0: success. 1: something failed. 3: warnings, or a dry run with pending changes. 130: interrupted."""
        if self.interrupted:
            return exit_codes.INTERRUPTED
        if not self.ok:
            return exit_codes.FAILED
        pending = self.dry_run and (self.changed or any(s.status is Status.UNKNOWN for s in self.stages))
        return exit_codes.WARNINGS if pending or any(stage.warnings for stage in self.stages) else 0

    def to_json(self, *, indent: int | None = 1) -> str:
        """Write the report as JSON, without secrets and with values as plain data. `indent=None` is one line, and much faster."""
        stages = [
            replace(
                stage,
                hosts=tuple(
                    replace(
                        host, tasks=tuple(replace(task, value=to_plain_data(task.value, strict=True)) for task in host.tasks)
                    )
                    for host in stage.hosts
                ),
            )
            for stage in self.stages
        ]
        # Without `to_plain_data`: a secret such as "host" would hide the keys of the report itself. All texts are redacted.
        return json.dumps(to_jsonable_python(replace(self, stages=tuple(stages)), inf_nan_mode="constants"), indent=indent)


def unreached_hosts(stages: Sequence[StageReport]) -> tuple[str, ...]:
    """List the hosts that stages did not reach: a sentence for all hosts of a stage with the same reason."""
    found = []
    for stage in stages:
        reasons: dict[str, list[str]] = {}
        for host in stage.hosts:
            if host.status is Status.NOT_REACHED:
                reasons.setdefault(host.reason, []).append(host.host)
        found += [f"{', '.join(hosts)} not reached in {stage.name}: {reason}" for reason, hosts in reasons.items()]
    return tuple(found)
