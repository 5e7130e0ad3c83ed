"""Run the tasks of a stage on one host, and report them."""

import sysconfig
import time
import traceback
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from nornir.core.exceptions import NornirSubTaskError
from nornir.core.task import Result as NornirResult
from nornir.core.task import Task

from nornir_stack.changes.deadlines import deadline_of, set_deadline
from nornir_stack.changes.log import Change, ChangeLog, change_log_of, join_diffs, start_change_log
from nornir_stack.changes.run_state import RunState
from nornir_stack.errors import (
    CancelledError,
    ConnectError,
    ConnectReason,
    DryRunUnknownError,
    NornirStackError,
    RefusedError,
    TimedOutError,
    UnwatchedError,
    UsageError,
)
from nornir_stack.execution.chain_parts import BoundTask, ChainData, Stage
from nornir_stack.execution.local_or_worker import THIS_MACHINE, Placement
from nornir_stack.execution.retries import can_retry, merge_attempts, pause_after
from nornir_stack.node.transfer_progress import ON_PROGRESS
from nornir_stack.redaction.masking import redact
from nornir_stack.results.events import Emitter
from nornir_stack.results.report_data import HostReport, TaskReport
from nornir_stack.results.status import Status, worst_status
from nornir_stack.results.task_result import Result, function_name

_ONLY_CHAINS_INCLUDE = "A task cannot run a chain or a stage. Write a chain function, and call run.include()."


@dataclass
class HostProgress:
    """What a host has done in a stage. It is also read if the thread of the host was abandoned."""

    host: str
    tasks: list[TaskReport] = field(default_factory=list)
    current: BoundTask | None = None
    started: float = 0.0
    change_log: ChangeLog | None = None
    earlier_attempts: tuple[TaskReport, ...] = ()  # of the current task
    connect_reason: ConnectReason | None = None  # if the last task ended with a ConnectError

    def report(self, failure: BaseException | None) -> HostReport:
        """Report the tasks of the host. `failure` is the reason if its thread did not end by itself."""
        current = self.current  # first: if the thread ends a task just now, the report has the task twice, not never
        tasks = list(self.tasks)
        if failure is not None and current is not None:
            changes = tuple(self.change_log.changes) if self.change_log else ()
            report = task_report(current.name, None, failure, changes)
            since, function = self.started, function_name(current.function)
            report = replace(report, started=since, duration=time.time() - since, function=function)
            tasks.append(merge_attempts(report, self.earlier_attempts))
        elif failure is not None and not tasks:
            return HostReport(self.host, status_of(failure, ()), format_error(failure))
        status = worst_status([task.status for task in tasks]) if tasks else Status.OK  # a stage can have only checks
        return HostReport(self.host, status, tasks=tuple(tasks))


@dataclass(frozen=True)
class HostTasks:
    """The tasks of a stage as one Nornir task, `run`. It writes to `progress`."""

    path: str
    tasks: tuple[BoundTask, ...]
    retries: int
    state: RunState
    emit: Emitter
    progress: dict[str, HostProgress]
    stoppable: bool
    placement: Placement = THIS_MACHINE

    def run(self, task: Task) -> None:
        """Run the tasks on this host until one fails."""
        log = self.progress[task.host.name]
        for bound in self.tasks:
            if self.stoppable and self.state.stop.is_set():
                name = function_name(bound.function)
                log.tasks.append(
                    TaskReport(bound.name, Status.CANCELLED, error="The run was interrupted before this task.", function=name)
                )
                break
            log.current, log.started, log.change_log, log.earlier_attempts = bound, time.time(), None, ()
            report = self._run_with_retries(task, bound)
            log.tasks.append(report)
            if report.status.is_failure:
                break
        log.current = None  # only now: a host that is abandoned between two tasks is not finished

    def _run_with_retries(self, task: Task, bound: BoundTask) -> TaskReport:
        log = self.progress[task.host.name]
        for number in range(self.retries + 1):
            self.emit("task", self.path, task.host.name, task=bound.name)
            report, again = self._run_once(task, bound)
            self.emit(
                "task-end",
                self.path,
                task.host.name,
                task=bound.name,
                status=report.status,
                error=report.error,
                duration=report.duration,
            )
            ended = self.state.stop if self.stoppable else self.state.aborted
            if not again or number == self.retries or ended.wait(pause_after(number)):
                break
            log.change_log, log.earlier_attempts = None, (*log.earlier_attempts, report)
        return merge_attempts(report, log.earlier_attempts)

    def _run_once(self, task: Task, bound: BoundTask) -> tuple[TaskReport, bool]:
        """Run a task once. Return its report, and whether it may be repeated."""
        calls: list[Task] = []

        def call(sub: Task, **arguments: Any) -> object:
            calls.append(sub)
            self.progress[task.host.name].change_log = start_change_log(sub)
            timeout = min(filter(None, (bound.timeout, self.state.task_timeout)), default=None)
            set_deadline(sub, deadline_of(task).with_timeout(timeout, self._change_listener(task.host.name, bound)))
            outer = ON_PROGRESS.set(lambda progress: self.emit("progress", self.path, task.host.name, **progress))
            try:
                return call_with_changes(sub, lambda: self.placement.call_task(sub, bound.function, arguments))
            finally:
                ON_PROGRESS.reset(outer)

        started, clock = time.time(), time.perf_counter()
        result, error = _call(task, call, bound)
        self.progress[task.host.name].connect_reason = error.reason if isinstance(error, ConnectError) else None
        changes = _list_changes(calls[0]) if calls else ()
        notes = tuple(change_log_of(calls[0]).notes) if calls else ()
        report = replace(task_report(bound.name, result, error, changes), notes=notes)
        function, duration = function_name(bound.function), time.perf_counter() - clock
        return replace(report, function=function, started=started, duration=duration), can_retry(error, changes)

    def _change_listener(self, host: str, bound: BoundTask) -> Callable[[Change], None]:
        return lambda change: self.emit("change", self.path, host, task=bound.name, description=change.description)


