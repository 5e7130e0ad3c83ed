"""The results of tasks, and the report of a run: run, stages, hosts, tasks.

Texts in a report never contain secrets. The values of tasks are kept as they are, for `Report.value`; `to_plain_data` redacts
them before they are shown or written.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import TYPE_CHECKING, Any, cast

from nornir.core.exceptions import NornirExecutionError
from nornir.core.task import AggregatedResult, MultiResult
from nornir.core.task import Result as NornirResult
from pydantic import TypeAdapter
from pydantic_core import to_jsonable_python
lazy from rich.text import Text

from nornir_stack.errors import ConnectReason, LaterFormatError, NornirStackError, RefusedError, UsageError
from nornir_stack.redaction import redact, redact_data, redact_fields
from nornir_stack.stored_formats import StoredFormat
lazy from nornir_stack.reports.html import render_fragment, render_survey
lazy from nornir_stack.reports.notebook import is_shown
lazy from nornir_stack.reports.summary import summary_line
lazy from nornir_stack.reports.terminal import report_text
lazy from nornir_stack.reports.values import short_text

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from nornir.core.inventory import Host
    from pandas import DataFrame


REPORT_VERSION = 1
_FORMAT = StoredFormat("the report", REPORT_VERSION)


class Status(StrEnum):
    """The outcome of a task on a host, of a host in a stage, or of a stage."""

    OK = "ok"
    CHANGED = "changed"
    FAILED = "failed"
    UNREACHABLE = "unreachable"
    TIMED_OUT = "timed out"
    SKIPPED = "skipped"
    CANCELLED = "cancelled"
    NOT_REACHED = "not reached"
    UNKNOWN = "unknown"

    @property
    def is_failure(self) -> bool:
        """True if the desired state was not reached. `unknown` is not a failure."""
        return self in _FAILURES


_FAILURES = frozenset({Status.FAILED, Status.UNREACHABLE, Status.TIMED_OUT, Status.CANCELLED, Status.NOT_REACHED})
_WORST_FIRST = (
    Status.FAILED,
    Status.TIMED_OUT,
    Status.UNREACHABLE,
    Status.CANCELLED,
    Status.NOT_REACHED,
    Status.UNKNOWN,
    Status.CHANGED,
    Status.OK,
    Status.SKIPPED,
)


def worst_status(statuses: Iterable[Status]) -> Status:
    """Return the worst status, which represents all. Without any, it is `skipped`."""
    found = set(statuses)
    return next((status for status in _WORST_FIRST if status in found), Status.SKIPPED)


class Result[T](NornirResult):
    """The result of a task on one host: Nornir's Result, with a typed `value`.

    Attributes:
        value: What the task returned. Use it in code.
    """

    value: T

    def __init__(
        self, host: Host, value: T, *, changed: bool = False, diff: str = "", skipped: str = "", unknown: str = ""
    ) -> None:
        super().__init__(host=host, result=value, changed=changed, diff=redact(diff))
        self.skipped = skipped
        self.unknown = unknown
        # `print_result` shows this attribute. Without it, both cases would look like a task that had nothing to change.
        if skipped:
            self.stdout = redact(f"skipped: {skipped}")
        elif unknown:
            self.stdout = redact(f"unknown: {unknown}")

    @property
    def result(self) -> Any:
        """The value as Nornir's tools print it. If its text has a secret or a control character, this is redacted plain data."""
        text = self.value if isinstance(self.value, str) else _safe_repr(self.value)
        return self.value if redact(text) == text else to_plain_data(self.value)

    @result.setter
    def result(self, value: T) -> None:
        self.value = value

    def __str__(self) -> str:
        if self.exception:
            return redact(str(self.exception))
        if self.skipped:
            return redact(f"skipped: {self.skipped}")
        return "" if self.value is None else redact(str(self.value))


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


class _PlainText(str):
    """A text in which rich does not look for markup. A diff of an ini file has `[mysqld]`."""

    __slots__ = ()

    def __rich__(self) -> Text:
        return Text(self)


if TYPE_CHECKING:
    _Printable = object  # type checkers would offer all attributes of a Result for a Report
else:

    class _Printable(NornirResult):
        """Makes a report a Result. `print_result` of nornir-utils and nornir-rich silently prints nothing for other types."""

        host = exception = stdout = stderr = None
        diff = ""

        def __str__(self) -> str:
            return _text_of(self)

        @property
        def name(self) -> str:
            return self.chain

        @property
        def severity_level(self) -> int:
            return logging.ERROR if self.failed else logging.INFO

        @property
        def result(self) -> str:
            return _PlainText(_text_of(self, verbose=True))  # as for any result, Nornir's tools print all of it


