"""The live display and the plain lines of a run."""

from __future__ import annotations

import io
import os
import pty
import re
import select
import time
from typing import TYPE_CHECKING

import pytest
from rich.console import Console

from nornir_stack.reports.progress import LiveProgress, PlainProgress, show_progress
from nornir_stack.reports.running_report import PartialReport
from nornir_stack.results.events import Event
from nornir_stack.results.status import Status
from nornir_stack.text import format_duration
from tests.unit import made_up
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path


@pytest.fixture(autouse=True)
def state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))


def plain(*events: Event) -> str:
    stream = io.StringIO()
    with PlainProgress(stream, verbose=True) as listener:
        for event in events:
            listener(event)
    return re.sub(r"(?m)^\d\d:\d\d:\d\d ", "", stream.getvalue())


def live(width: int = 80, height: int = 25) -> tuple[LiveProgress, Callable[[], str]]:
    """Create a live display, and a function that returns what it would draw now."""
    progress = LiveProgress(Console(width=width, height=height, file=io.StringIO(), color_system=None), verbose=True)

    def draw() -> str:
        console = Console(width=width, height=height, file=io.StringIO(), color_system=None)
        with console.capture() as captured:
            console.print(progress._display.get_renderable())
        return captured.get()

    return progress, draw


def part(path: str = "prepare", hosts: tuple[str, ...] = ("db1", "db2"), kind: str = "stage") -> Event:
    return Event("part", path, data={"kind": kind, "hosts": hosts}, at=100.0)


def ended(host: str, status: Status, error: str = "") -> Event:
    return Event("task-end", "prepare", host, {"task": "t", "status": status, "error": error, "duration": 1.0}, 104.0)


def part_end(status: Status, problems: tuple[str, ...] = (), **hosts: Status) -> Event:
    return Event("part-end", "prepare", data={"status": status, "problems": problems, "hosts": hosts}, at=104.5)


@pytest.mark.parametrize(
    ("seconds", "text"),
    [
        (0, "0.0 s"),
        (41.23, "41.2 s"),
        (59.94, "59.9 s"),
        (59.96, "1 min 00 s"),
        (185.2, "3 min 05 s"),
        (3725, "1 h 02 min"),
        (273_600, "3 d 04 h"),
    ],
)
def test_durations(seconds: float, text: str) -> None:
    """60 seconds are a minute, even after rounding."""
    assert format_duration(seconds) == text


def test_a_stage_has_two_plain_lines() -> None:
    """The number of tasks and hosts does not matter."""
    assert plain(
        part(),
        Event("task", "prepare", "db1", {"task": "t"}),
        Event("change", "prepare", "db1", {"task": "t", "description": "write /etc/a"}),
        ended("db1", Status.CHANGED),
        ended("db2", Status.OK),
        part_end(Status.CHANGED, db1=Status.CHANGED, db2=Status.OK),
    ) == ("> prepare  db1, db2\n+ prepare  1 ok, 1 changed  4.5 s\n")


def test_a_failed_host_has_a_line_with_its_error() -> None:
    """The line follows the end of the stage."""
    end = part_end(Status.FAILED, ("db1 failed: disk full",), db1=Status.FAILED)
    said = plain(part(), ended("db1", Status.FAILED, "disk full"), end)
    assert said.endswith("x prepare  1 failed  4.5 s\n    db1 failed: disk full\n")


def test_an_unknown_host_did_not_fail() -> None:
    """A dry run cannot read a server that it did not install. The error of this read is not shown."""
    said = plain(part(), ended("db1", Status.FAILED, "no server answers"), part_end(Status.UNKNOWN, db1=Status.UNKNOWN))
    assert said.endswith("? prepare  1 unknown  4.5 s\n")


def test_the_problem_of_a_check_has_a_line() -> None:
    """It explains a failed stage without a failed host."""
    said = plain(part(), ended("db1", Status.OK), part_end(Status.FAILED, ("db2 is Donor, not Synced",), db1=Status.OK))
    assert said.endswith("    db2 is Donor, not Synced\n")


