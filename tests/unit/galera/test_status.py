"""`galera.status`: metrics, limits and the file for Prometheus.

`galera.check_schema`: tables and settings that do not replicate.
"""

from __future__ import annotations

import subprocess
import sys
import threading
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import Node
from nornir_stack.errors import AuthenticationError, ConnectError, ConnectReason, RefusedError
from nornir_stack.execution.host_runner import survey
from nornir_stack.reports.headline import headline
from nornir_stack.reports.summary import summary_lines
from nornir_stack.reports.survey import Survey
from nornir_stack.tasks.galera.backup import backup
from nornir_stack.tasks.galera.backups.catalog import BackupStore
from nornir_stack.tasks.galera.check_schema import Schema, schema_problems
from nornir_stack.tasks.galera.client_view.heartbeat import Attempt
from nornir_stack.tasks.galera.client_view.status_headline import ClientView
from nornir_stack.tasks.galera.deploy import deploy
from nornir_stack.tasks.galera.member import observe
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.metrics_and_thresholds import (
    _SCRIPT,
    Counters,
    MemberMetrics,
    Thresholds,
    count_between,
    format_metrics,
    metric_problems,
    parse_gcache_size,
    seconds_in_transition,
)
from nornir_stack.tasks.galera.planning.health import deployment_problems
from nornir_stack.tasks.galera.planning.member import Exclusion, Member
from nornir_stack.tasks.galera.recover import recover
from nornir_stack.tasks.galera.rolling_restart import rolling_restart
from nornir_stack.tasks.galera.status import METRICS_FILE, describe_health, explain_problems, format_prometheus, status
from nornir_stack.text import parse_pairs
from tests.unit.fleets import fleet
from tests.unit.galera.model_cluster import steps
from tests.unit.galera.shorthand import cluster
from tests.unit.galera.test_recover import HELD
from tests.unit.galera.test_rolling_restart import WELL
from tests.unit.readers import read
from tests.unit.scripted import lose_answer
from tests.unit.shells import until

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir.core.task import Task

    from nornir_stack import Result
    from tests.unit.galera.model_cluster import NewCluster
    from tests.unit.scripted import Site

LIMITS = Thresholds(flow_control=0.1, receive_queue=100, certification_failures=10, disk_free=0.1, clock_difference=1.0)
FINE = Counters(2.0, uptime=7)


def watched(rows: dict[str, str] | None = None, **more: MemberMetrics) -> Survey[MemberMetrics]:
    members = cluster(rows or WELL)
    fine = {name: MemberMetrics(member, 100, 50, 0.0, FINE if member.wsrep else None) for name, member in members.items()}
    return Survey({**fine, **more}, members.missing, members.hosts)


def error_of(seen: Survey[MemberMetrics]) -> RefusedError:
    members = Survey({name: one.member for name, one in seen.items()}, seen.missing, seen.hosts)
    return explain_problems(ClientView(members), metric_problems(seen, thresholds=LIMITS), lost=())


def strained(**words: float) -> MemberMetrics:
    return MemberMetrics(cluster(WELL)["db2"], 100, 50, 0.0, replace(FINE, **words))  # type: ignore[arg-type]


def joining(line: str, seconds: int, **words: Any) -> MemberMetrics:
    return MemberMetrics(replace(cluster({**WELL, "db2": line})["db2"], **words), 100, 50, 0.0, transition_seconds=seconds)


@pytest.fixture
def measured(galera: NewCluster, monkeypatch: pytest.MonkeyPatch) -> Callable[[Survey[MemberMetrics]], Site]:
    """Return a function that builds three members with these metrics, and without backups. The others do not answer."""

    def build(values: Survey[MemberMetrics]) -> Site:
        def metrics(task: Task, **_: object) -> Result[MemberMetrics]:
            if task.host.name not in values:
                raise ConnectError("unreachable", ConnectReason.TIMEOUT)
            return Node(task).result(values[task.host.name])

        module = sys.modules[describe_health.__module__]
        monkeypatch.setattr(module, "metrics", metrics)
        monkeypatch.setattr(module, "local_backups", lambda task: Node(task).result(BackupStore()))
        monkeypatch.setattr(module, "try_as_client", lambda task, **_: Node(task).result((Attempt("10.0.0.100:3306"),)))
        return galera(tls=False).site

    return build


def test_a_healthy_cluster() -> None:
    """There is no problem, and the reason says that the cluster is complete."""
    assert metric_problems(watched(), thresholds=LIMITS) == []
    assert describe_health(watched(), LIMITS) == ["The cluster is complete: 3 members are Synced."]


