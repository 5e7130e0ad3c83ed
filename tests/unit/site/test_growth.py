"""A cloud with three controllers: what is refused, what each host gets, and what `site.status` says. The proof `cloud-growth` runs one."""

from __future__ import annotations

import json
import re
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest

import nornir_stack
from nornir_stack import Node, Survey, TimedOutError, UsageError, hosts
from nornir_stack.inventory.schedule_settings import ScheduleData
from nornir_stack.scheduler.jobs_and_times import fitting_jobs
from nornir_stack.tasks import loadbalancer, monitoring, site
from nornir_stack.tasks.maintenance.outage.resume_note import NOTE_FILE
from nornir_stack.tasks.openstack.declared.neutron_settings import NeutronSettings
from nornir_stack.tasks.openstack.firewall.ports import CLOUD_HOSTS
from nornir_stack.tasks.openstack.installation.preflight import growth_blockers
from nornir_stack.tasks.openstack.neutron.ovn_cluster import has_router_without_standby
from nornir_stack.tasks.openstack.nova.nodes.node_status import ComputeNode, ComputeNodes, NodeInstance, list_compute_nodes
from nornir_stack.tasks.openstack.proxies.haproxy import api_proxy, render_config
from nornir_stack.tasks.openstack.services import nova
from nornir_stack.tasks.openstack.services.neutron import ovn_connections
from nornir_stack.tasks.openstack.status.apis import ApiAnswer, check_apis
from nornir_stack.tasks.openstack.status.clusters import cloud_clusters
from nornir_stack.tasks.openstack.status.redundancy import HostParts, host_parts, list_parts
from nornir_stack.tasks.openstack.status.status_headline import Part, describe_cloud, part_problems
from nornir_stack.tasks.openstack.swift.rings import SERVERS, Ring, RingState, SwiftLayout, growth_source, handoff_warnings
from nornir_stack.tasks.openstack.topology import get_topology
from nornir_stack.tasks.site.status import status
from nornir_stack.tasks.system.sysctl import sysctl
from tests.unit.cli.clouds import init_cloud
from tests.unit.installed_host import InstalledHost
from tests.unit.maintenance.models import stand_in
from tests.unit.scripted import reasons
from tests.unit.site.three_machines import open_cloud, services_work

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core.task import Task

    from tests.unit.scripted import Script

ALL_PARTS = ("virtual IPs", "APIs", "database", "messages", "networks", "gateways", "compute", "disks", "objects")
THIRD = "10.77.32.43, groups: [controller, storage, db, loadbalancer]"


@pytest.mark.parametrize(
    ("machines", "changes", "reason"),
    [
        (2, {}, "has 2 controllers"),
        (3, {"network_driver: ovn": "network_driver: openvswitch"}, "need 'network_driver: ovn'"),
        (3, {"compute, ceph, network], data: {ceph: {file_size: 20G}}": "compute, network]"}, "need Ceph for images"),
        (3, {THIRD: THIRD.replace(", loadbalancer", "")}, "control3: give it the role loadbalancer"),
        (3, {"      keepalived:": "      #"}, "set.* keepalived"),
        (3, {THIRD: f"{THIRD}, data: {{openstack: {{region: East}}}}"}, "control3: openstack.region differs"),
    ],
)
def test_controllers_that_cannot_replace_each_other(
    tmp_path: Path, machines: int, changes: dict[str, str], reason: str
) -> None:
    with pytest.raises(UsageError, match=reason):
        get_topology(open_cloud(tmp_path, machines, changes).inventory)


def test_networks_that_end_at_the_first_machine_are_refused(tmp_path: Path) -> None:
    init_cloud(tmp_path, "--uplink", "proxy_arp", "--public-addresses", "203.0.113.8/29")
    inventory = nornir_stack.open(tmp_path / "inventory").inventory
    alone = get_topology(inventory)
    assert growth_blockers(inventory, alone) == []
    grown = replace(alone, controllers={**alone.controllers, "shop": "10.9.9.9"})
    blockers = "\n".join(growth_blockers(inventory, grown))
    assert "Set 'mode: bridged'" in blockers
    assert "control1: its network data exists only inside host1" in blockers
    assert "shop: its address 10.9.9.9 is not in" in blockers