def _call(task: Task, call: Callable[..., object], bound: BoundTask) -> tuple[NornirResult | None, BaseException | None]:
    try:
        return task.run(call, name=bound.name, **bound.parameters)[0], None
    except NornirSubTaskError as failure:
        cause = _first_failure(failure.result)
        return cause, cause.exception
    except BaseException as error:  # noqa: BLE001  the host boundary: any exception of a task is a failure of its host
        return None, error


def call_with_changes(task: Task, call: Callable[[], object]) -> NornirResult:
    """Call the function of a task. Nornir's results then have all changes, even if it returns a plain value or raises."""
    try:
        value = call()
        if isinstance(value, (ChainData, Stage)):
            raise UsageError(f"{task.name} returned '{value.name}' without running it. {_ONLY_CHAINS_INCLUDE}")  # noqa: TRY301
    except BaseException:  # Nornir makes the result of the error, without changes
        if change_log_of(task).changes:
            before = Result(task.host, None)
            before.name = "changes before the error"
            count_changes(task, before)
            task.results.append(before)
        raise
    result = value if isinstance(value, NornirResult) else NornirResult(task.host, value)
    count_changes(task, result)
    return result


def count_changes(task: Task, result: NornirResult) -> None:
    """Add the changes of the log to a result. If subtasks have diffs, they are not shown twice."""
    changes = change_log_of(task).changes
    if not changes:
        return
    result.changed = True
    if not any(subtask.diff for subtask in list_results(task.results)):
        result.diff = result.diff or join_diffs(changes)


def list_results(results: Iterable[Any]) -> Iterator[NornirResult]:
    """List results with those of all their subtasks. Nornir nests the results of a subtask that has subtasks."""
    for result in results:
        if isinstance(result, list):
            yield from list_results(result)
        else:
            yield result


def _first_failure(results: Iterable[Any]) -> NornirResult:
    """Find why a task failed. As in Nornir, a failed subtask counts even if the task has caught its error."""
    candidates = list(list_results(results))
    failure = next((result for result in candidates if result.failed), candidates[0])
    if isinstance(failure.exception, NornirSubTaskError):
        return _first_failure(failure.exception.result)
    return failure


def innermost_error(error: BaseException | None) -> BaseException | None:
    """Return the error of the subtask that caused an error, or the error itself."""
    return _first_failure(error.result).exception if isinstance(error, NornirSubTaskError) else error


def mark_as_unknown(task: Task, cause: DryRunUnknownError) -> None:
    """Correct the subtasks that needed the outcome of a pending change. They have not failed."""
    subtasks = [result for result in list_results(task.results) if innermost_error(result.exception) is cause]
    for subtask in subtasks:
        subtask.failed = False
        subtask.exception = None
        subtask.result = f"unknown: {cause}"
        subtask.severity_level = task.severity_level


def _list_changes(task: Task) -> tuple[Change, ...]:
    """List the changes that passed the gate, and those that subtasks of Nornir's plugins report."""
    changes = list(change_log_of(task).changes)
    for result in list_results(task.results[1:]):
        is_logged = isinstance(result, Result) and bool(changes)
        is_preview = getattr(result, "is_preview", False)  # see `execution.subtasks`
        if result.changed and not is_logged and not is_preview:
            changes.append(Change(str(result.name), str(result.diff or "")))
    return tuple(changes)


