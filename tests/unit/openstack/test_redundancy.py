"""What a controller reports about its parts. `site.status` and the turns of `maintenance.patch` rely on it."""

from __future__ import annotations

import json
from dataclasses import replace
from types import SimpleNamespace
from typing import TYPE_CHECKING

import pytest

from nornir_stack import bind, hosts, survey
from nornir_stack.tasks.loadbalancer.door import VirtualIpStatus
from nornir_stack.tasks.openstack.rabbitmq.cluster import parse_rabbitmq
from nornir_stack.tasks.openstack.status import redundancy
from nornir_stack.tasks.openstack.status.redundancy import (
    DATABASE,
    GATEWAYS,
    MESSAGES,
    NETWORKS,
    OBJECTS,
    HostParts,
    host_parts,
)
from nornir_stack.tasks.openstack.swift.rings import SERVERS, Ring, RingState, get_layout
from tests.unit.maintenance.models import with_drained
from tests.unit.scripted import Reply
from tests.unit.site.three_machines import open_cloud

if TYPE_CHECKING:
    from pathlib import Path

    from tests.unit.scripted import Script, Site

ONE_GATEWAY = json.dumps({"data": [[["uuid", "a"]]]})
FAULTS: dict[str, tuple[str, str | Reply]] = {
    MESSAGES: ("check_if_node_is_quorum_critical", Reply("", 69)),
    GATEWAYS: ("Logical_Router_Port", ONE_GATEWAY),
    OBJECTS: ("read the statistics of Swift's replicators", "object 0"),
}


def set_state(monkeypatch: pytest.MonkeyPatch, reader: str, state: object) -> None:
    monkeypatch.setattr(redundancy, reader, lambda _: SimpleNamespace(value=state))


OWNER = VirtualIpStatus("10.77.32.10", shared=True, has_address=True, keepalived=True, haproxy=True)


@pytest.fixture
def machines() -> int:
    return 3


@pytest.fixture
def site(tmp_path: Path, scripted: Script, monkeypatch: pytest.MonkeyPatch, machines: int) -> Site:
    """All programs of control1 serve."""
    site = scripted(open_cloud(tmp_path, machines))
    layout = get_layout(site.nr.inventory)
    set_state(monkeypatch, "ring_status", RingState({kind: Ring("", layout.ring_devices(kind)) for kind in SERVERS}))
    set_state(monkeypatch, "virtual_ip_status", OWNER)
    set_state(monkeypatch, "backend_status", with_drained("web1"))
    set_state(monkeypatch, "member_status", SimpleNamespace(synced=True))
    set_state(monkeypatch, "rabbitmq_state", SimpleNamespace(healthy=True, problem=""))
    set_state(monkeypatch, "ovn_state", SimpleNamespace(healthy=True))
    monkeypatch.setattr(redundancy, "list_running", lambda _, units: units)
    monkeypatch.setattr(redundancy, "_answers", lambda *_: True)
    site["control1"].answer("check_if_node_is_quorum_critical")
    site["control1"].answer("Logical_Router_Port", json.dumps({"data": []}))
    site["control1"].answer("read the statistics of Swift's replicators")
    site["control1"].answer("read addresses, NICs and devices")
    return site


def read_parts(site: Site) -> HostParts:
    return survey(site.nr, host_parts, hosts("control1"))["control1"]


@pytest.mark.parametrize("machines", [1, 3])
@pytest.mark.parametrize("part", FAULTS)
def test_a_single_copy_is_a_risk_only_on_several_machines(site: Site, part: str, machines: int) -> None:
    assert read_parts(site).risks == {}
    site["control1"].answer(*FAULTS[part])
    assert list(read_parts(site).risks) == ([part] if machines == 3 else [])


def test_a_drained_member_is_a_risk(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    set_state(monkeypatch, "backend_status", with_drained("control3"))
    assert read_parts(site).risks == {DATABASE: "control3 is still drained"}


def test_a_controller_without_the_lan_is_a_risk(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    set_state(monkeypatch, "virtual_ip_status", replace(OWNER, has_address=False, has_lost_lan=True))
    assert read_parts(site).risks == {redundancy.VIRTUAL_IPS: "control1 does not reach the LAN"}


def test_rings_that_have_not_grown_are_a_risk(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    set_state(monkeypatch, "ring_status", RingState({}))
    assert read_parts(site).risks == {OBJECTS: "the rings do not have all devices"}


@pytest.mark.parametrize(
    ("reader", "part", "risk"), [("rabbitmq_state", MESSAGES, MESSAGES), ("ovn_state", NETWORKS, GATEWAYS)]
)
def test_a_member_that_is_down_does_not_judge_its_cluster(
    site: Site, monkeypatch: pytest.MonkeyPatch, reader: str, part: str, risk: str
) -> None:
    set_state(monkeypatch, reader, SimpleNamespace(healthy=False, problem=""))
    site["control1"].answer(*FAULTS[risk])
    parts = read_parts(site)
    assert part not in parts.working
    assert parts.risks == {}


def test_the_api_that_does_not_answer_is_named(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(redundancy, "_answers", lambda _, url: url.port != 9292)
    found = survey(site.nr, host_parts, hosts("control1"))
    assert "control1: glance-api.service does not answer." in redundancy.redundancy_problems(found, inventory=site.nr.inventory)


def test_a_server_behind_the_proxy_of_swift_must_answer(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(redundancy, "_answers", lambda _, url: url.port != 6200)
    parts = read_parts(site)
    assert (OBJECTS in parts.working, parts.silent) == (False, ("swift-object.service",))


def test_a_part_that_is_known_to_be_down_is_not_asked(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """A frozen RabbitMQ would delay the status by two minutes."""
    for reader in ("rabbitmq_state", "ovn_state", "member_status", "backend_status", "_answers"):
        monkeypatch.delattr(redundancy, reader)
    down = {"control1": ["virtual IPs", "APIs", MESSAGES, NETWORKS, DATABASE, OBJECTS]}
    assert survey(site.nr, bind(host_parts, down=down), hosts("control1"))["control1"].working == (GATEWAYS, "compute")


@pytest.mark.parametrize(
    ("fault", "part"),
    [("address 10.77.32.20 missing", "virtual IPs"), ("nic ex1 unplugged", GATEWAYS), ("folder d1 closed", OBJECTS)],
)
def test_a_part_needs_more_than_its_programs(site: Site, fault: str, part: str) -> None:
    assert part in read_parts(site).working
    site["control1"].answer("read addresses, NICs and devices", fault)
    parts = read_parts(site)
    assert (part in parts.working, fault.split()[1] in parts.faults[0].problem) == (False, True)


def test_a_broker_with_an_alarm_takes_no_messages(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    status = {"running_nodes": ["rabbit@control1"], "alarms": [{"node": "rabbit@control2", "resource": "disk"}]}
    set_state(monkeypatch, "rabbitmq_state", parse_rabbitmq(f"data\n{json.dumps(status)}"))
    parts = read_parts(site)
    assert (MESSAGES in parts.working, "rabbit@control2 lacks disk" in parts.faults[0].problem) == (False, True)
