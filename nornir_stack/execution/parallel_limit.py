"""Limit the hosts that work at the same time. A host that does not answer does not count."""

import threading
from collections.abc import Callable

MAX_WORKERS = 50  # unless Nornir's configuration has `num_workers`


class Slots:
    """Each thread of a pool has a slot, and the code of a task runs only in a thread with a slot.

    A thread whose host does not answer gives its slot to a new thread. It needs a slot again before its task continues, and gets one
    before all hosts that have not begun.

    Args:
        start_thread: Starts a thread for the hosts that have not begun. Returns False if it cannot.

    Attributes:
        waiting: The hosts that wait for a slot, in order.
    """

    def __init__(self, start_thread: Callable[[], bool]) -> None:
        self._start_thread = start_thread
        self._lock = threading.Lock()
        self._free = 0
        self._without: set[str] = set()
        self._abandoned: set[str] = set()
        self.waiting: dict[str, threading.Event] = {}

    def leave(self, host: str) -> None:
        """Give the slot of a host to a new thread."""
        with self._lock:
            if host not in self._without and host not in self._abandoned and self._start_thread():
                self._without.add(host)

    def ask(self, host: str) -> threading.Event | None:
        """Ask for a slot after `leave`. Return None if the host has one, and otherwise an event that is set when it gets one."""
        with self._lock:
            if host not in self._without:
                return None
            self._without.remove(host)
            if self._free:
                self._free -= 1
                return None
            return self.waiting.setdefault(host, threading.Event())

    def keep(self, *, has_work: bool) -> bool:
        """Return whether a thread between two hosts keeps its slot. Otherwise the thread must end."""
        with self._lock:
            if self.waiting:
                self.waiting.pop(next(iter(self.waiting))).set()
                return False
            self._free += not has_work
            return has_work

    def abandon(self, host: str, *, has_work: bool) -> bool:
        """Replace the thread of a host that does not end. Return False if other hosts need its slot, but no thread can start."""
        with self._lock:
            is_needed = host not in self._without and (has_work or self._without or self.waiting)
            if is_needed and not self._start_thread():
                return False
            self._without.discard(host)
            self._abandoned.add(host)
            return True

    def is_abandoned(self, host: str) -> bool:
        """Return whether another thread has replaced the thread of a host."""
        return host in self._abandoned
