"""Prometheus watches a cluster of three members. A member dies and returns, and so does the alert."""

from __future__ import annotations

import json
import re
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.lab.spec import MIRRORED_PACKAGES
from nornir_stack.scheduler.jobs_and_times import JOBS
from nornir_stack.tasks.galera.deploy import deploy as deploy_galera
from nornir_stack.tasks.galera.recover import recover
from nornir_stack.tasks.galera.status import status
from nornir_stack.tasks.maintenance.check_health import check_health
from nornir_stack.tasks.monitoring.deploy import deploy
from nornir_stack.tasks.monitoring.prometheus import DASHBOARDS
from nornir_stack.tasks.monitoring.server.https import CA_FILE
from nornir_stack.tasks.monitoring.server.login import PASSWORD_FILE
from nornir_stack.tasks.monitoring.settings import FOLDER
from tests import CASES_DIR
from tests.integration.cloud_lab import address
from tests.integration.cluster_lab import DB, GALERA, inside
from tests.integration.conftest import nornir
from tests.integration.shown_output import shown_blocks

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir.core import Nornir

    from nornir_stack.lab import Lab

_PACKAGES = ("prometheus", "prometheus-alertmanager", "prometheus-mysqld-exporter", "prometheus-node-exporter")
_ALERT_SECONDS = 150.0  # Prometheus asks after 2 seconds, and the alert waits a minute.
_LOGIN = f"admin:$(cat {PASSWORD_FILE})@localhost"  # the shell puts the password into a URL
_QUERY = f"SSL_CERT_FILE={CA_FILE} promtool query instant https://{_LOGIN}:9090"
# A Prometheus that others set up, for a shop. It asks more often than Debian's.
OTHERS = """\
global:
  scrape_interval: 2s  # the shop is important
  evaluation_interval: 2s
alerting:
  alertmanagers:
  - static_configs:
    - targets: [localhost:9093]
scrape_configs:
- job_name: shop
  static_configs:
  - targets: [localhost:9090]
"""


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    return boot(*DB, "lb1", "mon1", image=dict.fromkeys(DB, "db"), offered=(*MIRRORED_PACKAGES, *_PACKAGES))


@pytest.fixture(scope="module")
def nr(lab: Lab) -> Nornir:
    """Form a cluster. Prometheus is there before the library."""
    inside(lab, "mon1", "apt-get -qy update && apt-get -qy install --no-install-recommends prometheus")
    inside(lab, "mon1", f"cat >/etc/prometheus/prometheus.yml <<'END'\n{OTHERS}END\nsystemctl restart prometheus")
    nr = nornir(
        lab,
        {"db": list(DB), "loadbalancer": ["lb1"], "monitoring": ["mon1"]},
        {
            "defaults": {"networks": {"data": {"cidr": str(lab.spec.network)}}},
            "db": {"galera": GALERA},
            "monitoring": {"monitoring": {"email": [], "login": True}},
            "loadbalancer": {
                "loadbalancer": {"virtual_address": str(lab.spec.network[20]), "listeners": {"reads": {"port": 3306}}}
            },
        },
    )
    report = deploy_galera().run(nr)
    assert report.exit_code == 0, report.to_json()
    return nr


def alerts(lab: Lab) -> list[dict[str, Any]]:
    """Return the alerts that Alertmanager has now, as it would send them."""
    found: list[dict[str, Any]] = json.loads(
        inside(lab, "mon1", f"amtool --alertmanager.url=http://{_LOGIN}:9093 alert -o json")
    )
    return found


def wait_for_alerts(lab: Lab, names: list[str]) -> list[dict[str, Any]]:
    """Wait until Alertmanager has exactly these critical alerts."""

    def critical() -> list[dict[str, Any]]:
        return [one for one in alerts(lab) if one["labels"]["severity"] == "critical"]

    wait_for(lambda: sorted(one["labels"]["alertname"] for one in critical()) == names, _ALERT_SECONDS, f"the alerts {names}")
    return critical()