@dataclass(frozen=True)
class Report(_Printable):
    """The report of a run.

        report.stage("prepare").host("db1").status
        report.value(member_status, "db1")

    As for the result of `nr.run`, there are `failed`, `failed_hosts` and `raise_on_error`, and `print_result` prints it.

    Attributes:
        unfinished: What an interruption or a failure left unfinished: first parts that must not be interrupted (such as a
            member that is still drained), then hosts that stages did not reach.
        warnings: Problems of the run itself, such as a listener that failed.
        command: The command line that runs this again, if it is known.
        answer: What the chain concluded (`Run.conclude`), or an empty text.
        is_outage: The answer says that a whole service is down.
        down: The hosts whose service is down, according to the answer.
    """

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
                    if report.host == host and done.function == wanted and not done.status.is_failure:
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
        has_failed_stage = any(stage.status.is_failure for stage in self.stages)
        return not (self.error or self.interrupted or has_failed_stage or self.failed_hosts)

    @property
    def failed(self) -> bool:
        """The opposite of `ok`. A run can fail without a failed host, for example if it refuses to act."""
        return not self.ok

    @property
    def failed_hosts(self) -> dict[str, MultiResult]:
        """The hosts that failed in a stage or were not reached, as in Nornir. Each has a result for each such stage."""
        found: dict[str, MultiResult] = {}
        for stage in self.stages:
            for host in stage.failed_hosts:
                text = _PlainText(host.error or host.reason or host.status)
                result = NornirResult(
                    None, text, changed=host.changed, failed=True, severity_level=logging.ERROR, name=stage.name
                )
                result.exception = NornirStackError(text)
                found.setdefault(host.host, MultiResult(self.chain)).append(result)
        return found

    def raise_on_error(self) -> None:
        """Raise RunFailedError, which is also Nornir's NornirExecutionError, unless the run is `ok`."""
        if self.failed:
            raise RunFailedError(self)

    def __bool__(self) -> bool:
        """Refuse `if report:`, which would be true after a failed run."""
        raise TypeError("A report is neither true nor false. Use report.ok, report.failed or report.changed.")

    @property
    def exit_code(self) -> int:
        """0: success. 1: something failed. 3: warnings, or a dry run with pending changes. 130: interrupted."""
        if self.interrupted:
            return 130
        if not self.ok:
            return 1
        pending = self.dry_run and (self.changed or any(s.status is Status.UNKNOWN for s in self.stages))
        return 3 if pending or any(stage.warnings for stage in self.stages) else 0

    def _repr_html_(self) -> str:
        """Render the report for a notebook."""
        return render_fragment(self)

    def _ipython_display_(self) -> None:
        """Show nothing if the cell already shows this run. Otherwise, the exception makes IPython use the other methods."""
        if not is_shown(self.run):
            raise NotImplementedError

    def _repr_pretty_(self, printer: Any, _cycle: bool) -> None:
        """Show the text of the report in IPython, and in the text version that a notebook file keeps."""
        printer.text(_text_of(self))

    def to_pandas(self) -> DataFrame:
        """Return a DataFrame with a row for each task on each host, and for each host that ran no task of a stage.

        The columns are `stage`, `host`, `task`, `status`, `changes` (their number), `seconds`, and `message` (an error or reason).

        Raises:
            UsageError: pandas is not installed.
        """
        rows = []
        for stage in self.stages:
            for host in stage.hosts:
                for task in host.tasks or (TaskReport("", host.status, reason=host.reason),):
                    changes = len(task.changes) or int(task.changed)
                    message = task.error or task.reason
                    rows.append((stage.name, host.host, task.task, str(task.status), changes, task.duration, message))
        columns = ["stage", "host", "task", "status", "changes", "seconds", "message"]
        return cast("DataFrame", _import_pandas().DataFrame(rows, columns=columns))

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

    @classmethod
    def from_json(cls, text: str) -> Report:
        """Read a report. The values stay plain data.

        Raises:
            UsageError: The text is not a report, or one of another version.
        """
        try:
            data = json.loads(text)
            _FORMAT.check_version(data["version"], where=str(data.get("run", "The file")))
            report: Report = TypeAdapter(cls).validate_python(data)
        except (ValueError, KeyError, TypeError) as error:
            raise UsageError(f"The file is not the report of a run: {error!r}") from None
        except LaterFormatError as error:
            raise UsageError(str(error)) from None
        return report


class RunFailedError(NornirStackError, NornirExecutionError):
    """A run failed, and the caller asked for an error. The message is the text of the report.

    Attributes:
        report: The report of the run.
    """

    def __init__(self, report: Report) -> None:
        Exception.__init__(self, _text_of(report))  # the two base classes have different parameters
        self.report = report

    @property
    def result(self) -> AggregatedResult:  # not stored, since a MultiResult cannot be unpickled
        """The failed hosts, as Nornir's error has them."""
        return AggregatedResult(self.report.chain, **self.report.failed_hosts)

    def __str__(self) -> str:
        return str(self.args[0])


def _text_of(report: Report, *, verbose: bool = False) -> str:
    return report_text(report, verbose=verbose)


