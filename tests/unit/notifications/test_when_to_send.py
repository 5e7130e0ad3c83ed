"""Alerts of scheduled jobs: a problem is reported once, again when it changes, and when it is solved."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING

import pytest

import nornir_stack
from nornir_stack.execution.history import new_run
from nornir_stack.lock_held_error import LockedError
from nornir_stack.notifications.incident_files import job_lock, open_incidents
from nornir_stack.notifications.message_text import MAX_LINES
from nornir_stack.notifications.problems import Incident, Problems, report_lines
from nornir_stack.notifications.when_to_send import alert, describe_change
from nornir_stack.reports.report import Report
from nornir_stack.results.report_data import HostReport, StageReport, TaskReport
from nornir_stack.results.status import Status

if TYPE_CHECKING:
    from pathlib import Path


@pytest.fixture(autouse=True)
def _own_state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setenv("TZ", "UTC")
    time.tzset()


def messages(*found: tuple[str, ...]) -> list[str]:
    """Return the message of each run of a job, or '' if it was silent."""
    sent: list[str] = []
    for lines in found:
        before = len(sent)
        alert("job", {"galera.status": Problems(lines, ("repair it",))}, sent.append)
        sent += [""] * (before + 1 - len(sent))
    return sent


def test_a_problem_is_reported_once() -> None:
    """Runs without news print nothing. The end of the problem is news, and the same problem later, too."""
    down = ("db3: the server is stopped.",)
    first, second, solved, third, again = messages(down, down, (), (), down)
    assert first.startswith("galera.status: problem since ")
    assert first.endswith("\n  db3: the server is stopped.\nWhat to do:\n  repair it")
    assert second == third == ""
    assert solved.startswith("galera.status: solved after ")
    assert again == first


def test_a_lost_host_is_an_incident_of_its_own() -> None:
    """The host had a warning, which is neither solved while it is down nor hides its return."""
    warning = Problems(("The backup is only on db3.",))
    before, _ = describe_change("job", None, warning, 0)
    during, text = describe_change("job", before, Problems(("No answer from db3.",), effect="Degraded.", down=("db3",)), 3600)
    assert text.splitlines() == ["Degraded. (job: problem since 1970-01-01 01:00)", "  No answer from db3."]
    assert describe_change("job", during, warning, 3660)[1].splitlines() == [
        "Back in service after 1 min 00 s: db3 (job)",
        "  was: Degraded.",
        "  remains: The backup is only on db3.",
    ]


def test_a_table_follows_the_title_and_is_not_repeated_at_the_end() -> None:
    problems = Problems(("host2 is off",), effect="Cloud degraded.\npart  works\ndisks yes", down=("host2",))
    incident, first = describe_change("site.status", None, problems, 0)
    assert first.startswith("Cloud degraded. (site.status: problem since")
    assert first.splitlines()[1:] == ["part  works", "disks yes", "  host2 is off"]
    _, last = describe_change("site.status", incident, Problems(), 60)
    assert last.splitlines()[1:] == ["  was: Cloud degraded."]


def test_a_change_marks_what_is_new() -> None:
    """The beginning of the problem stays. New lines come first."""
    before = Incident(since=0, lines=("a is down", "b is slow"))
    after, text = describe_change("job", before, Problems(("b is slow", "c is down")), 60)
    assert after == Incident(0, ("b is slow", "c is down"))
    assert text.splitlines() == [
        "job: the problem has changed, since 1970-01-01 00:00",
        "  new: c is down",
        "  b is slow",
        "  solved: a is down",
    ]


@pytest.mark.parametrize(
    ("old", "new", "same"),
    [
        ("/ is 86 % full", "/ is 87 % full", True),
        ("/ is 86% full", "/ is 87% full", True),
        ("the log has 1.5G", "the log has 2G", True),
        ("expires in 12 days", "expires in 11 days", True),
        ("db1: no answer within 10 s.", "db1: no answer.", True),
        ("db1 is down", "db2 is down", False),
        ("10.0.0.1 does not answer", "10.0.0.2 does not answer", False),
        ("warning  db1  /", "severe  db1  /", False),
    ],
)
def test_numbers_are_not_news(old: str, new: str, same: bool) -> None:
    """A measurement may differ in each run. The name or the address of a host may not."""
    _, text = describe_change("job", Incident(0, (old,)), Problems((new,)), 1)
    assert (text == "") == same


def test_a_message_is_short() -> None:
    """Only the first lines are shown, and how many more there are."""
    _, text = describe_change("job", None, Problems(tuple(f"host{n} is down" for n in range(40))), 0)
    assert text.splitlines()[MAX_LINES + 1 :] == [f"  and {40 - MAX_LINES} more lines"]


def test_an_undelivered_message_is_sent_again() -> None:
    """The state is written after the delivery."""

    def fail(_: str) -> None:
        raise OSError

    with pytest.raises(OSError, match=r"^$"):
        alert("job", {"part": Problems(("down",))}, fail)
    assert open_incidents("job") == {}
    assert messages(("down",))[0]


def test_a_job_does_not_overlap() -> None:
    """A second run of the same job is refused. Other jobs run."""
    with job_lock("a"), job_lock("b"), pytest.raises(LockedError), job_lock("a"):
        pass
    with job_lock("a"):
        pass


def report(status: Status, *, dry_run: bool = False, **task: object) -> Report:
    done = TaskReport("write", status, changed=status is Status.CHANGED, **task)  # type: ignore[arg-type]
    stage = StageReport("prepare", "stage", status, (HostReport("db1", status, tasks=(done,)),))
    return Report("made", "run", dry_run=dry_run, stages=(stage,))


@pytest.mark.parametrize(
    ("seen", "lines"),
    [
        (report(Status.OK), ()),
        (report(Status.CHANGED, changes=("write /etc/a",)), ()),
        (report(Status.CHANGED, dry_run=True, changes=("write /etc/a",)), ("db1 would change: write /etc/a",)),
        (report(Status.FAILED, error="no\n  space"), ("db1: no", "space")),
        (Report("made", "run", interrupted=True), ("The run was interrupted.",)),
        (
            Report("made", "run", stages=(StageReport("members", "plan", Status.FAILED, problems=("db3: stopped",)),)),
            ("db3: stopped",),
        ),
        (
            Report("made", "run", stages=(StageReport("members", "plan", Status.OK, warnings=("/  is   full",)),)),
            ("/ is full",),
        ),
    ],
)
def test_lines_of_a_report(seen: Report, lines: tuple[str, ...]) -> None:
    """A successful run has no lines, even if it changed something. A dry run with pending changes has them."""
    assert report_lines(seen) == lines


def test_each_inventory_has_its_own_problems(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """The same program runs for production and for staging. A healthy staging does not solve the problem of production.

    Source: https://github.com/ansible/ansible/issues/33675
    """
    for name, problems in (("production", ["db1 is down"]), ("staging", []), ("production", ["db1 is down"])):
        (tmp_path / name).mkdir(exist_ok=True)
        (tmp_path / name / "hosts.yaml").write_text("db1: {hostname: db1}")
        nornir_stack.report_problems(nornir_stack.open(tmp_path / name), "cluster", problems)
    assert capsys.readouterr().out.count("db1 is down") == 1


def test_names_need_not_be_file_names() -> None:
    """Scripts build the names of jobs and chains from paths and from lists of hosts.

    Source: https://github.com/SMART-Lab/smartdispatch/issues/53
    """
    with job_lock("disk /var/lib"):
        alert("disk /var/lib", {"disk": Problems(("full",), ())}, lambda _: None)
    assert list(open_incidents("disk /var/lib")) == ["disk"]
    assert not new_run("patch " + "db1, " * 60).problems
