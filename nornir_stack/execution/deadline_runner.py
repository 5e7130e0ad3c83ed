"""Run a task on hosts in threads, with deadlines."""

import logging
import queue
import threading
import time
from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

from nornir.core.inventory import Host
from nornir.core.processor import Processors
from nornir.core.task import AggregatedResult, MultiResult, Task
from nornir.core.task import Result as NornirResult

from nornir_stack.changes.deadlines import Deadline, set_deadline
from nornir_stack.changes.run_state import SLOT, Slot
from nornir_stack.changes.turns import Turns
from nornir_stack.changes.unwatched_connections import FORBIDS_CHANGES
from nornir_stack.connections import interrupt_command, watch_connections
from nornir_stack.errors import CancelledError, TimedOutError, UsageError
from nornir_stack.execution.nested_runs import IS_IN_RUN, NESTED_RUN
from nornir_stack.execution.parallel_limit import Slots
from nornir_stack.execution.subtasks import DrySubtasks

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
