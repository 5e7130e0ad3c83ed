"""`monitoring.deploy` keeps what others set up, and restarts a program only after a change."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import bcrypt
import pytest

from nornir_stack import hosts
from nornir_stack.tasks.monitoring.alertmanager import alertmanager
from nornir_stack.tasks.monitoring.deploy import deploy
from nornir_stack.tasks.monitoring.exporters import exporter_account, node_exporter
from nornir_stack.tasks.monitoring.prometheus import CONFIG, prometheus
from nornir_stack.tasks.monitoring.server.https import HTTPS_CONFIG
from nornir_stack.tasks.monitoring.server.login import PASSWORD_FILE, WEB_CONFIG
from tests.unit.fleets import fleet
from tests.unit.galera.backed_up_cluster import BALANCER, Cluster
from tests.unit.installed_host import InstalledHost
from tests.unit.scripted import Reply, reasons
from tests.unit.system.models import STALE, Apt

if TYPE_CHECKING:
    from tests.unit.scripted import Script, Site

MON1 = hosts("mon1")
OTHERS = "scrape_configs:\n- job_name: shop\n"
LISTENER = "LISTEN 0 4096 *:9100 *:*"


def build_site(scripted: Script, balancers: list[str]) -> Site:
    """Return a cluster and the host mon1, on which Prometheus runs with a configuration of others."""
    data: dict[str, dict[str, Any]] = {
        "mon1": {"monitoring": {"email": ["ops@example.org"], "login": True}},
        "lb1": {"loadbalancer": BALANCER},
    }
    site = Cluster(scripted, {"monitoring": ["mon1"], "loadbalancer": balancers}, data).site
    for name in balancers:
        InstalledHost(site[name])
    InstalledHost(site["mon1"]).running_units |= {"prometheus.service", "prometheus-node-exporter.service"}
    for name in site.nr.inventory.hosts:
        site[name].answer("look for a program on port")
    site["db1"].answer_sql("SELECT plugin FROM mysql.user", [])
    site["mon1"].files[CONFIG] = OTHERS
    site["mon1"].answer("read the arguments of Prometheus")
    site["mon1"].answer("promtool check config")
    return site


@pytest.fixture
def site(scripted: Script) -> Site:
    return build_site(scripted, [])


def test_load_balancers_keep_their_checks(scripted: Script) -> None:
    """HAProxy has its own exporter, so the chain deploys it. That stops at a member without a health endpoint."""
    site = build_site(scripted, ["lb1"])
    assert "no health endpoint answers lb1" in reasons(site.run(deploy()))
    assert "/etc/haproxy/haproxy.cfg" not in site["lb1"].files


def test_a_deployment(site: Site) -> None:
    """One member creates the account before its exporter starts. The run fails, because Prometheus does not answer."""
    assert "does not answer on port 9090" in reasons(site.run(deploy()))
    assert [change for change in site.changes if change.startswith("db1") and " /" not in change] == [
        "db1: systemctl daemon-reload",
        "db1: systemctl start -- prometheus-node-exporter.service",
        "db1: CREATE USER IF NOT EXISTS prometheus@localhost IDENTIFIED WITH unix_socket",
        "db1: systemctl daemon-reload",
        "db1: systemctl start -- prometheus-mysqld-exporter.service",
    ]
    assert site["db2"].statements == []
    restart = site.changes.index("mon1: systemctl try-restart prometheus.service")
    assert "alertmanager" in " ".join(site.changes[restart:])
    configs = {
        "prometheus.service.d/nornir-stack-login": HTTPS_CONFIG,
        "prometheus-alertmanager.service.d/nornir-stack": WEB_CONFIG,
    }
    for unit, config in configs.items():
        assert f"--web.config.file={config}" in site["mon1"].files[f"/etc/systemd/system/{unit}.conf"]
    assert "- job_name: shop\n" in site["mon1"].files[CONFIG]
    assert [check.stdin for check in site["mon1"].commands("promtool")] == [site["mon1"].files[CONFIG]]


@pytest.mark.parametrize("own", ["", "--web.external-url=https://metrics.example.net/"])
def test_links_in_alerts_use_https(site: Site, own: str) -> None:
    """Without the flag they begin with http, and with two of them Prometheus does not start."""
    site["mon1"].files["/etc/default/prometheus"] = f'# --web.external-url=URL\nARGS="{own}"\n'
    site.run(prometheus, on=MON1)
    drop_in = site["mon1"].files["/etc/systemd/system/prometheus.service.d/nornir-stack-login.conf"]
    assert ("--web.external-url=https://10.0.0.5:9090/ " in drop_in) == (not own)


def test_a_site_without_a_cluster(scripted: Script) -> None:
    """The chain needs no Synced member, and reaches Prometheus."""
    site = scripted(fleet({"db": [], "monitoring": ["mon1"]}, {"mon1": {"monitoring": {"email": []}}}))
    site.nr.inventory.hosts["mon1"].hostname = "10.0.0.5"
    InstalledHost(site["mon1"])
    site["mon1"].answer("ss -Hltn", LISTENER)
    assert "listens on port 9090" in site.refusal(deploy())


def test_alerts_need_a_receiver(site: Site) -> None:
    site.nr.inventory.hosts["mon1"].data["monitoring"] = {}
    assert "the alerts have no receiver" in site.refusal(deploy())
    assert site.changes == []


def test_the_password_stays(site: Site) -> None:
    """The operator may choose another one. Prometheus reads it without a restart, and only reloads after a change."""
    site.run(prometheus, on=MON1)
    site["mon1"].answer("read the arguments of Prometheus", f"/usr/bin/prometheus\n--web.config.file={HTTPS_CONFIG}\n")
    site["mon1"].answer("-newermt")
    assert site.run(prometheus, on=MON1).changed == ()
    site["mon1"].files[PASSWORD_FILE] = "the-word-of-the-operator\n"
    site["mon1"].files[CONFIG] = OTHERS
    assert reasons(site.run(prometheus, on=MON1)) == ""
    assert bcrypt.checkpw(
        b"the-word-of-the-operator", json.loads(site["mon1"].files[HTTPS_CONFIG])["basic_auth_users"]["admin"].encode()
    )
    assert site.changes[-1] == "mon1: systemctl reload -- prometheus.service"


def test_a_login_does_not_lock_out_others_by_surprise(site: Site) -> None:
    """Their job may have readers, and their unit may have arguments that ours would drop."""
    settings = site.nr.inventory.hosts["mon1"].data
    site["mon1"].answer("read the arguments of Prometheus", "/opt/prometheus\n")
    site["mon1"].answer("systemctl show -p ExecStart", "ExecStart={ path=/opt/prometheus ; argv[]=/opt/prometheus ; }")
    assert "has a custom ExecStart" in reasons(site.run(prometheus, on=MON1))
    settings["monitoring"] = {"email": []}
    assert "also has the job 'shop'" in reasons(site.run(prometheus, on=MON1))
    settings["monitoring"] = {"email": [], "login": False}
    assert reasons(site.run(prometheus, on=MON1)) == ""
    assert [path for path in site["mon1"].files if "prometheus.service.d" in path] == []


def test_https_ends_with_the_login(site: Site) -> None:
    """Otherwise Prometheus and our check would ask in HTTPS for a page without it."""
    site["mon1"].files[CONFIG] = f"{OTHERS}  static_configs:\n  - targets: [localhost:9090]\n"
    site.run(prometheus, on=MON1)
    assert "scheme: https" in site["mon1"].files[CONFIG]
    site.nr.inventory.hosts["mon1"].data["monitoring"] = {"email": [], "login": False}
    assert reasons(site.run(prometheus, on=MON1)) == ""
    assert ("https" in site["mon1"].files[CONFIG], HTTPS_CONFIG in site["mon1"].files) == (False, False)


def test_a_rejected_configuration_is_not_written(site: Site) -> None:
    """Prometheus would not start again."""
    site["mon1"].answer("promtool check config", Reply(exit_code=1, err="unknown field"))
    assert "Prometheus rejects the new configuration" in reasons(site.run(prometheus, on=MON1))
    assert site["mon1"].files[CONFIG] == OTHERS
    assert site["mon1"].commands("systemctl reload") == []


def test_an_exporter_restarts_only_after_a_change(site: Site) -> None:
    """The second run changes nothing."""
    assert site.run(node_exporter, on=MON1).exit_code == 0
    assert site.changes[-1] == "mon1: systemctl try-restart prometheus-node-exporter.service"
    assert site.run(node_exporter, on=MON1).changed == ()


def test_programs_of_others_stay(site: Site) -> None:
    """Their Alertmanager would not know the receivers of the inventory, so that is an error."""
    site["mon1"].answer("look for a program on port", LISTENER)
    assert site.run(node_exporter, on=MON1).exit_code == 0
    assert "others set up Alertmanager" in site.refusal(alertmanager, on=MON1)
    assert site.changes == []


def test_red_hat_is_refused(site: Site) -> None:
    """It does not have the packages."""
    site["mon1"].files["/etc/os-release"] = 'ID=rocky\nID_LIKE="rhel"\nVERSION_ID="9.4"\n'
    assert "only Debian has the package" in site.refusal(node_exporter, on=MON1)


def test_no_exporter_is_open_to_all(scripted: Script) -> None:
    """Without a monitoring host the list of clients would be empty, which allows everyone."""
    assert "No host with the role 'monitoring'" in scripted(fleet({"web": ["web1"]})).refusal(node_exporter)


@pytest.mark.parametrize(("plugin", "exit_code"), [("unix_socket", 0), ("mysql_native_password", 1)])
def test_an_existing_account_is_not_changed(site: Site, plugin: str, exit_code: int) -> None:
    """An account with another login is an error."""
    site["db1"].answer_sql("SELECT plugin FROM mysql.user", [{"plugin": plugin}])
    assert site.run(exporter_account, on=hosts("db1")).exit_code == exit_code
    assert site.changes == []


@pytest.mark.parametrize(("task", "package"), [(node_exporter, "prometheus-node-exporter"), (prometheus, "prometheus")])
def test_a_package_does_not_start_its_program(site: Site, task: Any, package: str) -> None:
    """With the options of its package, the program would answer everyone."""
    apt = Apt(site["mon1"])
    site.run(task, on=MON1)
    assert package in apt.not_started


def test_a_lost_restart_of_an_exporter_is_made_up_for(site: Site) -> None:
    """An earlier run has written its files. The exporter must stay up afterwards."""
    site.run(node_exporter, on=MON1)
    site["mon1"].answer("and the times of its files", STALE)
    failed = "Id=exporter\nLoadState=loaded\nActiveState=failed\nSubState=failed\n"
    site["mon1"].answer("try-restart", lambda _: site["mon1"].answer("read the state of prometheus-node", failed))
    site["mon1"].answer("journal of")
    assert "is failed after its start" in reasons(site.run(node_exporter, on=MON1))
    assert "try-restart" in site.changes[-1]
