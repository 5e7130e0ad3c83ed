"""Let the hosts of a batch stop running services one after the other, while they do everything else in parallel."""

import time
from collections.abc import Callable, Iterable

from nornir_stack.errors import NornirStackError, RefusedError

_POLL_INTERVAL = 0.1


class Turns:
    """The hosts of a batch that wait until they may stop a service, and those that may.

    A host keeps its turn until it has finished the stage. The engine gives turns only while all other hosts wait or have finished.
    So the guards can read all hosts, and no command of theirs is running.

    Attributes:
        give: Called when turns can be given. It calls `admit` or `refuse_all`.
        started: When the batch began, in monotonic time.
        asked: The hosts that asked for a turn.
        waiting: The hosts that wait.
        admitted: The hosts that had their turn.
        failed: The hosts whose last interruption failed, even if their task has caught the error.
    """

    def __init__(self, give: Callable[[Turns], None]) -> None:
        self.give = give
        self.started = time.monotonic()
        self.asked: set[str] = set()
        self.waiting: set[str] = set()
        self.admitted: set[str] = set()
        self.failed: set[str] = set()
        self._refused: dict[str, NornirStackError] = {}

    def wait(self, host: str, sleep: Callable[[float, str], None]) -> None:
        """Wait for the turn of a host. Raise the error of `refuse_all` if the host must not be interrupted.

        `sleep` is `ChangeGate.wait` of its task.
        """
        if host in self.admitted:
            return
        self.asked.add(host)
        self.waiting.add(host)
        try:
            while host not in self.admitted and host not in self._refused:
                sleep(_POLL_INTERVAL, f"the turn of {host} to stop a service")
        finally:
            self.waiting.discard(host)
        if host in self._refused:
            raise self._refused[host]

    def admit(self, hosts: Iterable[str]) -> None:
        """Let these hosts continue."""
        self.admitted.update(hosts)
        self.waiting.difference_update(self.admitted)

    def refuse_all(self, why: str, error: type[NornirStackError] = RefusedError) -> None:
        """End the tasks of all waiting hosts with an error."""
        text = f"its service was not stopped or restarted: {why.rstrip('.')}. Solve this, then run the command again."
        self._refused |= {host: error(f"{host}: {text}") for host in tuple(self.waiting)}
        self.waiting.difference_update(self._refused)
