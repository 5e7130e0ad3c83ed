"""What `nova.drain_node`, `evacuate_node`, `remove_node`, `add_node` and `replace_node` send, and when they refuse."""

from __future__ import annotations

import socket
from dataclasses import replace
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import Chain, ConnectError, ConnectReason, Node, RefusedError, Stage, UsageError, bind, hosts
from nornir_stack.reports.headline import next_step
from nornir_stack.tasks import system
from nornir_stack.tasks.openstack.cinder.iscsi_initiator import NAME_FILE
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD
from nornir_stack.tasks.openstack.nova import manage_nodes as nodes
from nornir_stack.tasks.openstack.nova.manage_nodes import add_node, drain_node, evacuate_node, remove_node, replace_node
from nornir_stack.tasks.openstack.nova.nodes.deregister import deregister_node
from nornir_stack.tasks.openstack.nova.nodes.move_instances import disable_node, enable_node, migrate_instances
from nornir_stack.tasks.openstack.nova.nodes.node_status import ComputeNode, ComputeNodes, list_compute_nodes
from nornir_stack.tasks.openstack.services.nova import COMPUTE_CONF, COMPUTE_ID
from nornir_stack.tasks.openstack.topology import COMPUTE
from tests.unit.maintenance.models import note_task, stand_in
from tests.unit.openstack.cloud_hosts import ADDRESSES, COMPUTE_STATE, cloud_fleet, has_firewall, unit_changes
from tests.unit.openstack.memory_cloud import ComputeCloud
from tests.unit.openstack.neutron.examples import PUBLIC
from tests.unit.openstack.nova.compute_hosts import Cell, script_compute_node
from tests.unit.openstack.pretend_cloud import NEEDS, number
from tests.unit.scripted import Reply, reasons

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir.core.task import Task

    from nornir_stack import Result
    from tests.unit.scripted import Script, Site

ROLES = {"controller": ["c1"], "compute": ["n1", "n2"]}
DRAINED = {"status": "disabled", "why": "nornir-stack: drained"}
EVACUATE = evacuate_node(node="n1", fenced="n1")
PROBES = {"libvirt": "virsh --connect", "qemu": "try a port of QEMU", "ssh": "BatchMode=yes"}
FENCE = ["cloud1: declare n1 down", "cloud1: disable n1"]
DELETE_RECORDS = ["cloud1: delete nova-compute of n1 in Nova", "cloud1: delete neutron-openvswitch-agent of n1 in Neutron"]


@pytest.fixture(autouse=True)
def _without_accounts(monkeypatch: pytest.MonkeyPatch) -> None:
    """test_node_accounts.py has their tests."""
    monkeypatch.setattr(nodes, "give_accounts", lambda *_: None)
    monkeypatch.setattr(nodes, "revoke_accounts", lambda *_: None)


@pytest.fixture
def cloud(monkeypatch: pytest.MonkeyPatch) -> ComputeCloud:
    cloud = ComputeCloud(monkeypatch)
    cloud.state.boot("other", "n2")
    return cloud


def build(scripted: Script, **roles: list[str]) -> Site:
    site = scripted(cloud_fleet({**ROLES, **roles}, virtual_ips="controller" not in roles))
    for name in ("n1", "n2"):
        script_compute_node(site[name], "nova-compute", "neutron-openvswitch-agent", "ceilometer-agent-compute")
        site[name].files[COMPUTE_CONF] = "[DEFAULT]\ncompute_driver = libvirt.LibvirtDriver\n"
        site[name].files[COMPUTE_ID] = "an earlier start wrote this"
        for probe in PROBES.values():
            site[name].answer(probe)
    return site


@pytest.fixture
def site(scripted: Script) -> Site:
    return build(scripted)


def answer_probe(site: Site, reason: ConnectReason) -> None:
    """Let the controller's connection to the SSH port of n1 fail."""

    def connect() -> socket.socket:
        raise ConnectError("the connection failed", reason)

    site["c1"].sockets[ADDRESSES["n1"], 22] = connect


def cut_power(site: Site, cloud: ComputeCloud) -> None:
    cloud.state.at("n1")["up"] = False
    site["n1"].reachable = False
    answer_probe(site, ConnectReason.TIMEOUT)


def leave_unconfirmed(cloud: ComputeCloud, kind: str) -> None:
    """Add the instance `moved`, whose old disk is still on n1."""
    cloud.state.boot("moved", "n2", "VERIFY_RESIZE")
    migration = {"instance_uuid": number("moved"), "source_compute": "n1", "status": "finished", "migration_type": kind}
    cloud.state.migrations.append(migration)


