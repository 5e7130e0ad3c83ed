"""The alert rules and dashboards as data. tests/integration/test_monitoring_deploy.py lets Prometheus evaluate them."""

import re
from typing import Any

import pytest
from ruamel.yaml import YAML

from nornir_stack.cli import find_tasks
from nornir_stack.cli.options.parser import build
from nornir_stack.secret import Secret
from nornir_stack.tasks.monitoring.alertmanager import ALERTMANAGER, render_config
from nornir_stack.tasks.monitoring.exporters import NODE_EXPORTER, render_unit
from nornir_stack.tasks.monitoring.prometheus import RULES
from nornir_stack.tasks.monitoring.settings import Monitoring
from tests import ROOT

_LABEL = re.compile(r"\{\{ \$labels\.\w+ \}\}")
ALERTS: dict[str, dict[str, Any]] = {
    rule["alert"]: rule
    for path in RULES
    for group in YAML(typ="safe", pure=True).load(path.read_text())["groups"]
    for rule in group["rules"]
    if "alert" in rule
}


@pytest.mark.parametrize("name", ALERTS)
def test_an_alert_says_what_helps(name: str) -> None:
    """The first sentence names the host or the cluster. The command exists."""
    alert = ALERTS[name]
    assert alert["labels"]["severity"] in {"critical", "warning"}
    assert re.match(r"(Cloud|(Cluster )?\{\{ \$labels\.\w+ \}\}): .+\.$", alert["annotations"]["summary"])
    words = _LABEL.sub("db1", alert["annotations"]["command"]).split()
    assert words[0] == "nornir-stack"
    assert callable(find_tasks.find(build().parse_args(words[1:]).name).load())


def test_alertmanager_gets_the_receivers_of_the_inventory() -> None:
    """The token in a webhook may have any character."""
    mine = Monitoring(email=("ops@example.org",), webhook=Secret(literal="https://chat.example.org/it's\"a\\token"))
    receiver = YAML(typ="safe", pure=True).load(render_config(mine, host="mon1"))["receivers"][0]
    assert receiver["webhook_configs"][0]["url"] == "https://chat.example.org/it's\"a\\token"
    assert receiver["email_configs"][0]["to"] == "ops@example.org"
    assert YAML(typ="safe", pure=True).load(render_config(Monitoring(), host="mon1"))["receivers"] == [{"name": "operators"}]


def test_the_page_lists_every_alert() -> None:
    """docs/reference/maintenance.md names each alert, and no other."""
    page = (ROOT / "docs/reference/maintenance.md").read_text().partition("## Alerts")[2]
    assert set(re.findall(r"`([A-Z]\w+)`", page)) == set(ALERTS)


def test_only_the_monitoring_hosts_may_connect() -> None:
    """systemd lets the kernel drop all other packets. Alertmanager is for people, so it has no such rule."""
    text = render_unit(NODE_EXPORTER, clients=("10.0.0.4", "fd00::4"))
    assert "IPAddressDeny=any\nIPAddressAllow=localhost 10.0.0.4 fd00::4\n" in text
    assert "IPAddress" not in render_unit(ALERTMANAGER, clients=())
