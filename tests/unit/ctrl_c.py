"""Ctrl-C for tests of chains, from a thread that does not have the task."""

from __future__ import annotations

import os
import signal
import threading
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from nornir_stack.results.events import Event


class CtrlC:
    """A key that a scripted host can press. Pass `listen` to the run as a listener."""

    def __init__(self) -> None:
        self._handled = threading.Event()

    def listen(self, event: Event) -> None:
        if event.kind == "interrupt":
            self._handled.set()

    def press(self, _command: object = None) -> None:
        """Return when the run has handled the signal. Python handles it in the main thread, which may be late."""
        os.kill(os.getpid(), signal.SIGINT)
        assert self._handled.wait(30)
