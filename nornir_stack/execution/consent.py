"""Let a run make only the changes that its dry run has shown, or that the operator allows later. This is `--ask`."""

import threading
import time
from collections import Counter
from collections.abc import Callable
from enum import Enum

from nornir_stack.changes.deadlines import Deadline
from nornir_stack.changes.log import Change
from nornir_stack.changes.run_state import RunState
from nornir_stack.errors import CancelledError, RefusedError
from nornir_stack.results.events import Emitter

_POLL_INTERVAL = 0.1
_MARGIN = 2.0  # seconds by which a waiting host postpones its deadline in advance, so that it cannot pass between two polls


class Answer(Enum):
    """What the operator says to a change. `ALL` also allows all later ones."""

    NO = "no"
    YES = "yes"
    ALL = "all"


class Consent:
    """The changes that the operator has seen. Give it to a dry run, and then to the real run.

    Args:
        ask: Shows the change of a host, and returns the answer. It runs in the thread of the host. While it waits, it must call its
            third argument several times in a second, and give up when that returns True.
    """

    def __init__(self, ask: Callable[[str, Change, Callable[[], bool]], Answer]) -> None:
        self._ask = ask
        self._shown: Counter[tuple[str, str, str]] = Counter()
        self._allows_all = False
        self._question = threading.Lock()

    def require(self, state: RunState, emit: Emitter, host: str, change: Change, deadline: Deadline) -> None:
        """Note a change of the dry run. In the real run, raise RefusedError or CancelledError unless the change is allowed."""
        key = (host, change.description, change.diff)
        if state.dry_run:
            self._shown[key] += 1
        elif self._shown[key]:
            if not change.idempotent:
                self._shown[key] -= 1
        elif not self._allows_all:
            self._require_answer(_Wait(state, deadline), emit, host, change)

    def _require_answer(self, wait: _Wait, emit: Emitter, host: str, change: Change) -> None:
        interrupted = CancelledError(f"The run was interrupted before: {change.description}")
        while not self._question.acquire(timeout=_POLL_INTERVAL):
            if wait.is_over():
                raise interrupted
        try:
            if self._allows_all:
                return
            emit("question")
            try:
                answer = self._ask(host, change, wait.is_over)
            finally:
                emit("answer")
            self._allows_all = answer is Answer.ALL
        finally:
            self._question.release()
        if wait.is_over():
            raise interrupted
        if answer is Answer.NO:
            raise RefusedError(f"{host}: you did not allow this change: {change.description}")


class _Wait:
    """The time in which a host waits for the operator. It does not count for the deadline of the host."""

    def __init__(self, state: RunState, deadline: Deadline) -> None:
        self._deadline = deadline
        # After the first Ctrl-C a run still cleans up. Only the second one ends those questions.
        self._interruption = state.aborted if state.stop.is_set() else state.stop
        self._counted = time.monotonic()
        deadline.postpone(_MARGIN)

    def is_over(self) -> bool:
        """Postpone the deadline by the time since the last call, and return whether the run was interrupted."""
        now = time.monotonic()
        self._deadline.postpone(now - self._counted)
        self._counted = now
        return self._interruption.is_set()