@pytest.mark.parametrize(
    ("written", "uptime", "said"),
    [
        (86_400 * 12_000, 86_400, "A member can be away for about 3 hours and catch up by IST."),
        (600 * 224_000, 600, "A member can be away for about 10 minutes and catch up by IST."),
        (1800 * (128 << 20), 1800, "A member can be away for about 1 minute and catch up by IST."),
        (7200 * 223_000, 7200, "A member can be away for about 10 minutes and catch up by IST."),
        (
            7200 * 560_000,
            7200,
            (
                "A member can be away for only about 4 minutes. After that it needs a complete copy (SST). For one hour, set"
                " galera.gcache_size to 2G."
            ),
        ),
    ],
)
def test_how_long_a_member_may_be_away(
    measured: Callable[[Survey[MemberMetrics]], Site], written: int, uptime: int, said: str
) -> None:
    """The smallest gcache and the average rate of the longest running member decide. Less than 10 minutes is a warning after an hour."""
    longest = strained(written=written, uptime=uptime, gcache_size=256 << 20)
    site = measured(watched(db2=longest, db3=strained(written=10**12, uptime=60, gcache_size=128 << 20)))
    report = site.run(status())
    last_read = report.stage("users")
    assert (last_read.decided[1:], last_read.warnings) == (((), (said,)) if "only" in said else ((said,), ()))
    assert said in " ".join(line.plain for line in summary_lines(report))


@pytest.mark.parametrize(
    ("options", "size"),
    [
        ("gcache.name = galera.cache; gcache.page_size = 128M; gcache.size = 16777216; gcomm.thread_prio = ", 16 << 20),
        ("gcache.size = 128M; gcomm.thread_prio = ", 128 << 20),
        ("", 0),
    ],
)
def test_the_size_of_the_gcache(options: str, size: int) -> None:
    """Galera prints the size as it was set, as a number or with a unit."""
    assert parse_gcache_size(options) == size


@pytest.mark.parametrize(
    ("one", "said"),
    [
        (
            strained(flow_control=0.05, receive_queue=3),
            "Synced, receive queue 3, flow control 5%, disk 50% free, clock +0.000 s",
        ),
        (MemberMetrics(cluster({"db1": "down A 9"})["db1"], 0, 0, -1.5), "no answer, clock -1.500 s"),
    ],
)
def test_metrics_in_one_line(one: MemberMetrics, said: str) -> None:
    """The line has only the metrics that people ask for, without unknown values."""
    assert format_metrics(one) == said


@pytest.mark.parametrize(
    ("seen", "said"),
    [
        (watched({**WELL, "db3": "down A 8"}), "db3 is down"),
        (watched({**WELL, "db3": "gone"}), "No answer from db3"),
        (watched(db2=strained(flow_control=0.11)), "flow control paused replication for 11% of the time"),
        (watched(db2=strained(flow_control=0.5, sends_flow_control=True)), "db2 is too slow: flow control paused"),
        (watched(db2=strained(receive_queue=101)), "101 write sets wait to be applied"),
        (watched(db2=strained(certification_failures=11)), "11 transactions failed certification in 2 s"),
        (watched(db2=replace(strained(), disk_free=9)), "db2: only 9% of the data disk is free"),
        (watched(db2=replace(strained(), free_inodes=0.09)), "db2: only 9% of the data disk's inodes are free"),
        (watched(db2=replace(strained(), clock_offset=-1.5)), "1.5 s ahead of db2"),
        (watched(db2=replace(strained(), drained_seconds=9 * 3600)), "db2 has been drained for 9 hours"),
        (watched({**WELL, "db2": "receiving 0"}, db2=joining("receiving 0", 1801)), "receives an SST, for 30 minutes now"),
        (
            watched({**WELL, "db2": "donor A 9"}, db2=joining("donor A 9", 7200)),
            "is a donor (wsrep_local_state 2), for 2 hours",
        ),
        (
            watched({**WELL, "db2": "down A 9"}, db2=joining("down A 9", 0, **HELD)),
            "the SST port 4444 is in use by socat (PID 71)",
        ),
    ],
)
def test_values_beyond_a_limit(seen: Survey[MemberMetrics], said: str) -> None:
    """A value just beyond its limit is a problem."""
    assert said in " ".join(metric_problems(seen, thresholds=LIMITS))