def test_waits_decisions_and_interruptions_are_lines() -> None:
    """A log explains why nothing happened for a while, what a plan decided, and who stopped the run."""
    said = plain(
        Event("run", data={"chain": "galera.deploy", "run": "r1", "dry_run": True, "hosts": ()}),
        Event("waiting", data={"problems": ["db1 is locked by root@here"]}),
        Event("decided", "elect", data={"reasons": ["db1 goes first"]}),
        Event("decided", "quiet", data={"reasons": []}),
        Event("interrupt", data={"aborted": False}),
    )
    assert "galera.deploy: dry run r1 started\n" in said
    assert "lock: waiting: db1 is locked by root@here\n" in said
    assert "elect: db1 goes first\n" in said
    assert "quiet" not in said
    assert "Stopping after the running steps." in said


def transfer(at: float, mebibytes: int, per_second: int = 10) -> Event:
    data = {"done_bytes": mebibytes << 20, "total_bytes": 1000 << 20, "bytes_per_second": per_second << 20}
    return Event("progress", "prepare", "db1", data, at)


def test_a_log_has_one_line_a_minute_about_a_transfer() -> None:
    """The first measurement has no rate yet, so it has no estimate."""
    assert plain(transfer(105, 50, 0), transfer(110, 100), transfer(115, 150), transfer(170, 700)).splitlines() == [
        "  prepare: db1: 100M of about 1000M, 10M/s, about 1 min 30 s left",
        "  prepare: db1: 700M of about 1000M, 10M/s, about 30.0 s left",
    ]


def test_the_screen_and_a_notebook_show_a_transfer_until_its_task_ends() -> None:
    progress, draw = live()
    notebook = PartialReport()
    for event, is_shown in ((part(), False), (transfer(110, 100), True), (ended("db1", Status.CHANGED), False)):
        progress._listen(event)
        notebook.add(event)
        assert ("db1: 100M of about 1000M, 10M/s" in draw()) is is_shown
        assert ("db1: 100M of about 1000M, 10M/s" in notebook.notice) is is_shown


def test_a_successful_retry_is_not_a_failure() -> None:
    """The last attempt counts."""
    text = plain(part(), ended("db1", Status.FAILED, "refused"), ended("db1", Status.OK), part_end(Status.OK, db1=Status.OK))
    assert "refused" not in text


def test_the_screen_shows_running_tasks_and_reasons_to_wait() -> None:
    """Each running task has a line with its last change. A stage counts the hosts that have ended."""
    progress, draw = live()
    for event in (
        part(),
        Event("task", "prepare", "db1", {"task": "install"}, 101.0),
        Event("change", "prepare", "db1", {"task": "install", "description": "apt-get install mariadb-server"}, 101.0),
        Event("task", "prepare", "db2", {"task": "install"}, 101.0),
        ended("db2", Status.CHANGED),
    ):
        progress._listen(event)
    assert re.search(r"prepare +1/2 hosts  0.\d s", draw())
    assert re.search(r"db1: install: apt-get install mariadb-server +0.\d s", draw())
    assert "db2" not in draw()
    progress._listen(Event("waiting", "prepare", data={"problems": ["db2 is Donor"]}, at=106.0))
    progress._listen(Event("waiting", "prepare", data={"problems": ["db2 is Joined"]}, at=108.0))
    assert "waiting: db2 is Joined" in draw()
    progress._listen(Event("check", "prepare", data={"ok": True, "problems": []}))
    assert "waiting" not in draw()
    progress._listen(part_end(Status.OK, db1=Status.OK))
    assert draw().strip() == ""


@pytest.mark.parametrize("width", [40, 80])
def test_no_line_is_wider_than_the_screen(width: int) -> None:
    """On narrow screens, changes are cut short and reasons to wait wrap."""
    progress, draw = live(width)
    progress._listen(part(hosts=("hypervisor1", "hypervisor2")))
    progress._listen(Event("task", "prepare", "hypervisor1", {"task": "install"}, 101.0))
    progress._listen(
        Event("change", "prepare", "hypervisor1", {"task": "install", "description": "apt-get " + "x" * 200}, 101.0)
    )
    progress._listen(Event("waiting", "prepare", data={"problems": ["hypervisor2 does not answer on port 3306 yet"]}))
    text = draw()
    assert max(map(len, text.splitlines())) <= width
    assert " ".join(text.split()).count("yet") == 1


