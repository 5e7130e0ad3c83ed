"""The changes that a task has made, or in a dry run would make."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from pathlib import Path
from weakref import WeakKeyDictionary

from nornir.core.task import Task

from nornir_stack.redaction.masking import redact_fields


@dataclass(frozen=True)
class Change:
    """A change that was made, or in a dry run would be.

    Attributes:
        idempotent: Making the change twice is the same as once.
        path: The file, if the change affects only one. Then a dry run knows the outcome. With a slash at its end, it is a
            folder with all that it contains.
        has_failed: It ended with an error, so it had no effect or only a part of it.
        is_undone: The host has its former state again.
    """

    description: str
    diff: str = ""
    idempotent: bool = False
    path: str = ""
    has_failed: bool = False
    is_undone: bool = False

    def __post_init__(self) -> None:
        redact_fields(self, "description", "diff")


def join_diffs(changes: Iterable[Change]) -> str:
    """Return the diffs of changes as one text."""
    return "\n".join(change.diff.rstrip("\n") for change in changes if change.diff)


@dataclass
class ChangeLog:
    """The changes of one call of a task on one host, and of its subtasks, in order.

    Attributes:
        notes: From `Node.explain`.
        is_planning: The task is within `ChangeGate.planning`.
        planned_changes: The changes that it has made there.
        first_pending: The index of the first change that reads wait for. See `ChangeGate.apart`.
        before_change: See `ChangeGate.before_first_change`.
        users_task: The module and the name of the task, unless it is one of this library.
        marks: Those of `unfinished_writes` that the task removes when it succeeds.
    """

    changes: list[Change] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    is_planning: bool = False
    planned_changes: set[Change] = field(default_factory=set)
    first_pending: int = 0
    before_change: list[Callable[[], None]] = field(default_factory=list)
    users_task: str = ""
    marks: set[Path] = field(default_factory=set)


# Nornir's Task has no room for our data.
_change_logs: WeakKeyDictionary[Task, ChangeLog] = WeakKeyDictionary()


def change_log_of(task: Task) -> ChangeLog:
    """Return the log of a call of a task. Its subtasks write to the same log, whether it calls them directly or by `task.run`."""
    while task not in _change_logs and task.parent_task is not None:
        task = task.parent_task
    return _change_logs.setdefault(task, ChangeLog())


def start_change_log(task: Task) -> ChangeLog:
    """Give a subtask a log apart from that of its parent."""
    return _change_logs.setdefault(task, ChangeLog())
