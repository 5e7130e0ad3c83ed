"""`maintenance.limit_logs` and `maintenance.truncate_log` on a scripted host: which logs they rotate and empty."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import bind
from nornir_stack.tasks.maintenance.limit_logs import JOURNAL, journal_limits, limit_logs
from nornir_stack.tasks.maintenance.rotate_logs import (
    _LIST_LOGS,
    _TRUNCATE_LOG,
    FOLDER,
    logrotate_rule,
    rotate_logs,
    truncate_log,
)
from tests.unit.fleets import fleet
from tests.unit.maintenance.models import Systemd, run_script
from tests.unit.scripted import Reply, reasons
from tests.unit.system.models import STALE

if TYPE_CHECKING:
    from pathlib import Path

    from tests.unit.scripted import Script

LOG, MIB = "/var/log/nova/api.log", 1 << 20
ROTATE = "web1: rotate 1 logs"


class Logs:
    """A host with one log of 200 MiB, and with logrotate."""

    def __init__(self, scripted: Script) -> None:
        self.site = scripted(fleet({"web": ["web1"]}))
        self.host = self.site["web1"]
        self.size, self.free = 200 * MIB, 1000 * MIB
        Systemd(self.host, "nornir-stack-logrotate.timer")
        self.host.answer(_LIST_LOGS, lambda _: f"installed\nlog 7 {self.size} {LOG}\nroom {self.free}\n")
        self.host.answer("systemctl start nornir-stack-logrotate.service", lambda _: setattr(self, "size", 0))
        self.host.answer("systemd-analyze cat-config")
        self.host.answer("read the size of the journal")
        self.host.answer("logrotate --debug")
        self.host.answer("read the size of the probe file", "0\n10\n")
        self.host.answer("df --output=size,avail,target", "machine 1\ndisk 1000 500 /var\n")


@pytest.fixture
def logs(scripted: Script) -> Logs:
    return Logs(scripted)


def test_logs_shrink_to_their_limits(logs: Logs) -> None:
    """The journal keeps the declared size. A second run changes nothing."""
    assert logs.site.run(limit_logs()).ok
    assert [change for change in logs.site.changes if " /" not in change] == [
        "web1: systemctl restart systemd-journald",
        "web1: journalctl --rotate --vacuum-size=1G",
        "web1: systemctl daemon-reload",
        "web1: rotate a probe file with nornir-stack-logrotate.service",
        ROTATE,
    ]
    assert logs.site.run(limit_logs()).changed == ()
    assert len(logs.host.commands("logrotate --debug")) == 1


def test_a_later_limit_of_the_journal_is_refused(logs: Logs) -> None:
    """The run would delete entries that the operator wants to keep."""
    logs.host.answer("systemd-analyze cat-config", f"# {JOURNAL.replace('90', '99')}\nSystemMaxUse=8G\n")
    assert "journald reads SystemMaxUse=8G" in logs.site.refusal(limit_logs())


@pytest.mark.parametrize(
    ("text", "answer", "reason", "is_rotated"),
    [
        ("read the size of the probe file", "10\n10\n", "did not rotate /var/lib", False),
        ("read the size of the probe file", "0\n0\n", "did not rotate /var/lib", False),
        ("read the size of the probe file", "0\n", "did not rotate /var/lib", False),
        (_LIST_LOGS, f"log 7 {200 * MIB} {LOG}\nroom {900 * MIB}\n", "logrotate or its rule", False),
        (_LIST_LOGS, f"installed\nlog 7 {200 * MIB} {LOG}\nroom {MIB}\n", "no space for a copy", False),
        ("systemctl start nornir-stack-logrotate.service", "", "did not rotate these logs", True),
        ("df --output=size,avail,target", "machine 1\ndisk 1000 10 /var\n", "/var is 99 % full", True),
    ],
    ids=["probe stays", "probe is lost", "no old probe", "no logrotate", "no space", "no rotation", "still full"],
)
def test_a_rotation_that_cannot_work_fails(logs: Logs, text: str, answer: str, reason: str, is_rotated: bool) -> None:
    """A rotation without space for the copy would fill the disk."""
    logs.host.answer(text, answer)
    assert reason in reasons(logs.site.run(limit_logs()))
    assert (ROTATE in logs.site.changes) is is_rotated


def test_no_rotation_without_its_rule(logs: Logs) -> None:
    """The service would only rotate other logs."""
    assert "logrotate or its rule" in logs.site.refusal(bind(rotate_logs, label="nova", paths=[LOG], largest="1M"))


@pytest.mark.parametrize("reply", [Reply(exit_code=1), Reply(err="error: duplicate log entry")])
@pytest.mark.parametrize("old_rule", [None, "the old rule"])
def test_a_rejected_rule_is_taken_back(logs: Logs, reply: Reply, old_rule: str | None) -> None:
    """Otherwise logrotate would skip all other rules too."""
    if old_rule:
        logs.host.files[f"{FOLDER}/nova"] = old_rule
    logs.host.answer("logrotate --debug", reply)
    assert "logrotate rejects" in reasons(logs.site.run(bind(logrotate_rule, label="nova", paths=[LOG])))
    assert logs.host.files.get(f"{FOLDER}/nova") == old_rule


@pytest.mark.parametrize(
    ("options", "reason"),
    [
        ({"keep": 0}, "keep= must be at least 1"),
        ({"paths": []}, "needs at least one path"),
        ({"paths": ["api.log"]}, "Invalid log path"),
        ({"paths": ["/var/log/my app"]}, "Invalid log path"),
        ({"label": "../logrotate.conf"}, "Invalid label"),
    ],
)
def test_an_invalid_rule_is_not_written(logs: Logs, options: dict[str, Any], reason: str) -> None:
    """logrotate would delete a log without a copy, or empty other files."""
    assert reason in logs.site.refusal(bind(logrotate_rule, **{"label": "nova", "paths": [LOG], **options}))


def test_only_a_large_log_is_truncated(logs: Logs) -> None:
    """The script gets exactly this log."""
    assert logs.site.run(bind(truncate_log, path=LOG, keep="200M")).changed == ()
    assert logs.site.run(bind(truncate_log, path=LOG)).ok
    assert [command.argv[4:] for command in logs.host.commands(_TRUNCATE_LOG)] == [(LOG, str(16 * MIB))]


@pytest.mark.parametrize(
    ("path", "free", "reason"),
    [
        ("/var/lib/mysql/ibdata1", 1000, "is not in /var/log"),
        ("/var/logs/data", 1000, "is not in /var/log"),
        ("/var/log/../lib/mysql/ibdata1", 1000, "is not in /var/log"),
        ("/var/log/nova/*.log", 1000, "does not exist"),
        (LOG, 15, "Use a smaller keep="),
    ],
)
def test_files_that_are_not_truncated(logs: Logs, path: str, free: int, reason: str) -> None:
    """The file is not one log, or its end would be lost."""
    logs.free = free * MIB
    assert reason in logs.site.refusal(bind(truncate_log, path=path))


@pytest.mark.parametrize(
    ("name", "programs", "contents"),
    [
        ("log", {}, {"log": "", "log.end": "end"}),
        ("link", {}, {"log": "start end"}),
        ("log", {"tail": "echo e; exit 1"}, {"log": "start end"}),
    ],
)
def test_a_log_is_emptied_only_after_its_end_is_saved(
    tmp_path: Path, name: str, programs: dict[str, str], contents: dict[str, str]
) -> None:
    """The script does not follow a link, which can lead to any file."""
    (tmp_path / "log").write_text("start end")
    (tmp_path / "link").symlink_to("log")
    run_script(_TRUNCATE_LOG, tmp_path / name, 3, folder=tmp_path, **programs)
    assert {path.name: path.read_text() for path in tmp_path.glob("log*")} == contents


def test_harmless_settings_and_messages_are_accepted(logs: Logs) -> None:
    """A later file has the same limit, and logrotate prints a warning. `keep_free` is optional."""
    logs.host.answer("systemd-analyze cat-config", f"# {JOURNAL.replace('90', '99')}\nSystemMaxUse=1G\n")
    logs.host.answer("logrotate --debug", Reply(err="warning: logrotate in debug mode does nothing"))
    assert logs.site.run(bind(journal_limits, max_use="1G")).ok
    assert logs.site.run(bind(logrotate_rule, label="nova", paths=[LOG])).ok
    assert logs.host.files[JOURNAL] == "[Journal]\nSystemMaxUse=1G\n"


def test_an_empty_size_truncates_nothing(logs: Logs) -> None:
    """It does not mean 0 bytes."""
    assert "size" in logs.site.refusal(bind(truncate_log, path=LOG, keep=""))


def test_a_lost_restart_of_the_journal_is_made_up_for(logs: Logs) -> None:
    """An earlier run has written the limits."""
    logs.site.run(limit_logs())
    logs.host.answer("and the times of its files", STALE)
    assert "limits web1: systemctl restart systemd-journald" in logs.site.run(limit_logs()).changed