def to_plain_data(value: Any, *, strict: bool = False) -> Any:
    """Convert any value to data of JSON's types, without secrets. If that is impossible, return its `repr`.

    With `strict`, NaN and infinity become None, because JSON does not have them (RFC 8259).
    """
    try:
        return redact_data(to_jsonable_python(value, fallback=repr, inf_nan_mode="null" if strict else "constants"))
    except Exception:  # noqa: BLE001  a task may return anything, and its result must not be lost
        return redact(_safe_repr(value))


def _import_pandas() -> Any:
    try:
        import pandas  # noqa: ICN001, PLC0415  optional
    except ImportError:
        raise UsageError("to_pandas() needs the package pandas. Install it: pip install pandas") from None
    return pandas


def _safe_repr(value: Any) -> str:
    try:
        return repr(value)
    except Exception:  # noqa: BLE001  as above
        return object.__repr__(value)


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


def summarize(report: Report) -> str:
    """Return the line that lists a run in the history."""
    return summary_line(report).plain


def function_name(task: Callable[..., Any]) -> str:
    """Return the name of a task function in reports: module and name."""
    return f"{getattr(task, '__module__', '')}.{getattr(task, '__qualname__', repr(task))}"


@dataclass(frozen=True)
class Survey[T](Mapping[str, T]):
    """The answers of hosts to one read: a mapping of host to value, in the order of the inventory.

    Attributes:
        answers: Host to value.
        missing: Host to the reason why it has no answer.
        hosts: All hosts that were selected. `host in survey` is true if the host answered.
        skipped: The missing hosts that the inventory skips (`skip: REASON`), so the library did not ask them.
        connect_reasons: Host to the reason why its connection failed. Only missing hosts with such a failure have an entry.
        failed: The missing hosts that were reached, but whose task failed, refused or timed out.
    """

    answers: Mapping[str, T] = field(default_factory=dict)
    missing: Mapping[str, str] = field(default_factory=dict)
    hosts: tuple[str, ...] = ()
    skipped: frozenset[str] = frozenset()
    connect_reasons: Mapping[str, ConnectReason] = field(default_factory=dict)
    failed: frozenset[str] = frozenset()

    def __post_init__(self) -> None:
        if not self.hosts:
            object.__setattr__(self, "hosts", (*self.answers, *self.missing))

    def __getitem__(self, host: str) -> T:
        return self.answers[host]

    def __contains__(self, host: object) -> bool:
        return host in self.answers

    def __iter__(self) -> Iterator[str]:
        return iter(self.answers)

    def __len__(self) -> int:
        return len(self.answers)

    def to_pandas(self) -> DataFrame:
        """Return a DataFrame with a row for each host that answered, and a column for each field.

        The values are plain data without secrets. An answer without fields is in the column `value`.

        Raises:
            UsageError: pandas is not installed.
        """
        plain = [to_plain_data(value) for value in self.values()]
        rows = [value if isinstance(value, dict) else {"value": value} for value in plain]
        pandas = _import_pandas()
        return cast("DataFrame", pandas.DataFrame(rows, index=pandas.Index(list(self), name="host")))

    def _repr_html_(self) -> str:
        """Render the survey for a notebook."""
        return render_survey(self)

    def _repr_pretty_(self, printer: Any, _cycle: bool) -> None:
        """Show a line for each host in IPython, and in the text version that a notebook file keeps."""
        lines = [f"{host}: {short_text(to_plain_data(value))}" for host, value in self.items()]
        printer.text("\n".join([*lines, *self.missing_problems()]))

    @property
    def unreachable(self) -> dict[str, str]:
        """The missing hosts that the inventory does not skip, with the reason."""
        return {host: why for host, why in self.missing.items() if host not in self.skipped}

    def missing_problems(self) -> list[str]:
        """List the hosts without an answer, a sentence for each. For checks."""
        return [self.describe_missing(host) for host in self.missing]

    def unreachable_problems(self) -> list[str]:
        """Like `missing_problems`, without the hosts that the inventory skips."""
        return [self.describe_missing(host) for host in self.unreachable]

    def describe_missing(self, host: str, advice: str = "") -> str:
        """Say in a sentence why a host of `missing` has no answer. `advice` follows, unless the host answered with an error."""
        why = self.missing[host]
        if host in self.failed:
            return f"{host}: {why.removeprefix(f'{host}: ')}"
        if advice and host in self.skipped:  # the advice alone would not help, because the host is not asked
            advice = f"If it runs again, remove its 'skip' from the inventory. {advice}"
        if advice:
            why = f"{why.removesuffix('.')}. {advice}"
        return f"No answer from {host}: {why}"

    def require_all(self) -> None:
        """Raise RefusedError if a host did not answer. For decisions that need every host."""
        if self.missing:
            raise RefusedError("\n".join(self.missing_problems()))