def after_actions(cloud: ComputeCloud, monkeypatch: pytest.MonkeyPatch, event: Callable[[], object]) -> None:
    """Let something happen each time that Nova has accepted an action on an instance."""
    real_act = cloud.state.act

    def act(*arguments: Any) -> tuple[int, Any]:
        answer = real_act(*arguments)
        event()
        return answer

    monkeypatch.setattr(cloud.state, "act", act)


def test_a_drain_disables_the_node_before_it_moves_its_instances(site: Site, cloud: ComputeCloud) -> None:
    """Running instances migrate live and stopped ones cold. Instances of other nodes stay, and a second run has no work."""
    cloud.state.boot("web", "n1")
    cloud.state.boot("old", "n1", "SHUTOFF")
    leave_unconfirmed(cloud, "migration")
    report = site.run(drain_node(node="n1"))
    assert report.ok
    assert "web will migrate from n1 (live)." in report.stage("compute nodes").decided
    assert site.changes == [
        "cloud1: disable n1",
        "cloud1: migrate web from n1 (live)",
        "cloud1: migrate old from n1 (cold)",
        "cloud1: confirm the migration of moved, which deletes its copy on n1",
        "cloud1: confirm the migration of old, which deletes its copy on n1",
    ]
    assert cloud.places == {"other": "ACTIVE on n2", "web": "ACTIVE on n2", "old": "SHUTOFF on n2", "moved": "SHUTOFF on n2"}
    assert cloud.state.at("n1").items() >= DRAINED.items()
    assert cloud.state.at("n2")["status"] == "enabled"
    assert "n1 is already disabled" in str(site.run(drain_node(node="n1")))


@pytest.mark.parametrize(
    ("probe", "status", "is_needed"),
    [
        ("libvirt", "ACTIVE", True),
        ("qemu", "ACTIVE", True),
        ("ssh", "ACTIVE", False),
        ("libvirt", "SHUTOFF", False),
        ("qemu", "SHUTOFF", False),
        ("ssh", "SHUTOFF", True),
    ],
)
def test_a_node_that_cannot_migrate_stays_enabled(
    site: Site, cloud: ComputeCloud, *, probe: str, status: str, is_needed: bool
) -> None:
    """The drain tries only the connections that its instances need."""
    cloud.state.boot("web", "n1", status)
    site["n1"].answer(PROBES[probe], Reply(exit_code=1, err="error: no route\n"))
    assert ("instances to n2: error: no route." in reasons(site.run(drain_node(node="n1")))) is is_needed
    assert (site.changes == []) is is_needed


@pytest.mark.parametrize(("stuck", "status"), [("first", "enabled"), ("second", "disabled")])
def test_a_drain_that_moved_nothing_is_undone(
    site: Site, cloud: ComputeCloud, monkeypatch: pytest.MonkeyPatch, stuck: str, status: str
) -> None:
    """Nova accepts a migration that it cannot do, for example between different processors."""
    for name in ("first", "second"):
        cloud.state.boot(name, "n1")
    act = cloud.state.act
    monkeypatch.setattr(
        cloud.state, "act", lambda server, *rest: (202, None) if server["name"] == stuck else act(server, *rest)
    )
    assert f"{stuck} did not leave n1" in reasons(site.run(drain_node(node="n1")))
    assert cloud.state.at("n1")["status"] == status


def test_a_drain_keeps_the_reason_of_an_operator_and_a_running_migration(site: Site, cloud: ComputeCloud) -> None:
    """With the library's reason, `nova.add_node` would enable the node again."""
    cloud.state.at("n1").update(status="disabled", why="fan broken")
    cloud.state.boot("web", "n1", "MIGRATING")
    cloud.server("web").update(task="migrating", next={"host": "n2", "status": "ACTIVE"})
    assert site.run(drain_node(node="n1")).ok
    assert site.changes == []
    assert cloud.places["web"] == "ACTIVE on n2"