def test_a_wrong_secret_of_keepalived_is_found_before_any_change(
    tmp_path: Path, scripted: Script, monkeypatch: pytest.MonkeyPatch
) -> None:
    cloud = scripted(open_cloud(tmp_path))
    (tmp_path / "vrrp").write_text("as-long-as-the-other-secrets")
    monkeypatch.setattr("nornir_stack.tasks.openstack.hosts.systems.system_blockers", lambda _: [])
    monkeypatch.setattr("nornir_stack.tasks.openstack.installation.preflight.check_machines", lambda _: [])
    assert "4 to 8 letters" in cloud.refusal(site.deploy_cloud())
    for command in (site.deploy_database(), loadbalancer.deploy(), monitoring.deploy()):
        with pytest.raises(UsageError, match="4 to 8 letters"):
            cloud.run(command)


def test_each_controller_prefers_its_own_services(tmp_path: Path) -> None:
    """Telemetry runs only on the first, and no controller uses the cache of another."""
    inventory = open_cloud(tmp_path, changes={"    workers:": "    telemetry: true\n    workers:"}).inventory
    topology = get_topology(inventory)
    assert topology.virtual_ips
    sections = re.split("\n(?:listen|backend) ", render_config(inventory, "control2"))
    servers = {
        name: [(line.split()[1], line.endswith(" backup")) for line in lines if line.startswith("    server ")]
        for name, *lines in map(str.splitlines, sections)
    }
    assert servers["nova"] == servers["rabbitmq"] == [("control1", True), ("control2", False), ("control3", True)]
    assert (servers["gnocchi"], servers["memcached"]) == ([("control1", True)], [("control2", False)])
    assert "gnocchi-tls" not in servers
    assert str(ovn_connections(topology, "neutron")["ovn"]["ovn_nb_connection"]).count("ssl:") == 3
    assert [cluster.name for cluster in cloud_clusters(inventory)] == ["rabbitmq", "ovn"]


@pytest.mark.parametrize(("machines", "is_fatal"), [(1, True), (3, False)])
def test_an_instance_starts_without_the_event_of_its_port(tmp_path: Path, machines: int, is_fatal: bool) -> None:
    """Neutron loses such events after the death of a controller. With only one controller, a missing event is a real fault."""
    topology = get_topology(open_cloud(tmp_path, machines).inventory)
    options = nova.compute_configuration(topology, "10.77.32.31")[nova.COMPUTE_CONF]["DEFAULT"]
    assert options.get("vif_plugging_is_fatal", True) is is_fatal


LAYOUT = SwiftLayout(tuple((number, f"10.0.0.{number}", "d1") for number in (1, 2, 3)), 3, ("a", "b", "c"))


def rings(devices: int, checksum: str = "") -> RingState:
    layout = replace(LAYOUT, devices=LAYOUT.devices[:devices])
    return RingState({kind: Ring(checksum or str(devices), layout.ring_devices(kind)) for kind in SERVERS if devices}, "hash")


@pytest.mark.parametrize(
    ("states", "replicas", "source"),
    [
        ((rings(1), rings(0), rings(0)), 3, "a"),
        ((rings(1), rings(3), rings(1)), 3, "b"),  # an interrupted copy
        ((rings(0), rings(3), rings(3)), 3, "b"),  # a host with a new disk
        ((rings(3), rings(3), rings(3)), 3, ""),
        ((rings(0), rings(0), rings(0)), 3, ""),
        ((rings(1), rings(0), rings(0)), 1, ""),  # objects would move
        ((rings(1), rings(1, "by hand"), rings(0)), 3, ""),
        ((rings(1), replace(rings(1), hash_checksum="other"), rings(0)), 3, ""),
    ],
)
def test_the_rings_that_others_get(states: tuple[RingState, ...], replicas: int, source: str) -> None:
    assert growth_source(Survey(dict(zip(LAYOUT.nodes, states, strict=True))), replace(LAYOUT, replicas=replicas)) == source


