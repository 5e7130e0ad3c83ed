"""Run a task on hosts in threads, with deadlines."""

from __future__ import annotations

import logging
import queue
import threading
import time
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any

from nornir.core import Nornir
from nornir.core.processor import Processors
from nornir.core.task import AggregatedResult, MultiResult
from nornir.core.task import Result as NornirResult
from nornir.plugins.runners import SerialRunner

from nornir_stack.chain import to_bound_task
from nornir_stack.changes import SLOT, Deadline, RunState, Slot, set_deadline
from nornir_stack.connections import interrupt_command, watch_connections
from nornir_stack.errors import CancelledError, Interrupted, TimedOutError, UsageError
from nornir_stack.execution.events import Emitter
from nornir_stack.execution.host_tasks import HostProgress, HostTasks
from nornir_stack.execution.nesting import IS_IN_RUN, NESTED_RUN
from nornir_stack.execution.placement import placement_of
from nornir_stack.execution.signals import hide_traceback
from nornir_stack.execution.slots import Slots
from nornir_stack.execution.subtasks import DrySubtasks
from nornir_stack.results import HostReport, Report, Result, StageReport, Status, Survey
from nornir_stack.selection import require_selector
from nornir_stack.unfiltered import filter_of, unfiltered
from nornir_stack.watching import FORBIDS_CHANGES

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable

    from nornir.core.inventory import Host
    from nornir.core.task import Task

    from nornir_stack.chain import BoundTask
    from nornir_stack.execution.turns import Turns
    from nornir_stack.selection import Selector


MAX_WORKERS = 50  # unless Nornir's configuration has `num_workers`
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


_POLL_INTERVAL = 0.2  # seconds until a deadline or an interruption is noticed. Results wake the waiting thread immediately
_GRACE_PERIOD = 5.0  # seconds for the thread of a host to end after its commands were stopped


@dataclass
class _RunningHost:
    host: Host
    deadline: Deadline
    is_paused: bool = False
    interrupted_at: float | None = None


class DeadlineRunner:
    """A Nornir runner with deadlines. Every host gets a result, whatever its thread does.

    After the deadline of a host, or when the run is aborted, the running command of the host is stopped. A thread that still does
    not end is abandoned, and its deadline object is closed.

    Args:
        workers: The maximum number of hosts that work at the same time.
        start_deadline: Creates the deadline of a host when its turn comes.
        aborted: Set when the run is aborted.
        only: The hosts to run on.
        turns: The hosts that wait for their turn.
    """

    def __init__(
        self,
        workers: int,
        start_deadline: Callable[[], Deadline],
        aborted: threading.Event,
        only: Collection[str],
        turns: Turns | None = None,
    ) -> None:
        self._workers = workers
        self._start_deadline = start_deadline
        self._aborted = aborted
        self._only = only
        self._turns = turns
        self._has_run = False

    def run(self, task: Task, hosts: list[Host]) -> AggregatedResult:
        """Run a task, as Nornir's interface of runners demands.

        Hosts outside of `only` are left out here, not by a filtered inventory. So a task can still read the whole inventory.
        """
        if self._has_run:  # a task has called `task.nornir.run`
            raise UsageError(NESTED_RUN)
        self._has_run = True
        for host in task.nornir.inventory.hosts.values():
            watch_connections(host)
        wanted = [host for host in hosts if host.name in self._only]
        pool = _WorkerPool(self._workers, self._start_deadline, self._aborted, task, wanted)
        pool.turns = self._turns
        return pool.run()


