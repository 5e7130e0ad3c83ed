"""The problems that `maintenance.check_health` reports, with their severity and text."""

from __future__ import annotations

from dataclasses import replace
from importlib import import_module
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import Node, hosts
from nornir_stack.errors import RefusedError, UsageError
from nornir_stack.reports.report import Report
from nornir_stack.reports.survey import Survey
from nornir_stack.results.report_data import StageReport
from nornir_stack.results.status import Status
from nornir_stack.tasks.galera.steps.maintenance_hooks import MEMBER_UPKEEP
from nornir_stack.tasks.maintenance.check_health import HostHealth, check_health, host_health, summarize
from nornir_stack.tasks.maintenance.health.check_definition import HealthCheck, HealthProblem, Readings, Sections
from nornir_stack.tasks.maintenance.health.checks.backups import BACKUPS, BackupFiles
from nornir_stack.tasks.maintenance.health.checks.certificates import CERTIFICATES, Certificate
from nornir_stack.tasks.maintenance.health.checks.clock import CLOCK, Clock
from nornir_stack.tasks.maintenance.health.checks.disks import DISKS, Disk
from nornir_stack.tasks.maintenance.health.checks.instances import INSTANCES_FILE, STOPPED_INSTANCES
from nornir_stack.tasks.maintenance.health.checks.kernel import KERNEL, Kernel
from nornir_stack.tasks.maintenance.health.checks.keystone_keys import KEYSTONE_KEYS, KeyFolder
from nornir_stack.tasks.maintenance.health.checks.logs import LOGS, Log, Logs
from nornir_stack.tasks.maintenance.health.checks.memory import MEMORY, Memory
from nornir_stack.tasks.maintenance.health.checks.namespaces import NAMESPACES, Namespace
from nornir_stack.tasks.maintenance.health.checks.ovs_ports import OVS_PORTS
from nornir_stack.tasks.maintenance.health.checks.packages import PACKAGES, Updates
from nornir_stack.tasks.maintenance.health.checks.rabbitmq import RABBITMQ, Queue, RabbitMq
from nornir_stack.tasks.maintenance.health.checks.raid import RAID, Array
from nornir_stack.tasks.maintenance.health.checks.smart import SMART, Drive
from nornir_stack.tasks.maintenance.health.checks.stale_services import STALE_SERVICES
from nornir_stack.tasks.maintenance.health.checks.thin_pools import THIN_POOLS, parse_thin_pools
from nornir_stack.tasks.maintenance.health.checks.units import UNITS, FailedUnit
from nornir_stack.tasks.maintenance.health.collect import find_problems, parse_readings, read_health
from nornir_stack.tasks.maintenance.health.prometheus import format_metrics
from nornir_stack.tasks.maintenance.health.trends import DAY, Sample
from nornir_stack.tasks.maintenance.settings import Backup, Care
from tests.unit.fleets import fleet
from tests.unit.maintenance.models import stand_in
from tests.unit.script_shell import Shell
from tests.unit.scripted import reasons
from tests.unit.site.three_machines import open_cloud

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from tests.unit.scripted import Script, Site

NOW = 1_700_000_000.0
GIB = 1 << 30
CARE = Care(backups={"db": Backup(files="/b/*.gz")})


def reading(*values: tuple[HealthCheck[Any], object]) -> Readings:
    """The readings of a healthy host, with these values."""
    healthy = parse_readings(f"\x1ebegin\n{NOW}\n\x1eclock\nservice chrony\n\x1eend\n{NOW}\n", "", sent=NOW, received=NOW)
    return replace(healthy, values={**healthy.values, **{check.name: value for check, value in values}})


def told(readings: Readings, care: Care | None = None, history: Sequence[Sample] = ()) -> list[tuple[str, str, str]]:
    return [(one.severity, one.subject, one.text) for one in find_problems(readings, care or Care(), history)]