@pytest.mark.parametrize(
    ("zones", "grows", "has_handoff"),
    [("123", True, False), ("1123", True, False), ("12233", True, True), ("112233", True, True), ("1122333", False, True)],
)
def test_further_devices(zones: str, grows: bool, has_handoff: bool) -> None:
    """With seven devices, the proxy would not ask all of them for an object that has not moved yet."""
    devices = tuple((int(zone), f"10.0.0.{zone}", f"d{number}") for number, zone in enumerate(zones, 1))
    layout = replace(LAYOUT, devices=devices)
    assert bool(growth_source(Survey({"a": rings(1), "b": rings(0), "c": rings(0)}), layout)) is grows
    assert bool(handoff_warnings(layout)) is not has_handoff


@pytest.mark.parametrize(
    ("machines", "silent", "answer"),
    [
        (1, "", "The cloud works, but the loss of a machine would take its virtual IPs"),
        (3, "", "The cloud works, and would survive the loss of any machine."),
        (
            3,
            "3",
            "Cloud degraded: it works, but the loss of a machine would take its database, messages, networks, disks and objects.",
        ),
        (3, "23", "Cloud down: it is without database, messages, networks, disks and objects."),
    ],
)
def test_the_answer_of_the_status(tmp_path: Path, machines: int, silent: str, answer: str) -> None:
    inventory = open_cloud(tmp_path, machines).inventory
    found = {name: HostParts(ALL_PARTS, {}) for name in inventory.hosts if name[-1] not in silent}
    parts = list(list_parts(inventory, get_topology(inventory), found))
    assert describe_cloud(parts, is_outage=False, has_problems=bool(silent)).startswith(answer)
    assert describe_cloud(parts, is_outage=True, has_problems=True).startswith("Cloud down")


@pytest.mark.parametrize(
    ("gateways", "is_at_risk"),
    [(["set", []], True), (["uuid", "a"], True), (["set", [["uuid", "a"], ["uuid", "b"]]], False)],
)
def test_each_router_needs_a_second_gateway(tmp_path: Path, scripted: Script, gateways: list[Any], is_at_risk: bool) -> None:
    site = scripted(open_cloud(tmp_path))
    site["control1"].answer("Logical_Router_Port", json.dumps({"data": [[gateways]]}))
    answers = nornir_stack.survey(
        site.nr, lambda task: Node(task).result(has_router_without_standby(Node(task))), hosts("control1")
    )
    assert answers["control1"] is is_at_risk


def test_hosts_that_could_not_be_read_are_no_outage() -> None:
    part = Part(name="database", machines={"a": "m1", "b": "m2", "c": "m3"}, working=("a",), needed=2)
    answer = describe_cloud([part], is_outage=True, has_problems=True, unknown=["b", "c"])
    assert answer == "Cloud may be down: the state of b and c could not be read."


def test_two_members_on_one_machine_stop_together() -> None:
    part = Part(name="database", machines={"a": "m1", "b": "m2", "c": "m3"}, working=("a", "b", "c"), needed=2)
    assert part.survives
    assert not replace(part, machines={"a": "m1", "b": "m1", "c": "m3"}).survives
    at_risk = replace(part, risk="a queue has one copy")
    assert (at_risk.survives, part_problems([at_risk], silent=())) == (False, ["database: a queue has one copy."])
    assert part_problems([replace(part, working=("a",))], silent=["c"]) == ["database: down on b."]