@pytest.mark.parametrize("work", [drain_node(node="n1"), bind(migrate_instances, node="n1")], ids=["chain", "task"])
@pytest.mark.parametrize(
    ("event", "reason"),
    [
        (lambda cloud: cloud.state.at("n1").update(up=False), "nova-compute is down"),
        (lambda cloud: cloud.state.at("n2").update(up=False), "No other compute node is enabled and up"),
        (lambda cloud: cloud.state.at("n2").update(DRAINED), "No other compute node is enabled and up"),
        (lambda cloud: cloud.state.given[number("other")][number("n2")].update(VCPU=8), "No other compute node has this free"),
        (lambda cloud: cloud.server("web").update(task="image_snapshot"), "Nova is busy"),
        (lambda cloud: cloud.server("web").update(status="SUSPENDED"), "Nova cannot migrate it"),
        (lambda cloud: leave_unconfirmed(cloud, "resize"), "moved left n1 in a resize that is not confirmed"),
    ],
)
def test_a_drain_that_cannot_finish_does_not_begin(
    site: Site, cloud: ComputeCloud, work: Any, event: Callable[[ComputeCloud], None], reason: str
) -> None:
    """The node stays enabled, and no instance moves."""
    cloud.state.boot("web", "n1")
    event(cloud)
    assert reason in site.refusal(work, on=CLOUD)


def test_a_drain_waits_longer_than_nova(site: Site, cloud: ComputeCloud, monkeypatch: pytest.MonkeyPatch) -> None:
    """Nova gives a live migration 800 s for each GiB, and would go on after the drain has failed. This instance has half a GiB."""
    monkeypatch.setattr("tests.unit.scripted._SECONDS_PER_WAIT", 3600.0)
    cloud.state.boot("web", "n1")
    after_actions(cloud, monkeypatch, lambda: cloud.server("web").update(next=None))
    assert "Nova has not finished after 67 minutes" in reasons(site.run(drain_node(node="n1")))


def test_a_cloud_that_does_not_answer_is_named(site: Site, cloud: ComputeCloud) -> None:
    """The error does not blame the inventory."""
    cloud.reachable = False
    assert "No answer from cloud1" in site.refusal(drain_node(node="n1"))


@pytest.mark.parametrize("is_dead", [False, True])
@pytest.mark.parametrize(
    ("outcome", "reason"),
    [
        ({"next": {"status": "ACTIVE"}}, "it is ACTIVE on n1"),
        ({"next": {"host": "n2", "status": "ERROR"}}, "it is ERROR on n2"),
        ({"next": None}, "Nova has not finished after"),
    ],
)
def test_no_instance_moves_after_one_that_failed(
    site: Site, cloud: ComputeCloud, monkeypatch: pytest.MonkeyPatch, *, outcome: dict[str, Any], reason: str, is_dead: bool
) -> None:
    """The cause may damage the next instance too."""

    def fail() -> None:
        cloud.server("web").update(outcome)
        for migration in cloud.state.migrations:
            migration["status"] = "failed"

    cloud.state.boot("web", "n1")
    cloud.state.boot("db", "n1")
    after_actions(cloud, monkeypatch, fail)
    if is_dead:
        cut_power(site, cloud)
    report = site.run(EVACUATE if is_dead else drain_node(node="n1"))
    assert reason in reasons(report)
    assert cloud.places["db"] == "ACTIVE on n1"


def test_a_drain_fails_if_an_instance_arrives(site: Site, cloud: ComputeCloud, monkeypatch: pytest.MonkeyPatch) -> None:
    """After a success, the operator would turn the node off."""
    cloud.state.boot("web", "n1")
    after_actions(cloud, monkeypatch, lambda: cloud.state.boot("late", "n1"))
    assert "late is still on n1" in reasons(site.run(drain_node(node="n1")))


def test_a_local_disk_is_given_up_only_by_name(site: Site, cloud: ComputeCloud) -> None:
    cloud.state.boot("web", "n1")
    cloud.server("web")["image_id"] = "debian"
    cut_power(site, cloud)
    assert "an evacuation loses the local disks of web." in site.refusal(EVACUATE)
    assert site.run(evacuate_node(node="n1", fenced="n1", instances=["web"])).ok
    assert cloud.places["web"] == "ACTIVE on n2"


def test_a_disk_in_ceph_is_not_local(scripted: Script, cloud: ComputeCloud) -> None:
    site = build(scripted, ceph=["c1"])
    cloud.state.boot("web", "n1")
    cloud.server("web")["image_id"] = "debian"
    cut_power(site, cloud)
    assert site.run(EVACUATE).ok


def test_a_dead_node_is_fenced_in_nova_before_its_instances_are_rebuilt(site: Site, cloud: ComputeCloud) -> None:
    """Only the selected instances are rebuilt. A run on the empty node does not probe it."""
    cloud.state.boot("web", "n1")
    cloud.state.boot("db", "n1")
    cut_power(site, cloud)
    report = site.run(evacuate_node(node="n1", fenced="n1", instances=["web"]))
    assert report.ok
    (reason,) = report.stage("compute nodes").decided
    assert reason.startswith("web (ACTIVE) will be rebuilt")
    assert site.changes == [*FENCE, "cloud1: rebuild web on another compute node than n1"]
    assert cloud.places == {"other": "ACTIVE on n2", "web": "ACTIVE on n2", "db": "ACTIVE on n1"}
    assert site.run(EVACUATE).answer.startswith("Now on other compute nodes: db. n1 gets no instances.")
    assert site.changes[3:] == ["cloud1: rebuild db on another compute node than n1"]
    site["n1"].reachable = True
    assert site.run(EVACUATE).ok


