"""Compute nodes and load balancers by the real openstacksdk, over HTTP, with a stand-in for the cloud."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import Run, chain
from nornir_stack.chains.chain import Chain
from nornir_stack.connections.openstack import OpenStackConnection
from nornir_stack.connections.plugins import register_connections
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.selection.selectors import role
from nornir_stack.tasks.maintenance.stopped_instances import list_instance_hosts, without_instances
from nornir_stack.tasks.openstack.neutron import projects_and_quotas as projects
from nornir_stack.tasks.openstack.nova.manage_nodes import drain_node
from nornir_stack.tasks.openstack.nova.nodes.deregister import deregister_node
from nornir_stack.tasks.openstack.nova.nodes.drain_evacuate_blockers import EvacuationApproval
from nornir_stack.tasks.openstack.nova.nodes.move_instances import clear_forced_down, enable_node, evacuate_instances
from nornir_stack.tasks.openstack.octavia.load_balancers import deploy_load_balancers, load_balancer
from nornir_stack.tasks.openstack.upkeep.instance_history import list_stopped_again
from nornir_stack.tasks.openstack.upkeep.stop_and_start_instances import plan_nodes
from tests.unit.fleets import fleet
from tests.unit.openstack.pretend_cloud import NEEDS, Pretend, number
from tests.unit.scripted import skip_waits

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from nornir.core import Nornir

    from nornir_stack.reports.report import Report
    from tests.unit.openstack.pretend_cloud import State

# openstacksdk warns about deprecated calls in its own code
pytestmark = pytest.mark.filterwarnings("ignore::PendingDeprecationWarning")
CLOUD = role("cloud")


@pytest.fixture
def pretend(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Pretend]:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    register_connections()
    skip_waits(monkeypatch)
    cloud = Pretend()
    auth = f"{{auth_url: {cloud.url}/identity/v3, username: u, password: a-word, project_name: p, user_domain_name: D,"
    (tmp_path / "clouds.yaml").write_text(f"clouds:\n  one:\n    region_name: r\n    auth: {auth} project_domain_name: D}}\n")
    api = OpenStackConnection("one", str(tmp_path / "clouds.yaml"))
    monkeypatch.setattr("nornir_stack.connections.openstack.get_openstack", lambda _host, _config: api)
    yield cloud
    api.close()
    cloud.close()


def site(**data: Any) -> Nornir:
    roles = {"cloud": ["cloud1"], "compute": ["n1", "n2"]}
    return fleet(roles, {"cloud1": {"connection": "openstack", **data}})


def run(task: Any, **words: Any) -> Report:
    return Chain("c", Stage("s", [bind(task, **words)], CLOUD)).run(site())


def where(state: State) -> dict[str, tuple[str, str]]:
    return {one["name"]: (one["host"], one["status"]) for one in state.servers.values()}


def test_a_compute_node_is_drained(pretend: Pretend) -> None:
    """Running instances migrate live, and stopped ones cold. A dry run and a second run send no changes."""
    state = pretend.state
    state.boot("web", "n1")
    state.boot("old", "n1", "SHUTOFF")
    state.boot("other", "n2")
    plan = drain_node(node="n1").run(site(), dry_run=True)
    assert "were not tried" in repr(plan)
    assert (plan.exit_code, state.asked) == (3, [])
    report = drain_node(node="n1").run(site())
    assert report.ok, report
    assert where(state) == {"web": ("n2", "ACTIVE"), "old": ("n2", "SHUTOFF"), "other": ("n2", "ACTIVE")}
    assert (state.at("n1")["status"], state.at("n1")["why"]) == ("disabled", "nornir-stack: drained")
    sent = len(state.asked)
    again = drain_node(node="n1").run(site())
    assert (again.ok, again.changed, len(state.asked)) == (True, (), sent)


@pytest.mark.parametrize("dead", [False, True])
def test_an_instance_that_is_deleted_during_the_run(pretend: Pretend, monkeypatch: pytest.MonkeyPatch, *, dead: bool) -> None:
    """The other instances still move, in a drain and in an evacuation."""
    state = pretend.state
    for name, status in (("web", "ACTIVE"), ("db", "ACTIVE"), ("old", "SHUTOFF"), ("last", "ACTIVE")):
        state.boot(name, "n1", status)
    act = state.act

    def acted(one: dict[str, Any], body: dict[str, Any], version: str) -> tuple[int, Any]:
        for name in ("web", "db", "old"):
            state.servers.pop(number(name), None)
        return act(one, body, version)

    monkeypatch.setattr(state, "act", acted)
    state.at("n1")["up"] = not dead
    every = tuple(state.servers)
    report = run(evacuate_instances, approval=EvacuationApproval("n1", every)) if dead else drain_node(node="n1").run(site())
    assert report.ok, report
    assert where(state) == {"last": ("n2", "ACTIVE")}


def test_a_deleted_instance_does_not_stop_a_drain(pretend: Pretend) -> None:
    """Its owner deleted it just before the run."""
    pretend.state.boot("web", "n1")
    pretend.state.boot("gone", "n1", "DELETED")
    assert drain_node(node="n1").run(site()).ok
    assert where(pretend.state) == {"web": ("n2", "ACTIVE"), "gone": ("n1", "DELETED")}


def test_a_drain_needs_free_resources(pretend: Pretend) -> None:
    """Placement knows the free resources. If they are not enough, no change is sent."""
    pretend.state.boot("web", "n1")
    pretend.state.given[number("somebody")] = {number("n2"): {**NEEDS, "MEMORY_MB": 4000}}
    report = drain_node(node="n1").run(site())
    assert (
        "web needs 1 VCPU, 512 MEMORY_MB. No other compute node has this free: n2 has 7 VCPU, 96 MEMORY_MB."
        in report.stages[0].problems[0]
    )
    assert pretend.state.asked == []


def test_a_dead_node_is_evacuated_and_deregistered(pretend: Pretend) -> None:
    """The node is forced down and disabled. Its instances are rebuilt, and its allocations are deleted before its record."""
    state = pretend.state
    state.boot("web", "n1")
    state.at("n1")["up"] = False
    assert run(evacuate_instances, approval=EvacuationApproval("n1", (number("web"),))).ok
    assert where(state) == {"web": ("n2", "ACTIVE")}
    assert (state.at("n1")["forced_down"], state.at("n1")["status"]) == (True, "disabled")
    assert set(state.given[number("web")]) == {number("n1"), number("n2")}
    assert run(evacuate_instances, approval=EvacuationApproval("n1", (number("web"),))).changed == ()
    assert run(deregister_node, node="n1").ok
    assert [one["host"] for one in state.services.values()] == ["n2"]
    assert (set(state.given[number("web")]), list(state.agents.values())) == ({number("n2")}, ["n2"])
    assert number("n1") not in state.providers
    assert run(deregister_node, node="n1").changed == ()


def test_an_interrupted_evacuation_continues(pretend: Pretend) -> None:
    """An instance that Nova already rebuilds is not evacuated again. The other instances are evacuated."""
    state = pretend.state
    state.boot("web", "n1")
    state.boot("db", "n1")
    state.at("n1")["up"] = False
    for task in ("rebuilding", "rebuild_spawning"):
        web = state.servers[number("web")]
        web.update(host="n1", task=task, status="REBUILD", next={"host": "n2", "status": "ACTIVE"}, looks=-3)
        report = run(evacuate_instances, approval=EvacuationApproval("n1", (number("web"), number("db"))))
        assert report.ok, report
        assert where(state) == {"web": ("n2", "ACTIVE"), "db": ("n2", "ACTIVE")}
    assert [path for _, path, _ in state.asked if path.endswith("/action")] == [f"/compute/v2.1/servers/{number('db')}/action"]


def test_a_resize_that_its_owner_did_not_confirm(pretend: Pretend) -> None:
    """The instance could return to its old compute node, so this node is neither drained nor removed."""
    state = pretend.state
    state.boot("web", "n2", "VERIFY_RESIZE")
    state.migrations = [
        {"instance_uuid": number("web"), "source_compute": "n1", "status": "finished", "migration_type": "resize"}
    ]
    report = drain_node(node="n1").run(site())
    assert "web left n1 in a resize that is not confirmed. Its owner must run" in report.stages[0].problems[0]
    state.at("n1").update(status="disabled", why="nornir-stack: drained")
    assert "n1 still has the disks of web" in run(deregister_node, node="n1").stage("s").host("cloud1").error
    assert state.asked == []


def test_a_cold_migration_of_a_running_instance(pretend: Pretend) -> None:
    """The drain confirms the migration. It does not wait until the instance is stopped."""
    state = pretend.state
    state.boot("web", "n2", "VERIFY_RESIZE")
    state.servers[number("web")]["before"] = "ACTIVE"
    state.migrations = [
        {"instance_uuid": number("web"), "source_compute": "n1", "status": "finished", "migration_type": "migration"}
    ]
    assert drain_node(node="n1").run(site()).ok
    assert where(state) == {"web": ("n2", "ACTIVE")}


def test_allocations_of_a_removed_node(pretend: Pretend) -> None:
    """Allocations of unknown consumers are refused before any change. A provider without a service is deleted."""
    state = pretend.state
    state.at("n1").update(status="disabled", why="nornir-stack: drained")
    state.given["nobody"] = {number("n1"): dict(NEEDS)}
    error = run(deregister_node, node="n1").stage("s").host("cloud1").error
    assert "n1: Placement has allocations that belong to no instance there: nobody." in error
    assert state.asked == []
    del state.services[number("service n1")], state.given["nobody"]
    state.boot("web", "n2")
    state.given[number("web")][number("n1")] = dict(NEEDS)  # evacuated, and the service was deleted by hand
    assert run(deregister_node, node="n1").ok
    assert (list(state.providers), set(state.given[number("web")])) == ([number("n2")], {number("n2")})
    assert run(deregister_node, node="n1").changed == ()
    assert run(deregister_node, node="n").changed == ()


def test_a_node_that_is_up_again_is_not_evacuated(pretend: Pretend) -> None:
    """The task checks this itself, because the plan may be outdated."""
    pretend.state.boot("web", "n1")
    report = run(evacuate_instances, approval=EvacuationApproval("n1", (number("web"),)))
    assert "n1: nova-compute is up again" in report.stage("s").host("cloud1").error
    assert pretend.state.asked == []


def test_an_evacuated_node_returns_to_service(pretend: Pretend) -> None:
    """nova-compute must delete the evacuated instances first. A node that an operator disabled stays disabled."""
    state = pretend.state
    state.at("n1").update(forced_down=True, status="disabled", why="nornir-stack: dead")
    state.migrations = [{"source_compute": "n1", "status": "completed", "migration_type": "evacuation"}]
    assert run(clear_forced_down, node="n1").ok
    assert run(enable_node, node="n1").ok
    assert (state.at("n1")["forced_down"], state.at("n1")["status"]) == (False, "enabled")
    assert run(enable_node, node="n1").changed == ()
    state.at("n1").update(status="disabled", why="fan broken")
    assert "an operator disabled this compute node (fan broken)" in run(enable_node, node="n1").stage("s").host("cloud1").error


def test_a_load_balancer_is_created_and_updated(pretend: Pretend) -> None:
    """Each step waits until the previous one is done. A second run sends no changes. Differences are updated in place."""
    wanted = {
        "project": "test",
        "floating_ip_network": "public",
        "vip": "10.1.0.9",
        "members": {"10.1.0.11": 1, "10.1.0.12": 2},
    }
    nr = site(octavia={"load_balancers": {"db": wanted}})
    plan = deploy_load_balancers().run(nr, dry_run=True)
    assert (plan.exit_code, pretend.state.asked) == (3, [])
    report = deploy_load_balancers().run(nr)
    assert report.ok, report
    now = report.value(load_balancer, "cloud1")
    assert (now.status, now.vip, now.floating_ip, now.floating_ip_network) == ("ACTIVE", "10.1.0.9", "192.0.2.7", "public")
    assert {address: weight for address, (_, weight, _) in now.members.items()} == wanted["members"]
    sent = len(pretend.state.asked)
    assert deploy_load_balancers().run(nr).changed == ()
    assert len(pretend.state.asked) == sent
    other = site(octavia={"load_balancers": {"db": {**wanted, "delay": 9, "members": {"10.1.0.11": 5, "10.1.0.13": 1}}}})
    after = deploy_load_balancers().run(other)
    assert after.ok, after
    assert {a: w for a, (_, w, _) in after.value(load_balancer, "cloud1").members.items()} == {"10.1.0.11": 5, "10.1.0.13": 1}
    assert [method for method, _, _ in pretend.state.asked[sent:]] == ["PUT", "POST", "DELETE", "PUT"]


@pytest.mark.parametrize(
    ("wrong", "said"),
    [
        ({"floating_ip_network": "publik"}, "The cloud does not have the network publik. Run neutron.deploy_networks."),
        ({"subnet": "inner"}, "The project test does not have the subnet inner."),
    ],
)
def test_the_network_of_a_load_balancer_is_checked_first(pretend: Pretend, wrong: dict[str, str], said: str) -> None:
    """If a later part cannot be created, no part is created. A dry run reports the same error."""
    nr = site(octavia={"load_balancers": {"db": {"project": "test", "members": {"10.1.0.11": 1}, **wrong}}})
    for dry_run in (True, False):
        report = deploy_load_balancers().run(nr, dry_run=dry_run)
        assert said in report.stages[-1].host("cloud1").error
    assert pretend.state.asked == []


def test_a_project_needs_its_provider_network(pretend: Pretend, monkeypatch: pytest.MonkeyPatch) -> None:
    """The provider network is checked before the project is created."""
    monkeypatch.setattr(projects, "read_project_state", lambda *_, **__: projects.ProjectState(role="r"))
    wanted = {"physical_network": "p", "bridge": "b", "nic": "n", "cidr": "203.0.113.0/24", "gateway": "203.0.113.1"}
    external = {"outside": {**wanted, "allocation_pool": {"start": "203.0.113.100", "end": "203.0.113.200"}}}
    nr = site(
        neutron={"provider_networks": external, "projects": {"x": {"cidr": "10.1.0.0/24", "provider_network": "outside"}}}
    )
    report = Chain("c", Stage("s", [bind(projects.project, project="x")], CLOUD)).run(nr)
    assert "The cloud does not have the network outside. Run" in report.stage("s").host("cloud1").error
    assert pretend.state.asked == []


@pytest.mark.parametrize(("since", "is_listed"), [(3599, True), (3601, False)])
def test_the_actions_of_an_instance_have_times_in_utc(pretend: Pretend, since: int, is_listed: bool) -> None:
    pretend.state.boot("web", "n1", "SHUTOFF")
    pretend.state.servers[number("web")]["actions"] = [
        {"action": "stop", "request_id": "req-2", "start_time": "1970-01-01T02:00:00.000000"},
        {"action": "start", "request_id": "req-1", "start_time": "1970-01-01T01:00:00.000000"},
    ]
    report = run(list_stopped_again, since={number("web"): since})
    assert (number("web") in report.value(list_stopped_again, "cloud1")) == is_listed


@pytest.mark.parametrize(
    ("name", "project", "is_host"), [("web", "test", True), ("web", "of a tenant", False), ("n2", "test", False)]
)
def test_an_instance_is_a_host_only_in_its_declared_project(pretend: Pretend, name: str, project: str, is_host: bool) -> None:
    """Tenants choose their names. A shutdown would leave the services of the real host running, or the tenant's instance on."""
    pretend.state.boot(name, "n1")
    pretend.state.servers[number(name)]["project"] = number(project)
    declared = {"project": "test", "image": "debian", "flavor": "small", "address": "10.1.0.12"}
    data = {"cloud1": {"connection": "openstack"}, "web": {"instance": declared}}
    nr = fleet({"cloud": ["cloud1"], "compute": ["n1", "n2"], "instance": ["web"]}, data)
    instances: dict[str, Any] = {}

    @chain("plan", hosts=CLOUD)
    def plan(run: Run) -> None:
        instances.update(plan_nodes(run, ["n1"], may_migrate=False).instances_by_node)

    assert plan().run(nr).ok
    assert list_instance_hosts(nr.inventory, instances) == (["web"] if is_host else [])
    assert without_instances(instances, [name]) == ({} if is_host else instances)
