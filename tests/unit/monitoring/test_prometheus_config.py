"""prometheus.yml of others keeps everything, and the targets follow the inventory."""

import json
from typing import Any

import pytest
from nornir.core.inventory import Defaults, Group, Groups, Host, Hosts, Inventory, ParentGroups
from ruamel.yaml import YAML

from nornir_stack.errors import RefusedError
from nornir_stack.tasks.monitoring.prometheus import CONFIG, describe_targets, find_config
from nornir_stack.tasks.monitoring.server.prometheus_config import JOB, add_entries, list_targets, render_targets
from nornir_stack.tasks.system.metrics.clients import metrics_clients

# Debian's file has comments only below `rule_files`, and lists with different indentations.
DEBIAN = """\
# Sample config for Prometheus.
global:
  scrape_interval:     15s # Set the scrape interval to every 15 seconds.
rule_files:
  # - "first_rules.yml"

# A comment about the next list.
scrape_configs:
  # The job name is added as a label.
  - job_name: 'prometheus'
    static_configs:
      - targets: ['localhost:9090']
"""
OTHERS = """\
scrape_configs:
- job_name: shop
  static_configs: [{targets: [shop:80]}]
rule_files: # of the shop
- /srv/shop.yml
"""


@pytest.mark.parametrize("text", [DEBIAN, OTHERS, "", "global: {scrape_interval: 5s}\n", OTHERS.removesuffix("\n")])
def test_a_configuration_of_others_gets_two_entries(text: str) -> None:
    """All lines of the old file stay in their order, and a second run changes nothing."""
    new = add_entries(text, path="mon1: /p.yml")
    rest = iter(new.splitlines())
    assert [line for line in text.splitlines() if line not in rest] == []
    before, after = (YAML(typ="safe", pure=True).load(one) or {} for one in (text, new))
    assert after["scrape_configs"][0]["job_name"] == JOB
    assert after["scrape_configs"][1:] == (before.get("scrape_configs") or [])
    assert after["rule_files"][1:] == (before.get("rule_files") or [])
    assert add_entries(new, path="mon1: /p.yml") == new


@pytest.mark.parametrize(
    ("text", "says"),
    [
        ("rule_files: [/srv/shop.yml]\n", "Add this entry to 'rule_files':\n- /etc/prometheus/nornir-stack/\\*.rules.yml"),
        ("scrape_configs: []\n", "Add this entry to 'scrape_configs':\n- job_name: nornir-stack"),
        ("a: [\n", "mon1: /p.yml is not valid YAML"),
        ("- a\n", "mon1: /p.yml is not a configuration of Prometheus"),
    ],
)
def test_an_unusual_configuration_is_refused_with_the_lines_to_add(text: str, says: str) -> None:
    """Nothing is written if the file would lose data, or if it is not valid."""
    with pytest.raises(RefusedError, match=says):
        add_entries(text, path="mon1: /p.yml")


@pytest.fixture
def inventory() -> Inventory:
    groups = Groups({name: Group(name) for name in ("db", "loadbalancer", "monitoring", "cloud")})
    rows: dict[str, tuple[str, str, dict[str, Any]]] = {
        "db1": ("10.0.0.1", "db", {"galera": {"cluster_name": "t"}}),
        "db2": ("10.0.0.2", "db", {"skip": "a new disk"}),
        "lb1": ("fd00::3", "loadbalancer", {}),
        "mon1": ("10.0.0.4", "monitoring", {}),
        "cloud1": ("https://cloud", "cloud", {"connection": "openstack"}),
    }
    hosts = Hosts(
        {
            name: Host(name, address, groups=ParentGroups([groups[role]]), data=data)
            for name, (address, role, data) in rows.items()
        }
    )
    return Inventory(hosts, groups, Defaults())


def test_targets_follow_the_roles(inventory: Inventory) -> None:
    """Each host has node_exporter. Members and load balancers have one more. Skipped hosts and clouds have none."""
    assert list_targets(inventory) == {
        "10.0.0.1:9100": {"host": "db1", "exporter": "node"},
        "10.0.0.1:9104": {"host": "db1", "exporter": "mysqld", "cluster": "t"},
        "[fd00::3]:9100": {"host": "lb1", "exporter": "node"},
        "[fd00::3]:8405": {"host": "lb1", "exporter": "haproxy"},
        "10.0.0.4:9100": {"host": "mon1", "exporter": "node"},
    }
    assert metrics_clients(inventory) == ("10.0.0.4",)
    assert json.loads(render_targets({"a:1": {"host": "a"}})) == [{"targets": ["a:1"], "labels": {"host": "a"}}]


def test_each_expected_target_has_a_state() -> None:
    """A target that Prometheus does not know is a problem, too. Targets of other jobs do not count."""

    def target(address: str, health: str, error: str = "", pool: str = JOB) -> dict[str, object]:
        return {"scrapePool": pool, "discoveredLabels": {"__address__": address}, "health": health, "lastError": error}

    active = [target("a:1", "up"), target("b:1", "down", "refused"), target("c:1", "up", pool="shop"), target("d:1", "unknown")]
    expected = {f"{name}:1": {"host": name, "exporter": "node"} for name in "abcd"}
    assert describe_targets(json.dumps({"data": {"activeTargets": active}}), expected) == {
        "a node": "up",
        "b node": "refused",
        "c node": "Prometheus does not know this target yet",
        "d node": "not asked yet",
    }
    assert describe_targets(None, expected) == {"prometheus": "does not answer on port 9090"}


@pytest.mark.parametrize(
    ("arguments", "path"),
    [
        (["/usr/bin/prometheus", "--config.file=/srv/p.yml", "--web.listen-address=:9090"], "/srv/p.yml"),
        (["/usr/bin/prometheus", "--config.file", "/srv/p.yml"], "/srv/p.yml"),
        (["/usr/bin/prometheus"], CONFIG),
        ([], CONFIG),
    ],
)
def test_the_running_prometheus_says_which_file_it_reads(arguments: list[str], path: str) -> None:
    """A Prometheus that does not run has no arguments. Then it is Debian's."""
    assert find_config(arguments) == path
