"""Shows a run while it goes on: a live display on a terminal, and plain lines elsewhere."""

import sys
import threading
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import TextIO

from rich.console import Console, RenderableType
from rich.progress import Progress, ProgressColumn, SpinnerColumn, Task, TaskID
from rich.table import Column
from rich.text import Text

from nornir_stack.reports.is_notebook import notebook_shell
from nornir_stack.reports.stage_tree import Tree
from nornir_stack.reports.symbols_and_colors import ABORTING, count_hosts, escape_unencodable, format_transfer, stage_status
from nornir_stack.results.events import Event, Listener
from nornir_stack.results.status import Status
from nornir_stack.text import format_clock, format_duration

STOPPING = "Stopping after the running steps. Press Ctrl-C again to abort them."
_WAITING = "cyan"
_TRANSFER_SECONDS = 60.0  # between two lines of a log about the transfer of one host


@dataclass
class _Part:
    """A running stage or plan."""

    started: float
    errors: dict[str, Text] = field(default_factory=dict)  # of the hosts whose last task failed


class History:
    """Turns events into the lines that stay on the screen: the end of each stage, failures, and the decisions of plans."""

    def __init__(self) -> None:
        self._parts: dict[str, _Part] = {}
        self._dry_run = False

    def lines(self, event: Event, encoding: str = "utf-8") -> list[Text]:
        """Return the new lines for an event."""
        if event.kind == "run":
            self._dry_run = event.data["dry_run"]
        elif event.kind == "part":
            self._parts[event.path] = _Part(event.at)
        elif event.kind == "task-end" and event.path in self._parts:
            self._note_result(self._parts[event.path].errors, event)
        elif event.kind == "decided":
            return [Text.assemble((f"  {event.path}", "bold"), f": {reason}") for reason in event.data["reasons"]]
        elif event.kind == "part-end":
            return self._end_part(event, encoding)
        return []

    @staticmethod
    def _note_result(errors: dict[str, Text], event: Event) -> None:
        errors.pop(event.host, None)  # a later attempt counts
        status = Status(event.data["status"])
        if status.is_failure:
            message = event.data["error"].removeprefix(f"{event.host}: ")
            errors[event.host] = Text.assemble((f"    {event.host}", "bold"), (f" {status}: ", "red"), message)

    def _end_part(self, event: Event, encoding: str) -> list[Text]:
        part, status = self._parts.pop(event.path, None), Status(event.data["status"])
        if part is None and status is Status.NOT_REACHED:
            return []  # the report lists the stages that did not start
        hosts = [Status(each) for each in event.data["hosts"].values()]
        counts = count_hosts(status, hosts, dry_run=self._dry_run)
        symbol, word, style = stage_status(status, hosts, encoding, dry_run=self._dry_run)
        duration = format_duration(event.at - part.started) if part else ""
        line = Text.assemble((f"{symbol} ", style), (event.path, "bold"))
        if status.is_failure and not any(host.is_failure for host in hosts):  # the counts alone would look well
            counts = f"{word}  {counts}"
        line.append(f"  {counts.strip() or word}  {duration}", style if status.is_failure else "")
        # In a dry run, a read can fail only because a change was not made. The host is then unknown, and did not fail.
        errors = [text for host, text in part.errors.items() if event.data["hosts"].get(host) != Status.UNKNOWN] if part else []
        return [line, *(errors or [Text(f"    {problem}", "red") for problem in event.data["problems"]])]


class BriefHistory:
    """Turns events into a tree of the stages that did something. The report has the errors, and all changes of a dry run."""

    def __init__(self) -> None:
        self._tree: Tree | None = None
        self._started: dict[str, float] = {}

    def lines(self, event: Event, encoding: str = "utf-8") -> list[Text]:
        """Return the new lines for an event."""
        if event.kind == "run":
            self._tree = None if event.data["dry_run"] else Tree(encoding)
        if self._tree is None:
            return []
        if event.kind == "part":
            self._started[event.path] = event.at
        elif event.kind == "decided":
            self._tree.note_decision(event.path, event.data["reasons"])
        elif event.kind == "change":
            return self._tree.before_change(event.path)
        elif event.kind == "part-end":
            hosts = {host: Status(status) for host, status in event.data["hosts"].items()}
            duration = event.at - self._started.pop(event.path, event.at)
            return self._tree.end_stage(event.path, Status(event.data["status"]), hosts, duration)
        return []