def disk(percent: int) -> Disk:
    return Disk("/var", "/dev/vdb", "ext4", 100 * GIB, percent * GIB, (100 - percent) * GIB, 1000, 10)


@pytest.mark.parametrize(
    ("check", "value", "severity", "subject", "words"),
    [
        (DISKS, (disk(85),), "warning", "disk /var", "85 % full, 15G free."),
        (DISKS, (disk(97),), "severe", "disk /var", "97 % full, 3G free."),
        (DISKS, (replace(disk(1), inodes_used=960),), "severe", "inodes /var", "96 % of the inodes are used"),
        (MEMORY, Memory(100 * GIB, 8 * GIB), "warning", "memory", "8G of 100G are available"),
        (MEMORY, Memory(pressure=45.0), "severe", "memory", "in 45 % of the last five minutes"),
        (MEMORY, Memory(swap=4 * GIB, swap_free=GIB), "warning", "swap", "3G of 4G are used"),
        (RAID, (Array("md0", "1 of 2 disks"), Array("md1")), "severe", "RAID md0", "1 of 2 disks"),
        (SMART, (Drive("sda", warnings=("8 reallocated sectors",)),), "warning", "disk sda", "8 reallocated"),
        (SMART, (Drive("sda", has_answered=False),), "warning", "disk sda", "cannot read its health"),
        (SMART, (Drive("sda", "FAILED!"),), "severe", "disk sda", "Replace the disk"),
        (UNITS, (FailedUnit("x.service", "failed", "exit-code", 0, 5),), "severe", "x.service", "The unit failed"),
        (UNITS, (FailedUnit("x.service", "auto-restart", "", 9, 5),), "severe", "x.service", "Crash loop, 9 restarts"),
        (UNITS, (FailedUnit("x.service", "stopped", "success", 0, 5),), "severe", "x.service", "has been stopped since"),
        (CERTIFICATES, (Certificate("/c", "db", int(NOW + 20 * DAY)),), "warning", "certificate", "in 20 days"),
        (CERTIFICATES, (Certificate("/c", "db", int(NOW - DAY)),), "severe", "certificate", "expired on"),
        (
            KEYSTONE_KEYS,
            (KeyFolder("/k/fernet-keys", 3, int(NOW - 40 * DAY), exposed=False),),
            "warning",
            "keys",
            "40 days ago",
        ),
        (KEYSTONE_KEYS, (KeyFolder("/k/credential-keys", 1, 0, exposed=True),), "severe", "keys", "chmod 600"),
        (CLOCK, Clock(-7.0, 0.1, "chrony"), "severe", "clock", "7.0 s behind"),
        (CLOCK, Clock(), "warning", "clock", "No time service is running"),
        (CLOCK, Clock(service="chrony", synchronized=False), "warning", "clock", "chrony is running, but"),
        (LOGS, Logs((Log("/var/log/a", 2 * GIB, 0),)), "warning", "log", "/var/log/a has 2G"),
        (PACKAGES, Updates(("openssl",), 3, int(NOW)), "warning", "packages", "1 security update is"),
        (PACKAGES, Updates((), 0, int(NOW - 10 * DAY)), "warning", "packages", "10 days ago"),
        (PACKAGES, Updates(refreshed=int(NOW), problem="Unmet"), "warning", "packages", "cannot list updates: Unmet."),
        (KERNEL, Kernel("6.1.0-9", "6.1.0-18"), "warning", "reboot", "(kernel 6.1.0-18 is installed, 6.1.0-9 is running)"),
        (STALE_SERVICES, ("cron.service",), "warning", "services", "cron.service"),
        (RABBITMQ, RabbitMq("no answer"), "severe", "rabbitmq", "no answer"),
        (RABBITMQ, RabbitMq(partitions=("a has no connection to b",)), "severe", "rabbitmq", "partitioned"),
        (RABBITMQ, RabbitMq(alarms=("disk on a",)), "severe", "rabbitmq", "blocks all publishers"),
        (RABBITMQ, RabbitMq(queues=(Queue("q", 5000, 0),)), "warning", "rabbitmq", "no consumer"),
        (NAMESPACES, (Namespace("qdhcp-1", 2, 0), Namespace("qrouter-1", 3, 0)), "warning", "namespaces", ": qdhcp-1. "),
        (OVS_PORTS, ("tap1",), "warning", "ports", "tap1"),
        (
            THIN_POOLS,
            parse_thin_pools("  a/pool 12.50 97.00\n  b/pool 1.00 2.00\n  c/off  \n"),
            "severe",
            "thin pool a/pool",
            "97 %",
        ),
    ],
)
def test_one_problem(check: HealthCheck[Any], value: object, severity: str, subject: str, words: str) -> None:
    """One thing is wrong, and the check reports exactly this."""
    found = told(reading((check, value)))
    assert [(one[0], one[1]) for one in found] == [(severity, subject)]
    assert words in found[0][2]


