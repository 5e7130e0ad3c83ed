"""Tasks of users in today's Python: annotations are evaluated late, and `type` names a type."""

from typing import TYPE_CHECKING, Literal

import pytest

from nornir_stack import Chain, UsageError, bind, chain
from nornir_stack.cli.parameters import arguments, parameters
from nornir_stack.execution.runner import StackRunner
from nornir_stack.selection.selectors import all_hosts
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    from collections.abc import Sequence

    from nornir.core.task import Task

type Mode = Literal["soft", "hard"]
type Count = int | None


def restart(task: Task, *, units: Sequence[str] = (), mode: Mode = "soft", count: Count = 1):
    return task.host.name, units, mode, count


@chain(hosts=all_hosts)
def restart_all(run, *, units: Sequence[str] = (), mode: Mode = "soft", count: Count = 1):
    run.explain([f"{units} {mode} {count}"])


@pytest.mark.parametrize("function", [restart, restart_all])
def test_the_command_line_knows_the_types(function):
    assert [one.type for one in parameters(function)] == ["str,...", "soft|hard", "int"]
    assert arguments(function, ["units=a,b", "mode=hard", "count="]) == {"units": ("a", "b"), "mode": "hard", "count": None}


@pytest.mark.parametrize("create", [lambda **given: bind(restart, **given), restart_all])
def test_wrong_text_is_refused(create):
    with pytest.raises(UsageError, match="expected a list"):
        create(units="cron")
    with pytest.raises(UsageError, match="expected 'soft' or 'hard'"):
        create(mode="hart")


def test_the_task_runs():
    nr = fleet({"db": ["one"]}).with_runner(StackRunner())
    assert nr.run(restart, mode="hard")["one"].result == ("one", (), "hard", 1)
    assert isinstance(restart_all(mode="hard"), Chain)


def test_nr_run_refuses_a_generator():
    """Nornir would run its body after the engine has taken the result, so its changes would be missing."""

    def steps(task):
        yield task.host.name

    with pytest.raises(UsageError, match="steps: a task cannot have 'yield'"):
        fleet({"db": ["one"]}).with_runner(StackRunner()).run(steps)
