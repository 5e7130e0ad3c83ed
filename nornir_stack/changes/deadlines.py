"""Decide how long the thread of a host may still act."""

import math
import time
from collections.abc import Callable
from threading import Event
from weakref import WeakKeyDictionary

from nornir.core.task import Task

from nornir_stack.changes.log import Change
from nornir_stack.errors import CancelledError, TimedOutError

_MIN_SECONDS = 0.01
_NEVER = Event()


class Deadline:
    """Decides whether the thread of a host may still act: until a deadline, an interruption, or `close()`.

    An abandoned thread keeps its own deadline object. So it cannot act on the host later.

    Args:
        deadline: Monotonic time, or None.
        aborted: Set when the run is aborted.
        read_only: Refuse changes.
        on_change: Called before each change, or after one of `ChangeGate.attempt`.
        confirms_changes: `on_change` decides whether a change may begin, so there are no attempts.

    Attributes:
        lock: Called before a real change. It raises if another run has the host. A chain has locked its hosts already.
    """

    def __init__(
        self,
        *,
        deadline: float | None = None,
        aborted: Event | None = None,
        read_only: bool = False,
        on_change: Callable[[Change], None] | None = None,
        confirms_changes: bool = False,
    ) -> None:
        self.deadline = deadline
        self.read_only = read_only
        self.on_change = on_change
        self.confirms_changes = confirms_changes
        self.lock: Callable[[], None] = lambda: None
        self._aborted = aborted or _NEVER
        self._is_closed = False
        self._earlier: list[Deadline] = []
        self._later: Deadline | None = None

    def postpone(self, seconds: float) -> None:
        """Move all deadlines of the host, because it had to wait for other hosts or for the operator."""
        if self._later:
            self._later.postpone(seconds)
        else:
            self._move(seconds)

    def _move(self, seconds: float) -> None:
        if self.deadline is not None:
            self.deadline += seconds
        for earlier in self._earlier:
            earlier._move(seconds)  # noqa: SLF001  of this class

    def close(self) -> None:
        """Refuse everything from now on."""
        self._is_closed = True
        for earlier in self._earlier:
            earlier.close()

    @property
    def is_cancelled(self) -> bool:
        """True after an interruption, and after `close()` before the deadline."""
        return self._aborted.is_set() or (self._is_closed and time.monotonic() < (self.deadline or math.inf))

    def with_timeout(self, seconds: float | None, on_change: Callable[[Change], None] | None) -> Deadline:
        """Return an earlier deadline with another listener. It closes together with this one."""
        earlier = Deadline(deadline=self.deadline, aborted=self._aborted, read_only=self.read_only, on_change=on_change)
        earlier.confirms_changes = self.confirms_changes
        earlier._later = self
        self._earlier.append(earlier)
        if self._is_closed:  # only now: another thread may close this deadline meanwhile
            earlier.close()
        if seconds is not None:
            earlier.deadline = min(time.monotonic() + seconds, self.deadline or math.inf)
        return earlier

    def check(self, what: str) -> None:
        """Raise CancelledError or TimedOutError if `what` may not start."""
        if self._is_closed or (self.deadline is not None and time.monotonic() > self.deadline):
            raise TimedOutError(f"The deadline passed before: {what}")
        if self._aborted.is_set():
            raise CancelledError(f"The run was interrupted before: {what}")

    def check_finished(self, what: str) -> None:
        """Raise TimedOutError if `what` ended after the deadline. Not everything can be stopped from here."""
        if self.deadline is not None and time.monotonic() > self.deadline:
            raise TimedOutError(f"This ended after the deadline: {what}")

    def wait(self, seconds: float, what: str) -> None:
        """Sleep. Raise CancelledError or TimedOutError as soon as `what` may not continue."""
        self._aborted.wait(seconds)
        self.check(what)

    def remaining(self, wanted: float | None) -> float | None:
        """Limit the seconds for a step by the deadline. The result is never 0, since that often means: no timeout."""
        left = math.inf if self.deadline is None else self.deadline - time.monotonic()
        least = min(math.inf if wanted is None else wanted, left)
        return None if least == math.inf else max(least, _MIN_SECONDS)


# Nornir's Task has no room for our data.
_deadlines: WeakKeyDictionary[Task, Deadline] = WeakKeyDictionary()


def set_deadline(task: Task, deadline: Deadline) -> None:
    """Set the deadline of a call of a task, and of its subtasks."""
    _deadlines[task] = deadline


def deadline_of(task: Task) -> Deadline:
    """Return the deadline of a task or of the nearest task above. In plain Nornir there is none, so nothing is refused."""
    above: Task | None = task
    while above is not None:
        if above in _deadlines:
            return _deadlines[above]
        above = above.parent_task
    return _deadlines.setdefault(task, Deadline())