def test_a_running_rebuild_is_not_started_again(site: Site, cloud: ComputeCloud) -> None:
    """The other instances come first, because this rebuild may be stuck."""
    cloud.state.boot("web", "n1", "REBUILD")
    cloud.server("web").update(task="rebuild_spawning")
    cloud.state.boot("db", "n1")
    cut_power(site, cloud)
    assert "web: Nova has not finished" in reasons(site.run(EVACUATE))
    assert site.changes == [*FENCE, "cloud1: rebuild db on another compute node than n1"]


def test_an_evacuation_fails_if_an_instance_is_on_the_node_again(
    site: Site, cloud: ComputeCloud, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The chain reads all instances again at its end."""
    cloud.state.boot("web", "n1")
    cloud.state.boot("db", "n1")
    cut_power(site, cloud)
    after_actions(cloud, monkeypatch, lambda: cloud.server("web").update(host="n1"))
    assert "web is still on n1" in reasons(site.run(EVACUATE))


def revive_during_probe(site: Site, cloud: ComputeCloud) -> None:
    def connect() -> socket.socket:
        cloud.state.at("n1")["up"] = True
        raise ConnectError("no answer", ConnectReason.TIMEOUT)

    site["c1"].sockets[ADDRESSES["n1"], 22] = connect


@pytest.mark.parametrize(
    ("event", "reason"),
    [
        (lambda _, cloud: cloud.state.at("n1").update(up=True), "nova-compute was up within the last minute"),
        (revive_during_probe, "nova-compute is up again"),
        (lambda site, _: setattr(site["n1"], "reachable", True), "n1 answers, so its instances may run"),
        (lambda site, _: site["c1"].sockets.update({(ADDRESSES["n1"], 22): socket.socket}), "it accepts SSH connections"),
        (lambda site, _: answer_probe(site, ConnectReason.CLOSED), "it refuses SSH connections"),
        (lambda site, _: answer_probe(site, ConnectReason.OTHER), "cannot find out whether the compute node answers"),
        (lambda site, _: setattr(site["c1"], "reachable", False), "c1: no answer"),
        (lambda _, cloud: cloud.server("web").update(status="PAUSED"), "Nova cannot evacuate it"),
        (lambda _, cloud: cloud.state.at("n2").update(DRAINED), "No other compute node is enabled and up"),
    ],
)
def test_a_node_that_may_run_is_not_evacuated(
    site: Site, cloud: ComputeCloud, event: Callable[[Site, ComputeCloud], None], reason: str
) -> None:
    """Two copies of an instance would write to the same disks. Each sign of life is enough, and so is a failed probe."""
    cloud.state.boot("web", "n1")
    cut_power(site, cloud)
    event(site, cloud)
    assert reason in site.refusal(EVACUATE)


def test_a_controller_that_fails_during_its_probe_proves_nothing(site: Site, cloud: ComputeCloud) -> None:
    """The timeout is then that of the controller, not of the compute node."""
    cloud.state.boot("web", "n1")
    cut_power(site, cloud)

    def connect() -> socket.socket:
        site["c1"].reachable = False
        raise ConnectError("the controller is lost", ConnectReason.TIMEOUT)

    site["c1"].sockets[ADDRESSES["n1"], 22] = connect
    assert "No answer from c1" in site.refusal(EVACUATE)


@pytest.mark.parametrize(
    ("roles", "chain", "reason"),
    [
        ({}, evacuate_node(node="n1"), "add fenced=n1"),
        ({}, evacuate_node(node="n9", fenced="n9", instances=["wbe"]), "Nova does not know this compute node"),
        ({}, evacuate_node(node="n1", fenced="n1", instances=["wbe"]), "Unknown instance: wbe"),
        ({"controller": [], "storage": ["c1"]}, EVACUATE, "no host with the role controller"),
        ({"cloud": ["cloud1", "cloud2"]}, EVACUATE, "2 hosts of the role cloud: cloud1 and cloud2"),
    ],
)
def test_an_evacuation_needs_a_complete_request(
    scripted: Script, cloud: ComputeCloud, roles: dict[str, list[str]], chain: Chain, reason: str
) -> None:
    """The node is really dead here."""
    site = build(scripted, **roles)
    cloud.state.boot("web", "n1")
    cut_power(site, cloud)
    assert reason in site.refusal(chain)


@pytest.mark.parametrize(
    ("command", "arguments", "reason"),
    [
        (evacuate_node, {"node": "n1", "fenced": "n2"}, "as node=n1"),
        (remove_node, {"node": "n1", "fenced": "n2"}, "as node=n1"),
        (replace_node, {"old": "n1", "new": "n2", "fenced": "n2"}, "as old=n1"),
        (replace_node, {"old": "n1", "new": "n1"}, "cannot replace itself"),
    ],
)
def test_contradicting_names_are_refused(
    site: Site, command: Callable[..., Chain], arguments: dict[str, str], reason: str
) -> None:
    """The operator may have cut the power of the wrong host."""
    with pytest.raises(UsageError, match=reason):
        site.run(command(**arguments))


def test_a_removal_stops_the_services_and_deletes_only_the_records_of_its_node(site: Site, cloud: ComputeCloud) -> None:
    """Running services would register the node again."""
    cloud.state.at("n1").update(DRAINED)
    assert site.run(remove_node(node="n1")).ok
    assert unit_changes(site) == [
        "n1: stop nova-compute",
        "n1: disable nova-compute",
        "n1: stop ceilometer-agent-compute",
        "n1: disable ceilometer-agent-compute",
        "n1: stop neutron-openvswitch-agent",
        "n1: disable neutron-openvswitch-agent",
    ]
    assert site.changes[6:] == DELETE_RECORDS
    assert cloud.requests == [f"DELETE /os-services/{number('service n1')}", "delete_agent agent-n1"]


@pytest.mark.parametrize("role", ["network", "controller"])
def test_a_removed_node_that_routes_keeps_its_agent(scripted: Script, cloud: ComputeCloud, role: str) -> None:
    """The instances of other nodes would lose their routers."""
    site = build(scripted, **{role: ["n1"]})
    cloud.state.at("n1").update(DRAINED)
    assert site.run(remove_node(node="n1")).ok
    assert [change for change in site.changes if "neutron" in change] == []


def test_an_evacuated_instance_keeps_its_allocation_on_its_new_node(site: Site, cloud: ComputeCloud) -> None:
    """The fenced node gets no command."""
    cloud.state.at("n1").update(DRAINED, up=False)
    cloud.state.given[number("other")][number("n1")] = dict(NEEDS)
    assert site.run(remove_node(node="n1", fenced="n1")).ok
    assert site.changes == [f"cloud1: delete the allocation of {number('other')} on n1, which it has left", *DELETE_RECORDS]
    assert cloud.state.given == {number("other"): {number("n2"): NEEDS}}
    assert site["n1"].sent == []


def test_only_the_provider_of_the_removed_node_is_deleted(
    site: Site, cloud: ComputeCloud, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its service was deleted by hand. The provider of another node stays, even if its name fits."""
    del cloud.state.services[number("service n1")]
    cloud.state.providers[number("n10")] = "n10"
    real_provider = cloud.state.provider

    def provider(method: str, words: list[str]) -> tuple[int, Any]:
        status, body = real_provider(method, words)
        for row in (body or {}).get("resource_providers", ()):
            row["name"] = row["name"].replace("n2", "n1.example.org")
        return status, body

    monkeypatch.setattr(cloud.state, "provider", provider)
    assert site.run(remove_node(node="n1", fenced="n1")).ok
    assert cloud.requests == ["delete_agent agent-n1", f"DELETE /resource_providers/{number('n1')}"]


def test_a_provider_of_shared_disks_stays(site: Site, cloud: ComputeCloud, monkeypatch: pytest.MonkeyPatch) -> None:
    """Its name fits the removed node, but it does not have memory."""
    del cloud.state.services[number("service n1")]
    monkeypatch.setattr("tests.unit.openstack.pretend_cloud.ROOM", {"VCPU": 8})
    assert site.run(remove_node(node="n1", fenced="n1")).ok
    assert cloud.requests == ["delete_agent agent-n1"]


def test_the_only_allocation_of_a_consumer_is_not_deleted(site: Site, cloud: ComputeCloud) -> None:
    """This also holds for a provider whose service was deleted by hand."""
    del cloud.state.services[number("service n1")]
    cloud.state.given["unknown"] = {number("n1"): dict(NEEDS)}
    assert "allocations that belong to no instance there: unknown" in site.refusal(remove_node(node="n1", fenced="n1"))


@pytest.mark.parametrize("work", [remove_node(node="n1"), bind(deregister_node, node="n1")], ids=["chain", "task"])
@pytest.mark.parametrize(
    ("event", "reason"),
    [
        (lambda cloud: cloud.state.boot("web", "n1", "SHUTOFF"), "n1 has instances: web"),
        (lambda cloud: cloud.state.at("n1").update(status="enabled"), "n1 is enabled"),
        (lambda cloud: leave_unconfirmed(cloud, "migration"), "n1 still has the disks of moved"),
        (lambda cloud: leave_unconfirmed(cloud, "resize"), "n1 still has the disks of moved"),
        (lambda cloud: cloud.state.given.update(unknown={number("n1"): NEEDS}), "belong to no instance there: unknown"),
        (lambda cloud: cloud.state.at("n1").update(host="n1.example.org"), "Nova calls this compute node n1.example.org"),
    ],
)
def test_a_node_in_use_is_not_removed(
    site: Site, cloud: ComputeCloud, work: Any, event: Callable[[ComputeCloud], None], reason: str
) -> None:
    """Its services keep running, too."""
    cloud.state.at("n1").update(DRAINED)
    event(cloud)
    assert reason in site.refusal(work, on=CLOUD)


def test_a_node_that_is_up_is_not_removed_as_fenced(site: Site, cloud: ComputeCloud) -> None:
    """Its services would not be stopped."""
    cloud.state.at("n1").update(DRAINED)
    assert "the power is not off" in site.refusal(remove_node(node="n1", fenced="n1"))


@pytest.fixture
def cell(site: Site, monkeypatch: pytest.MonkeyPatch) -> Cell:
    for name in ("c1", "n1", "n2"):
        has_firewall(site[name], monkeypatch)
    return Cell(site["c1"], monkeypatch)


@pytest.mark.usefixtures("cell")
def test_a_node_is_enabled_after_it_is_complete(site: Site, cloud: ComputeCloud) -> None:
    """A second run restarts nothing."""
    cloud.state.at("n1").update(DRAINED)
    assert site.run(add_node(node="n1")).ok
    assert unit_changes(site) == [
        "n1: restart neutron-openvswitch-agent",
        "n1: restart nova-migration-sshd",
        "n1: restart nova-compute",
        "n2: restart nova-migration-sshd",
    ]
    assert site.changes[-2:] == ["c1: add n1 to Nova's cell", "cloud1: enable n1"]
    assert site.run(add_node(node="n1")).changed == ()


@pytest.mark.usefixtures("cell")
def test_an_evacuated_node_returns_after_it_deleted_its_copies(site: Site, cloud: ComputeCloud) -> None:
    """nova-compute does this some time after its restart."""
    assert site.run(add_node(node="n1")).ok
    site.changes.clear()
    cloud.state.at("n1").update(DRAINED, forced_down=True)
    cloud.state.migrations = [{"source_compute": "n1", "status": "done", "migration_type": "evacuation"}]
    cloud.work.append(cloud.state.migrations.clear)
    assert site.run(add_node(node="n1")).ok
    assert site.changes == [
        "n1: systemctl restart -- nova-compute.service",
        "cloud1: accept reports of n1 again",
        "cloud1: enable n1",
    ]


@pytest.mark.parametrize("status", ["enabled", "disabled"])
def test_a_restarted_node_may_seem_down_until_its_first_report(
    site: Site, cloud: ComputeCloud, monkeypatch: pytest.MonkeyPatch, status: str
) -> None:
    service, show = cloud.state.at("n1"), cloud.state.services_shown
    service.update(DRAINED, status=status)
    states = iter([False, False, False])

    def show_late() -> list[dict[str, Any]]:
        service["up"] = next(states, True)
        return show()

    monkeypatch.setattr(cloud.state, "services_shown", show_late)
    assert site.run(Chain("return", Stage("enable", [bind(enable_node, node="n1")], CLOUD))).ok
    assert (service["up"], service["status"]) == (True, "enabled")


@pytest.mark.usefixtures("cell")
def test_a_reinstalled_node_gets_its_uuid_only_if_it_is_empty(site: Site, cloud: ComputeCloud) -> None:
    """With its UUID it would start the instances, which may still run on the old installation."""
    del site["n1"].files[COMPUTE_ID]
    cloud.state.at("n1").update(DRAINED, up=False)
    cloud.state.boot("web", "n1")
    assert "Nova still has these instances on it: web. Turn it off" in site.refusal(add_node(node="n1"))
    cloud.server("web")["host"] = "n2"
    site.run(add_node(node="n1"))
    assert cloud.state.providers[site["n1"].files[COMPUTE_ID].strip()] == "n1"


@pytest.mark.usefixtures("cell")
def test_a_node_that_does_not_answer_stays_disabled(site: Site, cloud: ComputeCloud) -> None:
    """Nova still shows it as up for one minute."""
    cloud.state.at("n1").update(DRAINED)
    site["n1"].reachable = False
    assert "No answer from n1" in site.refusal(add_node(node="n1"))


@pytest.mark.usefixtures("cell")
def test_a_node_without_its_network_agent_stays_disabled(site: Site, cloud: ComputeCloud) -> None:
    """Its instances would have no network."""
    cloud.state.at("n1").update(DRAINED)
    cloud.item("agent", "agent-n1")["is_alive"] = False
    assert "neutron-openvswitch-agent no longer reports" in reasons(site.run(add_node(node="n1")))
    assert cloud.requests == []


@pytest.mark.parametrize(
    ("work", "service", "reason"),
    [
        (add_node(node="c1"), {}, "c1 does not have the role compute"),
        (add_node(node="n1"), {"why": "fan broken"}, "an operator disabled this compute node (fan broken)"),
        (bind(enable_node, node="n1"), {"why": "fan broken"}, "an operator disabled this compute node (fan broken)"),
        (bind(enable_node, node="n1"), {"up": False}, "nova-compute is down"),
        (bind(enable_node, node="n1"), {"last_report": "before its restart"}, "nova-compute is down"),
        (bind(disable_node, node="n9"), {}, "Nova does not know this compute node"),
    ],
)
def test_a_node_that_must_not_get_instances_stays_as_it_is(
    site: Site, cloud: ComputeCloud, work: Any, service: dict[str, Any], reason: str
) -> None:
    """The library enables only running compute nodes that it disabled itself."""
    cloud.state.at("n1").update(DRAINED | service)
    assert reason in site.refusal(work, on=CLOUD)


@pytest.mark.usefixtures("cell")
@pytest.mark.parametrize(
    ("fenced", "moves"),
    [
        ("", ["cloud1: disable n1", "cloud1: migrate web from n1 (live)"]),
        ("n1", [*FENCE, "cloud1: rebuild web on another compute node than n1"]),
    ],
)
def test_a_replacement_adds_then_moves_then_removes(site: Site, cloud: ComputeCloud, fenced: str, moves: list[str]) -> None:
    """Only a fenced node is evacuated. A second run finds nothing to do."""
    cloud.state.boot("web", "n1")
    cloud.state.at("n2").update(DRAINED)
    if fenced:
        cut_power(site, cloud)
        site["n2"].answer(COMPUTE_STATE, "enabled\nrunning\n")
    chain = replace_node(old="n1", new="n2", fenced=fenced)
    assert site.run(chain).ok
    changes = [change for change in site.changes if change.startswith("cloud1") and "allocation" not in change]
    assert changes == ["cloud1: enable n2", *moves, *DELETE_RECORDS]
    report = site.run(chain)
    assert (report.ok, report.changed) == (True, ())
    assert report.stage("compute nodes").decided == ("n1: Nova does not know this compute node. It knows: n2.",)


@pytest.mark.usefixtures("cell", "cloud")
def test_a_new_node_needs_its_own_iscsi_name(scripted: Script) -> None:
    """It was made from the same image as another node."""
    site = build(scripted, storage=["s1"])
    site.nr.inventory.hosts["s1"].data["cinder"] = {"volume_group": "volumes"}
    for name in ("n1", "n2"):
        site[name].files[NAME_FILE] = "InitiatorName=iqn.of-the-image\n"
    assert "the same iSCSI initiator name" in site.refusal(add_node(node="n1"))


@pytest.mark.usefixtures("cell")
def test_a_new_node_without_its_provider_nic_stays_disabled(site: Site, cloud: ComputeCloud) -> None:
    """Its instances could not reach the provider network."""
    cloud.state.at("n1").update(DRAINED)
    site.nr.inventory.hosts["cloud1"].data["neutron"] = {"provider_networks": {"public": PUBLIC}}
    site.nr.inventory.hosts["n1"].data["openstack"]["provider_nics"] = {"physnet1": "eno9"}
    site["n1"].answer("read the device")
    assert "the device eno9 does not exist" in reasons(site.run(add_node(node="n1")))
    assert cloud.requests == []


@pytest.fixture
def growing(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> Site:
    """Return an encrypted cloud with two controllers, whose tasks only note that they ran. n2 is up, n3 is down, and n1 is new."""
    for name in (
        *("trust_authority", "network_node", "compute_bridges", "compute_node", "protect_files"),
        *("migration_access", "discover_hosts", "enable_node"),
    ):
        monkeypatch.setattr(nodes, name, note_task(name))
    monkeypatch.setattr(system, "hosts_file", note_task("hosts_file"))
    known = ComputeNodes((ComputeNode("n2", "id2"), ComputeNode("n3", "id3", up=False)), declared=("n1", "n2", "n3"))
    stand_in(monkeypatch, list_compute_nodes, lambda task: Node(task).result(known))
    monkeypatch.setattr(nodes, "get_topology", lambda _: SimpleNamespace(uses_iscsi=False, is_encrypted=True))
    monkeypatch.setattr(nodes, "check_secret", lambda task: Node(task).result())
    monkeypatch.setattr(nodes, "agent_status", lambda task: Node(task).result(()))
    monkeypatch.setattr(nodes, "agent_problems", lambda *_, **__: [])
    monkeypatch.setattr(nodes, "encrypt_tunnels", lambda *_, **__: None)
    firewall = note_task("firewall")
    monkeypatch.setattr(
        nodes, "deploy_firewall", lambda lost: Chain("firewall", Stage("close", [firewall], COMPUTE - hosts(*lost)))
    )
    return scripted(cloud_fleet({"controller": ["c1", "c2"], "compute": ["n1", "n2", "n3"]}))


def test_a_new_node_is_closed_and_trusts_the_cloud_before_its_services_start(growing: Site) -> None:
    """The other nodes open their ports for it, except the one that is down."""
    assert growing.run(add_node(node="n1")).ok
    assert sorted(growing.changes[:2]) == ["n1: firewall", "n2: firewall"]
    assert growing.changes[2:5] == ["n1: hosts_file", "n1: trust_authority", "n1: network_node"]


def test_the_tunnels_are_encrypted_before_a_new_node_has_any(growing: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    def encrypt_tunnels(run, *, lost):
        run.stage("tunnels", [note_task("encrypt")], nodes.COMPUTE - hosts(*lost), serial=1)

    monkeypatch.setattr(nodes, "encrypt_tunnels", encrypt_tunnels)
    assert growing.run(add_node(node="n1")).ok
    assert growing.changes[4:7] == ["n1: encrypt", "n2: encrypt", "n1: network_node"]


def test_no_node_is_added_if_a_controller_cannot_confirm_the_secret(growing: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """The node could get the passwords of another secret."""

    def check_secret(task: Task) -> Result[None]:
        if task.host.name == "c2":
            raise ConnectError("the connection was lost")
        return Node(task).result()

    monkeypatch.setattr(nodes, "check_secret", check_secret)
    assert "No answer from c2" in growing.refusal(add_node(node="n1"))


def test_no_node_is_installed_before_ceph_has_its_user(growing: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(nodes, "require_current_users", lambda run: run.refuse(["Ceph lacks the users."]))
    assert "Ceph lacks the users" in growing.refusal(add_node(node="n1"))


def test_one_controller_at_a_time_adds_nodes_to_the_cell(growing: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """Two would insert the same row. So the second one does not begin if the first one fails."""
    asked = []

    def discover_hosts(task: Task) -> None:
        asked.append(task.host.name)
        raise RefusedError("no")

    monkeypatch.setattr(nodes, "discover_hosts", discover_hosts)
    assert not growing.run(add_node(node="n1")).ok
    assert asked == ["c1"]


def test_only_a_known_node_is_added_while_a_controller_is_down(growing: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """A drained node may be needed for an evacuation. A new one would be unknown to the firewall of the dead controller."""
    monkeypatch.setattr(nodes, "was_reinstalled", lambda *_: False)
    growing["c1"].reachable = False
    assert "No answer from c1" in growing.refusal(add_node(node="n1"))
    growing["c2"].reachable = False
    assert "No answer from c2" in growing.refusal(add_node(node="n2"))
    growing["c2"].reachable = True
    assert growing.run(add_node(node="n2")).ok
    assert growing.changes[-1].endswith("enable_node n2")


def test_the_command_that_continues_has_the_missing_confirmation(site: Site, cloud: ComputeCloud) -> None:
    cloud.state.boot("web", "n1")
    cut_power(site, cloud)
    command = "nornir-stack check nova.evacuate_node node=n1"
    report = replace(site.run(evacuate_node(node="n1"), dry_run=True), command=command)
    assert next_step(report) == ("Only when you have checked this, continue with:", f"{command} fenced=n1")
