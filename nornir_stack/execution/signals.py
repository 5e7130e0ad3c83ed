"""Handle Ctrl-C, SIGTERM and SIGHUP during a run. The first one stops new steps, the second one aborts running steps."""

import queue
import signal
import sys
import threading
from types import FrameType, TracebackType
from typing import Any

from nornir_stack import exit_codes
lazy from nornir_stack.changes.run_state import RunState
lazy from nornir_stack.reports.report import Interrupted
lazy from nornir_stack.results.events import Emitter


def handled_signals() -> tuple[signal.Signals, ...]:
    """Return the signals that interrupt a run. SIGHUP is not one of them if it is ignored, as with nohup."""
    nohup = signal.getsignal(signal.SIGHUP) is signal.SIG_IGN
    return (signal.SIGINT, signal.SIGTERM) if nohup else (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def hide_traceback() -> None:
    """Let a script that does not catch `Interrupted` end with one line and exit code 130, not with a traceback.

    Python has only a global hook for this. A program that has set its own keeps it.
    """
    if sys.excepthook is sys.__excepthook__:
        sys.excepthook = _end_script


def _end_script(kind: type[BaseException], error: BaseException, trace: TracebackType | None) -> None:
    if not isinstance(error, Interrupted):
        sys.__excepthook__(kind, error, trace)
        return
    report = error.report
    if report.run:
        text = f"The run was interrupted. `nornir-stack report {report.run}` shows what it did."
    else:
        answered = [host for host, status in report.hosts.items() if not status.is_failure]
        count = f"{len(answered)} of {len(report.hosts)} hosts"
        if report.chain == "survey":
            text = f"The survey was interrupted. {count} had answered."
        else:
            text = f"nr.run was interrupted. Its task had succeeded on {count}."
    print(text, file=sys.stderr)  # noqa: T201
    if not (hasattr(sys, "ps1") or sys.flags.inspect):  # an interactive Python continues
        raise SystemExit(exit_codes.INTERRUPTED)


class SignalHandler:
    """A context in which signals set the events of the run. Outside of the main thread it does nothing.

    The handler does not raise: Nornir would then continue with all queued hosts in the background. It does not call listeners
    either: the interrupted thread may have a lock that a listener needs. Another thread calls them.
    """

    def __init__(self, state: RunState, emit: Emitter) -> None:
        self._state = state
        self._emit = emit
        self._before: dict[int, Any] = {}
        self._signals: queue.SimpleQueue[bool | None] = queue.SimpleQueue()  # its put() may interrupt itself
        self._announcer = threading.Thread(target=self._announce, name="nornir-stack signals", daemon=True)

    def __enter__(self) -> None:
        if threading.current_thread() is threading.main_thread():
            self._announcer.start()
            for number in handled_signals():
                self._before[number] = signal.signal(number, self._handle)

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        for number, handler in self._before.items():
            signal.signal(number, signal.SIG_DFL if handler is None else handler)
        if self._before:
            self._signals.put(None)
            self._announcer.join()

    def _handle(self, number: int, _frame: FrameType | None) -> None:
        # If the terminal closes, the shell and the kernel both send SIGHUP. That is not a request to abort.
        if self._state.stop.is_set() and number != signal.SIGHUP:
            self._state.aborted.set()
        self._state.stop.set()
        self._signals.put(self._state.aborted.is_set())

    def _announce(self) -> None:
        for aborted in iter(self._signals.get, None):
            self._emit("interrupt", aborted=aborted)