def task_report(name: str, result: NornirResult | None, error: BaseException | None, changes: tuple[Change, ...]) -> TaskReport:
    """Create the report of a call of a task from its result or error, and from its changes."""
    descriptions = tuple(change.description for change in changes)
    changed = bool(changes) or bool(result is not None and error is None and result.changed)
    diff = join_diffs(changes)
    lengths = tuple(len(change.diff.rstrip("\n").split("\n")) if change.diff else 0 for change in changes)
    if error is not None:
        status = status_of(error, changes)
        text = format_error(error)
        known = isinstance(error, DryRunUnknownError)
        return TaskReport(
            name,
            status,
            changed,
            diff,
            error="" if known else text,
            reason=text if known else "",
            changes=descriptions,
            remedy=remedy_of(error),
            is_unexpected=is_unexpected(error),
            diff_lengths=lengths,
            ends_early=known,
            failed_changes=tuple(change.description for change in changes if change.has_failed and not change.is_undone),
            undone_changes=tuple(change.description for change in changes if change.is_undone),
            is_usage_error=type(error) is UsageError,  # its subclasses are about the inventory, secrets and code
        )
    skipped, unknown = getattr(result, "skipped", ""), getattr(result, "unknown", "")
    status = Status.CHANGED if changed else Status.SKIPPED if skipped else Status.UNKNOWN if unknown else Status.OK
    if result is not None and result.failed:
        status = Status.FAILED
    value = result.value if isinstance(result, Result) else getattr(result, "result", None)
    own_diff = diff or str(getattr(result, "diff", "") or "")
    report = TaskReport(
        name, status, changed, own_diff, value, reason=skipped or unknown, changes=descriptions, diff_lengths=lengths
    )
    return replace(report, error=str(value), is_unexpected=True) if status is Status.FAILED else report


def is_unexpected(error: BaseException) -> bool:
    """Return whether an error is a bug, or comes from code that knows nothing about dry runs."""
    return isinstance(error, UnwatchedError) or not isinstance(error, NornirStackError)


def status_of(error: BaseException, changes: tuple[Change, ...]) -> Status:
    """Return the status for an exception."""
    if isinstance(error, DryRunUnknownError):
        return Status.CHANGED if changes else Status.UNKNOWN
    if isinstance(error, ConnectError) and error.reason is ConnectReason.NO_KEY:
        return Status.FAILED  # the host is up, and this machine has to be corrected
    for kind, status in (
        (ConnectError, Status.UNREACHABLE),
        (TimedOutError, Status.TIMED_OUT),
        (CancelledError, Status.CANCELLED),
    ):
        if isinstance(error, kind):
            return status
    return Status.FAILED


def format_error(error: BaseException) -> str:
    """Format an exception for people. Errors that are not ours get their type and the place in the code."""
    if isinstance(error, NornirStackError):
        return str(error)
    frames = traceback.extract_tb(error.__traceback__)
    own = [frame for frame in frames if not _is_library(frame.filename)]
    places = dict.fromkeys(f"{frame.filename}:{frame.lineno}" for frame in (*frames[-1:], *own[-1:]))
    where = f" ({', called from '.join(places)})" if places else ""
    return redact(f"{type(error).__name__}: {error}{where}")


def _is_library(filename: str) -> bool:
    """Return whether a file belongs to Python, to an installed package or to this library, and so is not the user's code."""
    folders = (Path(__file__).parents[1], sysconfig.get_path("stdlib"))
    return "-packages/" in filename or any(Path(filename).is_relative_to(folder) for folder in folders)


def remedy_of(error: BaseException) -> str:
    """Return the chain that solves an error, or an empty text."""
    return error.run if isinstance(error, RefusedError) else ""


def downgrade_dry_run_failures(report: HostReport, *, pending: bool, has_own: bool = False) -> HostReport:
    """Report the library's own errors after a pending change as unknown: a dry run cannot know whether the change prevents them.

    Args:
        report: The report of a host.
        pending: Earlier stages would change some host.
        has_own: They would change this host. Then they reached it, and may install the server that does not answer now.
    """
    tasks = []
    for task in report.tasks:
        may_be_solved = (task.status is Status.FAILED and pending) or (task.status is Status.UNREACHABLE and has_own)
        if may_be_solved and not task.is_unexpected:
            task = replace(task, status=Status.UNKNOWN, error="", reason=f"With the current state of the host: {task.error}")  # noqa: PLW2901
        has_own = has_own or task.changed
        pending = pending or has_own
        tasks.append(task)
    return replace(report, tasks=tuple(tasks), status=worst_status([task.status for task in tasks]) if tasks else report.status)
