"""Who reaches whom in the cloud that `init` writes for three machines. The proof `cloud-with-vms` runs such a cloud."""

from __future__ import annotations

import json
from dataclasses import replace
from ipaddress import IPv4Address
from typing import TYPE_CHECKING
from unittest.mock import Mock

import pytest
from nornir.core.inventory import Group

import nornir_stack
from nornir_stack import ConnectError, Node, Secret, connections, secret
from nornir_stack.connections import jump_hosts, open_jump_shell
from nornir_stack.connections.jump_hosts import find_jump_hosts
from nornir_stack.tasks.loadbalancer.keepalived_config import find_pair, render_keepalived
from nornir_stack.tasks.monitoring.server.prometheus_config import list_targets
from nornir_stack.tasks.openstack.audit.reachable_ports import _INSTANCES, Position, Target, judge
from nornir_stack.tasks.openstack.firewall.deploy import HostAddresses, desired_rules
from nornir_stack.tasks.openstack.firewall.ports import host_ports
from nornir_stack.tasks.openstack.status.apis import ApiAnswer, check_apis
from nornir_stack.tasks.openstack.status.redundancy import HostParts, host_parts
from nornir_stack.tasks.site.status import status
from tests.unit.cli.clouds import THREE_MACHINES, write_cloud
from tests.unit.maintenance.models import stand_in
from tests.unit.scripted import lose_answer, reasons
from tests.unit.site.test_growth import ALL_PARTS
from tests.unit.site.three_machines import services_work

if TYPE_CHECKING:
    from nornir.core import Nornir

    from tests.unit.scripted import Script

MACHINES = ["host1", "host2", "host3"]
API = ("172.16.99.10", 5000)


@pytest.fixture
def nr(monkeypatch: pytest.MonkeyPatch, tmp_path_factory) -> Nornir:
    """Open the inventory on a fourth computer in the LAN."""
    monkeypatch.setattr(jump_hosts, "_own_address", lambda _: IPv4Address("192.168.1.50"))
    monkeypatch.setitem(secret._RESOLVERS, "file", lambda _: "kq3Zp8Lw-Zx81kd-02mfQpw7A-vT5n")
    return nornir_stack.open(write_cloud(tmp_path_factory.mktemp("inventory"), THREE_MACHINES))


@pytest.fixture
def logins(monkeypatch: pytest.MonkeyPatch) -> dict[str, Mock]:
    """Replace the login to each machine. The sockets of its shell are its name."""
    logins = {name: Mock(return_value=Mock(open_socket=Mock(return_value=name))) for name in MACHINES}
    monkeypatch.setattr(connections, "_connect", lambda host, *_: logins[host.name]())
    return logins


def name_jump_hosts(nr: Nornir, address: str) -> list[str]:
    return [host.name for host in find_jump_hosts(address, nr.inventory.defaults)]


def connect_to_api(nr: Nornir) -> object:
    jump = open_jump_shell(API[0], nr.inventory.hosts["cloud1"], nr.config)
    assert jump
    return jump.open_socket(API)


@pytest.mark.parametrize(
    ("address", "expected"),
    [(API[0], MACHINES), ("192.168.10.12", ["host2"]), ("192.168.10.99", ["host1"]), ("192.168.1.193", [])],
)
def test_each_machine_leads_to_the_apis_but_only_one_to_its_vm(nr: Nornir, address: str, expected: list[str]) -> None:
    assert name_jump_hosts(nr, address) == expected


