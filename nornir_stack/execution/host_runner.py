"""Run a task or a read on the hosts of a run, or as a survey."""

import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any

from nornir.core import Nornir
from nornir.core.inventory import Host
from nornir.core.processor import Processors
from nornir.core.task import AggregatedResult, Task
from nornir.plugins.runners import SerialRunner

from nornir_stack.changes.deadlines import Deadline
from nornir_stack.changes.run_state import RunState
from nornir_stack.errors import CancelledError
from nornir_stack.execution.chain_parts import BoundTask, to_bound_task
from nornir_stack.execution.deadline_runner import DeadlineRunner
from nornir_stack.execution.host_tasks import HostProgress, HostTasks
from nornir_stack.execution.local_or_worker import placement_of
from nornir_stack.execution.parallel_limit import MAX_WORKERS
from nornir_stack.execution.signals import hide_traceback
from nornir_stack.reports.report import Interrupted, Report
from nornir_stack.reports.survey import Survey
from nornir_stack.results.events import Emitter
from nornir_stack.results.report_data import HostReport, StageReport
from nornir_stack.results.status import Status
from nornir_stack.results.task_result import Result
from nornir_stack.selection.selectors import Selector, require_selector
from nornir_stack.selection.unfiltered import filter_of, unfiltered

OBSERVE_TIMEOUT = 60.0
# A read that times out has met a busy host. The connection to a dead one fails sooner, at the login or by its keepalive.
_REACHED = (Status.FAILED, Status.TIMED_OUT)
_CLEANUP_TIMEOUT = 30.0


@dataclass(frozen=True)
class HostRunner:
    """Runs functions and tasks on hosts, with the state of one run."""

    nr: Nornir
    state: RunState

    def run(
        self,
        task: Callable[..., Any],
        hosts: Iterable[str],
        start_deadline: Callable[[], Deadline],
        processors: Processors | None = None,
    ) -> AggregatedResult:
        """Run a Nornir task on hosts, also on those that failed before. Every host gets a result."""
        wanted = set(hosts)
        self.state.reset_failed_hosts()
        is_serial = isinstance(self.nr._runner, SerialRunner)  # noqa: SLF001  `runner` raises if Nornir has none
        workers = 1 if is_serial else self.nr.config.runner.options.get("num_workers", MAX_WORKERS)
        runner = DeadlineRunner(workers, start_deadline, self.state.aborted, wanted, self.state.turns)
        return Nornir(self.nr.inventory, self.nr.config, self.state, processors, runner).run(task=task, raise_on_error=False)

    def map[T](self, hosts: Iterable[str], function: Callable[[Host], T]) -> dict[str, T]:
        """Call a function for all hosts in parallel. The result does not have hosts for which it raised.

        This also works for a while after the run was aborted, since locks are released then.
        """
        answers: dict[str, T] = {}

        def one(task: Task) -> None:
            answers[task.host.name] = function(task.host)

        wanted = list(hosts)
        if wanted and self.state.aborted.is_set():
            HostRunner(self.nr, RunState()).run(one, wanted, lambda: Deadline(deadline=time.monotonic() + _CLEANUP_TIMEOUT))
        elif wanted:
            self.run(one, wanted, Deadline)
        return {name: answers[name] for name in wanted if name in answers}

    def observe[T](
        self, observe: Callable[..., Result[T]] | BoundTask[T], selector: Selector
    ) -> tuple[Survey[T], tuple[HostReport, ...]]:
        """Run a read-only task on hosts, except on those that the inventory skips."""
        bound = to_bound_task(observe)
        names = selector.resolve(self.nr.inventory)
        skipped = {name: why for name in names if (why := self.skip_reason(name))}
        asked = [name for name in names if name not in skipped]
        logs = {name: HostProgress(name) for name in asked}
        reports = self._observe_hosts(bound, logs)
        reports |= {name: HostReport(name, Status.SKIPPED, f"skipped: {why}") for name, why in skipped.items()}
        values = {}
        missing = {}
        for name in names:
            if _has_answered(reports[name]):
                values[name] = reports[name].tasks[-1].value
            else:
                missing[name] = _why_no_answer(reports[name])
        connect_reasons = {name: log.connect_reason for name, log in logs.items() if log.connect_reason}
        failed = frozenset(name for name in missing if reports[name].status in _REACHED and name not in connect_reasons)
        answers = Survey(values, missing, names, frozenset(skipped), connect_reasons, failed)
        return answers, tuple(reports[name] for name in names)

    def _observe_hosts(self, bound: BoundTask, logs: dict[str, HostProgress]) -> dict[str, HostReport]:
        state = self.state.branch()  # also in a dry run, a survey reads the real state
        names = list(logs)
        work = HostTasks("survey", (bound,), 0, state, Emitter(()), logs, stoppable=False, placement=placement_of(self.nr))
        seconds = bound.timeout or OBSERVE_TIMEOUT
        if not names:
            return {}

        def start_deadline() -> Deadline:
            return Deadline(deadline=time.monotonic() + seconds, aborted=state.aborted, read_only=True)

        try:
            answers = HostRunner(self.nr, state).run(work.run, names, start_deadline)
        except KeyboardInterrupt:  # only in `survey`. A chain handles the signal
            stopped = CancelledError("The survey was interrupted before the host answered.")
            hosts = tuple(logs[name].report(stopped) for name in names)
            stage = StageReport("survey", "stage", Status.CANCELLED, hosts)
            hide_traceback()
            raise Interrupted(Report("survey", "", stages=(stage,), interrupted=True)) from None
        return {name: logs[name].report(answers[name][0].exception) for name in names}

    def skip_reason(self, name: str) -> str:
        """Get the reason for which the inventory skips a host, or an empty string."""
        return str(self.nr.inventory.hosts[name].get("skip") or "")


def _has_answered(report: HostReport) -> bool:
    if not report.tasks:
        return False
    status = report.tasks[-1].status
    return not status.is_failure and status is not Status.SKIPPED


def _why_no_answer(report: HostReport) -> str:
    of_task = report.tasks[-1].reason if report.tasks else ""
    return report.error or report.reason or of_task or "no answer"


def survey[T](nr: Nornir, observe: Callable[..., Result[T]] | BoundTask[T], selector: Selector) -> Survey[T]:
    """Run a read-only task on hosts and return the answers. For notebooks and scripts.

    A survey takes no lock and writes no history. Ctrl-C stops it on all hosts. With a filtered `nr`, it reads only its hosts.

    Raises:
        Interrupted: The survey was interrupted. The exception has a report with the answers until then.
    """
    require_selector("survey", selector)
    if only := filter_of(nr):
        selector &= only
    return HostRunner(unfiltered(nr), RunState()).observe(observe, selector)[0]