class _Details(ProgressColumn):
    """The right column: how many hosts of a stage have ended, and the time."""

    def __init__(self) -> None:
        super().__init__(Column(justify="right", no_wrap=True))

    def render(self, task: Task) -> Text:
        hosts = f"{task.completed:.0f}/{task.total:.0f} hosts  " if task.total else ""
        return Text(hosts + format_duration(task.elapsed or 0.0))


class _Description(ProgressColumn):
    """The middle column: a stage, or what a host is doing."""

    def __init__(self) -> None:
        super().__init__(Column(ratio=1))

    def render(self, task: Task) -> Text:
        # what a host is doing gets one line, but a reason to wait is always complete
        return Text(task.description, style=task.fields["style"], no_wrap=task.fields["style"] != _WAITING, overflow="ellipsis")


class _Display(Progress):
    """rich's progress display with a notice below it."""

    notice = ""

    def get_renderables(self) -> Iterable[RenderableType]:
        yield from super().get_renderables()
        if self.notice:
            yield Text(self.notice, style="bold yellow")


class LiveProgress:
    """A listener for a terminal. Finished stages scroll up. Below them are the running stages and their hosts."""

    def __init__(self, console: Console, *, verbose: bool = False) -> None:
        self._console = console
        self._lock = threading.Lock()
        self._history = History() if verbose else BriefHistory()
        self._rows: dict[tuple[str, str], TaskID] = {}  # by path and host. A stage and its reason to wait have no host.
        self._ended: dict[str, set[str]] = {}
        self._display = _Display(SpinnerColumn(), _Description(), _Details(), console=console, transient=True, expand=True)

    def __enter__(self) -> Listener:
        self._display.start()
        return self._listen

    def __exit__(self, *_: object) -> None:
        with suppress(OSError):  # the terminal is gone, but the run has a result
            self._display.stop()

    def _listen(self, event: Event) -> None:
        if event.kind == "interrupt":
            # A signal handler calls this. Its thread may have a lock of the display, so only set a value.
            self._display.notice = ABORTING if event.data["aborted"] else STOPPING
            return
        if event.kind == "question":  # the display would overwrite it
            self._display.stop()
        elif event.kind == "answer":
            self._display.start()
        with self._lock:
            lines = self._history.lines(event, self._console.encoding)
            self._update(event)
            for line in lines:  # within the lock, so that a line stays below its heading
                self._console.print(line, highlight=False)

    def _update(self, event: Event) -> None:
        path, host, data = event.path, event.host, event.data
        if event.kind == "part":
            self._remove("", "waiting")
            self._show(path, "", path.replace("/", " > "), style="bold", total=len(data["hosts"]))
            self._ended[path] = set()
        elif event.kind == "task":
            self._show(path, host, f"  {host}: {data['task']}")
            self._count(path, host, ended=False)
        elif event.kind == "change":
            self._show(path, host, f"  {host}: {data['task']}: {data['description']}", restart=False)
        elif event.kind == "progress":
            self._show(path, host, f"  {host}: {format_transfer(**data)}", restart=False)
        elif event.kind == "task-end":
            self._remove(path, host)
            self._count(path, host, ended=True)
        elif event.kind == "waiting":
            problems = "; ".join(data["problems"])
            self._show(path, "waiting", f"  waiting: {problems}", style=_WAITING, restart=False)
        elif event.kind == "check":
            self._remove(path, "waiting")
        elif event.kind == "part-end":
            for row in [row for row in self._rows if row[0] == path]:
                self._remove(*row)

    def _count(self, path: str, host: str, *, ended: bool) -> None:
        """Count the hosts of a stage that do not run a task any more."""
        if (path, "") in self._rows:
            (self._ended[path].add if ended else self._ended[path].discard)(host)
            self._display.update(self._rows[path, ""], completed=len(self._ended[path]))

    def _show(
        self, path: str, host: str, text: str, *, style: str = "", total: int | None = None, restart: bool = True
    ) -> None:
        """Show a row, or change its text. With `restart` its time starts again."""
        if restart:
            self._remove(path, host)
        text = " ".join(text.split("\n"))
        if (path, host) in self._rows:
            self._display.update(self._rows[path, host], description=text)
        else:
            self._rows[path, host] = self._display.add_task(text, total=total, style=style)

    def _remove(self, path: str, host: str) -> None:
        if (path, host) in self._rows:
            self._display.remove_task(self._rows.pop((path, host)))