def test_a_machine_itself_needs_no_jump_host(nr: Nornir, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(jump_hosts, "_own_address", lambda _: IPv4Address("172.16.99.2"))
    assert name_jump_hosts(nr, API[0]) == []


def test_a_skipped_machine_is_left_alone(nr: Nornir) -> None:
    nr.inventory.hosts["host1"].data["skip"] = "in repair"
    assert name_jump_hosts(nr, API[0]) == ["host2", "host3"]


@pytest.mark.parametrize("fault", ["dead", "without its bridge"])
def test_another_machine_leads_to_the_apis(nr: Nornir, logins: dict[str, Mock], fault: str) -> None:
    """Only the first request waits for the faulty one."""
    failing = logins["host1"] if fault == "dead" else logins["host1"].return_value.open_socket
    failing.side_effect = ConnectError("timed out")
    assert [connect_to_api(nr), connect_to_api(nr)] == ["host2", "host2"]
    assert failing.call_count == 1


def test_the_error_has_the_cause_for_each_machine(nr: Nornir, logins: dict[str, Mock]) -> None:
    for name, login in logins.items():
        login.side_effect = ConnectError(f"{name} is off")
    with pytest.raises(ConnectError, match=r"host1 is off\. host2 is off\. host3 is off\. .* through host1 or host2 or host3"):
        connect_to_api(nr)
    logins["host3"].side_effect = None
    assert connect_to_api(nr) == "host3"


def test_prometheus_reaches_the_vms_of_other_machines(nr: Nornir) -> None:
    """Their addresses for SSH end at their own machine."""
    nr.inventory.groups["monitoring"] = Group("monitoring")
    nr.inventory.hosts["host1"].groups.append(nr.inventory.groups["monitoring"])
    nodes = {labels["host"]: target for target, labels in list_targets(nr.inventory).items() if labels["exporter"] == "node"}
    assert (nodes["control2"], nodes["host2"]) == ("172.16.99.12:9100", "192.168.1.22:9100")


@pytest.mark.parametrize(("address", "count"), [("192.168.1.21", 0), ("172.16.99.1", 1), ("192.168.10.1", 1)])
def test_the_audit_accepts_that_instances_are_in_the_lan(nr: Nornir, address: str, count: int) -> None:
    """With a bridged uplink they reach SSH there, as every neighbour does. No command could repair such a finding."""
    target = Target("host1", IPv4Address(address), 22, "sshd")
    position = Position(title=_INSTANCES, host="control1", targets=(target,))
    assert len(judge(nr.inventory, position, [(target, IPv4Address("192.168.1.193"))])) == count


@pytest.mark.parametrize("device", ["lo", "eth3"])
def test_the_firewall_neither_hides_nor_trusts_the_public_address(nr: Nornir, device: str) -> None:
    """The address plan lists it for control1. With keepalived it is on the NIC of the users, which must stay closed otherwise."""
    host, public = nr.inventory.hosts["control1"], IPv4Address("192.168.1.193")
    ports = host_ports(nr.inventory, host)
    rules = desired_rules(nr.inventory, host, ports, HostAddresses({public: device}, {}))
    (hidden,) = [line for line in rules.splitlines() if "arp daddr" in line]
    assert ("eth3" in hidden, "172.16.99.11" in hidden, str(public) in hidden) == (True, True, False)
    assert not ports.allows(public, IPv4Address("172.16.99.11"), 11211)


@pytest.mark.parametrize("reaching", [MACHINES, ["host1"]])
def test_the_status_notices_that_users_do_not_reach_the_cloud(
    nr: Nornir, scripted: Script, monkeypatch: pytest.MonkeyPatch, reaching: list[str]
) -> None:
    """All services work. The machine that has the address reaches it even without its uplink."""
    site = scripted(nr)
    stand_in(monkeypatch, host_parts, lambda task, **_: Node(task).result(HostParts(ALL_PARTS, {})))
    services_work(monkeypatch)
    stand_in(monkeypatch, check_apis, lambda task, **_: Node(task).result(ApiAnswer(())))
    for name in MACHINES:
        site[name].answer("python3", json.dumps([["192.168.1.193", 443, ""]] if name in reaching else []))
    report = site.run(status())
    is_down = reaching != MACHINES
    assert report.answer.startswith("Cloud down" if is_down else "The cloud works")
    assert ("The public virtual IP does not answer host2 and host3" in reasons(report)) == is_down


def test_the_routes_of_the_public_address_move_with_it(nr: Nornir) -> None:
    """A controller loses them when it releases the address, and could not answer users after its next takeover."""
    pair = find_pair("control2", nr.inventory)
    pair = replace(pair, vrrp=replace(pair.vrrp, secret=Secret(literal="kq3Zp8Lw")))
    routes = render_keepalived(pair, "eth1", "eth3").partition("virtual_routes {")[2].partition("}")[0]
    assert "192.168.1.0/24 dev eth3 table 4443" in routes
    assert "0.0.0.0/0 via 192.168.1.1 dev eth3 table 4443" in routes


@pytest.mark.parametrize("step", ["maintenance", "public address"])
def test_the_status_names_a_host_that_stops_to_answer(nr, scripted, monkeypatch, step) -> None:
    site = scripted(nr)
    stand_in(monkeypatch, host_parts, lambda task, **_: Node(task).result(HostParts(ALL_PARTS, {})))
    services_work(monkeypatch)
    stand_in(monkeypatch, check_apis, lambda task, **_: Node(task).result(ApiAnswer(())))
    for name in MACHINES:
        site[name].answer("python3", json.dumps([["192.168.1.193", 443, ""]]))
    sentence = lose_answer(monkeypatch, step, "host2")
    report = site.run(status())
    assert (report.exit_code != 0, sentence in report.to_json()) == (True, True)
