"""Shows a run in the output of a notebook cell: its progress, and at the end its report."""

import contextvars
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from nornir_stack.reports.html import render_fragment
from nornir_stack.reports.is_notebook import note_shown
from nornir_stack.reports.report import Interrupted, Report
from nornir_stack.reports.running_report import PartialReport
from nornir_stack.reports.summary import plain_summary_line
from nornir_stack.results.events import Event, Listener

_PAUSE = 0.5  # seconds between two updates. A browser renders each one
_MAX_PAUSE = 5.0  # seconds without an event after which the times are updated


def run_in_notebook(execute: Callable[[Listener], Report]) -> Report:
    """Run a chain and show it in the current cell, even if it is interrupted.

    Args:
        execute: Runs the chain with a listener.
    """
    display = _Display()
    try:
        report = execute(display.listen)
    except Interrupted as interrupted:
        display.end(interrupted.report)
        raise
    except BaseException:  # also on Ctrl-C: the live display must end
        display.end(None)
        raise
    display.end(report)
    return report


class _Display:
    """An output that a thread updates after events. Threads of hosts do not wait for it."""

    def __init__(self) -> None:
        self._partial = PartialReport()
        self._lock = threading.Lock()
        self._changed = threading.Event()
        self._ended = threading.Event()
        self._handle: Any = None
        # The context tells ipykernel to which cell an output belongs.
        run = contextvars.copy_context().run
        self._thread = threading.Thread(target=run, args=(self._update,), name="nornir-stack notebook", daemon=True)

    def listen(self, event: Event) -> None:
        with self._lock:
            self._partial.add(event)
        if event.kind == "run":  # not before: a chain that does not fit the inventory has nothing to show
            self._show(self._render())
            self._thread.start()
        self._changed.set()

    def end(self, report: Report | None) -> None:
        """Show the report, or nothing if there is only an exception."""
        self._ended.set()
        self._changed.set()
        if not self._handle:
            return
        self._thread.join()
        if report is None:
            self._show({"text/plain": ""})
            return
        with suppress(Exception):  # the report is more important than its display
            self._show({"text/html": render_fragment(report), "text/plain": plain_summary_line(report)})
            note_shown(report.run)

    def _update(self) -> None:
        while not self._ended.wait(_PAUSE):
            self._changed.wait(_MAX_PAUSE)
            self._changed.clear()
            if not self._ended.is_set():
                self._show(self._render())

    def _render(self) -> dict[str, str]:
        with self._lock:
            report, running, notice = self._partial.report(), self._partial.running, self._partial.notice
        return {"text/html": render_fragment(report, running=running, notice=notice), "text/plain": notice}

    def _show(self, data: dict[str, str]) -> None:
        if self._handle:
            self._handle.update(data, raw=True)
        else:
            from IPython.display import display  # noqa: PLC0415  only a notebook has it

            self._handle = display(data, raw=True, display_id=True)
