"""The login and the limits of alerts, with the real Prometheus and Alertmanager on the loopback interface."""

import json
import socket
import ssl
from base64 import b64encode
from contextlib import ExitStack
from http.client import HTTPConnection, HTTPSConnection

import pytest

from nornir_stack import Node, RefusedError
from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks.monitoring.prometheus import CONFIG, RULES, prometheus
from nornir_stack.tasks.monitoring.server.alert_limits import list_limits, render_rules
from nornir_stack.tasks.monitoring.server.https import CA_FILE, CERTIFICATE_FILE, HTTPS_CONFIG
from nornir_stack.tasks.monitoring.server.login import PASSWORD_FILE, WEB_CONFIG
from nornir_stack.tasks.monitoring.server.prometheus_api import read_page
from nornir_stack.tasks.monitoring.server.prometheus_config import add_alertmanager, add_logins, set_https
from nornir_stack.tasks.monitoring.settings import FOLDER
from tests import CASES_DIR
from tests.unit.fleets import fleet
from tests.unit.monitoring.test_deploy import MON1, build_site
from tests.unit.own_network import own_network, running
from tests.unit.readers import read
from tests.unit.scripted import reasons

DEBIAN = """\
global: {scrape_interval: 1s, evaluation_interval: 1s}
alerting:
  alertmanagers:
  - static_configs:
    - targets: ['localhost:9093']

scrape_configs:
  - job_name: 'prometheus'
    # a comment
    static_configs:
      - targets: ['localhost:9090']

  - job_name: node
    static_configs:
      - targets: ['localhost:9100']
"""
ALWAYS = "groups: [{name: test, rules: [{alert: Always, expr: 'up{job=\"prometheus\"} == 1'}]}]\n"


def get(port, path, password="", tls=None):
    headers = {"Authorization": f"Basic {b64encode(f'admin:{password}'.encode()).decode()}"} if password else {}
    connection = (
        HTTPSConnection("127.0.0.1", port, timeout=30, context=tls) if tls else HTTPConnection("127.0.0.1", port, timeout=30)
    )
    try:
        connection.request("GET", path, headers=headers)
        answer = connection.getresponse()
        return answer.status, answer.read().decode()
    except ConnectionError:
        return 0, ""
    finally:
        connection.close()


@pytest.mark.heavy
def test_both_programs_ask_for_the_password(scripted, tmp_path):
    """Prometheus still reads itself, and its alert about that arrives. No local user sees the webhook, and no listener the password."""
    site = build_site(scripted, [])
    site["mon1"].files[CONFIG] = DEBIAN
    assert reasons(site.run(prometheus, on=MON1)) == ""
    for path in (CONFIG, WEB_CONFIG, PASSWORD_FILE, HTTPS_CONFIG, CA_FILE, CERTIFICATE_FILE):
        (tmp_path / path.rpartition("/")[2]).write_text(site["mon1"].files[path].replace(FOLDER, str(tmp_path)))
    (tmp_path / "test.rules.yml").write_text(ALWAYS)
    (tmp_path / "alertmanager.yml").write_text("route: {receiver: nobody}\nreceivers: [{name: nobody}]\n")
    password, login = site["mon1"].files[PASSWORD_FILE].strip(), f"--web.config.file={tmp_path}/web.yml"
    with own_network(), ExitStack() as stack:
        options = (
            f"--config.file={tmp_path}/alertmanager.yml",
            f"--storage.path={tmp_path}/alerts",
            "--cluster.listen-address=",
        )
        stack.enter_context(running("prometheus-alertmanager", login, *options))
        options = (f"--config.file={tmp_path}/prometheus.yml", f"--storage.tsdb.path={tmp_path}/data")
        stack.enter_context(running("prometheus", f"--web.config.file={tmp_path}/https.yml", *options))
        wait_for(lambda: "Always" in get(9093, "/api/v2/alerts", password)[1], 120, "the alert")
        verified = ssl.create_default_context(cafile=tmp_path / "ca.pem")
        for port, path, tls in ((9090, "/api/v1/targets", verified), (9093, "/api/v2/status", None)):
            assert [get(port, path, word, tls)[0] for word in ("", "wrong", password)] == [401, 401, 200]
        assert get(9090, "/api/v1/targets", password)[0] in {0, 400}
        query = ("promtool", "query", "instant", f"https://admin:{password}@localhost:9090", "up")
        assert "=> 1" in read("env", f"SSL_CERT_FILE={tmp_path}/ca.pem", *query)
        with socket.create_connection(("127.0.0.1", 9090)) as connection:
            site["mon1"].sockets["127.0.0.1", 9090] = lambda: connection
            assert "activeTargets" in site.run(read_targets, on=MON1).value(read_targets, "mon1")


