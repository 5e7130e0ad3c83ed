"""The report of a host whose thread does not return."""

import threading

from nornir.core.task import Task

from nornir_stack.changes.log import Change, ChangeLog
from nornir_stack.changes.run_state import RunState
from nornir_stack.errors import TimedOutError
from nornir_stack.execution.chain_parts import BoundTask
from nornir_stack.execution.host_tasks import HostProgress, HostTasks
from nornir_stack.results.events import Emitter
from nornir_stack.results.report_data import HostReport, TaskReport
from nornir_stack.results.status import Status
from nornir_stack.results.task_result import Result
from tests.unit.fleets import fleet


def slow() -> None:
    """Do nothing. No test calls this task."""


def test_changes_of_a_timed_out_host_are_reported() -> None:
    """An API call cannot be aborted. The report has the changes that the call made before the deadline."""
    ledger = ChangeLog([Change("correct the endpoint", "+http://x")])
    log = HostProgress("cloud1", current=BoundTask(slow), change_log=ledger)
    (told,) = log.report(TimedOutError("the deadline passed")).tasks
    assert (told.status, told.changed, told.diff) == (Status.TIMED_OUT, True, "+http://x")
    assert told.changes == ("correct the endpoint",)
    assert told.error == "the deadline passed"


def test_changes_of_earlier_attempts_are_reported() -> None:
    """The first attempt changes the host and fails. The second one times out. The report has the change."""
    first = TaskReport("slow", Status.FAILED, True, "+http://x", error="busy", changes=("correct the endpoint",))
    log = HostProgress("cloud1", current=BoundTask(slow), change_log=ChangeLog(), earlier_attempts=(first,))
    (told,) = log.report(TimedOutError("the deadline passed")).tasks
    assert (told.status, told.changed, told.diff) == (Status.TIMED_OUT, True, "+http://x")
    assert told.changes == ("correct the endpoint",)
    assert [attempt.error for attempt in told.attempts] == ["busy", "the deadline passed"]


def test_a_timeout_between_two_tasks() -> None:
    """The host times out, although its finished tasks succeeded."""
    told: list[HostReport] = []

    class Watched(list[TaskReport]):
        """A list of task reports. After each new report, the host times out."""

        def append(self, report: TaskReport) -> None:
            super().append(report)
            told.append(log.report(TimedOutError("the deadline passed")))

    log = HostProgress("db1", Watched())

    def first(task: Task) -> Result[None]:
        return Result(task.host, None)

    def second(task: Task) -> Result[None]:
        return Result(task.host, None)

    work = HostTasks("a", (BoundTask(first), BoundTask(second)), 0, RunState(), Emitter(()), {"db1": log}, stoppable=True)
    fleet({"db": ["db1"]}).run(task=work.run)
    assert [report.status for report in told] == [Status.TIMED_OUT] * 2
    assert log.report(TimedOutError("the deadline passed")).status is Status.OK  # all tasks have ended


def test_no_attempt_starts_after_an_interruption() -> None:
    """Ctrl-C ends the wait for the next attempt."""
    tries: list[str] = []
    state = RunState()

    def flaky(task: Task) -> Result[None]:
        tries.append(task.host.name)
        threading.Timer(0.2, state.stop.set).start()
        raise ValueError("not yet")

    log = HostProgress("db1")
    work = HostTasks("a", (BoundTask(flaky),), 3, state, Emitter(()), {"db1": log}, stoppable=True)
    fleet({"db": ["db1"]}).run(task=work.run)
    assert tries == ["db1"]
    assert log.report(None).status is Status.FAILED