def test_what_a_log_cannot_write_is_escaped() -> None:
    """Output in latin-1 does not break a log in ASCII or UTF-8."""
    for encoding, shown in (("ascii", "caf\\udce9 \\xef"), ("utf-8", "caf\\udce9 \u00ef")):
        raw = io.BytesIO()
        stream = io.TextIOWrapper(raw, encoding)
        with PlainProgress(stream, verbose=True) as listener:
            listener(Event("waiting", data={"problems": ["caf\udce9 \u00ef"]}))
        assert shown in raw.getvalue().decode(encoding)


def test_a_stage_that_did_not_start_has_no_line() -> None:
    """The report lists these stages."""
    assert plain(part_end(Status.NOT_REACHED, ("prepare did not end well",), db1=Status.NOT_REACHED)) == ""


def test_without_a_terminal_a_run_is_plain_lines() -> None:
    """The output has no escape codes."""
    stream = io.StringIO()
    with show_progress(stream, verbose=True) as listener:
        made_up.form().run(fleet({"member": ["db1", "db2"]}), dry_run=True, listeners=[listener])
    text = stream.getvalue()
    assert "\x1b" not in text
    assert "+ prepare  2 would change" in text
    assert "+ elect/join db2  1 would change" in text


class Terminal:
    """A pseudo-terminal."""

    def __init__(self) -> None:
        self.controller, self.worker = pty.openpty()
        self.stream = os.fdopen(self.worker, "w")
        self.text = ""

    def read_until(self, wanted: str) -> None:
        end = time.monotonic() + 10
        while wanted not in self.text and time.monotonic() < end:
            if select.select([self.controller], [], [], 0.1)[0]:
                self.text += os.read(self.controller, 65536).decode()
        assert wanted in self.text


def test_the_display_on_a_terminal(monkeypatch: pytest.MonkeyPatch) -> None:
    """Running stages are drawn, finished stages stay as lines, and the cursor is restored."""
    monkeypatch.setenv("TERM", "xterm-256color")
    monkeypatch.setenv("COLUMNS", "80")
    monkeypatch.delenv("NO_COLOR", raising=False)
    terminal = Terminal()
    with show_progress(terminal.stream, verbose=True) as listener:
        listener(part())
        listener(Event("task", "prepare", "db1", {"task": "install"}))
        terminal.read_until("db1: install")
        listener(ended("db1", Status.CHANGED))
        listener(part_end(Status.CHANGED, db1=Status.CHANGED, db2=Status.OK))
        terminal.read_until("1 ok, 1 changed")
        listener(Event("interrupt", data={"aborted": False}))
        terminal.read_until("Stopping")
    terminal.read_until("\x1b[?25h")
    assert "\x1b[?25l" in terminal.text
    terminal.stream.close()
    os.close(terminal.controller)


def test_no_color_is_respected(monkeypatch: pytest.MonkeyPatch) -> None:
    """With NO_COLOR, the live display has no colors."""
    monkeypatch.setenv("TERM", "xterm-256color")
    monkeypatch.setenv("NO_COLOR", "1")
    terminal = Terminal()
    with show_progress(terminal.stream, verbose=True) as listener:
        listener(part())
        listener(part_end(Status.FAILED, ("no",), db1=Status.FAILED))
        terminal.read_until("1 failed")
    terminal.stream.close()
    os.close(terminal.controller)
    assert not re.search(r"\x1b\[[\d;]*3[0-9]m", terminal.text)


def test_a_dumb_terminal_gets_plain_lines(monkeypatch: pytest.MonkeyPatch) -> None:
    """With TERM=dumb, a terminal cannot move its cursor."""
    monkeypatch.setenv("TERM", "dumb")
    terminal = Terminal()
    with show_progress(terminal.stream, verbose=True) as listener:
        listener(part())
    terminal.read_until("> prepare  db1, db2")
    terminal.stream.close()
    os.close(terminal.controller)
    assert "\x1b" not in terminal.text
