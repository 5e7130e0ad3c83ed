"""`openstack.deploy` on a scripted cloud: no step runs before its conditions hold. The steps have their own tests."""

from __future__ import annotations

import base64
import json
import struct
from importlib import import_module
from typing import TYPE_CHECKING, Any
from unittest.mock import Mock

import pytest

from nornir_stack import Chain, Node, RefusedError, Secret, Stage, Status, hosts
from nornir_stack.tasks import system
from nornir_stack.tasks.openstack.cinder.iscsi_initiator import NAME_FILE
from nornir_stack.tasks.openstack.deploy import deploy
from nornir_stack.tasks.openstack.proxies import https
from nornir_stack.tasks.openstack.services.neutron import ML2_CONF, NEUTRON_CONF
from nornir_stack.tasks.openstack.swift.rings import _CREATE_RING, _READ_RINGS, SERVERS
from tests.unit.maintenance.members import GALERA, MEMBERS, Members
from tests.unit.maintenance.models import note_task, stand_in
from tests.unit.openstack.scripted_cloud import Cloud
from tests.unit.scripted import Reply, lose_answer, reasons

if TYPE_CHECKING:
    from nornir.core.task import Task

    from nornir_stack.commands import Command
    from tests.unit.scripted import Script, ScriptedHost

steps = import_module(deploy.__module__)

TASKS = """databases deploy_service https_site check_client register_services finish_ovn_rebuild
prepare_storage storage_node volume_node network_node compute_node discover_hosts deploy_horizon"""
READS = """rabbitmq node_packages record_secret protect_files agent_status cinder_status trust_authority write_access_files
api_proxy prepare_rabbitmq prepare_ovn open_ovn_databases trust_database set_tcp_keepalive read_database_authority
record_secret_time register_nodes"""
CHECKS = "agent_problems volume_service_problems"
DEVICES = ("10.0.0.6", "10.0.0.7")
WHOLE = {"storage": ["st1"], "compute": ["n1"], "network": ["n1"]}
STEPS = [
    "ctl: databases",
    "ctl: deploy_service keystone",
    "ctl: https_site",
    "cloud1: check_client",
    "cloud1: register_services",
    *(f"ctl: deploy_service {name}" for name in ("glance", "placement", "nova", "neutron", "cinder", "gnocchi")),
    "ctl: finish_ovn_rebuild",
    "n1: encrypt_tunnels",
    "n1: network_node",
    "n1: compute_node",
    "st1: prepare_storage",
    *(f"st1: the ring of {server}" for server in SERVERS),
    "st1: storage_node",
    "st1: volume_node",
    "ctl: discover_hosts",
    "ctl: deploy_service ceilometer",
    "ctl: deploy_horizon",
    "cloud1: check_endpoints",
]


class Rings:
    """The rings of a storage node, as server to checksum. A new ring has the checksum `new`."""

    def __init__(self, host: ScriptedHost, checksum: str = "", addresses: tuple[str, ...] = DEVICES) -> None:
        self.checksums = dict.fromkeys(SERVERS, checksum) if checksum else {}
        self.new, self.hash_values, self._addresses = "aa", "cc", addresses
        host.answer(_READ_RINGS, self._read)
        host.answer(_CREATE_RING, lambda command: self.checksums.update({command.argv[4]: self.new}))

    def _read(self, _: Command) -> str:
        lines = [f"hash-values {self.hash_values}"]
        for server, checksum in self.checksums.items():
            devices = [{"ip": address, "port": SERVERS[server], "device": "d1"} for address in self._addresses]
            text = json.dumps({"devs": devices}).encode()
            header = struct.pack("!4sHI", b"R1NG", 1, len(text)) + text
            lines.append(f"{server} {checksum} {base64.b64encode(header).decode()}")
        return "\n".join(lines)