@pytest.mark.parametrize(
    ("down", "serving", "start", "ignore"),
    [
        (["db3"], "db1 and db2", "To start db3, run galera.recover.", "To ignore it here, use lost=db3,"),
        (["db1", "db2", "db3"], "none", "To start db1, db2 and db3, run galera.recover.", "use lost=MEMBER,"),
    ],
)
def test_a_message_at_night_says_what_still_works(down: list[str], serving: str, start: str, ignore: str) -> None:
    """The message begins with the members that serve clients. It ends with the commands that start or ignore the others."""
    seen = watched({**WELL, **dict.fromkeys(down, "down A 8")})
    error = error_of(seen)
    first, *_, last = str(error).splitlines()
    assert first == f"Members that serve clients: {serving}."
    assert last.startswith(start)
    assert ignore in last
    assert error.run == "galera.recover"


def test_unreachable_members_may_serve_clients() -> None:
    """If only SSH fails, the message does not claim an outage of the database."""
    assert str(error_of(watched(dict.fromkeys(WELL, "gone")))).startswith("Members that serve clients: unknown.")


@pytest.mark.parametrize(
    "seen",
    [
        watched(db2=strained(flow_control=0.1)),
        watched(db2=strained(receive_queue=100)),
        watched(db2=strained(certification_failures=10)),
        watched(db2=replace(strained(), disk_free=10)),
        watched(db2=replace(strained(), drained_seconds=8 * 3600)),
        watched(db2=replace(strained(), clock_offset=-1.0)),
    ],
)
def test_values_at_a_limit(seen: Survey[MemberMetrics]) -> None:
    """A value at its limit is not a problem."""
    assert metric_problems(seen, thresholds=LIMITS) == []


@pytest.mark.parametrize("desynced", [True, False])
def test_a_donor_is_healthy_until_the_limit(desynced: bool) -> None:
    """`galera.backup` desyncs its member. If no transfer runs, the member was left in this state, which is a problem."""

    def seen(seconds: int) -> Survey[MemberMetrics]:
        return watched({**WELL, "db2": "donor A 9"}, db2=joining("donor A 9", seconds, desynced=desynced))

    for seconds in (1, 1800):
        assert metric_problems(seen(seconds), thresholds=LIMITS) == []
    state = "desynced (wsrep_desync = ON)" if desynced else "a donor (wsrep_local_state 2)"
    first = "The cluster is complete: 2 members are Synced."
    assert describe_health(seen(1), LIMITS) == [first, f"db2 is {state}."]
    for seconds in (0, 1801):
        assert f"db2 is {state}, not Synced." in metric_problems(seen(seconds), thresholds=LIMITS)


def test_a_member_under_maintenance() -> None:
    """A member with `skip` in the inventory is not a problem. The reason says that it was not checked."""
    seen = watched({**WELL, "db3": "gone"})
    seen = Survey(dict(seen.items()), {"db3": "skipped: new disk"}, seen.hosts, frozenset({"db3"}))
    assert metric_problems(seen, thresholds=LIMITS) == []
    assert describe_health(seen, LIMITS) == ["2 members are Synced.", "db3 was not checked: skipped: new disk."]


@pytest.mark.parametrize("seconds", [0, 1800])
def test_a_join_within_the_limit(seconds: int) -> None:
    """Until the limit, the message only says that the member is not Synced yet."""
    found = metric_problems(watched({**WELL, "db2": "receiving 0"}, db2=joining("receiving 0", seconds)), thresholds=LIMITS)
    assert found
    assert "minutes" not in " ".join(found)


@pytest.mark.parametrize(
    ("line", "seconds"),
    [("receiving 0", 9), ("joined A 9", 7), ("starting 0", 9), ("donor A 9", 7), ("synced A 9", 0), ("down A 9", 0)],
)
def test_seconds_in_transition(line: str, seconds: int) -> None:
    """A joiner counts from the start of its unit.

    A donor, and a member that applies the rest, count from the start of the SST. Other members have 0.
    """
    assert seconds_in_transition(cluster({"db1": line})["db1"], 9, 7) == seconds


IMPOSSIBLE_AGE = 4123168608  # what ps of procps 4.0.2 sometimes prints for a process that has just started


