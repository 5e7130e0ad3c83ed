"""The gate of a task sends nothing in a dry run, in a survey, after an interruption, or after the deadline."""

from __future__ import annotations

import time
from threading import Event
from typing import TYPE_CHECKING
from unittest.mock import Mock

import pytest

from nornir_stack import Node
from nornir_stack.changes.deadlines import Deadline, set_deadline
from nornir_stack.changes.dry_run_gate import ChangeGate
from nornir_stack.errors import CancelledError, TimedOutError, UnwatchedError
from tests.unit.fleets import fleet
from tests.unit.scripted import Reply, reasons

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir.core.task import Task

    from nornir_stack import Result
    from tests.unit.scripted import Script

    Action = Callable[[ChangeGate, Mock], object]

ACTIONS: dict[str, Action] = {
    "check": lambda gate, _: gate.check("step"),
    "checked": lambda gate, send: gate.checked(send, "step"),
    "wait": lambda gate, _: gate.wait(0, "step"),
    "read": lambda gate, send: gate.read("step", send),
    "change": lambda gate, send: gate.change("step", send, connect=send),
}


def create_gate(deadline: Deadline, *, dry_run: bool = False) -> ChangeGate:
    task = Mock(parent_task=None, params={}, is_dry_run=lambda: dry_run)
    set_deadline(task, deadline)
    return ChangeGate(task)


@pytest.mark.parametrize("action", ACTIONS)
def test_nothing_starts_after_an_interruption_or_the_deadline(action: str) -> None:
    """A change does not even open its connection. A thread that the engine has abandoned counts as too late."""
    aborted, send = Event(), Mock()
    aborted.set()
    abandoned = Deadline()
    earlier = abandoned.with_timeout(None, None)
    abandoned.close()
    with pytest.raises(CancelledError):
        ACTIONS[action](create_gate(Deadline(aborted=aborted)), send)
    for deadline in (Deadline(deadline=time.monotonic() - 1), abandoned, earlier):
        with pytest.raises(TimedOutError):
            ACTIONS[action](create_gate(deadline), send)
    send.assert_not_called()


def test_a_change_is_not_sent_after_an_interruption_during_its_login() -> None:
    """A login can take long."""
    aborted, send = Event(), Mock()
    with pytest.raises(CancelledError):
        create_gate(Deadline(aborted=aborted)).change("step", send, connect=aborted.set)
    send.assert_not_called()


@pytest.mark.parametrize("action", ["read", "change"])
def test_a_step_that_ends_too_late_fails(action: str) -> None:
    """The task must not continue with its next step."""
    deadline = Deadline(deadline=time.monotonic() + 3600)
    with pytest.raises(TimedOutError, match="ended after the deadline"):
        getattr(create_gate(deadline), action)("step", lambda: deadline.postpone(-7200))


def test_a_survey_and_a_dry_run_send_no_change() -> None:
    """The dry run only logs the change."""
    send = Mock()
    with pytest.raises(UnwatchedError, match="read-only"):
        create_gate(Deadline(read_only=True)).change("step", send)
    gate = create_gate(Deadline(), dry_run=True)
    gate.change("step", send)
    assert [change.description for change in gate.changes] == ["step"]
    send.assert_not_called()


def test_a_wait_listens_for_an_interruption() -> None:
    """So Ctrl-C ends the wait immediately."""
    aborted = Mock(is_set=lambda: False)
    create_gate(Deadline(aborted=aborted)).wait(5, "step")
    aborted.wait.assert_called_once_with(5)


def test_a_task_ends_when_it_cannot_write_a_file(scripted: Script) -> None:
    """The service would otherwise restart with its old file."""

    def configure(task: Task) -> Result[None]:
        node = Node(task)
        node.write_file("/etc/app.conf", "new")
        node.change("systemctl", "restart", "app")
        return node.result()

    site = scripted(fleet({"web": ["web1"]}))
    site["web1"].answer("write /etc/app.conf", Reply(exit_code=1, err="no space left"))
    assert "no space left" in reasons(site.run(configure))
    assert site.changes == ["web1: write /etc/app.conf"]


def test_a_file_is_not_taken_for_a_directory(scripted: Script) -> None:
    """It would get the mode and the owner of the directory."""

    def create(task: Task) -> Result[bool]:
        node = Node(task)
        return node.result(node.make_directory("/etc/os-release", mode="0777"))

    assert "is not a directory" in scripted(fleet({"web": ["web1"]})).refusal(create)
