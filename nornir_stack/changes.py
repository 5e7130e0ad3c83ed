"""The gate that every change of a host passes.

Tasks use it through `Node` and the clients. The gate checks for interruptions and deadlines, sends nothing in a dry run, and
keeps the log from which a result gets `changed` and `diff`.
"""

from __future__ import annotations

import math
import re
import time
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from threading import Condition, Event
from typing import TYPE_CHECKING, Any, cast
from weakref import WeakKeyDictionary

from nornir.core.state import GlobalState

from nornir_stack.errors import CancelledError, CommandError, DryRunUnknownError, RefusedError, TimedOutError, UnwatchedError
from nornir_stack.redaction import redact_fields
from nornir_stack.watching import require_watched, watched

if TYPE_CHECKING:
    from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
    from pathlib import Path

    from nornir.core.task import Task

    from nornir_stack.execution.turns import Turns
    from nornir_stack.remote_files.states import FileState

_MIN_SECONDS = 0.01
_NEVER = Event()
_UNKNOWN_CHANGE = "unknown change"  # a key of `planned_of`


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


@dataclass(frozen=True)
class Slot:
    """The slot of a host among those that work at the same time. See `execution.slots`.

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
    """

    __slots__ = ("aborted", "answers", "consent", "overlays", "planned", "run", "stop", "task_timeout", "turns")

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

    def branch(self) -> RunState:
        """Return the state for a survey or a background stage of this run. It is not a dry run."""
        other = RunState(run=self.run, task_timeout=self.task_timeout)
        other.stop, other.aborted, other.answers = self.stop, self.aborted, self.answers
        other.consent = self.consent
        return other


# Nornir creates a Task for each host and call. A Task has no room for our data, so they are kept here.
_deadlines: WeakKeyDictionary[Task, Deadline] = WeakKeyDictionary()
_change_logs: WeakKeyDictionary[Task, ChangeLog] = WeakKeyDictionary()
_overlays: WeakKeyDictionary[Task, dict[str, FileState | None]] = WeakKeyDictionary()
_planned: WeakKeyDictionary[Task, dict[str, Any]] = WeakKeyDictionary()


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


def change_log_of(task: Task) -> ChangeLog:
    """Return the log of a call of a task. Its subtasks write to the same log, whether it calls them directly or by `task.run`."""
    while task not in _change_logs and task.parent_task is not None:
        task = task.parent_task
    return _change_logs.setdefault(task, ChangeLog())


def start_change_log(task: Task) -> ChangeLog:
    """Give a subtask a log apart from that of its parent."""
    return _change_logs.setdefault(task, ChangeLog())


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


def _is_dry_run(task: Task) -> bool:
    """Return whether the run is dry, or whether this task or one above got `dry_run=True`, as those of Nornir's plugins do."""
    if task.is_dry_run() or task.params.get("dry_run"):
        return True
    return task.parent_task is not None and _is_dry_run(task.parent_task)


def _mentions(word: str, path: str) -> bool:
    """Return whether a word contains a path as a whole: `/etc/a.bak` and `/srv/etc/a` do not mention `/etc/a`."""
    name = path.removesuffix("/")
    end = r"(?![\w./-])" if name == path else r"(?![\w.-])"
    return name in word and re.search(rf"(?<![\w./-]){re.escape(name)}{end}", word) is not None


