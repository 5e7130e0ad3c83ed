"""The runner returns a result for every host, whatever happens to its threads."""

from __future__ import annotations

import queue
import threading
import time
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.changes.deadlines import Deadline
from nornir_stack.changes.run_state import RunState
from nornir_stack.errors import TimedOutError
from nornir_stack.execution.host_runner import HostRunner
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir.core.task import AggregatedResult, Task

HOSTS = ["db1", "db2", "db3"]


def run(body: Callable[[Task], None], door: Callable[[], Deadline] = Deadline) -> AggregatedResult:
    """Run a task on HOSTS. Raise AssertionError if the run does not end."""
    found: list[AggregatedResult] = []
    floor = HostRunner(fleet({"db": HOSTS}), RunState())
    thread = threading.Thread(target=lambda: found.append(floor.run(body, HOSTS, door)), daemon=True)
    thread.start()
    thread.join(20)
    assert found, "it does not end"
    return found[0]


def nothing(task: Task) -> None:
    """Do nothing."""


def test_an_error_before_the_task_fails_one_host(monkeypatch: pytest.MonkeyPatch) -> None:
    """The thread survives the error and runs the task on the next hosts."""
    monkeypatch.setattr("nornir_stack.execution.host_runner.MAX_WORKERS", 1)
    faults = iter([False, True, False])

    def door() -> Deadline:
        if next(faults):
            raise OSError("no door")
        return Deadline()

    found = run(nothing, door)
    assert [found[name].failed for name in HOSTS] == [False, True, False]
    assert isinstance(found["db2"][0].exception, OSError)


class Slow(queue.SimpleQueue[Any]):
    """A queue whose reader gets an item before `put` returns."""

    def put(self, item: Any, *_: Any) -> None:
        super().put(item)
        time.sleep(0.05 if isinstance(item, tuple) else 0)


def test_a_thread_continues_after_its_result_was_read(monkeypatch: pytest.MonkeyPatch) -> None:
    """Only a thread that timed out ends, because another thread replaces it."""
    monkeypatch.setattr("nornir_stack.execution.host_runner.MAX_WORKERS", 1)
    monkeypatch.setattr("nornir_stack.execution.deadline_runner.queue.SimpleQueue", Slow)
    assert not run(nothing).failed


@pytest.mark.parametrize("threads", [0, 1])
def test_too_few_threads(monkeypatch: pytest.MonkeyPatch, threads: int) -> None:
    """One thread is enough for all hosts. Without any thread, every host gets an error."""
    start, left = threading.Thread.start, [threads]

    def scarce(self: threading.Thread) -> None:
        if self.name.startswith("nornir-stack"):
            if not left[0]:
                raise RuntimeError("can't start new thread")
            left[0] -= 1
        start(self)

    monkeypatch.setattr("threading.Thread.start", scarce)
    found = run(nothing)
    assert [found[name].failed for name in HOSTS] == [not threads] * 3
    assert threads or "No thread could start" in str(found["db3"][0].exception)


def test_a_command_that_cannot_be_interrupted(monkeypatch: pytest.MonkeyPatch) -> None:
    """The host times out. The other hosts succeed."""

    def fault(_: object) -> None:
        raise OSError("the loop is gone")

    monkeypatch.setattr("nornir_stack.execution.deadline_runner.interrupt_command", fault)
    monkeypatch.setattr("nornir_stack.execution.deadline_runner._GRACE_PERIOD", 0.1)
    release = threading.Event()

    def hang(task: Task) -> None:
        if task.host.name == "db2":
            release.wait(30)

    found = run(hang, lambda: Deadline(deadline=time.monotonic() + 2))
    release.set()
    assert [found[name].failed for name in HOSTS] == [False, True, False]
    assert isinstance(found["db2"][0].exception, TimedOutError)