def test_a_program_without_an_answer() -> None:
    """What it would have printed is unknown, so this is a warning."""
    assert told(replace(reading(), timed_out=("df",))) == [("warning", "timeout", "df did not answer in time.")]
    assert told(replace(reading(), unanswered=("dnf",))) == [("warning", "dnf", "dnf gave no answer, so its check is missing.")]


def test_a_healthy_host() -> None:
    """A healthy host has no problems. The inventory sets the limits."""
    assert told(reading((DISKS, (disk(84),)))) == []
    assert len(told(reading((DISKS, (disk(84),))), Care(disk_used=(50, 60)))) == 1


@pytest.mark.parametrize(
    ("backup", "found"),
    [
        (BackupFiles("db", int(NOW - DAY), 10, 3, "/b/1.gz"), []),
        (BackupFiles("db", int(NOW - 2 * DAY), 10, 3, "/b/1.gz"), [("warning", "The newest backup, /b/1.gz, is 2 days old.")]),
        (BackupFiles("db", int(NOW - 4 * DAY), 10, 3, "/b/1.gz"), [("severe", "The newest backup, /b/1.gz, is 4 days old.")]),
        (
            BackupFiles("db", int(NOW), 0, 1, "/b/1.gz"),
            [("severe", "The newest backup, /b/1.gz, has only 0 bytes, so it is incomplete.")],
        ),
        (BackupFiles("db"), [("severe", "No file matches /b/*.gz.")]),
    ],
)
def test_backups(backup: BackupFiles, found: list[tuple[str, str]]) -> None:
    """A backup can be too old, incomplete, or missing."""
    assert [(one[0], one[2]) for one in told(reading((BACKUPS, (backup,))), CARE)] == found


def test_a_declared_backup_without_a_reading() -> None:
    """If a host returns nothing about a declared backup, the backup counts as missing."""
    assert told(reading(), CARE)[0][2] == "No file matches /b/*.gz."


def test_forecast_of_a_full_disk() -> None:
    """A half-full disk that grows by 5G a day is full in ten days. The warning names its largest logs."""
    history = [Sample(NOW - (10 - i) * DAY, disks={"/var": (5 * i) * GIB}) for i in range(11)]
    seen = reading((DISKS, (disk(50),)), (LOGS, Logs((Log("/var/log/nova.log", 1 << 20, 0),))))
    ((severity, subject, text),) = told(seen, history=history)
    assert (severity, subject) == ("warning", "disk /var")
    assert text.startswith("50 % full, 50G free; full in 10 days: grows by 5G a day since ")
    assert text.endswith("; largest logs: /var/log/nova.log (1M).")


def test_out_of_memory_kills_since_the_last_check() -> None:
    """Only kills since the last check are reported. After a reboot, the counter starts at 0."""
    before, now = Sample(NOW - DAY, "b1", oom_kills=4), Sample(NOW, "b1", oom_kills=6)
    assert "killed 2 processes" in told(reading(), history=[before, now])[0][2]
    assert told(reading(), history=[before, replace(now, oom_kills=4)]) == []
    assert "killed a process" in told(reading(), history=[before, replace(now, boot_id="b2", oom_kills=1)])[0][2]


