"""Remember where a user's own code has revealed a secret. Python cannot follow the value from there, so `user_texts` does."""

from collections.abc import Iterator
from types import FrameType
from weakref import WeakKeyDictionary

from nornir.core.task import Task

_OUTSIDE_OF_TASKS = ""
_by_host: dict[str, set[str]] = {}
_by_task: WeakKeyDictionary[Task, set[str]] = WeakKeyDictionary()


def note_reveal(value: str, caller: FrameType) -> None:
    """Note that code got the value of a secret. The library's own code marks its texts itself."""
    if is_library(caller):
        return
    for frame in frames_from(caller):
        # Under any runner, the task is the first argument of a function on the stack. It may not have a Node yet.
        task = frame.f_locals.get(frame.f_code.co_varnames[0]) if frame.f_code.co_argcount else None
        if isinstance(task, Task):
            _by_task.setdefault(task, set()).add(value)
            _by_host.setdefault(task.host.name, set()).add(value)
            return
    _by_host.setdefault(_OUTSIDE_OF_TASKS, set()).add(value)


def revealed_by(task: Task) -> set[str]:
    """Return the values that this call of a task has revealed, or a task above it."""
    above = revealed_by(task.parent_task) if task.parent_task else set()
    return above | _by_task.get(task, set())


def revealed_for(host: str) -> set[str]:
    """Return the values that any task of a host has revealed, or the script around the tasks."""
    return _by_host.get(host, set()) | _by_host.get(_OUTSIDE_OF_TASKS, set())


def is_library(frame: FrameType) -> bool:
    """Tell whether a frame runs code of this library."""
    return str(frame.f_globals.get("__name__")).startswith("nornir_stack.")


def frames_from(frame: FrameType | None) -> Iterator[FrameType]:
    """Yield a frame and its callers."""
    while frame is not None:
        yield frame
        frame = frame.f_back