def read_targets(task):
    node = Node(task)
    return node.result(read_page(node, 9090, "/api/v1/targets"))


def test_only_prometheus_is_asked_in_https():
    text = set_https(DEBIAN, path="p", is_on=True)
    assert text.count("scheme: https") == 1
    assert (set_https(text, path="p", is_on=True), set_https(text, path="p", is_on=False)) == (text, DEBIAN)
    with pytest.raises(RefusedError, match="Split the job 'prometheus'"):
        set_https(DEBIAN.replace("'localhost:9090'", "'localhost:9090', 'localhost:9093'"), path="p", is_on=True)
    with pytest.raises(RefusedError, match="unusual form"):
        set_https(DEBIAN.replace("# a comment", "scheme: http"), path="p", is_on=True)


def test_only_the_own_programs_get_the_password():
    text = add_logins(DEBIAN, path="p")
    assert text.count("basic_auth") == 2
    assert text.endswith("- targets: ['localhost:9100']\n")
    assert add_logins(text, path="p") == text
    mixed = DEBIAN.replace("['localhost:9090']", "['localhost:9090', 'shop:9090']")
    assert add_logins(mixed, path="p").count("basic_auth") == 1


def test_an_entry_in_one_line_is_refused():
    with pytest.raises(RefusedError, match="unusual form"):
        add_logins("scrape_configs: [{job_name: a, static_configs: [{targets: ['localhost:9090']}]}]\n", path="p")


def test_alerts_go_to_the_alertmanager_with_the_receivers():
    assert "localhost:9093" in add_alertmanager("scrape_configs: []\n", path="p")
    with pytest.raises(RefusedError, match="would get no alerts"):
        add_alertmanager(DEBIAN.replace("localhost:9093", "elsewhere:9093"), path="p")


def write_rules(folder, data):
    limits = list_limits(fleet({"web": ["web1", "web2", "web3"]}, data).inventory)
    for path in RULES:
        (folder / path.name).write_text(render_rules(path.read_text(), limits))


@pytest.mark.heavy
def test_the_default_limits(tmp_path):
    write_rules(tmp_path, {})
    (tmp_path / "case.yml").write_text((CASES_DIR / "monitoring/hosts.test.yml").read_text())
    read("promtool", "test", "rules", str(tmp_path / "case.yml"))


@pytest.mark.heavy
def test_each_host_has_its_own_limits(tmp_path):
    """All three disks are 90 % full."""
    write_rules(tmp_path, {"web1": {"maintenance": {"disk_used": [70, 80]}}, "web2": {"maintenance": {"disk_used": [97, 99]}}})
    values = {"up": 1, "node_filesystem_size_bytes": 100, "node_filesystem_free_bytes": 10, "node_filesystem_avail_bytes": 10}
    series = [
        {"series": f'{name}{{job="nornir-stack", host="web{number}"}}', "values": f"{value}x30"}
        for name, value in values.items()
        for number in (1, 2, 3)
    ]
    firing = [
        {"labels": '{alertname="DiskFull", host="web1"}', "value": 1},
        {"labels": '{alertname="DiskNearlyFull", host="web3"}', "value": 1},
    ]
    query = {"expr": 'count by (alertname, host) (ALERTS{alertname=~"Disk.*"})', "eval_time": "20m", "exp_samples": firing}
    case = {
        "rule_files": ["hosts.rules.yml"],
        "tests": [{"interval": "1m", "input_series": series, "promql_expr_test": [query]}],
    }
    (tmp_path / "case.yml").write_text(json.dumps(case))
    read("promtool", "test", "rules", str(tmp_path / "case.yml"))