def new_cloud(scripted: Script, monkeypatch: pytest.MonkeyPatch, roles: dict[str, list[str]], **options: Any) -> Cloud:
    """Return a cloud in which each step succeeds, and each service answers."""
    cloud = Cloud(scripted, monkeypatch, roles, virtual_ips=True, **options)
    if "db" not in roles:
        stand_in(monkeypatch, steps.member_status, lambda task: Node(task).result(Mock(synced=True)))
    for cluster in ("RABBITMQ", "OVN"):
        monkeypatch.setattr(steps, cluster, Mock(form=lambda name=cluster: Chain(name)))
    for name in TASKS.split():
        stand_in(monkeypatch, getattr(steps, name), note_task(name))
    for name in READS.split():
        stand_in(monkeypatch, getattr(steps, name), lambda task, **_: Node(task).result())
    stand_in(monkeypatch, system.hosts_file, lambda _task: None)
    for name in CHECKS.split():
        stand_in(monkeypatch, getattr(steps, name), lambda *_, **__: [])
    monkeypatch.setattr(steps, "deploy_firewall", lambda: Chain("firewall"))
    monkeypatch.setattr(
        steps, "encrypt_tunnels", lambda run: run.stage("tunnels", [note_task("encrypt_tunnels")], steps.COMPUTE)
    )
    last = Chain("endpoints", Stage("check", [note_task("check_endpoints")], hosts("cloud1")))
    monkeypatch.setattr(steps, "check_endpoints", lambda: last)
    ports = {9292: "image", 8778: "placement", 8774: "compute", 9696: "network", 8776: "volume", 8041: "metric"}
    cloud.listening |= {("ctl", port): kind for port, kind in (ports | {80: "page", 443: "page"}).items()}
    for name in roles.get("storage", ()):
        cloud.listening[name, 8080] = "object-store"
        Rings(cloud.site[name])
    return cloud


