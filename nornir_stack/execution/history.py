"""The history of runs on disk, for people and audits. No run reads it to decide something."""

import os
import re
import secrets
import shutil
import threading
import time
import weakref
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any

from pydantic_core import to_jsonable_python

from nornir_stack.errors import UsageError
from nornir_stack.paths import state_folder
from nornir_stack.reports.report import Report
from nornir_stack.reports.summary import plain_summary_line
from nornir_stack.results.events import Event
from nornir_stack.stored_formats import StoredFormat

MAX_RUNS = 500  # and as many dry runs, and as many runs of each scheduled job
_CHAIN_BYTES = 100  # the name of a folder has at most 255 bytes, with the time and the job
_INVENTORY = "inventory"  # the file with the folder of the inventory
_SUMMARY = "summary"  # the file with the line of a run in lists, which would otherwise read each report
_EVENT_FORMAT = StoredFormat("an event")
_STAMP = re.compile(r"\d{8}T\d{6}")  # the start of a run's name
_KIND = re.compile(r"-[0-9a-f]{4}((?:-dry)?(?:@[^@]*)?)$")  # the end of a run's name, after its token


@dataclass
class RunRecord:
    """The folder of a run: `events.jsonl` has a line for each event, written immediately, and `report.json` comes at the end.

    If the disk fails, the run continues, and `problems` has the reason.
    """

    run: str
    folder: Path
    problems: dict[str, None] = field(default_factory=dict)
    # Reentrant: a signal handler can emit an event in the thread that is writing.
    _lock: threading.RLock = field(default_factory=threading.RLock, repr=False, compare=False)

    @cached_property
    def _events(self) -> int:
        """The open file of the events. It outlives `close`, since a signal can still cause an event."""
        descriptor = os.open(self.folder / "events.jsonl", os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o666)
        weakref.finalize(self, os.close, descriptor)
        return descriptor

    def listener(self, event: Event) -> None:
        """Write an event. Any thread may call this, since a line is one write."""
        line = _EVENT_FORMAT.format_json(
            to_jsonable_python(event, fallback=repr), indent=None
        )  # the event has redacted its texts
        with self.tolerate_disk_errors("the events"), self._lock:
            os.write(self._events, line.encode())

    def close(self, report: Report) -> None:
        """Write the report atomically."""
        part = self.folder / "report.json.part"
        with self.tolerate_disk_errors("the report"):
            part.write_text(report.to_json(indent=None), encoding="utf-8")
            part.replace(self.folder / "report.json")
            (self.folder / _SUMMARY).write_text(f"{plain_summary_line(report)}\n", encoding="utf-8", errors="backslashreplace")

    @contextmanager
    def tolerate_disk_errors(self, what: str) -> Iterator[None]:
        """Add errors of the disk to `problems` instead of raising them."""
        try:
            yield
        except OSError as error:
            self.problems[f"Cannot write {what} of this run to {self.folder}: {error.strerror}."] = None


def new_run(chain: str, *, dry_run: bool = False, job: str = "", inventory: str = "") -> RunRecord:
    """Create the record of a run. Its name begins with the time and has the chain. Old records of the same kind are deleted.

    Dry runs replace only dry runs, and runs of a scheduled job replace only runs of this job. So a check every few minutes does not
    delete the record of last year's changes.

    Args:
        chain: The name of the chain.
        dry_run: Whether the run changes nothing.
        job: The scheduled job that starts the run.
        inventory: The folder of the inventory, if it has one.
    """
    now = time.time()
    stamp = f"{time.strftime('%Y%m%dT%H%M%S', time.gmtime(now))}.{int(now * 1000) % 1000:03d}"
    kind = ("-dry" if dry_run else "") + (f"@{job}" if job else "")
    short = chain.encode("utf-8", "replace")[:_CHAIN_BYTES].decode("utf-8", "ignore")
    name = f"{stamp}-{short}-{secrets.token_hex(2)}{kind}".replace("/", "-")
    record = RunRecord(name, state_folder() / "runs" / name)
    with record.tolerate_disk_errors("the record"):
        record.folder.mkdir(parents=True, mode=0o700)
        if inventory:
            (record.folder / _INVENTORY).write_text(str(Path(inventory).expanduser().resolve()), encoding="utf-8")
        for old in [name for name in list_runs() if _kind_of(name) == kind][:-MAX_RUNS]:
            shutil.rmtree(record.folder.parent / old, ignore_errors=True)
    return record


def _kind_of(run: str) -> str:
    found = _KIND.search(run)
    return found[1] if found else ""


def job_of(run: str) -> str:
    """Return the scheduled job of a run, or an empty string if a person started it."""
    return _kind_of(run).partition("@")[2]


def list_runs(inventory: str = "") -> list[str]:
    """List the names of all recorded runs, the oldest first.

    Args:
        inventory: Only runs of the inventory in this folder, and those without a known inventory.
    """
    folder = state_folder() / "runs"
    names = sorted(path.name for path in folder.iterdir() if _STAMP.match(path.name)) if folder.is_dir() else []
    wanted = str(Path(inventory).expanduser().resolve()) if inventory else ""
    return [name for name in names if not wanted or _read_note(f"{folder}/{name}/{_INVENTORY}") in {wanted, ""}]


def read_summaries(runs: Iterable[str]) -> dict[str, str]:
    """Map runs to their lines in a list. Runs without a complete line or a report are left out."""
    folder = state_folder() / "runs"
    summaries = {}
    for run in runs:
        line = _read_note(f"{folder}/{run}/{_SUMMARY}")
        with suppress(OSError):
            if line.endswith("\n") and os.stat(f"{folder}/{run}/report.json").st_size:  # noqa: PTH116  as in _read_note
                summaries[run] = line.removesuffix("\n")
    return summaries


def _read_note(path: str) -> str:
    """Read a small file, or return ''. With pathlib, a list of runs takes twice as long."""
    try:
        with open(path, "rb", buffering=0) as file:  # noqa: PTH123
            return file.read().decode("utf-8", "replace")
    except OSError:
        return ""


def read_report(run: str) -> Report:
    """Read the report of a recorded run. Raise UsageError if there is none."""
    path = state_folder() / "runs" / run / "report.json"
    try:
        return Report.from_json(path.read_text(encoding="utf-8"))
    except OSError as error:
        raise UsageError(
            f"Run '{run}' has no report ({error.strerror}). `nornir-stack report --list` shows all runs."
        ) from None


def read_events(run: str) -> list[dict[str, Any]]:
    """Read the events of a recorded run, without a last line that a crash truncated."""
    path = state_folder() / "runs" / run / "events.jsonl"
    found = []
    for line in path.read_text(encoding="utf-8").splitlines() if path.exists() else ():
        try:
            found.append(_EVENT_FORMAT.parse_json(line, where=str(path)))
        except ValueError:
            break
    return found
