"""The Nornir runner `stack`, with which `nr.run` keeps the promises of a chain."""

from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from nornir.core import Nornir
from nornir.core.exceptions import NornirSubTaskError
from nornir.core.inventory import Host
from nornir.core.task import AggregatedResult, Task
from nornir.core.task import Result as NornirResult
from nornir.plugins.runners import ThreadedRunner

from nornir_stack.arguments import check_texts
from nornir_stack.changes.deadlines import Deadline, deadline_of
from nornir_stack.changes.log import Change
from nornir_stack.changes.run_state import RunState
from nornir_stack.changes.turns import Turns
from nornir_stack.errors import CancelledError, DryRunUnknownError
from nornir_stack.execution import locks
from nornir_stack.execution.chain_parts import require_task
from nornir_stack.execution.deadline_runner import DeadlineRunner
from nornir_stack.execution.host_runner import HostRunner
from nornir_stack.execution.host_tasks import call_with_changes, innermost_error, list_results, mark_as_unknown, task_report
from nornir_stack.execution.nested_runs import require_no_outer_run
from nornir_stack.execution.parallel_limit import MAX_WORKERS
from nornir_stack.execution.run_context import RunContext
from nornir_stack.execution.signals import SignalHandler, hide_traceback
from nornir_stack.execution.stage_checks import give_turns
from nornir_stack.execution.subtasks import accepts_dry_run
from nornir_stack.node.unfinished_writes import call_task
from nornir_stack.reports.report import Interrupted, Report
from nornir_stack.results.events import Emitter
from nornir_stack.results.report_data import HostReport, StageReport
from nornir_stack.results.status import Status
from nornir_stack.results.task_result import Result
from nornir_stack.selection.unfiltered import unfiltered


class StackRunner:
    """A Nornir runner with threads, in which a task behaves as in a chain. `nornir_stack.open` chooses it.

    Peers take turns, and the guards are asked. A host is locked at its first change. A dry run refuses connections that it cannot
    watch. Hosts with `skip` stay untouched. The first Ctrl-C lets running tasks end, and the second one aborts them.
    `nr.run(TASK, dry_run=True)` is a dry run, even if the task does not have this parameter.

    A task finds the whole inventory in `task.nornir`, even after `nr.filter`, because the settings of a host depend on the others.

    Args:
        num_workers: On how many hosts a task runs at the same time.
    """

    def __init__(self, num_workers: int = MAX_WORKERS) -> None:
        self.num_workers = num_workers

    def run(self, task: Task, hosts: list[Host]) -> AggregatedResult:
        """Run a task for `nr.run`.

        Raises:
            UsageError: The arguments do not fit the task, or another run called this one.
            Interrupted: The run was interrupted, and its tasks have ended. The exception has a report.
        """
        if is_closing(task):
            return ThreadedRunner(self.num_workers).run(task, hosts)
        require_no_outer_run()
        whole = unfiltered(task.nornir)
        arguments = dict(task.params)
        state = RunState(dry_run=task.global_dry_run or bool(arguments.get("dry_run")))
        if not accepts_dry_run(task.task):
            arguments.pop("dry_run", None)
        require_task(task.task)
        check_texts(task.task, arguments)
        state.failed_hosts = set(whole.data.failed_hosts)
        context = RunContext(HostRunner(whole, state), Emitter(()), None, locks.lock_owner("nr.run", task.name))
        calls = _Calls(context, task.task, [host.name for host in hosts])
        state.turns = Turns(calls.give_turns)

        watched = task.copy()
        watched.task, watched.params, watched.global_dry_run = calls.call, arguments, state.dry_run
        watched.nornir = Nornir(whole.inventory, whole.config, state, whole.processors, self)
        start_deadline = partial(Deadline, aborted=state.aborted)
        runner = DeadlineRunner(self.num_workers, start_deadline, state.aborted, set(calls.hosts), state.turns)
        with SignalHandler(state, context.emit):
            try:
                results = runner.run(watched, hosts)
            finally:
                state.turns = None
                context.unlock()
        if state.stop.is_set():
            hide_traceback()
            raise Interrupted(_report_of(results, dry_run=state.dry_run))
        return results


def _report_of(results: AggregatedResult, *, dry_run: bool) -> Report:
    """Keep the results of an interrupted `nr.run` as a report with one stage."""
    hosts = []
    for name, host_results in results.items():
        first = host_results[0]
        changes = [Change(str(one.name), one.diff or "") for one in list_results(host_results) if one.changed]
        task = task_report(results.name, first, innermost_error(first.exception), tuple(changes))
        hosts.append(HostReport(name, task.status, tasks=(task,)))
    stage = StageReport(results.name, "stage", Status.CANCELLED, tuple(hosts))
    return Report("nr.run", "", dry_run=dry_run, stages=(stage,), interrupted=True)


def is_closing(task: Task) -> bool:
    """Return whether a task is that of `nr.close_connections`. Nornir has no other hook for it."""
    return task.name == "close_connections_task"


@dataclass
class _Calls:
    """The calls of one task function on the hosts of one `nr.run`."""

    context: RunContext
    function: Callable[..., Any]
    hosts: list[str]
    succeeded: set[str] = field(default_factory=set)

    def call(self, task: Task, /, **arguments: Any) -> NornirResult:
        """Call the function on one host. The result has all changes, even if the function returns a plain value or raises."""
        if why := self.context.skip_reason(task.host.name):
            return Result(task.host, None, skipped=why.removeprefix("skipped: "))
        if self.context.state.stop.is_set():
            raise CancelledError("The run was interrupted before this task.")
        deadline_of(task).lock = partial(self._lock, task.host)
        result = call_with_changes(task, partial(self._result_of, task, arguments))
        if not (result.failed or task.results.failed):
            self.succeeded.add(task.host.name)
        return result

    def _result_of(self, task: Task, arguments: dict[str, Any]) -> object:
        try:
            return call_task(task, self.function, arguments)
        except (DryRunUnknownError, NornirSubTaskError) as error:
            cause = innermost_error(error)
            if not isinstance(cause, DryRunUnknownError):
                raise
            mark_as_unknown(task, cause)
            return Result(task.host, None, unknown=str(cause))

    def _lock(self, host: Host) -> None:
        """Lock a host before a change. Tasks that only read, and those of plugins, may have no shell to take a lock with."""
        self.context.lock_at_once([host.name])

    def give_turns(self, turns: Turns) -> None:
        succeeded = self.succeeded - turns.failed
        failed = [name for name in self.hosts if name in turns.admitted and name not in succeeded]
        give_turns(self.context, turns, "", self.hosts, failed=failed, is_stopping=self.context.state.stop.is_set())
