"""The health check on real hosts. Each test causes real problems, and the report lists the worst first."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.tasks.maintenance.check_health import check_health, host_health, write_metrics
from nornir_stack.tasks.maintenance.health.checks.backups import BACKUPS
from nornir_stack.tasks.maintenance.health.checks.clock import CLOCK
from nornir_stack.tasks.maintenance.health.checks.disks import DISKS
from nornir_stack.tasks.maintenance.health.checks.memory import MEMORY
from nornir_stack.tasks.maintenance.health.checks.packages import PACKAGES
from nornir_stack.tasks.maintenance.health.collect import make_sample
from nornir_stack.tasks.maintenance.health.trends import read_history
from tests.integration import security_updates
from tests.integration.conftest import nornir

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir_stack.lab import Lab
    from nornir_stack.reports.report import Report
    from nornir_stack.tasks.maintenance.check_health import HostHealth

CARE = {
    "certificates": ["/etc/survey/*.pem"],
    "disk_used": [99.5, 100],
    "memory_free": [0.2, 0.1],
    "swap_used": [100, 100],
    "memory_pressure": [100, 100],
    "lists_days": [100000, 100000],
    "backups": {"rings": {"files": "/var/backups/rings/*.gz", "days": 1, "least": "1K"}},
}


# Remove all problems except the large log.
MENDED = """
systemctl stop loops broken; systemctl disable idle; systemctl reset-failed; rm -rf /etc/survey /etc/keystone; ip netns delete qdhcp-dead
[ ! -d /var/backups/away ] || mv /var/backups/away '/var/backups/rings'
"""


@pytest.fixture(autouse=True)
def mended(lab: Lab) -> Iterator[None]:
    """Remove all problems after each test, even after a failed one."""
    yield
    inside(lab, f"{MENDED}; rm -rf /var/log/huge.log")
    security_updates.take(lab, "look1")


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    made = boot("look1", "look2")
    for name in ("look1", "look2"):
        made.enter(name, "sh", "-c", "mkdir -p '/var/backups/rings'; head -c 5000 /dev/zero >'/var/backups/rings/1.gz'")
    return made


def inside(lab: Lab, script: str) -> str:
    return lab.enter("look1", "sh", "-c", script).stdout.strip()


def run(lab: Lab, care: dict[str, Any] | None = None, **arguments: Any) -> Report:
    with nornir(lab, {"node": ["look1", "look2"]}, {"node": {"maintenance": {**CARE, **(care or {})}}}) as nr:
        return check_health(**arguments).run(nr)


def seen(report: Report) -> HostHealth:
    return report.value(host_health, "look1")


def test_healthy_hosts(lab: Lab) -> None:
    """Healthy hosts cause no problem, and the exit code is 0.

    The figures are those of the host, and the history keeps a sample.
    """
    report = run(lab)
    assert report.exit_code == 0, report
    found = seen(report).readings
    assert found.get(DISKS)[0].mount == "/"
    assert found.get(DISKS)[0].size == int(inside(lab, "df -B1 --output=size / | tail -n 1"))
    assert found.get(MEMORY).total > 1 << 28
    assert abs(found.get(CLOCK).offset) <= found.get(CLOCK).uncertainty + 0.1
    assert found.get(CLOCK).service == "host"
    assert found.get(BACKUPS)[0].size == 5000
    assert found.timed_out == ()
    assert read_history("look1", found.machine_id)[-1] == make_sample(found)
    assert len(report.stage("hosts").hosts) == 2


def test_problems_are_sorted_by_severity(lab: Lab) -> None:
    """The check finds failed and stopped units, crash loops, expiring certificates, missing backups and unused namespaces.

    The exit code is 1.
    """
    inside(
        lab,
        r"""
        printf '[Service]\nExecStart=/bin/false\n' >/run/systemd/system/broken.service
        printf '[Service]\nExecStart=/bin/false\nRestart=always\nRestartSec=3\n[Unit]\nStartLimitIntervalSec=0\n' \
            >/run/systemd/system/loops.service
        printf '[Service]\nExecStart=/bin/sleep infinity\n[Install]\nWantedBy=multi-user.target\n' >/etc/systemd/system/idle.service
        systemctl daemon-reload; systemctl start broken loops
        systemctl enable --now idle; systemctl stop idle
        mkdir -p /etc/survey /etc/keystone/fernet-keys; echo key >/etc/keystone/fernet-keys/0
        touch -d '50 days ago' /etc/keystone/fernet-keys/0; chmod 644 /etc/keystone/fernet-keys/0
        openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3 -subj /CN=old.lab \
            -keyout /etc/survey/key.pem -out /etc/survey/old.pem 2>/dev/null
        ip netns add qdhcp-dead; mv '/var/backups/rings' /var/backups/away
        head -c 12000000 /dev/zero >/var/log/huge.log
        """,
    )
    report = run(lab, {"log_size": ["9M", "1G"]})
    assert report.exit_code == 1
    (text,) = report.stage("hosts").problems
    lines = text.splitlines()
    assert lines[0] == "Severe problems on look1. No severe problem on look2.", text
    assert [line.split()[0] for line in lines[1:]] == ["severe"] * 6 + ["warning"] * 3
    told = {one.subject: one.text for one in seen(report).problems}
    assert told["broken.service"].startswith("The unit failed (exit-code) on ")
    assert "Crash loop" in told["loops.service"]
    assert "has been stopped since" in told["idle.service"]
    assert "old.lab) expires in 3 days" in told["certificate"]
    assert told["backup rings"] == "No file matches /var/backups/rings/*.gz."
    assert "qdhcp-dead" in told["namespaces"]
    assert told["log"].startswith("/var/log/huge.log has 11M")
    assert [one.severity for one in seen(report).problems if one.subject == "keys"] == ["severe", "warning"]

    inside(lab, MENDED)
    report = run(lab, {"log_size": ["9M", "1G"]})
    assert report.exit_code == 3, report
    assert [line.split()[:2] for line in report.stage("hosts").warnings] == [["look1", "log"]]


def test_security_updates(lab: Lab) -> None:
    """apt reports which updates come from a security archive. The check does not change the host."""
    security_updates.make(lab, "look1")
    report = run(lab)
    updates = seen(report).readings.get(PACKAGES)
    assert updates is not None
    assert updates.security == ("iputils-ping",)
    assert report.exit_code == 3
    assert "1 security update is not installed: iputils-ping." in report.stage("hosts").warnings[0]


def test_numbers_for_prometheus(lab: Lab) -> None:
    """The file for Prometheus appears in the collector's folder."""
    inside(lab, "mkdir -p /var/lib/node_exporter")
    lab.enter("look2", "mkdir", "-p", "/var/lib/node_exporter")
    report = run(lab, textfile="/var/lib/node_exporter")
    assert report.ok, report
    text = inside(lab, "cat /var/lib/node_exporter/maintenance.prom")
    assert text + "\n" == report.value(write_metrics, "look1")
    assert 'nornir_stack_problems{host="look1",severity="severe"} 0' in text


def test_unreachable_host_is_severe(lab: Lab) -> None:
    """A host that does not answer is a severe problem, unless the operator names it as lost."""
    with nornir(lab, {"node": ["look1", "look2"]}, {"node": {"maintenance": CARE}}) as nr:
        nr.inventory.hosts["look2"].hostname = lab.spec.gateway
        nr.inventory.hosts["look2"].port = 1
        report = check_health().run(nr)
        assert report.exit_code == 1
        assert "look2  host  No answer" in report.stage("hosts").problems[0]
        assert check_health(lost=["look2"]).run(nr).exit_code == 0
