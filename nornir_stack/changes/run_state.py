"""The state that all tasks of a run share."""

import math
from collections.abc import Callable, Hashable
from contextvars import ContextVar
from dataclasses import dataclass, field
from threading import Condition, Event
from typing import Any
from weakref import WeakKeyDictionary

from nornir.core.state import GlobalState
from nornir.core.task import Task

from nornir_stack.changes.deadlines import Deadline
from nornir_stack.changes.log import Change
from nornir_stack.changes.turns import Turns
from nornir_stack.remote_files.states import FileState


@dataclass(frozen=True)
class Slot:
    """The slot of a host among those that work at the same time. See `execution.parallel_limit`.

    Attributes:
        leave: Call this if the host does not answer a new connection. Another host then begins.
        take: Call this before the task continues. After `leave`, it waits for a slot.
    """

    leave: Callable[[], None] = lambda: None
    take: Callable[[], None] = lambda: None


# Of the host that the thread works on. After its first change a host keeps its slot: it may be silent because it reboots.
SLOT: ContextVar[Slot] = ContextVar("slot", default=Slot())  # noqa: B039  it is frozen


class SignalEvent(Event):
    """An event that a signal handler can set.

    `threading.Event` has a lock that is not reentrant. If the signal arrives while the same thread has that lock, in `wait` or
    `set`, the handler would wait for ever.
    """

    def __init__(self) -> None:
        super().__init__()
        self._cond = Condition()  # with an RLock


@dataclass
class Answers:
    """What `ChangeGate.recent` has read in a run, each with the time at which the read began. Times are monotonic."""

    values: dict[Hashable, tuple[Any, float]] = field(default_factory=dict)
    changed_at: float = -math.inf


class RunState(GlobalState):
    """The state of one run, in `nr.data`. It survives `filter`, `with_runner` and `task.run`, and each run has its own.

    Attributes:
        stop: Set by the first interruption: nothing new starts.
        aborted: Set by the second one: running commands are stopped.
        overlays: For a dry run: host to the files that it would have.
        planned: For a dry run: host to the other things that it would have, such as users.
        task_timeout: The time limit in seconds for each task on a host, or None.
        turns: The order in which the hosts of the current batch stop services. None if any order is safe.
        answers: What earlier steps have read. None outside of a chain.
        consent: Called with the host before each change of the run. It raises if the operator does not allow the change.
        check_locks: Called before each real change. It raises if the run has lost its locks.
    """

    __slots__ = ("aborted", "answers", "check_locks", "consent", "overlays", "planned", "run", "stop", "task_timeout", "turns")

    def __init__(self, *, dry_run: bool = False, run: str = "", task_timeout: float | None = None) -> None:
        super().__init__(dry_run=dry_run)
        self.run = run
        self.task_timeout = task_timeout
        self.stop = SignalEvent()
        self.aborted = SignalEvent()
        self.overlays: dict[str, dict[str, FileState | None]] = {}
        self.planned: dict[str, dict[str, Any]] = {}
        self.turns: Turns | None = None
        self.answers: Answers | None = None
        self.consent: Callable[[str, Change, Deadline], None] | None = None
        self.check_locks: Callable[[], None] = lambda: None

    def branch(self) -> RunState:
        """Return the state for a survey or a background stage of this run. It is not a dry run."""
        other = RunState(run=self.run, task_timeout=self.task_timeout)
        other.stop, other.aborted, other.answers = self.stop, self.aborted, self.answers
        other.consent, other.check_locks = self.consent, self.check_locks
        return other


# Nornir's Task has no room for our data.
_overlays: WeakKeyDictionary[Task, dict[str, FileState | None]] = WeakKeyDictionary()
_planned: WeakKeyDictionary[Task, dict[str, Any]] = WeakKeyDictionary()


def overlay_of(task: Task) -> dict[str, FileState | None]:
    """Return the files and folders that a dry run would have changed on the host: path to state, None if absent."""
    if isinstance(task.nornir.data, RunState):
        return task.nornir.data.overlays.setdefault(task.host.name, {})
    while task.parent_task is not None:
        task = task.parent_task
    return _overlays.setdefault(task, {})


def planned_of(task: Task) -> dict[str, Any]:
    """Return what a dry run would have changed on the host apart from files. Tasks choose the keys, such as `user kim`."""
    if isinstance(task.nornir.data, RunState):
        return task.nornir.data.planned.setdefault(task.host.name, {})
    while task.parent_task is not None:
        task = task.parent_task
    return _planned.setdefault(task, {})