class ChangeGate:
    """The gate of one `Node` or client in one call of a task. All of them read and change through it.

    Attributes:
        planned: What the tasks of this dry run have noted for later ones. See `planning`. Empty in a real run.
    """

    def __init__(self, task: Task) -> None:
        self._deadline = deadline_of(task)
        self._log = change_log_of(task)
        self._first = len(self._log.changes)
        self.dry_run = _is_dry_run(task)
        self.planned = planned_of(task) if self.dry_run else {}
        self._host = task.host.name
        state = task.nornir.data if isinstance(task.nornir.data, RunState) else None
        self._answers = state.answers if state else None
        # The changes of a dry subtask of a real run are only a preview.
        self._consent = state.consent if state and state.dry_run == self.dry_run else None

    @property
    def changes(self) -> tuple[Change, ...]:
        """The changes since this gate was created."""
        return tuple(self._log.changes[self._first :])

    @property
    def pending(self) -> Change | None:
        """In a dry run, the last change whose outcome is unknown, since it was not made."""
        known = self._log.planned_changes if self._log.is_planning else set()
        changes = self._log.changes[self._log.first_pending :]
        unknown = [change for change in changes if not change.path and change not in known]
        return unknown[-1] if self.dry_run and unknown else None

    @property
    def follows_unknown_change(self) -> bool:
        """True if this dry run has left out a change of the host, also in an earlier task, that may bring what is missing now."""
        return _UNKNOWN_CHANGE in self.planned

    @contextmanager
    def planning(self) -> Iterator[None]:
        """Let a dry run read on after the changes of this block and of earlier such blocks. For other reads they stay pending.

        The block must not read the effect of its changes from the host in a dry run. It notes them in `planned` instead.
        """
        outer, self._log.is_planning = self._log.is_planning, True
        try:
            yield
        finally:
            self._log.is_planning = outer

    @contextmanager
    def apart(self) -> Iterator[None]:
        """Let a dry run read in this block as at the beginning of a task. It still knows the files that it would have changed."""
        outer, self._log.first_pending = self._log.first_pending, len(self._log.changes)
        try:
            yield
        finally:
            self._log.first_pending = outer

    @contextmanager
    def before_first_change(self, prepare: Callable[[], None]) -> Iterator[None]:
        """Call a function just before the first real change of this block, when the operator has allowed that change."""
        self._log.before_change.append(prepare)
        try:
            yield
        finally:
            if prepare in self._log.before_change:
                self._log.before_change.remove(prepare)

    def pending_change_of(self, argv: Sequence[str]) -> Change | None:
        """In a dry run, return the last change of a file that these words mention."""
        files = [change for change in self._log.changes if change.path and any(_mentions(word, change.path) for word in argv)]
        return files[-1] if self.dry_run and files else None

    def remaining(self, wanted: float | None) -> float | None:
        """Limit the seconds for a step by the deadline."""
        return self._deadline.remaining(wanted)

    def check(self, what: str) -> None:
        """Raise CancelledError or TimedOutError if `what` may not start."""
        self._deadline.check(what)

    def require_watched(self, what: str) -> None:
        """Raise UnwatchedError if a dry run or survey uses a connection outside of `read` and `change`."""
        if self.dry_run or self._deadline.read_only:
            require_watched(self._host, what)

    def checked[H](self, handle: H, what: str) -> H:
        """Return a connection if `what` may still start. Opening the connection may have taken long."""
        self._deadline.check(what)
        return handle

    def wait(self, seconds: float, what: str) -> None:
        """Sleep between two reads. Raise CancelledError or TimedOutError as soon as `what` may not continue."""
        self._deadline.wait(seconds, what)

    def read[R](self, what: str, send: Callable[[], R], *, ignore_pending: bool = False) -> R:
        """Read something.

        Args:
            what: A description for errors.
            send: Reads, and returns the answer.
            ignore_pending: The answer does not depend on changes that a dry run did not make. Otherwise a read after such a
                change raises DryRunUnknownError.
        """
        self._deadline.check(what)
        if self.pending and not ignore_pending:
            raise DryRunUnknownError(what, self.pending.description)
        with watched():
            found = send()
        self._deadline.check_finished(what)
        return found

    def recent[R](
        self, key: Hashable, read: Callable[[], R], *, max_age: float = 3.0, is_usable: Callable[[R], bool] = lambda _: True
    ) -> R:
        """Return a recent answer of this host, or call `read`. A change of any host discards all answers of the run.

        Use it for what neighbouring steps of a chain read. A check that allows a dangerous step must read again.

        Args:
            key: Names what `read` reads, with all its arguments.
            read: Reads, and returns the answer.
            max_age: Seconds. With 0, `read` is always called, and later steps can use its answer.
            is_usable: Says whether an earlier answer will do.
        """
        if self._answers is None:
            return read()
        key = (self._host, key, self.dry_run)  # the stages of a dry run see its pending changes, and surveys do not
        answer, read_at = self._answers.values.pop(key, (None, -math.inf))
        now = time.monotonic()
        if read_at <= max(now - max_age, self._answers.changed_at) or self.pending or not is_usable(cast("R", answer)):
            answer, read_at = read(), now
        self._answers.values[key] = answer, read_at
        return cast("R", answer)

    def change[R](
        self,
        what: str,
        send: Callable[[], R],
        *,
        connect: Callable[[], object] = lambda: None,
        diff: str = "",
        idempotent: bool = False,
        path: str = "",
    ) -> R | None:
        """Make a change, and log it. A dry run only logs it, and returns None.

        The log has the change before `send` is called, since a change that failed halfway has happened, too.

        Args:
            what: A description for reports and errors.
            send: Makes the change.
            connect: Called before. If it fails, nothing was sent and nothing is logged.
            diff: For the result of the task.
            idempotent: As in `Change`.
            path: As in `Change`.
        """
        if self._deadline.read_only:
            raise UnwatchedError(f"A read-only task tried to change the host: {what}")
        self._deadline.check(what)
        change = Change(what, diff, idempotent, path)
        if self._consent:
            self._consent(self._host, change, self._deadline)
        if not self.dry_run:
            self._deadline.lock()
            connect()
            while self._log.before_change:
                self._log.before_change.pop(0)()
            self._deadline.check(what)
        position = len(self._log.changes)
        self._record(change)
        try:
            if self.dry_run:
                return None
            done = send()
        except CommandError, RefusedError:  # after other errors, such as a lost connection, the change may still succeed
            self._log.changes[position] = replace(change, has_failed=True)
            raise
        finally:
            self._discard_answers()
        self._deadline.check_finished(what)
        return done

    def note_undone(self, paths: Sequence[str], *, since: int) -> None:
        """Note that these files are restored. `since` is the number of `changes` before they were saved."""
        for position in range(self._first + since, len(self._log.changes)):
            change = self._log.changes[position]
            if change.path in paths:
                self._log.changes[position] = replace(change, is_undone=True)

    @property
    def allows_attempts(self) -> bool:
        """True in a real run in which nothing has to see a change before it is made, as `--ask` does."""
        is_announced = self._consent or self._log.before_change or self._deadline.confirms_changes
        return not (self.dry_run or self._deadline.read_only or is_announced)

    def attempt(self, assumed: Change, send: Callable[[], Change | None]) -> None:
        """Let the host decide whether it needs a change. Call this only if `allows_attempts` is true.

        Args:
            assumed: What the log has until the host answers. It stays if `send` raises.
            send: Returns the change that the host has begun, or None.
        """
        self._deadline.check(assumed.description)
        self._deadline.lock()
        self._log.changes.append(assumed)
        change: Change | None = assumed
        try:
            change = send()
        finally:
            self._log.changes.remove(assumed)
            if change:
                self._discard_answers()
                self._record(change)
        self._deadline.check_finished(assumed.description)

    def _record(self, change: Change) -> None:
        SLOT.set(Slot())
        self._log.changes.append(change)
        if self._log.is_planning:
            self._log.planned_changes.add(change)
        elif self.dry_run and not change.path:
            self.planned[_UNKNOWN_CHANGE] = True
        if self._deadline.on_change:
            self._deadline.on_change(change)

    def _discard_answers(self) -> None:
        if self._answers:
            self._answers.changed_at = time.monotonic()
