"""HAProxy's configuration from the inventory, compared with golden files, and the settings that are refused."""

import subprocess
from typing import Any

import pytest
from hypothesis import given
from nornir.core.inventory import Defaults, Group, Groups, Host, Hosts, Inventory, ParentGroups

from nornir_stack.errors import RefusedError, UsageError
from nornir_stack.settings import settings_of
from nornir_stack.tasks.loadbalancer.haproxy import keep_valid_states, parse_alerts
from nornir_stack.tasks.loadbalancer.haproxy_config import (
    find_listener,
    find_port_conflicts,
    read_config_id,
    read_foreign_part,
    render_config,
)
from nornir_stack.tasks.loadbalancer.haproxy_state_file import NO_STATE
from nornir_stack.tasks.loadbalancer.settings import LoadBalancer, SocketPath, check_ports
from nornir_stack.tasks.loadbalancer.single_virtual_ip import check_address_free, check_supported
from nornir_stack.text import parse_pairs
from tests import CASES_DIR
from tests.unit.readers import accepted, read

FOLDER = CASES_DIR / "loadbalancer"
TWO = {"reads": {"port": 3306}, "writes": {"port": 3307, "mode": "single-writer"}}
ALL = {
    "reads": {"port": 3306, "balance": "leastconn", "weights": {"db1": 2, "db3": 0}, "allow_donors": True, "check_port": 9201},
    "writes": {"port": 3307, "mode": "single-writer"},
}


def inventory(listeners: object, *, balancers: tuple[str, ...] = ("lb1",), virtual: str = "10.0.0.20") -> Inventory:
    groups = Groups({name: Group(name) for name in ("db", "loadbalancer")})
    hosts = Hosts()
    for number in (1, 2, 3):
        data: dict[str, Any] = {"galera": {"cluster_name": "t"}}
        hosts[f"db{number}"] = Host(f"db{number}", f"10.0.0.{number}", groups=ParentGroups([groups["db"]]), data=data)
    for name in balancers:
        data = {"loadbalancer": {"virtual_address": virtual, "listeners": listeners}}
        hosts[name] = Host(name, "10.0.0.9", groups=ParentGroups([groups["loadbalancer"]]), data=data)
    return Inventory(hosts, groups, Defaults())


# A load balancer that already serves a web site. autobase-tech/autobase #787; OpenStack's guides also put several services into one file.
SHOP = """global
    log /dev/log local0
    stats socket /run/haproxy/admin.sock mode 660 level admin
    user haproxy
    group haproxy
defaults
    mode http
    timeout connect 5s
    timeout client 50s
    timeout server 50s
frontend shop
    bind :8080
    http-request return status 200 content-type text/plain string "the shop"
"""


@pytest.mark.parametrize(("case", "listeners", "foreign"), [("two", TWO, ""), ("all", ALL, ""), ("shop", TWO, SHOP)])
def test_configuration_is_as_the_golden_file(case: str, listeners: object, foreign: str) -> None:
    """The generated text equals the golden file exactly. HAProxy itself checks these files on a host."""
    known = inventory(listeners)
    assert (FOLDER / f"{case}.cfg").read_text() == render_config(known.hosts["lb1"], known, foreign)


def test_the_only_member_keeps_its_clients_as_a_donor() -> None:
    """Otherwise they would wait for the whole SST when the cluster grows."""
    known = inventory(TWO)
    del known.hosts["db2"], known.hosts["db3"]
    assert render_config(known.hosts["lb1"], known, "").count("GET /donor-ok") == len(TWO)


def test_monitoring_hosts_may_read_the_metrics() -> None:
    """Only these hosts get an answer. If a section of others shows the metrics already, we add none."""
    known = inventory(TWO)
    known.hosts["mon1"] = Host("mon1", "10.0.0.30", groups=ParentGroups([Group("monitoring")]))
    assert (FOLDER / "metrics.cfg").read_text() == render_config(known.hosts["lb1"], known)
    others = f"{SHOP}    http-request use-service prometheus-exporter if {{ path /metrics }}\n"
    assert "frontend metrics" not in render_config(known.hosts["lb1"], known, others)