@pytest.fixture
def whole(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> Cloud:
    openstack = {"telemetry": True}
    return new_cloud(scripted, monkeypatch, WHOLE, openstack=openstack, cinder={"volume_group": "volumes"})


def test_each_service_follows_those_that_it_needs(whole: Cloud) -> None:
    report = whole.site.run(deploy())
    assert (report.ok, whole.site.changes) == (True, STEPS)
    assert [stage for stage in report.stages if stage.name.endswith(("node packages", "access"))][1:] == [report.stages[-1]]


def test_clear_text_ends_when_all_clients_of_the_cache_have_moved(whole: Cloud, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(steps, "require_cache_tls", note_task("require_cache_tls"))
    assert whole.site.run(deploy()).ok
    assert whole.site.changes[-3:-1] == ["ctl: deploy_horizon", "ctl: require_cache_tls True"]


def test_no_service_starts_without_its_user_in_rabbitmq(whole: Cloud, monkeypatch: pytest.MonkeyPatch) -> None:
    """That user is created in the background."""

    def rabbitmq(_: Task) -> None:
        raise RefusedError("RabbitMQ is down")

    monkeypatch.setattr(steps, "rabbitmq", rabbitmq)
    assert "RabbitMQ is down" in reasons(whole.site.run(deploy()))
    assert whole.site.changes[-1] == "cloud1: register_services"


def test_a_node_gets_no_login_that_a_limited_run_cannot_create(whole: Cloud) -> None:
    """A node that has its login already may be deployed alone."""
    whole.site.nr.inventory.hosts["cloud1"].data["skip"] = "later"
    whole.site["n1"].files["/etc/nova/nova.conf"] = "[service_user]\nusername = nova\n"
    assert "n1 needs new accounts first, but this run leaves out cloud1" in whole.site.refusal(deploy())
    whole.site["n1"].files["/etc/nova/nova.conf"] = "[service_user]\nusername = compute-node.n1\n"
    whole.site.run(deploy())
    assert "ctl: databases" in whole.site.changes


def test_a_controller_gets_no_login_that_a_limited_run_cannot_create(whole: Cloud) -> None:
    for name in ("cloud1", "n1"):
        whole.site.nr.inventory.hosts[name].data["skip"] = "later"
    whole.site["ctl"].files["/etc/nova/nova.conf"] = "[service_user]\nusername = nova\n"
    assert "ctl needs new accounts first, but this run leaves out cloud1" in whole.site.refusal(deploy())
    whole.site["ctl"].files["/etc/nova/nova.conf"] = "[service_user]\nusername = nova-delegate\n"
    whole.site.run(deploy())
    assert "ctl: databases" in whole.site.changes


def test_the_nodes_have_their_users_before_nova_starts(whole: Cloud, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(steps, "register_nodes", note_task("register_nodes"))
    assert whole.site.run(deploy()).ok
    assert whole.site.changes.index("cloud1: register_nodes") < whole.site.changes.index("ctl: deploy_service nova")


def test_a_small_cloud_gets_only_its_services(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """The inventory has only a controller."""
    cloud = new_cloud(scripted, monkeypatch, {})
    report = cloud.site.run(deploy(horizon=False))
    assert report.ok
    assert [stage.name for stage in report.stages if "storage" in stage.name or stage.name == "rabbitmq"] == []
    assert cloud.site.changes == [*STEPS[:5], STEPS[-1]]


def test_ports_are_closed_first_and_files_last(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """The controller records its secret before any password is derived from it."""
    cloud = new_cloud(scripted, monkeypatch, {})
    firewall = Chain("firewall", Stage("close", [note_task("firewall")], hosts("ctl")))
    monkeypatch.setattr(steps, "deploy_firewall", lambda: firewall)
    for name in ("record_secret", "protect_files", "record_secret_time"):
        monkeypatch.setattr(steps, name, note_task(name))
    assert cloud.site.run(deploy()).ok
    assert cloud.site.changes[:3] == ["ctl: firewall", "ctl: record_secret", STEPS[0]]
    assert cloud.site.changes[-3:] == ["ctl: protect_files", STEPS[-1], "ctl: record_secret_time"]


def test_a_weak_secret_prevents_all_changes(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    cloud = new_cloud(scripted, monkeypatch, {}, openstack={"secret": Secret(literal="open-stack")})
    assert "easy to guess" in cloud.site.refusal(deploy())


def test_a_cloud_keeps_its_network_driver(whole: Cloud) -> None:
    """Its networks exist only in the old one."""
    whole.site["ctl"].files[ML2_CONF] = "[ml2]\nmechanism_drivers = openvswitch\n"
    whole.site["ctl"].files[NEUTRON_CONF] = "[database]\nconnection = mysql+pymysql://neutron@ctl/neutron\n"
    assert "openvswitch" in whole.site.refusal(deploy())


def test_the_endpoints_get_a_new_name_before_apache_forgets_the_old_one(whole: Cloud, monkeypatch: pytest.MonkeyPatch) -> None:
    """A client that uses the public endpoints would lose the cloud in between."""
    whole.site["ctl"].files[https.SITE] = "    ServerName old.example.net\n"
    whole.endpoints[0].url = "https://old.example.net/identity/v3"
    monkeypatch.setattr(https, "_uses_public_endpoints", lambda _: True)
    assert "add `interface: internal`" in reasons(whole.site.run(deploy()))
    assert whole.site.changes == STEPS[:2]
    monkeypatch.setattr(https, "_uses_public_endpoints", lambda _: False)
    assert whole.site.run(deploy()).ok
    assert whole.site.changes[4:6] == [
        "cloud1: correct the public endpoint of keystone: https://cloud.test/identity/v3",
        "ctl: https_site",
    ]


@pytest.mark.parametrize(
    ("fault", "last_step"),
    [
        (("ctl", 5000), "ctl: deploy_service keystone"),
        (("ctl", 8774), "ctl: deploy_service gnocchi"),
        (("st1", 8080), "st1: storage_node"),
        ("volume_service_problems", "st1: volume_node"),
        ("agent_problems", "st1: volume_node"),
        (("ctl", 443), "ctl: deploy_horizon"),
    ],
)
def test_a_service_that_does_not_work_ends_the_run(
    whole: Cloud, monkeypatch: pytest.MonkeyPatch, fault: Any, last_step: str
) -> None:
    """A port does not answer, or a check finds a problem."""
    if isinstance(fault, str):
        stand_in(monkeypatch, getattr(steps, fault), lambda *_, **__: ["a problem"])
    else:
        del whole.listening[fault]
    assert whole.site.run(deploy(timeout=0)).exit_code == 1
    assert whole.site.changes[-1] == last_step


@pytest.mark.parametrize(("driver", "is_checked"), [("qemu", True), ("kvm", True), ("fake", False)])
def test_only_real_instances_need_different_initiators(
    scripted: Script, monkeypatch: pytest.MonkeyPatch, driver: str, is_checked: bool
) -> None:
    """They reach their volumes by iSCSI. The run ends before its first change."""
    roles = {**WHOLE, "compute": ["n1", "n2"]}
    cloud = new_cloud(scripted, monkeypatch, roles, openstack={"compute_driver": driver}, cinder={"volume_group": "volumes"})
    for name in roles["compute"]:
        cloud.site[name].files[NAME_FILE] = "InitiatorName=iqn.of-the-image\n"
    assert ("the same iSCSI initiator name" in reasons(cloud.site.run(deploy()))) is is_checked
    assert (cloud.site.changes == []) is is_checked


@pytest.mark.parametrize(("timeout", "ok"), [(0, False), (600, True)])
def test_the_timeout_limits_the_wait_for_volume_services(
    whole: Cloud, monkeypatch: pytest.MonkeyPatch, timeout: float, ok: bool
) -> None:
    """The services report at the third request."""
    answers = [[], ["not yet"], ["not yet"]]
    stand_in(monkeypatch, vars(steps)["volume_service_problems"], lambda *_, **__: answers.pop())
    assert whole.site.run(deploy(timeout=timeout)).ok is ok


def test_a_silent_controller_prevents_all_changes(whole: Cloud) -> None:
    """Its network driver is unknown."""
    whole.site["ctl"].reachable = False
    assert "No answer from ctl" in whole.site.refusal(deploy())


def test_a_host_that_does_not_fit_prevents_all_changes(whole: Cloud) -> None:
    """The cloud has another network driver, or a host has another system."""
    whole.site["ctl"].files["/etc/neutron/neutron.conf"] = "[database]\nconnection = mysql://neutron\n"
    assert "openvswitch" in whole.site.refusal(deploy())
    whole.site["n1"].files["/etc/os-release"] = 'ID=ubuntu\nID_LIKE=debian\nVERSION_ID="24.04"\n'
    whole.site.nr.close_connections(on_failed=True)
    assert "n1 has ubuntu 24.04" in whole.site.refusal(deploy())


def test_a_cloud_needs_a_controller(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """The inventory has none."""
    cloud = new_cloud(scripted, monkeypatch, {"controller": []})
    assert "needs a host of the role controller" in cloud.site.refusal(deploy())


def test_databases_are_created_on_one_synced_member(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """Another member would get data that the cluster does not have."""
    cloud = new_cloud(scripted, monkeypatch, {"db": MEMBERS})
    for name in MEMBERS:
        cloud.site.nr.inventory.hosts[name].data.update(GALERA[name])
    members = Members(cloud.site, monkeypatch)
    members.states = dict.fromkeys(MEMBERS, "outside A 9")
    assert "No member of the Galera cluster is Synced" in cloud.site.refusal(deploy())
    members.states |= {"db2": "synced A 9", "db3": "synced A 9"}
    assert cloud.site.run(deploy()).ok
    assert cloud.site.changes[:2] == ["db2: databases", "ctl: deploy_service keystone"]

    # In `site.deploy_cloud`, the cluster is a pending change. The dry run still shows the services.
    members.states = dict.fromkeys(MEMBERS, "outside A 9")
    cluster = Stage("cluster", [note_task("bootstrap")], hosts("db1"))
    report = cloud.site.run(Chain("site", cluster, deploy()), dry_run=True)
    assert report.stage("openstack.deploy/databases/members").status is Status.UNKNOWN
    assert report.stage("openstack.deploy/keystone").changed


@pytest.fixture
def two_nodes(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> Cloud:
    return new_cloud(scripted, monkeypatch, {"storage": ["st1", "st2"]})


def test_wrong_settings_of_swift_prevent_all_changes(two_nodes: Cloud) -> None:
    """Swift is installed late, but its settings are read first."""
    two_nodes.site.nr.inventory.hosts["st1"].data["swift"] = {"replicas": 1}
    assert "swift.replicas must be the same" in two_nodes.site.refusal(deploy())


def test_a_cloud_without_instances_gets_keystone_and_swift(two_nodes: Cloud) -> None:
    """A storage node without devices gets no Swift."""
    two_nodes.site.nr.inventory.hosts["st2"].data["swift"] = {"devices": []}
    assert two_nodes.site.run(deploy(horizon=False)).ok
    swift = [step for step in STEPS if step.startswith("st1") and "volume" not in step]
    assert two_nodes.site.changes == [*STEPS[:5], *swift, STEPS[-1]]


def test_new_nodes_get_their_rings_once(two_nodes: Cloud) -> None:
    """No other node has a ring that they must equal."""
    for _ in range(2):
        assert two_nodes.site.run(deploy()).ok
        for name in ("st1", "st2"):
            assert [command.argv[7] for command in two_nodes.site[name].commands(_CREATE_RING)] == [""] * len(SERVERS)


def test_no_ring_is_created_while_a_node_does_not_show_its_rings(two_nodes: Cloud) -> None:
    """They may differ from the new ones."""
    two_nodes.site["st2"].answer(_READ_RINGS, Reply(exit_code=1))
    assert "st2: `read Swift's rings` ended with exit code 1" in reasons(two_nodes.site.run(deploy()))
    assert two_nodes.site["st1"].commands(_CREATE_RING) == []


def test_a_dry_run_continues_after_rings_that_differ(two_nodes: Cloud) -> None:
    """It read them after pending changes, so the refusal is only an assumption."""
    Rings(two_nodes.site["st1"], "aa")
    Rings(two_nodes.site["st2"], "bb")
    report = two_nodes.site.run(deploy(), dry_run=True)
    assert report.stage("rings/rings").status is Status.UNKNOWN
    assert report.stage("horizon").changed


def test_only_missing_rings_are_created(two_nodes: Cloud) -> None:
    """The script gets the checksum that the ring has on the other node."""
    site = two_nodes.site
    Rings(site["st1"], "aa")
    del Rings(site["st2"], "aa").checksums["object"]
    assert site.run(deploy()).ok
    assert site.run(deploy()).ok
    assert [change for change in site.changes if "ring" in change] == ["st2: the ring of object"]
    assert site["st2"].commands(_CREATE_RING)[0].argv[4:8] == ("object", "2", "10", "aa")


@pytest.mark.parametrize(
    ("fault", "reason", "new_rings"),
    [
        ({"checksums": {"object": "bb"}}, "The rings of object differ", 0),
        ({"checksums": {"object": "aa"}, "hash_values": "dd"}, "swift_hash_path_prefix differs", 0),
        ({"new": "bb"}, "The rings of account differ", 3),
    ],
)
def test_no_server_starts_with_other_rings(two_nodes: Cloud, fault: dict[str, Any], reason: str, new_rings: int) -> None:
    """It would move objects to wrong devices."""
    Rings(two_nodes.site["st1"], "aa")
    vars(Rings(two_nodes.site["st2"])).update(fault)
    assert reason in reasons(two_nodes.site.run(deploy()))
    assert len(two_nodes.site["st2"].commands(_CREATE_RING)) == new_rings
    assert "st2: storage_node" not in two_nodes.site.changes


def test_a_ring_that_an_operator_changed_is_not_created_again(two_nodes: Cloud) -> None:
    """The new node would get the devices of the inventory."""
    Rings(two_nodes.site["st1"], "aa", (*DEVICES, "10.0.0.99"))
    assert "st2 has no such ring" in reasons(two_nodes.site.run(deploy()))
    assert two_nodes.site["st2"].commands(_CREATE_RING) == []


def test_changed_rings_that_all_nodes_have_are_accepted(two_nodes: Cloud) -> None:
    """An operator has added a device, and copied the rings."""
    for name in ("st1", "st2"):
        rings = Rings(two_nodes.site[name], addresses=(*DEVICES, "10.0.0.99"))
        rings.checksums["object"] = "aa"
    two_nodes.site.run(deploy())
    assert [command.argv[4] for command in two_nodes.site["st2"].commands(_CREATE_RING)] == ["account", "container"]


def test_endpoints_do_not_count_as_moved_without_the_catalog(whole: Cloud, monkeypatch: pytest.MonkeyPatch) -> None:
    assert lose_answer(monkeypatch, "catalog", "cloud1") in whole.site.refusal(vars(steps)["move_public_endpoints"](moved=()))