class _WorkerPool:
    def __init__(
        self, workers: int, start_deadline: Callable[[], Deadline], aborted: threading.Event, task: Task, hosts: list[Host]
    ) -> None:
        self._start_deadline = start_deadline
        self._aborted = aborted
        self._task = task
        self._hosts = hosts
        self._todo: queue.SimpleQueue[Host] = queue.SimpleQueue()
        self._done: queue.SimpleQueue[tuple[Host, MultiResult]] = queue.SimpleQueue()
        self._running: dict[str, _RunningHost] = {}
        self._results: dict[str, MultiResult] = {}
        self._slots = Slots(self._start_worker)
        self._threads: list[threading.Thread] = []
        for host in hosts:
            self._todo.put(host)
        self._wanted = min(workers, len(hosts))
        self._is_stopped = False
        self.turns: Turns | None = None

    def run(self) -> AggregatedResult:
        """Run the task on all hosts. After an exception in this thread (Ctrl-C in a survey), stop the other threads."""
        try:
            return self._run()
        except BaseException:  # also on Ctrl-C: otherwise the threads continue
            self._stop()
            raise

    def _stop(self) -> None:
        self._is_stopped = True
        for running in self._running.copy().values():
            running.deadline.close()
            with suppress(Exception):  # the command ends by itself
                interrupt_command(running.host)

    def _run(self) -> AggregatedResult:
        for _ in range(self._wanted):
            self._start_worker()
        while len(self._results) < len(self._hosts):
            working = any(thread.is_alive() for thread in reversed(self._threads))
            self._collect_results(_POLL_INTERVAL if working else 0.0)
            if not working:
                self._fail_remaining(
                    "No thread could start, or the thread ended early. Check the process limits of this machine."
                )
            self._enforce_deadlines()
            self._give_turns()
        results = AggregatedResult(self._task.name)
        for host in self._hosts:
            results[host.name] = self._results[host.name]
        return results

    def _give_turns(self) -> None:
        """Give the next turns if hosts wait for them, and no other host is running."""
        if not self.turns:
            return
        waiting = [host for host in tuple(self.turns.waiting) if host not in self._results]
        idle = len(waiting) + len(self._results) + self._todo.qsize() + len(self._slots.waiting)
        if waiting and idle == len(self._hosts):
            self.turns.give(self.turns)

    def _start_worker(self) -> bool:
        thread = threading.Thread(target=self._work, name=f"nornir-stack {self._task.name}", daemon=True)
        try:
            thread.start()
        except RuntimeError:  # the limit of threads is reached. Fewer threads do the same work
            return False
        self._threads.append(thread)
        return True

    def _work(self) -> None:
        while not self._is_stopped and self._slots.keep(has_work=not self._todo.empty()):
            try:
                host = self._todo.get_nowait()
            except queue.Empty:
                continue
            try:
                result = self._run_host(host)
            except BaseException as error:  # noqa: BLE001  the host boundary: the thread must go on to the next host
                result = _failed_result(self._task.name, host, error)
            self._done.put((host, result))
            if self._slots.is_abandoned(host.name):
                return  # another thread has replaced this one

    def _run_host(self, host: Host) -> MultiResult:
        copy = self._task.copy()
        copy.processors = Processors([DrySubtasks(), *copy.processors])
        running = _RunningHost(host, self._start_deadline())
        set_deadline(copy, running.deadline)
        IS_IN_RUN.set(True)
        FORBIDS_CHANGES.set(copy.is_dry_run() or running.deadline.read_only)
        self._running[host.name] = running
        if self._is_stopped:
            running.deadline.close()
        SLOT.set(Slot(partial(self._leave_slot, host.name), partial(self._take_slot, running)))
        try:
            return copy.start(host)
        except BaseException as error:  # noqa: BLE001  from `sys.exit` or a processor. The results so far have the changes
            return _failed_result(copy.name, host, error, copy.results)
        finally:
            self._take_slot(running)  # if the task has opened a connection with Nornir's own method

    def _leave_slot(self, name: str) -> None:
        if not self._todo.empty() and not (self.turns and name in self.turns.admitted):
            self._slots.leave(name)

    def _take_slot(self, running: _RunningHost) -> None:
        """Wait until a host that has left its slot has one again. This time does not count for its deadline."""
        running.is_paused = True
        if given := self._slots.ask(running.host.name):
            started = time.monotonic()
            while not (given.wait(_POLL_INTERVAL) or self._is_stopped or self._aborted.is_set()):
                pass
            running.deadline.postpone(time.monotonic() - started)
        running.is_paused = False

    def _collect_results(self, wait: float) -> None:
        """Collect all available results. Wait only for the first."""
        try:
            while True:
                host, result = self._done.get(timeout=wait) if wait else self._done.get_nowait()
                self._results.setdefault(host.name, result)
                self._running.pop(host.name, None)
                wait = 0.0
        except queue.Empty:
            pass

    def _fail_remaining(self, why: str) -> None:
        for host in self._hosts:
            self._results.setdefault(host.name, _failed_result(self._task.name, host, RuntimeError(why)))

    def _enforce_deadlines(self) -> None:
        now = time.monotonic()
        for running in self._running.copy().values():
            host = running.host
            if running.is_paused or host.name in self._results:
                continue
            late = running.deadline.deadline is not None and now > running.deadline.deadline
            if running.interrupted_at is None and (late or self._aborted.is_set()):
                running.interrupted_at = now
                with suppress(Exception):  # then the thread is abandoned
                    interrupt_command(host)
            elif running.interrupted_at is not None and now > running.interrupted_at + _GRACE_PERIOD:
                running.deadline.close()
                error: Exception = CancelledError("The task did not end when the run was aborted.")
                if late:
                    error = TimedOutError("The task did not end by its deadline.")
                if self._slots.abandon(host.name, has_work=not self._todo.empty()):
                    self._results[host.name] = _failed_result(self._task.name, host, error)
                    self._running.pop(host.name, None)


def _failed_result(name: str, host: Host, error: BaseException, earlier: Iterable[NornirResult] = ()) -> MultiResult:
    failure = NornirResult(host, result=str(error), failed=True, exception=error, severity_level=logging.ERROR, name=name)
    results = MultiResult(name)
    results.extend([failure, *earlier])
    return results
