"""A task as a step of another task, by `Node.run_task` on this machine."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir.core.task import Task

from nornir_stack.chains.chain import Chain
from nornir_stack.execution.chain_parts import Stage
from nornir_stack.node import Node
from nornir_stack.results.status import Status
from nornir_stack.results.task_result import Result
from nornir_stack.selection.selectors import all_hosts

if TYPE_CHECKING:
    from nornir.core import Nornir


def said(task: Task, *, word: str) -> Result[str]:
    node = Node(task)
    return node.result(node.read("printf", "%s", word).text)


def after_a_change(task: Task) -> Result[str | None]:
    node = Node(task)
    node.change("true")
    return node.result(node.run_task(said, word="x"))


def before_a_change(task: Task) -> Result[str | None]:
    node = Node(task)
    word = node.run_task(said, word="x")
    node.change("true")
    return node.result(word)


def test_a_step_gives_its_value(nr: Nornir) -> None:
    """`run_task` returns the value in a real run, and in a dry run before the first change."""
    for task, dry_run in ((after_a_change, False), (before_a_change, False), (before_a_change, True)):
        report = Chain("c", Stage("s", [task], all_hosts)).run(nr, dry_run=dry_run)
        assert report.value(task, "one") == "x"


def test_a_step_that_cannot_look_is_written_down_whole(nr: Nornir) -> None:
    """After a pending change, a dry run lists the step as "if needed", and the outer task continues."""
    report = Chain("c", Stage("s", [after_a_change], all_hosts)).run(nr, dry_run=True)
    told = report.stage("s").host("one").tasks[0]
    assert told.status is Status.CHANGED
    assert told.changes == ("true", "said(word=x), if needed")
