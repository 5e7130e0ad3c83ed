"""The gate that every change of a host passes.

Tasks use it through `Node` and the clients. The gate checks for interruptions and deadlines, sends nothing in a dry run, and
keeps the log from which a result gets `changed` and `diff`.
"""

import math
import re
import time
from collections.abc import Callable, Collection, Hashable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from typing import cast

from nornir.core.task import Task

from nornir_stack.changes.deadlines import deadline_of
from nornir_stack.changes.log import Change, change_log_of
from nornir_stack.changes.run_state import SLOT, RunState, Slot, planned_of
from nornir_stack.changes.unwatched_connections import require_watched, watched
from nornir_stack.commands import CommandError
from nornir_stack.errors import DryRunUnknownError, RefusedError, UnwatchedError

_UNKNOWN_CHANGE = "unknown change"  # a key of `planned_of`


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
        self._check_locks = state.check_locks if state else lambda: None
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
            self._check_locks()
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

    def note_failed(self, paths: Collection[str], *, since: int) -> None:
        """Note which files of a batch were not written, or not for certain. `since` is the number of `changes` before it."""
        for position in range(self._first + since, len(self._log.changes)):
            change = self._log.changes[position]
            self._log.changes[position] = replace(change, has_failed=change.path in paths)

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
        self._check_locks()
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