def merged(text: str) -> str:
    """Return the file that a run writes where the host has `text`."""
    known = inventory(TWO)
    return render_config(known.hosts["lb1"], known, read_foreign_part(text), text)


def test_sections_of_others_stay_in_the_file() -> None:
    """If somebody adds a section below our part, the next run moves it above. So our defaults do not apply to it."""
    once = merged(SHOP)
    assert once.startswith(SHOP)
    assert merged(once) == once
    later = merged(f"{once}\nfrontend blog\n    bind :8081\n")
    assert later.index("frontend blog") < later.index("listen reads")
    assert later.startswith(SHOP)
    assert merged(later) == later


def test_a_new_section_keeps_the_global_settings() -> None:
    """HAProxy would otherwise run as root, without a log. A file that never had these settings does not get them.

    Source: https://github.com/ryanhay/ocp4-metal-install/issues/31
    """
    section = "listen stats\n    bind :8404"
    later = merged(merged("") + section)
    assert "user haproxy" in later
    assert merged(later) == later
    assert "user haproxy" not in merged(section)
    assert "user haproxy" not in merged(f"global\n    maxconn 9\n{later}")


def test_a_file_that_serves_nothing_is_replaced() -> None:
    """Debian's package has only global settings and defaults. The engine keeps a copy of them."""
    package = SHOP.partition("frontend")[0]
    assert merged(package) == merged("") == merged(merged(package))


@pytest.mark.parametrize(
    ("bind", "conflicts"),
    [
        ("10.0.0.20:3306", ["reads"]),
        (":3306", ["reads"]),
        ("*:3306", ["reads"]),
        (":::3306 v6only", ["reads"]),
        ("ipv4@0.0.0.0:3300-3400", ["reads", "writes"]),
        ("10.0.0.21:80,$VIP:3307", ["writes"]),
        ("10.0.0.21:3306", []),
        (":33060", []),
        ("/run/haproxy/app.sock", []),
    ],
)
def test_a_port_of_others_is_not_shared(bind: str, conflicts: list[str]) -> None:
    """HAProxy 2.6 starts with two listeners at 127.0.0.1:3399, and the kernel gives each a part of the connections."""
    known = inventory(TWO)
    problems = find_port_conflicts(settings_of(known.hosts["lb1"], LoadBalancer), f"listen galera\n    bind {bind}\n")
    assert [problem.split("'")[3] for problem in problems] == conflicts
    assert all(problem.startswith("'listen galera' listens on ") for problem in problems)


def test_the_mark_changes_with_the_configuration() -> None:
    """The ID in the file is different for another configuration, and the same for an equal one."""
    texts = [render_config(known.hosts["lb1"], known) for known in (inventory(TWO), inventory(ALL))]
    assert read_config_id(texts[0]) != read_config_id(texts[1])
    assert read_config_id(texts[0]) == read_config_id(render_config(inventory(TWO).hosts["lb1"], inventory(TWO)))


def test_a_listener_without_members_is_refused() -> None:
    """The error names the unknown role and suggests a similar one."""
    known = inventory({"reads": {"port": 3306, "backend_role": "dbb"}})
    with pytest.raises(UsageError, match=r"no host has the role 'dbb'\. Did you mean 'db'"):
        render_config(known.hosts["lb1"], known)


def test_an_unknown_listener_is_named_with_the_nearest() -> None:
    """The error suggests a similar name."""
    known = inventory(TWO)
    with pytest.raises(UsageError, match=r"unknown listener 'read'\. Did you mean 'reads'"):
        find_listener(known, "read", known.hosts["db1"])