def test_metrics_report_the_same_kill() -> None:
    """The metrics are read some seconds after the check, and report its kill again."""
    history = [Sample(NOW - DAY, "b1", oom_kills=4), Sample(NOW - 5, "b1", oom_kills=5), Sample(NOW, "b1", oom_kills=5)]
    assert "killed a process" in told(reading(), history=history)[0][2]


SEVERE = HealthProblem("severe", "disk /", "Full.")
LOOK = HealthProblem("warning", "kernel", "Old.")


def test_severe_problems_fail_the_check() -> None:
    """The worst problems come first. An unreachable host is severe too, unless it is in `lost`."""
    seen = Survey({"n1": HostHealth(reading(), (LOOK,)), "node2": HostHealth(reading(), (SEVERE, LOOK))}, {"n3": "unreachable"})
    with pytest.raises(RefusedError) as caught:
        summarize(seen, lost=["n3"])
    assert str(caught.value).splitlines() == [
        "Severe problems on node2. No severe problem on n1.",
        "severe   node2  disk /  Full.",
        "warning  n1     kernel  Old.",
        "warning  node2  kernel  Old.",
    ]
    with pytest.raises(RefusedError, match="n3     host    No answer: unreachable"):
        summarize(seen)


def test_the_remedy_of_a_severe_problem() -> None:
    """The report ends with the command that the problem advises, not with the same check again."""
    updates = HealthProblem("severe", "packages", "2 security updates are not installed. Run maintenance.patch.")
    with pytest.raises(RefusedError) as caught:
        summarize(Survey({"n1": HostHealth(reading(), (SEVERE, updates))}))
    assert caught.value.run == "maintenance.patch"


@pytest.mark.parametrize(("in_cluster", "run"), [(True, "galera.recover"), (False, "")])
def test_a_database_that_is_down(run: str, *, in_cluster: bool) -> None:
    """Only a Galera member can be recovered. A controller can have a server of its own."""
    down = HealthProblem("severe", "mariadb.service", "Stopped.")
    with pytest.raises(RefusedError) as caught:
        summarize(Survey({"n1": HostHealth(reading(), (down,))}), domains=[(MEMBER_UPKEEP, ["n1"] if in_cluster else [])])
    assert (caught.value.run, "galera.recover" in str(caught.value).splitlines()[1]) == (run, in_cluster)


def test_a_silent_member_may_be_an_outage() -> None:
    """After a power cut, the other members wait for it. Their units are starting, which is not a problem of a host."""
    with pytest.raises(RefusedError, match="Without db2, the whole database may be down") as caught:
        summarize(Survey({"db1": HostHealth(reading(), ())}, {"db2": "unreachable"}), domains=[(MEMBER_UPKEEP, ["db1", "db2"])])
    assert caught.value.run == "galera.status"


@pytest.mark.parametrize(("group", "is_advised"), [("db", False), ("web", True)])
def test_a_member_is_not_started_by_hand(
    scripted: Script, monkeypatch: pytest.MonkeyPatch, group: str, *, is_advised: bool
) -> None:
    stopped = reading((UNITS, (FailedUnit("mariadb.service", "stopped", "success", 0, 0),)))
    monkeypatch.setattr(import_module("nornir_stack.tasks.maintenance.check_health"), "read_health", lambda *_: stopped)
    text = reasons(scripted(fleet({group: ["n1"]})).run(check_health()))
    assert ("systemctl start" in text, "galera.recover" in text) == (is_advised, not is_advised)


def check_host(scripted: Script, monkeypatch: pytest.MonkeyPatch, *problems: HealthProblem) -> Site:
    """Return the host n1, which has these problems and the folder /metrics."""
    site = scripted(fleet({"web": ["n1"]}))
    site["n1"].folders.add("/metrics")
    stand_in(monkeypatch, host_health, lambda task: Node(task).result(HostHealth(reading(), problems)))
    return site