def test_an_impossible_age_is_ignored(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """An SST script starts new processes all the time. Their age must not make the SST seem stuck."""
    for name, line in (("wsrep_sst_rsync", "echo; read -r line"), ("ps", f"echo {IMPOSSIBLE_AGE}")):
        (tmp_path / name).write_text(f"#!/bin/sh\n{line}\n")
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    with subprocess.Popen(["wsrep_sst_rsync"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as running:
        assert running.stdout
        running.stdout.readline()
        words = (str(tmp_path), "mariadb", str(tmp_path / "flag"), "no-backup.service")
        done = subprocess.run(["sh", "-c", _SCRIPT, "sh", *words], capture_output=True, text=True, check=True)
        running.communicate(b"\n")
    assert "sst_age" not in parse_pairs(done.stdout)


@pytest.mark.parametrize("shell", ["dash", "bash"])
def test_age_of_an_sst(shell: str, tmp_path: Path) -> None:
    """The host has the age of the SST script, in whole seconds."""
    (program := tmp_path / "wsrep_sst_rsync").write_text("#!/bin/sh\nread -r line\n")
    program.chmod(0o755)
    with subprocess.Popen([program], stdin=subprocess.PIPE) as running:
        until(lambda: 1 <= int(read("ps", "-o", "etimes=", "-p", str(running.pid))) < IMPOSSIBLE_AGE)
        words = (str(tmp_path), "mariadb", str(program), "no-backup.service")
        done = subprocess.run([shell, "-c", _SCRIPT, "sh", *words], capture_output=True, text=True, check=True)
        running.communicate(b"\n")
    found = parse_pairs(done.stdout)
    assert done.stderr == ""
    assert {*found} == {"blocks", "available", "inodes", "free_inodes", "block_size", "clock", "unit_age", "sst_age", "drained"}
    assert int(found["sst_age"]) >= 1


def test_age_of_a_backup(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """systemd has the start of the unit that takes a backup, in microseconds since the boot. Without a backup it prints 0."""
    (program := tmp_path / "systemctl").write_text('#!/bin/sh\ncase "$*" in *backup) echo 1000000 ;; *) echo 0 ;; esac\n')
    program.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    for unit, is_known in (("backup", True), ("other", False)):
        words = (str(tmp_path), "mariadb", str(tmp_path / "flag"), unit)
        found = parse_pairs(
            subprocess.run(["sh", "-c", _SCRIPT, "sh", *words], capture_output=True, text=True, check=True).stdout
        )
        assert ("backup_age" in found) is is_known
        assert int(found.get("backup_age", 0)) == (int(found["unit_age"]) - 1 if is_known else 0)


def test_a_donor_may_have_a_queue() -> None:
    """A donor's receive queue grows by design. The donor itself is reported."""
    donor = MemberMetrics(cluster({**WELL, "db2": "donor A 9"})["db2"], 100, 50, 0.0, replace(FINE, receive_queue=5000))
    said = " ".join(metric_problems(watched(db2=donor), thresholds=LIMITS))
    assert "donor" in said
    assert "wait to be applied" not in said


def test_counters() -> None:
    """The counters are differences between two readings. They are 0 if the server restarted in between."""
    first = {"wsrep_flow_control_paused_ns": "1000000000", "wsrep_local_cert_failures": "3", "wsrep_replicated": "10"}
    last = {"wsrep_flow_control_paused_ns": "1500000000", "wsrep_local_cert_failures": "5", "wsrep_replicated": "30"}
    assert count_between(first, last | {"Uptime": "9"}, 2.0) == Counters(2.0, 0.25, 2, 20, 0, 0, 9)
    assert count_between(last, first, 2.0) == Counters(2.0)


def test_prometheus_metrics() -> None:
    """Whole numbers have no fraction. A stopped member has galera_up 0 and the size of its disk."""
    text = format_prometheus(strained(flow_control=0.25), cluster="t", name="db2", problems=1)
    assert 'galera_flow_control_paused_ratio{cluster="t",member="db2"} 0.25\n' in text
    assert 'galera_synced{cluster="t",member="db2"} 1\n' in text
    down = format_prometheus(
        MemberMetrics(cluster({"db1": "down A 9"})["db1"], 10**12, 1, 0.0), cluster="t", name="db1", problems=1
    )
    assert 'galera_up{cluster="t",member="db1"} 0\n' in down
    assert 'galera_disk_size_bytes{cluster="t",member="db1"} 1000000000000\n' in down
    assert "galera_primary" not in down


def test_metrics_are_written_before_a_problem_ends_the_run(measured: Callable[[Survey[MemberMetrics]], Site]) -> None:
    """Each member that answers writes the number of problems in the cluster: here db3, which does not answer."""
    site = measured(watched({**WELL, "db3": "gone"}))
    assert steps(site.run(status())) == ["backups", "members", "load balancers", "virtual IPs", "login", "clients"]
    for name in WELL:
        site[name].folders.add("/srv/metrics")
    report = site.run(status(textfile="/srv/metrics"))
    assert (report.exit_code, steps(report)[:4]) == (1, ["metrics", "write", "backups", "members"])
    path = f"/srv/metrics/{METRICS_FILE}"
    assert sorted(site.changes) == [f"db1: write {path}", f"db2: write {path}"]
    assert 'galera_status_problems{cluster="test",member="db1"} 1\n' in site["db1"].files[path]


GOOD = {"binlog_format": "ROW", "innodb_autoinc_lock_mode": "2", "event_scheduler": "OFF", "wsrep_osu_method": "TOI"}


def test_replication_in_clear_text_is_a_warning(measured: Callable[[Survey[MemberMetrics]], Site]) -> None:
    """The inventory may declare it."""
    site = measured(watched())
    assert site.run(status()).exit_code == 0
    for name in ("db1", "db2", "db3"):
        del site.nr.inventory.hosts[name].data["galera"]["tls"]
    report = site.run(status())
    assert report.exit_code == 3
    assert "Run galera.enable_tls" in report.to_json()


def test_schemas() -> None:
    """Each problem is reported once, even if several members have it. Ignored tables are not a problem."""
    fine = Schema((), (), (), GOOD)
    assert schema_problems(Survey({"db1": fine, "db2": fine})) == []
    bad = Schema(("s.k", "s.m"), (("s.m", "MyISAM"),), ("s.e",), {**GOOD, "event_scheduler": "ON"})
    said = schema_problems(Survey({"db1": bad, "db2": bad}))
    assert [sentence.split(" ")[0] for sentence in said] == ["s.k", "s.m", "The"]
    assert len(schema_problems(Survey({"db1": bad, "db2": fine}), frozenset({"s.k", "s.m"}))) == 0
    assert schema_problems(Survey({}, {"db1": "unreachable"})) == ["No answer from db1: unreachable"]


@pytest.mark.parametrize(
    "setting",
    [
        {"binlog_format": "MIXED"},
        {"innodb_autoinc_lock_mode": "1"},
        {"default_storage_engine": "Aria"},
        {"wsrep_osu_method": "RSU"},
        {"binlog_ignore_db": "shop"},
        {"log_output": "FILE,TABLE"},
    ],
)
def test_settings_that_do_not_replicate(setting: dict[str, str]) -> None:
    """The problem has the value of the setting."""
    (said,) = schema_problems(Survey({"db1": Schema((), (), (), {**GOOD, **setting})}))
    assert next(iter(setting.values())) in said


def test_members_are_read_in_parallel(monkeypatch: pytest.MonkeyPatch) -> None:
    """No member is finished before all have begun, so the survey shows one moment."""
    names = [f"db{number}" for number in range(1, 6)]
    all_begun = threading.Barrier(len(names))

    def look(_: object, **_asked: object) -> Member:
        all_begun.wait(10)
        return Member()

    monkeypatch.setattr(observe, "read_member", look)
    assert list(survey(fleet({"db": names}), observe.member_status, DB)) == names


def test_a_missing_key_is_reported_once() -> None:
    """The survey has the reason as a field. The mistake is on this machine, so the message does not advise `lost=`."""

    def log_in(_: Any) -> Any:
        raise AuthenticationError("cannot read the private key", ConnectReason.NO_KEY)

    seen = survey(fleet({"db": ["db1", "db2"]}), log_in, DB)
    assert seen.connect_reasons == {"db1": ConnectReason.NO_KEY, "db2": ConnectReason.NO_KEY}
    problem, _ = metric_problems(seen, thresholds=LIMITS)
    assert problem == "This machine has no usable SSH key for db1 and db2. db1: cannot read the private key."


@pytest.mark.parametrize("chain", [status, deploy, recover, rolling_restart, backup])
def test_an_inventory_without_members(chain: Any) -> None:
    """The message names the missing role. No connection needs a repair."""
    report = chain().run(fleet({"web": ["web1"]}), dry_run=True)
    assert "failed: The inventory has no host with the role 'db'." in headline(report)


@pytest.mark.parametrize("step", ["backups", "differences", "users"])
def test_a_read_without_an_answer_is_not_a_good_answer(measured, monkeypatch, step) -> None:
    site = measured(watched())
    sentence = lose_answer(monkeypatch, step, "db1")
    assert sentence in site.refusal(status())


def test_a_given_up_member_is_a_problem_even_if_it_is_synced() -> None:
    """Somebody has removed the rules that kept it out."""
    members = dict(cluster(WELL))
    members["db1"] = replace(members["db1"], exclusions=(Exclusion("db3", "10.0.0.3", "2027-01-01"),))
    problems = deployment_problems(Survey(members))
    assert problems == [
        "The cluster was restarted without db3, so db3 may have other rows. galera.recover gives it a full copy."
    ]
    assert explain_problems(ClientView(Survey(members)), problems, lost=()).run == "galera.recover"