class PlainProgress:
    """A listener for logs and mail. Each line has the time, and no colors."""

    def __init__(self, stream: TextIO, *, verbose: bool = False) -> None:
        self._stream = stream
        self._verbose = verbose
        self._lock = threading.Lock()
        self._history = History() if verbose else BriefHistory()
        self._threads: list[threading.Thread] = []
        self._transfer_lines: dict[tuple[str, str], float] = {}  # the time of the last one, by path and host

    def __enter__(self) -> Listener:
        return self._listen

    def __exit__(self, *_: object) -> None:
        for thread in self._threads:
            thread.join()

    def _listen(self, event: Event) -> None:
        if event.kind == "interrupt":
            # A signal handler calls this. Its thread may have the lock, so another thread writes the line.
            thread = threading.Thread(target=self._write, args=(event.at, ABORTING if event.data["aborted"] else STOPPING))
            self._threads.append(thread)
            thread.start()
            return
        for line in self._lines(event):
            self._write(event.at, line)

    def _lines(self, event: Event) -> list[str]:
        with self._lock:
            lines = [text.plain for text in self._history.lines(event, "ascii")]
        data = event.data
        if event.kind == "run":
            lines.append(f"{data['chain']}: {'dry run' if data['dry_run'] else 'run'} {data['run']} started")
        elif event.kind == "part" and data["kind"] == "stage" and self._verbose:
            lines.append(f"> {event.path}  {', '.join(data['hosts'])}")
        elif event.kind == "waiting":
            lines += [f"  {event.path or 'lock'}: waiting: {problem}" for problem in data["problems"]]
        elif event.kind == "progress" and data["bytes_per_second"]:
            row = (event.path, event.host)
            if event.at - self._transfer_lines.get(row, 0.0) >= _TRANSFER_SECONDS:
                self._transfer_lines[row] = event.at
                lines.append(f"  {event.path}: {event.host}: {format_transfer(**data)}")
        return lines

    def _write(self, at: float, line: str) -> None:
        stamp = format_clock(at)
        with self._lock:
            self._stream.write(escape_unencodable(f"{stamp} {line}\n", getattr(self._stream, "encoding", None)))
            self._stream.flush()


@contextmanager
def show_progress(stream: TextIO | None = None, *, verbose: bool = False) -> Iterator[Listener]:
    """Show a run: live on a terminal, as plain lines elsewhere. A notebook shows each run without this.

        with show_progress() as listener:
            chain.run(nr, listeners=[listener])

    Args:
        stream: Where to write. By default, stderr.
        verbose: Show every stage and decision, not only those that change something.
    """
    if stream is None and notebook_shell():
        yield lambda _: None
        return
    stream = stream or sys.stderr
    console = Console(file=stream, highlight=False, force_jupyter=False)
    is_live = stream.isatty() and not console.is_dumb_terminal
    with LiveProgress(console, verbose=verbose) if is_live else PlainProgress(stream, verbose=verbose) as listener:
        yield listener