def test_each_api_holds_its_clients_while_it_loads(tmp_path: Path, scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    stand_in(monkeypatch, sysctl, lambda task, **_: Node(task).result())
    site = scripted(open_cloud(tmp_path))
    host = site["control2"]
    InstalledHost(host)
    host.answer("haproxy -c")
    host.answer("read the start of")
    assert site.run(api_proxy, on=hosts("control2")).ok
    for unit, ending in (
        ("keystone", "keystone 5000"),
        ("neutron-api", "neutron 9696"),
        ("nova-api-metadata", "metadata 8775"),
    ):
        assert host.files[f"/etc/systemd/system/{unit}.service.d/nornir-stack-hold.conf"].endswith(f" {ending}\n")
    assert site.run(api_proxy, on=hosts("control2")).changed == ()


@pytest.mark.parametrize(("working", "needs_deployment"), [(ALL_PARTS, False), (ALL_PARTS[1:], True)])
def test_the_status_does_not_advise_a_deployment_for_an_evacuated_node(
    tmp_path: Path, scripted: Script, monkeypatch: pytest.MonkeyPatch, working: tuple[str, ...], needs_deployment: bool
) -> None:
    stand_in(monkeypatch, host_parts, lambda task, **_: Node(task).result(HostParts(working, {})))
    services_work(monkeypatch)
    stand_in(monkeypatch, check_apis, lambda task, **_: Node(task).result(ApiAnswer(("host1 was evacuated.",))))
    report = scripted(open_cloud(tmp_path)).run(status())
    assert (report.exit_code, "site.deploy_cloud" in report.to_json()) == (1, needs_deployment)


def test_the_status_names_the_remedy_for_a_drained_member(
    tmp_path: Path, scripted: Script, monkeypatch: pytest.MonkeyPatch
) -> None:
    stand_in(monkeypatch, host_parts, lambda task, **_: Node(task).result(HostParts(ALL_PARTS, {"database": "drained"})))
    services_work(monkeypatch)
    stand_in(monkeypatch, check_apis, lambda task, **_: Node(task).result(ApiAnswer(())))
    report = scripted(open_cloud(tmp_path)).run(status())
    assert "galera.rolling_restart" in report.to_json()
    assert '<td>3 of 3</td><td class="status failed">no: drained</td>' in report._repr_html_()


def test_the_status_names_a_machine_that_has_not_returned_to_service(
    tmp_path: Path, scripted: Script, monkeypatch: pytest.MonkeyPatch
) -> None:
    """After its boot all its programs run, but it gets no instances, and Ceph would not give up a dead disk."""
    stand_in(monkeypatch, host_parts, lambda task, **_: Node(task).result(HostParts(ALL_PARTS, {})))
    services_work(monkeypatch)
    stand_in(monkeypatch, check_apis, lambda task, **_: Node(task).result(ApiAnswer(())))
    site = scripted(open_cloud(tmp_path))
    site["host2"].files[NOTE_FILE] = '{"machine": "host2", "hosts": ["host2"]}'
    report = site.run(status())
    assert "host2 is out of service" in reasons(report)
    assert [stage.remedy for stage in report.stages if stage.remedy] == ["maintenance.resume"]


def test_a_busy_host_is_not_taken_for_a_lost_one(tmp_path: Path, scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    def answer_too_late(_: Task, **__: object) -> None:
        raise TimedOutError("`rabbitmq-queues` did not end within 12 s.")

    stand_in(monkeypatch, host_parts, answer_too_late)
    services_work(monkeypatch)
    report = scripted(open_cloud(tmp_path)).run(status())
    assert report.answer.startswith("Cloud may be down")
    assert "site.restore" not in reasons(report)


def test_a_cloud_out_of_reach_is_not_declared_down(tmp_path: Path, scripted: Script) -> None:
    site = scripted(open_cloud(tmp_path))
    for name in CLOUD_HOSTS.resolve(site.nr.inventory):
        site[name].reachable = False
    report = site.run(status())
    assert report.answer == "Cloud may be down: no host answers."
    assert "Check the network of this computer" in reasons(report)
    assert report.exit_code != 0


@pytest.mark.parametrize(("silent", "advice"), [(["host3"], "site.replace_machine"), (["host2", "host3"], "site.restore")])
def test_only_one_lost_machine_can_be_replaced(
    tmp_path: Path, scripted: Script, monkeypatch: pytest.MonkeyPatch, silent: list[str], advice: str
) -> None:
    def read_parts(task: Task, **_: object) -> object:
        Node(task).read_file("/etc/hostname")
        return Node(task).result(HostParts((), {}))

    stand_in(monkeypatch, host_parts, read_parts)
    services_work(monkeypatch)
    site = scripted(open_cloud(tmp_path))
    for name in silent:
        site[name].reachable = False
    assert advice in reasons(site.run(status()))


@pytest.mark.parametrize(
    ("instances", "is_up", "line"),
    [
        (["web"], False, "Instances on host3: web."),
        (["web"], True, "probably run: web."),
        ([], False, "host3 has no instances."),
    ],
)
def test_the_status_names_the_instances_of_a_silent_machine(  # noqa: PLR0917  a table
    tmp_path: Path, scripted: Script, monkeypatch: pytest.MonkeyPatch, instances: list[str], is_up: bool, line: str
) -> None:
    def read_parts(task: Task, **_: object) -> object:
        Node(task).read_file("/etc/hostname")
        return Node(task).result(HostParts(ALL_PARTS, {}))

    node = ComputeNode("host3", "s", up=is_up, instances=tuple(NodeInstance("1", name, "ACTIVE") for name in instances))
    stand_in(monkeypatch, host_parts, read_parts)
    services_work(monkeypatch)
    stand_in(monkeypatch, check_apis, lambda task, **_: Node(task).result(ApiAnswer(())))
    stand_in(monkeypatch, list_compute_nodes, lambda task: Node(task).result(ComputeNodes((node,))))
    site = scripted(open_cloud(tmp_path))
    site["host3"].reachable = False
    report = site.run(status())
    assert line in report.to_json()
    assert "no: it is already without host3" in report.answer


@pytest.mark.parametrize(
    ("parts", "risks", "values"),
    [(ALL_PARTS, {}, ("1", "1")), (ALL_PARTS, {"disks": "two copies"}, ("1", "0")), ((), {}, ("0", "0"))],
)
def test_prometheus_gets_the_status(  # noqa: PLR0917  a table
    tmp_path: Path,
    scripted: Script,
    monkeypatch: pytest.MonkeyPatch,
    parts: tuple[str, ...],
    risks: dict[str, str],
    values: tuple[str, str],
) -> None:
    stand_in(monkeypatch, host_parts, lambda task, **_: Node(task).result(HostParts(parts, risks)))
    services_work(monkeypatch)
    stand_in(monkeypatch, check_apis, lambda task, **_: Node(task).result(ApiAnswer(())))
    monitoring = {
        "\ndemo:": "\nmon1: {hostname: 10.77.32.9, groups: [monitoring]}\ndemo:",
        "storage: {}": "storage: {}\nmonitoring: {}",
    }
    site = scripted(open_cloud(tmp_path, changes=monitoring))
    site["mon1"].files["/metrics"] = ""
    site.run(status(textfile="/metrics"))
    metrics = dict(map(str.split, site["mon1"].files["/metrics/cloud.prom"].splitlines()))
    assert (metrics["nornir_stack_cloud_works"], metrics["nornir_stack_cloud_complete"]) == values
    (job,) = [job for job in fitting_jobs(site.nr.inventory, ScheduleData()) if job.name == "status"]
    assert (job.steps[-1].chain, job.steps[-1].command) == ("site.status", "run")


def test_metrics_need_a_monitoring_host(tmp_path: Path, scripted: Script) -> None:
    with pytest.raises(UsageError, match="role monitoring"):
        scripted(open_cloud(tmp_path)).run(status(textfile="/metrics"))


def test_a_copied_machine_needs_its_own_address(tmp_path: Path) -> None:
    with pytest.raises(nornir_stack.InventoryError, match="is also the address of host1"):
        open_cloud(tmp_path, changes={"data: {ceph:": "data: {openstack: {address: 172.16.99.2}, ceph:"})


@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize(("address", "count"), [("10.77.32.20", 0), ("10.77.32.120", 1)])
def test_the_public_address_does_not_belong_in_the_pool(tmp_path: Path, address: str, count: int) -> None:
    inventory = open_cloud(tmp_path, changes={"10.77.32.20}": f"{address}}}"}).inventory
    settings = {"demo": nornir_stack.settings_of(inventory.hosts["demo"], NeutronSettings)}
    assert len(list(NeutronSettings.check(settings, inventory))) == count
