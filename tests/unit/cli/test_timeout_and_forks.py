"""How long a task runs, and on how many hosts at the same time."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
from nornir.core.task import Task

from nornir_stack.cli.main import main
from nornir_stack.node import Node
from nornir_stack.reports.report import Report
from nornir_stack.results.status import Status
from nornir_stack.results.task_result import Result

if TYPE_CHECKING:
    from pathlib import Path

HERE = "tests.unit.cli.test_timeout_and_forks"


def sleep(task: Task) -> Result[None]:
    """Sleep."""
    node = Node(task)
    node.read("sleep", "60")
    return node.result()


def test_a_task_ends_after_the_timeout(place: Path) -> None:
    """The command on the host ends, too."""
    assert main(["run", f"{HERE}:sleep", "--limit", "db1", "--timeout", "2"]) == 1
    report = Report.from_json(max((place / "state").rglob("report.json")).read_text())
    assert report.hosts == {"db1": Status.TIMED_OUT}
    assert "The command was ended." in report.stages[0].host("db1").error


def test_forks_limit_the_hosts_that_work_at_the_same_time(place: Path) -> None:
    """With one, no host begins before another has ended."""
    alone = f"mkdir {place}/running && sleep 0.1 && rmdir {place}/running"
    assert main(["exec", alone, "--forks", "1"]) == 0


@pytest.mark.parametrize(
    ("words", "said"),
    [(["--forks", "0"], "'0' is not a number of hosts"), (["--timeout", "soon"], "'soon' is not a number of seconds")],
)
def test_wrong_numbers(words: list[str], said: str, capsys: pytest.CaptureFixture[str]) -> None:
    """The error shows what to write."""
    with pytest.raises(SystemExit) as caught:
        main(["run", "system.facts", *words])
    assert (caught.value.code, said in capsys.readouterr().err) == (2, True)
