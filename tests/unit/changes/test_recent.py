"""`ChangeGate.recent`: when a step gets the answer of an earlier one."""

from __future__ import annotations

import itertools
import math
from typing import TYPE_CHECKING

import pytest
from nornir.core.task import Task

from nornir_stack import Chain, Node, Result, Stage, all_hosts, hosts, survey
from nornir_stack.execution.chain_parts import Plan
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    from nornir.core import Nornir


class Reader:
    """Tasks whose answer is the number of reads so far."""

    def __init__(self) -> None:
        self._count = itertools.count(1)
        self.answers: list[int] = []

    def _read(self, task: Task, max_age: float) -> Result[None]:
        node = Node(task)
        self.answers.append(node.gate.recent("count", lambda: next(self._count), max_age=max_age))
        return node.result()

    def recent(self, task: Task) -> Result[None]:
        return self._read(task, math.inf)

    def fresh(self, task: Task) -> Result[None]:
        return self._read(task, 0)

    def even(self, task: Task) -> Result[None]:
        node = Node(task)
        self.answers.append(node.gate.recent("count", lambda: next(self._count), is_usable=lambda count: count % 2 == 0))
        return node.result()

    def change(self, task: Task) -> Result[None]:
        Node(task).change("true")
        return Node(task).result()

    def failure(self, task: Task) -> Result[None]:
        with pytest.raises(ZeroDivisionError):
            Node(task).gate.change("divide", lambda: 1 // 0)
        return Node(task).result()

    def chain(self, steps: str) -> Chain:
        """Return a stage for each word. The word `plan` is a plan that reads."""
        parts = [
            Plan(str(number), self.recent, lambda _: Chain("nothing"), all_hosts)
            if step == "plan"
            else Stage(str(number), [getattr(self, step)], all_hosts)
            for number, step in enumerate(steps.split())
        ]
        return Chain("trial", *parts)


@pytest.mark.parametrize(
    ("steps", "dry_run", "answers"),
    [
        ("plan recent plan", False, [1, 1, 1]),
        ("recent fresh recent", False, [1, 2, 2]),
        ("even even even", False, [1, 2, 2]),
        ("recent change recent plan", False, [1, 2, 2]),
        ("recent failure recent", False, [1, 2]),
        ("recent change recent recent", True, [1, 2, 2]),
        ("recent plan", True, [1, 2]),
    ],
)
def test_an_answer_lasts_until_a_change(nr: Nornir, steps: str, answers: list[int], *, dry_run: bool) -> None:
    """Also a change that failed ends it. In a dry run, a plan does not get what a stage has read."""
    reader = Reader()
    assert reader.chain(steps).run(nr, dry_run=dry_run).ok
    assert reader.answers == answers


@pytest.mark.usefixtures("nr")  # for its state folder
def test_a_change_of_another_host() -> None:
    """It ends the answer too, since the hosts of a cluster depend on each other."""
    reader, pair = Reader(), fleet({"db": ["one", "two"]}, {name: {"connection": "netmiko"} for name in ("one", "two")})
    steps = ((reader.recent, "one"), (reader.recent, "two"), (reader.failure, "two"), (reader.recent, "one"))
    Chain("trial", *(Stage(str(number), [task], hosts(name)) for number, (task, name) in enumerate(steps))).run(pair)
    assert reader.answers == [1, 2, 3]


def test_an_answer_ends_with_its_run(nr: Nornir) -> None:
    """The next run and each survey read again, although the connection stays open."""
    reader = Reader()
    for _ in range(2):
        reader.chain("recent").run(nr)
        survey(nr, reader.recent, all_hosts)
    assert reader.answers == [1, 2, 3, 4]
