"""The record of a run on disk, also on a full or read-only disk."""

from __future__ import annotations

import json
import threading
from typing import TYPE_CHECKING, Any

import pytest
from nornir.core.task import Task

from nornir_stack.chains.chain import Chain
from nornir_stack.execution import history as journal
from nornir_stack.execution.chain_parts import Stage
from nornir_stack.execution.history import MAX_RUNS, list_runs, new_run, read_events, read_report
from nornir_stack.reports.report import Report
from nornir_stack.results.events import Event
from nornir_stack.results.status import Status
from nornir_stack.results.task_result import Result
from nornir_stack.selection.selectors import hosts
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    from pathlib import Path


@pytest.fixture(autouse=True)
def place(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    return tmp_path / "nornir-stack" / "runs"


def answering(value: Any) -> Chain:
    def answer(task: Task) -> Result[Any]:
        return Result(task.host, value)

    return Chain("c", Stage("a", [answer], hosts("db1")))


def run(value: Any = None) -> Report:
    return answering(value).run(fleet({"db": ["db1"]}), dry_run=True)


def test_lines_of_many_threads_stay_whole() -> None:
    """Each event is one complete line, even if several threads write long events."""
    record = new_run("c")

    def tell(number: int) -> None:
        for _ in range(20):
            record.listener(Event("task", data={"number": number, "long": str(number) * 50_000}))

    threads = [threading.Thread(target=tell, args=(number,)) for number in range(5)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert sorted(event["data"]["number"] for event in read_events(record.run)) == sorted([*range(5)] * 20)


def test_a_signal_may_come_while_a_line_is_written() -> None:
    """The signal handler records the interruption in the writing thread without a deadlock."""
    record = new_run("c")
    with record._lock:
        record.listener(Event("interrupt", data={"aborted": False}))
    assert [event["kind"] for event in read_events(record.run)] == ["interrupt"]


def test_the_newest_runs_are_kept(place: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The newest 500 runs and the newest 500 dry runs are kept."""
    monkeypatch.setattr(journal, "MAX_RUNS", 3)
    names = [new_run(f"c{number}").run for number in range(5)]
    looks = [new_run("check", dry_run=True).run for _ in range(5)]
    assert list_runs() == sorted([*sorted(names)[-3:], *sorted(looks)[-3:]])
    assert MAX_RUNS == 500


@pytest.mark.parametrize("lost", ["runs", "run", "report.json.part"])
def test_a_full_disk_does_not_lose_the_result(place: Path, monkeypatch: pytest.MonkeyPatch, lost: str) -> None:
    """On a full or read-only disk, the run returns its report. No warning appears twice."""
    if lost == "runs":
        place.parent.mkdir()
        place.write_text("no folder")
    elif lost == "run":
        monkeypatch.setattr("pathlib.Path.mkdir", lambda *_, **__: None)
    else:
        monkeypatch.setattr("pathlib.Path.write_text", _full)
    report = run("seen")
    assert report.ok
    assert report.stage("a").host("db1").tasks[0].value == "seen"
    assert len(report.warnings) == len(set(report.warnings)) > 0
    assert all("of this run to " in line for line in report.warnings)


def _full(*_: object, **__: object) -> None:
    raise OSError(28, "No space left on device")


def test_a_report_is_written_whole_or_not_at_all(place: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A full disk leaves no partial report.json."""
    monkeypatch.setattr("pathlib.Path.replace", _full)
    report = run()
    assert "No space left on device" in " ".join(report.warnings)
    assert not list(place.rglob("report.json"))


def _circle() -> list[Any]:
    circle: list[Any] = []
    circle.append(circle)
    return circle


@pytest.mark.parametrize(
    ("value", "kept"),
    [
        (b"caf\xe9", "b'caf\\xe9'"),
        ("caf\udce9", "caf\udce9"),
        ({"caf\udce9": 1}, "{'caf\\udce9': 1}"),
        (_circle(), "[[...]]"),
    ],
)
def test_any_value_is_recorded(value: Any, kept: str) -> None:
    """A value that JSON cannot represent is recorded as Python's `repr`, for example Latin-1 bytes."""
    report = run(value)
    assert (report.warnings, report.ok) == ((), True)
    (told,) = read_report(report.run).stage("a").host("db1").tasks
    assert (told.value, told.status) == (kept, Status.OK)
    assert json.loads(report.to_json())["stages"][0]["hosts"][0]["tasks"][0]["value"] == kept


def test_each_job_has_a_history_of_its_own(monkeypatch: pytest.MonkeyPatch) -> None:
    """A status check every five minutes deletes neither the nightly report nor the runs that people started."""
    monkeypatch.setattr(journal, "MAX_RUNS", 2)
    others = {new_run("c").run, new_run("c", dry_run=True).run, new_run("c", dry_run=True, job="drift").run}
    status = {new_run("c", dry_run=True, job="status").run for _ in range(4)}
    assert others < set(list_runs()) < others | status
    assert len(list_runs()) == len(others) + journal.MAX_RUNS


def test_files_of_others_are_not_runs(place: Path) -> None:
    """They are not shown as the last run, and they do not count when old runs are deleted.

    Source: https://github.com/Farama-Foundation/Minari/issues/97
    """
    name = new_run("c").run
    (place / "lost+found").mkdir()
    (place / ".DS_Store").touch()
    assert list_runs() == [name]
