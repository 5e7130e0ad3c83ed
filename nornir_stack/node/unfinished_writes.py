"""Keep `if node.write_file(...): restart` from losing its restart when the task fails between the two.

This machine has a mark for each file that a user's task has changed, until that task succeeds. If the same task finds the mark in a
later run, the write counts as a change again.
"""

import hashlib
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from nornir.core.task import Result, Task

from nornir_stack.changes.dry_run_gate import ChangeGate
from nornir_stack.changes.log import change_log_of
from nornir_stack.paths import state_folder


def call_task(task: Task, function: Callable[..., object], arguments: Mapping[str, Any]) -> object:
    """Call the function of a task. If it is the user's own and succeeds, remove the marks of its files."""
    log = change_log_of(task)
    log.users_task = _name_of_users_task(function)
    value = function(task, **arguments)
    has_failed = task.results.failed or (isinstance(value, Result) and value.failed)
    if log.marks and not (has_failed or ChangeGate(task).dry_run):
        for mark in log.marks:
            mark.unlink(missing_ok=True)
    return value


def counts_as_changed(task: Task, path: str, *, has_changed: bool) -> bool:
    """Note that a task has written a file. Return whether this run changed it, or an earlier one that did not finish."""
    log, gate = change_log_of(task), ChangeGate(task)
    if not log.users_task:
        return has_changed
    key = repr((task.host.name, task.host.hostname, log.users_task, path))
    mark = state_folder() / "unfinished" / hashlib.sha256(key.encode()).hexdigest()[:32]
    if not has_changed:
        if mark in log.marks or not mark.exists():
            return False
        what = f"repeat the steps after the change of {path}, which an earlier run did not finish"
        gate.change(what, lambda: None, idempotent=True, path=path)
    if not gate.dry_run:
        mark.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        mark.touch()
    log.marks.add(mark)
    return True


def _name_of_users_task(function: Callable[..., object]) -> str:
    """Return '' for a task of this library. Those compare the times on the host."""
    while isinstance(function, partial):
        function = function.func
    name = f"{function.__module__}:{getattr(function, '__qualname__', '')}"
    return "" if name.startswith("nornir_stack.") else name