def test_check_ports_are_those_of_the_listeners_that_a_member_stands_behind() -> None:
    """Each port is listed once, sorted. A host that is not a backend has none."""
    known = inventory(ALL)
    assert check_ports(known.hosts["db1"], known) == (9200, 9201)
    assert check_ports(known.hosts["lb1"], known) == ()


def test_two_balancers_cannot_share_an_address_yet() -> None:
    """Both load balancers would answer ARP requests for the address. The error names both."""
    with pytest.raises(RefusedError, match=r"lb2 has the same virtual IP 10\.0\.0\.20"):
        check_supported("lb1", inventory(TWO, balancers=("lb1", "lb2")))


def test_an_ipv6_address_is_refused() -> None:
    """The kernel does not answer neighbour discovery for addresses of the loopback interface."""
    with pytest.raises(RefusedError, match="is IPv6"):
        check_supported("lb1", inventory(TWO, virtual="fd00::20"))


@pytest.mark.parametrize(
    ("seen", "why"),
    [({"elsewhere", "arp_ignore 0"}, "another host already answers"), ({"arp_ignore 1"}, "arp_ignore is not 0")],
)
def test_an_address_that_would_not_work_here_is_refused(seen: set[str], why: str) -> None:
    """Another host has the address, or the kernel would not answer ARP requests for it."""
    with pytest.raises(RefusedError, match=why):
        check_address_free("lb1", "10.0.0.20", seen)


def test_a_free_address_and_one_that_is_here_are_fine() -> None:
    """A free address is accepted, and so is an address that the load balancer already has."""
    check_address_free("lb1", "10.0.0.20", {"arp_ignore 0"})
    check_address_free("lb1", "10.0.0.20", {"here", "arp_ignore 0"})


def test_only_servers_that_stay_as_they_are_keep_their_state_over_a_reload() -> None:
    """HAProxy would restore the old address of a changed server. So the state has only unchanged servers."""
    known = inventory(TWO)
    text = render_config(known.hosts["lb1"], known)
    said = (FOLDER / "states.txt").read_text()
    lines = keep_valid_states(said, text).splitlines()
    assert lines[:2] == said.splitlines()[:2]
    assert [line.split()[1:4:2] for line in lines[2:]] == [["reads", "db1"], ["writes", "db1"]]


def test_nothing_is_kept_where_nothing_runs() -> None:
    """Without a running HAProxy there is no state to keep."""
    assert keep_valid_states(NO_STATE, "listen a\n") == NO_STATE


def test_what_haproxy_says_against_a_file_is_shown_without_its_prefixes() -> None:
    """Only alerts are shown. If there are none, the whole output is shown."""
    said = "[NOTICE]   (187) : version\n[ALERT]    (187) : config : parsing [/dev/stdin:2] : unknown keyword 'bogus'\n"
    assert parse_alerts(said) == ["parsing [/dev/stdin:2] : unknown keyword 'bogus'"]
    assert parse_alerts("out of memory\n") == ["out of memory"]


def test_show_info_is_read() -> None:
    """Values may contain colons."""
    assert parse_pairs("Name: HAProxy\nUptime: 0d 0:01\n", ":")["Uptime"] == "0d 0:01"


@given(path=accepted(SocketPath))
def test_socat_reads_the_path_of_the_socket(path: str) -> None:
    """Scripts on the load balancer ask the socket through socat, where a colon ends the path."""
    done = subprocess.run(["socat", "-u", "/dev/null", f"UNIX-CONNECT:{path}"], capture_output=True, text=True, check=False)
    assert f'"{path}"' in done.stderr


@pytest.mark.heavy
def test_haproxy_accepts_the_configuration() -> None:
    """The path of the socket is as long as the settings allow."""
    known = inventory(ALL)
    known.hosts["lb1"].data["loadbalancer"]["stats_socket"] = "/run/a+b@c~d-e.f_g/".ljust(97, "s")
    read("haproxy", "-c", "-f", "/dev/stdin", stdin=render_config(known.hosts["lb1"], known))