def test_a_dead_member_is_an_alert_until_it_returns(lab: Lab, nr: Nornir) -> None:
    """The alert names the member, what still works, and the command that helps. It ends when the member is Synced again.

    Before, a dry run changes nothing, and a second run of the chain changes nothing. What others wrote in prometheus.yml stays.
    """
    deploy_twice(lab, nr)
    connections = [lab.enter("db1", "bash", "-c", f": </dev/tcp/{address(lab, 'mon1')}/{port}") for port in (9090, 9093)]
    assert [connection.returncode for connection in connections] == [0, 1]  # Alertmanager shows the webhook
    for url in ("https://localhost:9090", f"http://{_LOGIN}:9090"):
        assert lab.enter("mon1", "sh", "-c", f"SSL_CERT_FILE={CA_FILE} promtool query instant {url} up").returncode
    assert lab.enter("mon1", "amtool", "--alertmanager.url=http://localhost:9093", "config", "show").returncode
    replay_cases(lab)
    evaluate_dashboards(lab)
    wait_for_alerts(lab, [])
    lab.kill("db2")
    (alert,) = wait_for_alerts(lab, ["GaleraMemberDown"])
    (shown,) = shown_blocks()["tests/integration/test_monitoring_deploy.py"]
    assert alert["annotations"] == dict(re.findall(r"(\w+): +(.+)", shown))
    lab.start("db2")
    report = recover().run(nr)
    assert report.exit_code == 0, report.to_json()
    wait_for_alerts(lab, [])
    write_health_metrics(lab, nr)


def write_health_metrics(lab: Lab, nr: Nornir) -> None:
    """Run the last steps of the job `health`, and wait until Prometheus has their results of all hosts."""
    (word,) = next(job for job in JOBS if job.name == "health").steps[-1].words
    check_health(textfile=word.removeprefix("textfile=")).run(nr)
    status(textfile=word.removeprefix("textfile="), disk_free=1).run(nr)  # no disk is that empty
    alert = f"{_QUERY} 'ALERTS{{alertname=\"GaleraStatusProblem\"}}'"
    wait_for(lambda: "pending" in inside(lab, "mon1", alert), _ALERT_SECONDS, "the problem of galera.status")
    query = f"{_QUERY} nornir_stack_health_check_timestamp_seconds"
    wait_for(lambda: inside(lab, "mon1", query).count("=>") == len(nr.inventory.hosts), _ALERT_SECONDS, "the results")


def deploy_twice(lab: Lab, nr: Nornir) -> None:
    dry = deploy().run(nr, dry_run=True)
    assert dry.changed, dry.to_json()
    assert inside(lab, "mon1", "cat /etc/prometheus/prometheus.yml") == OTHERS
    report = deploy().run(nr)
    assert report.exit_code == 0, report.to_json()
    kept = iter(inside(lab, "mon1", "cat /etc/prometheus/prometheus.yml").splitlines())
    assert [line for line in OTHERS.splitlines() if line not in kept] == []
    again = deploy().run(nr)
    assert (again.exit_code, again.changed) == (0, ()), again.to_json()
    drift = deploy().run(nr, dry_run=True)
    assert drift.exit_code == 0, drift.to_json()


def replay_cases(lab: Lab) -> None:
    """Let Prometheus' own tool replay the cases of tests/cases/monitoring with the installed rules."""
    for case in sorted((CASES_DIR / "monitoring").glob("*.test.yml")):
        inside(lab, "mon1", f"cat >{FOLDER}/case.yml <<'END'\n{case.read_text()}END\npromtool test rules {FOLDER}/case.yml")


def evaluate_dashboards(lab: Lab) -> None:
    """Let Prometheus evaluate every expression of the dashboards."""
    for path in DASHBOARDS:
        for panel in json.loads(path.read_text())["panels"]:
            for target in panel["targets"]:
                inside(lab, "mon1", f"{_QUERY} '{target['expr']}'")
