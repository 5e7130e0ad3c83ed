"""Let the dry run of a user's task continue through the tasks of the library that it calls."""

from collections.abc import Callable, Mapping
from functools import wraps
from typing import Any, Concatenate, cast

from nornir.core.task import Task

from nornir_stack.arguments import parses_arguments
from nornir_stack.changes.dry_run_gate import ChangeGate
from nornir_stack.changes.log import change_log_of, join_diffs
from nornir_stack.errors import DryRunUnknownError
from nornir_stack.results.task_result import Result


def continues_dry_run[**P, R](function: Callable[Concatenate[Task, P], R]) -> Callable[Concatenate[Task, P], R]:
    """Make a task read the host as it is, even after changes that the dry run has left out.

    The plan then has the changes that the task finds. If it finds none, the earlier changes may still cause some, so the plan has
    the task with "if needed". The library's own tasks do not get this: they know which of their steps depend on each other.
    It includes `parses_arguments`.
    """

    @wraps(function)
    def step(task: Task, /, *positional: P.args, **named: P.kwargs) -> R:
        gate = ChangeGate(task)
        if not (gate.dry_run and change_log_of(task).users_task):
            return function(task, *positional, **named)
        with gate.planning():
            is_unsure = gate.pending is not None
        try:
            with gate.apart():
                result = function(task, *positional, **named)
        except DryRunUnknownError as error:
            plan_if_needed(gate, function, named)
            return cast("R", Result(task.host, None, changed=True, diff=join_diffs(gate.changes), unknown=str(error)))
        if is_unsure and not gate.changes:
            plan_if_needed(gate, function, named)
            cast("Result[Any]", result).changed = True
        return result

    return parses_arguments(step)


def plan_if_needed(gate: ChangeGate, function: Callable[..., object], arguments: Mapping[str, object]) -> None:
    """Add a whole task to the plan of a dry run, as one change."""
    words = ", ".join(f"{name}={value}" for name, value in arguments.items())
    gate.change(f"{function.__name__.lstrip('_')}({words}), if needed", lambda: None)