def test_metrics_are_written_despite_a_severe_problem(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """Prometheus needs them most then. The run still fails with the problem."""
    site = check_host(scripted, monkeypatch, SEVERE)
    report = site.run(check_health(textfile="/metrics"))
    assert report.exit_code == 1
    assert "Severe problems on n1." in reasons(report)
    assert 'severity="severe"} 1' in site["n1"].files["/metrics/maintenance.prom"]
    with pytest.raises(UsageError, match="Unknown host 'n9'"):
        site.run(check_health(textfile="/metrics", lost=["n9"]))


def test_warnings_do_not_fail_the_check(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """The report lists them."""
    report = check_host(scripted, monkeypatch, LOOK).run(check_health())
    assert (report.exit_code, report.stage("hosts").warnings) == (3, ("n1  kernel  Old.",))


def test_healthy_hosts_are_only_counted(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """The run has no warning."""
    report = check_host(scripted, monkeypatch).run(check_health())
    assert (report.exit_code, report.stage("hosts").decided) == (0, ("1 hosts, no problems.",))


def test_numbers_for_prometheus() -> None:
    """Each metric has one header. Labels are escaped."""
    text = format_metrics(reading((DISKS, (disk(50), replace(disk(25), mount='/a"b')))), [SEVERE], host="n1")
    assert 'nornir_stack_problems{host="n1",severity="severe"} 1\n' in text
    assert f'nornir_stack_problem{{host="n1",severity="severe",subject="{SEVERE.subject}"}} 1\n' in text
    assert 'nornir_stack_disk_used_ratio{host="n1",mount="/a\\"b"} 0.25\n' in text
    assert text.count("# TYPE nornir_stack_disk_used_ratio gauge\n") == 1


def test_warnings_have_exit_code_3() -> None:
    """Warnings give exit code 3 in a real run as well as in a dry run."""
    stage = StageReport("nodes", "plan", Status.OK, warnings=("warning  n1  kernel  Old.",))
    report = Report("maintenance.check_health", "r", stages=(stage,))
    assert (report.exit_code, replace(report, stages=(replace(stage, warnings=()),)).exit_code) == (3, 0)
    assert Report.from_json(report.to_json()) == report


def test_a_skipped_host_is_not_a_problem() -> None:
    """A skipped host is not reported as unreachable."""
    survey = Survey({"n1": HostHealth(reading(), ())}, {"n2": "skipped: a new disk"}, skipped=frozenset({"n2"}))
    assert summarize(survey) == []


def test_the_certificates_of_a_cloud_are_read(tmp_path: Path, scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """That of the operator can be anywhere, and nothing renews it."""
    patterns = []
    stand_in(monkeypatch, read_health, lambda _, care: patterns.extend(care.certificates) or reading())
    own = {"https: true": "https: {certificate: /srv/tls/cloud.crt, key: /srv/tls/cloud.key}"}
    scripted(open_cloud(tmp_path, 1, own)).run(host_health, on=hosts("control1"))
    assert {"/srv/tls/cloud.crt", "/etc/nornir-stack/ovn/*.pem", "/etc/pki/qemu/*-cert.pem"} <= set(patterns)


@pytest.mark.parametrize("has_list", [False, True])
def test_instances_that_a_shutdown_left_off_are_severe(tmp_path: Path, has_list: bool) -> None:
    shell = Shell(tmp_path)
    shell.write({INSTANCES_FILE.lstrip("/"): "{}"} if has_list else {})
    output = shell.run(shell.move(STOPPED_INSTANCES.script, INSTANCES_FILE)).stdout
    readings = reading((STOPPED_INSTANCES, STOPPED_INSTANCES.parse(Sections({STOPPED_INSTANCES.name: output}))))
    severe = [problem.subject for problem in find_problems(readings, Care(), ()) if problem.severity == "severe"]
    assert severe == (["instances"] if has_list else [])
