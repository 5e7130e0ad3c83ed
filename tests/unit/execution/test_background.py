"""A background stage runs while the chain continues on other hosts."""

from __future__ import annotations

import signal
import threading
from typing import TYPE_CHECKING, Any

import pytest
from nornir.core.task import Task

from nornir_stack.chains.chain import Chain
from nornir_stack.changes.dry_run_gate import ChangeGate
from nornir_stack.errors import RefusedError, UsageError
from nornir_stack.execution.chain_parts import Check, Plan, Stage, interrupts_host
from nornir_stack.node import Node
from nornir_stack.reports.report import Interrupted
from nornir_stack.results.status import Status
from nornir_stack.results.task_result import Result
from nornir_stack.selection.selectors import hosts
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir.core import Nornir

ONE, TWO = hosts("one"), hosts("two")
# A wrong engine goes on within this time. A right one passes after any time.
CHANCE = 0.2


@pytest.fixture
def nr(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Nornir:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    return fleet({"web": ["one", "two"]})


def doing(action: Callable[[Task], object] = lambda _: None) -> Callable[..., Result[None]]:
    def body(task: Task) -> Result[None]:
        action(task)
        return Result(task.host, None)

    return body


def refuse(_: Task) -> bool:
    raise RefusedError("no")


def take_turn(task: Task) -> Task:
    Node(task).wait_for_turn()
    return task


def test_stages_on_other_hosts_run_at_the_same_time(nr: Nornir) -> None:
    """The report has the stages in the order of the chain."""
    ended = threading.Event()
    early = Stage("early", [doing(lambda task: ended.wait(20) or refuse(task))], ONE, background=True)
    report = Chain("c", early, Stage("a", [doing()], TWO), Stage("b", [doing(lambda _: ended.set())], TWO)).run(nr)
    assert [(stage.name, stage.status) for stage in report.stages] == [("early", Status.OK), ("a", Status.OK), ("b", Status.OK)]


@pytest.mark.parametrize(
    "later",
    [
        lambda task: Stage("later", [task], ONE),
        lambda task: Chain("later", Stage("inner", [task], ONE)),
        lambda task: Plan("later", task, lambda _: Chain("nothing"), ONE),
        lambda task: Stage("later", [], TWO, before=Check(task, lambda _: [], ONE)),
        lambda task: Stage("later", [interrupts_host(task)], TWO),
        lambda task: Stage("later", [doing(lambda inner: task(take_turn(inner)))], TWO),
    ],
    ids=["stage", "inner stage", "plan", "check", "interruption", "turn"],
)
def test_parts_that_wait_for_a_background_stage(nr: Nornir, later: Callable[..., Any]) -> None:
    """A part waits if it uses the same host, or if it interrupts any host."""
    began, seen = threading.Event(), []
    early = Stage("early", [doing(lambda _: seen.append(began.wait(CHANCE)))], ONE, background=True)
    assert Chain("c", early, later(doing(lambda _: began.set()))).run(nr).ok
    assert (seen, began.is_set()) == ([False], True)


def test_a_failure_ends_the_chain_where_it_waits(nr: Nornir) -> None:
    """Independent stages have run. The end of the inner chain waits, so nothing after it runs."""
    inner = Chain("inner", Stage("early", [doing(refuse)], ONE, background=True), Stage("other", [doing()], TWO))
    report = Chain("c", inner, Stage("last", [doing()], TWO)).run(nr)
    assert [stage.status for stage in report.stages] == [Status.FAILED, Status.OK, Status.NOT_REACHED]


def test_a_background_stage_stops_no_service(nr: Nornir) -> None:
    """Otherwise two members could be down, one for each stage."""
    report = Chain("c", Stage("early", [doing(take_turn)], ONE, background=True)).run(nr)
    assert "a background stage must not do this" in report.stage("early").host("one").tasks[0].error
    with pytest.raises(UsageError, match="a background stage cannot have"):
        Stage("early", [interrupts_host(doing())], ONE, background=True)


def test_a_dry_run_keeps_the_order_and_changes_nothing(nr: Nornir) -> None:
    """The change of the background stage is only reported."""
    lines: list[str] = []
    change = doing(lambda task: ChangeGate(task).change("install", lambda: lines.append("sent")))
    report = Chain("c", Stage("early", [change], ONE, background=True), Stage("a", [doing()], TWO)).run(nr, dry_run=True)
    assert (lines, report.stage("early").status) == ([], Status.CHANGED)
    assert report.stage("a").started >= report.stage("early").started + report.stage("early").duration - 0.01


@pytest.mark.parametrize(("signals", "status"), [(1, Status.OK), (2, Status.CANCELLED)])
def test_ctrl_c_reaches_a_background_stage(nr: Nornir, signals: int, status: Status) -> None:
    """After the first Ctrl-C its running task ends well, and no other one begins. The second Ctrl-C aborts the task."""

    def interrupt(task: Task) -> None:
        state: Any = task.nornir.data
        for event in (state.stop, state.aborted)[:signals]:
            signal.raise_signal(signal.SIGINT)  # the kernel may give a signal to any thread
            assert event.wait(20)
        ChangeGate(task).check("the next command")

    early = Stage("early", [doing(interrupt), doing(refuse)], ONE, background=True)
    with pytest.raises(Interrupted) as caught:
        Chain("c", early, Stage("later", [doing()], ONE)).run(nr)
    tasks = caught.value.report.stage("early").host("one").tasks
    assert (tasks[0].status, tasks[-1].status) == (status, Status.CANCELLED)
    assert caught.value.report.stage("later").status is Status.NOT_REACHED
