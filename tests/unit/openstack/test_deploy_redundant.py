"""The steps of `openstack.deploy` that only a cloud on several machines has. Their tasks only note that they ran."""

from __future__ import annotations

import json
from importlib import import_module
from types import SimpleNamespace
from typing import TYPE_CHECKING

import pytest

from nornir_stack import Chain, ConnectError, Node, RefusedError, Run, Stage, TimedOutError, chain, hosts
from nornir_stack.http_probe import HttpAnswer
from nornir_stack.tasks.openstack.api import http_probe
from nornir_stack.tasks.openstack.keystone.fernet_keys import FernetKeys
from nornir_stack.tasks.openstack.swift.rings import get_layout
from nornir_stack.tasks.openstack.topology import CONTROLLER, STORAGE, get_topology
from tests.unit.maintenance.models import note_step, note_task
from tests.unit.openstack.keystone.test_fernet_keys import OLD
from tests.unit.openstack.test_http_probe import KEYSTONE
from tests.unit.scripted import reasons
from tests.unit.site.three_machines import open_cloud

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from pathlib import Path

    from nornir.core.task import Task

    from nornir_stack import Result
    from nornir_stack.results.events import Event
from nornir_stack.tasks import system
from tests.unit.scripted import Script, Site

steps = import_module("nornir_stack.tasks.openstack.deploy")


@pytest.fixture
def site(scripted: Script, tmp_path: Path) -> Site:
    return scripted(open_cloud(tmp_path))


def reading(answers: dict[str, object]) -> Callable[[Task], Result[object]]:
    """Return a task that reads these values. Other hosts lose their connection."""

    def read(task: Task) -> Result[object]:
        if task.host.name not in answers:
            raise ConnectError("the connection was lost")
        return Node(task).result(answers[task.host.name])

    return read


@chain("keystone", hosts=CONTROLLER)
def deploy_keystone(run: Run) -> None:
    steps._deploy_keystone(run, get_topology(run.inventory), 1)


@chain("swift", hosts=STORAGE)
def deploy_swift(run: Run) -> None:
    steps._deploy_object_storage(run, get_layout(run.inventory), 1)


def test_only_new_controllers_get_keys(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """They start first. Nothing starts while it is unknown whether a controller has keys."""

    def give_keys(run: Run, new: Sequence[str]) -> None:
        run.stage("keys", [note_task("keys")], hosts(*new), serial=1)

    keys: dict[str, object] = {"control1": OLD, "control2": FernetKeys()}
    monkeypatch.setattr(steps, "read_fernet_keys", reading(keys))
    monkeypatch.setattr(steps, "give_keys", give_keys)
    monkeypatch.setattr(steps, "deploy_service", note_task("deploy"))
    monkeypatch.setattr(steps, "_apis_answer", lambda *_: None)
    assert "No answer from control3" in site.refusal(deploy_keystone())
    keys["control3"] = FernetKeys()
    assert reasons(site.run(deploy_keystone())) == ""
    assert site.changes == ["control2: keys", "control3: keys", *(f"control{number}: deploy keystone" for number in (2, 3, 1))]


def test_all_controllers_have_the_policies_before_a_service_restarts(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise the Nova of another controller would refuse the events of the first Neutron."""

    @chain("apis", hosts=CONTROLLER)
    def deploy_apis(run: Run) -> None:
        steps._deploy_apis(run, get_topology(run.inventory), ["control2"], 1)

    monkeypatch.setattr(steps, "node_policies", note_task("policies"))
    monkeypatch.setattr(steps, "deploy_service", note_task("deploy"))
    monkeypatch.setattr(steps, "_apis_answer", lambda *_: None)
    assert reasons(site.run(deploy_apis())) == ""
    assert sorted(site.changes[:3]) == [f"control{number}: policies" for number in (1, 2, 3)]


def test_all_controllers_trust_the_database_before_it_has_their_users(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """Nothing changes without its CA. They all get short keepalives, too."""
    controllers = CONTROLLER.resolve(site.nr.inventory)
    authorities: dict[str, object] = {}
    monkeypatch.setattr(steps, "member_status", reading(dict.fromkeys(controllers, SimpleNamespace(synced=True))))
    monkeypatch.setattr(steps, "read_database_authority", reading(authorities))
    monkeypatch.setattr(steps, "trust_database", note_task("trust"))
    monkeypatch.setattr(steps, "databases", note_task("databases"))
    monkeypatch.setattr(system, "sysctl", lambda task, **_: note_task("keepalive")(task))
    assert "No answer from control1" in site.refusal(steps.databases_in_cluster())
    authorities["control1"] = "CA"
    assert reasons(site.run(steps.databases_in_cluster())) == ""
    assert sorted(site.changes[:3]) == [f"{name}: trust CA" for name in controllers]
    assert sorted(site.changes[-3:]) == [f"{name}: keepalive" for name in controllers]


def test_rings_grow_after_the_new_servers_run(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """Before that, Swift would send objects to hosts that do not answer."""
    first = hosts(get_layout(site.nr.inventory).nodes[0])
    for name in ("prepare_storage", "storage_node"):
        monkeypatch.setattr(steps, name, note_task(name))
    monkeypatch.setattr(steps, "service_status", lambda task: Node(task).result())
    monkeypatch.setattr(steps, "proxy_problems", lambda *_, **__: [])
    monkeypatch.setattr(steps, "create_rings", lambda **_: Chain("create"))
    monkeypatch.setattr(steps, "grow_rings", lambda **_: Chain("grow", Stage("grow", [note_task("grow")], first)))
    assert reasons(site.run(deploy_swift())) == ""
    assert [change.partition(": ")[2] for change in site.changes[-2:]] == ["storage_node", "grow"]


def test_ovn_restarts_after_its_clients_know_all_members(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """While the cloud grows, the first Neutron knows only its own member. It would hang as soon as another one leads."""

    def noting(name: str) -> Callable[..., None]:
        return lambda run, *_: run.stage(name, [note_task(name)], hosts("control1"))

    @chain("services", hosts=CONTROLLER)
    def deploy_services(run: Run) -> None:
        steps._deploy_services(run, get_topology(run.inventory), (), 1)

    for name in ("_deploy_apis", "_deploy_nodes"):
        monkeypatch.setattr(steps, name, noting(name))
    monkeypatch.setattr(steps, "finish_ovn_rebuild", note_task("rebuild"))
    restart = Chain("restart", Stage("restart", [note_task("restart")], hosts("control1")))
    monkeypatch.setattr(steps, "restart_stale_members", lambda **_: restart)
    events: list[Event] = []
    assert reasons(site.run(deploy_services(), listeners=[events.append])) == ""
    # Two controllers must not rebuild the same load balancers at once.
    assert {len(event.data["hosts"]) for event in events if event.kind == "batch"} == {1}
    assert site.changes[-2:] == ["control1: _deploy_nodes", "control1: restart"]


def test_an_api_that_hangs_does_not_hide_the_others(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """Neutron takes all the time of the read. Keystone is not called silent for that, and its own check does not ask Neutron."""

    def request(_node, peer, _path, **_options):
        if peer[1] == 9696:
            raise TimedOutError("the time is up")
        return HttpAnswer(200, "OK", {}, json.dumps({"version": KEYSTONE}).encode())

    monkeypatch.setattr(http_probe, "probe_http", request)
    site["control1"].answer("list listeners", "LISTEN 0 1 127.0.0.1:9696 *:*\nLISTEN 0 1 127.0.0.1:5000 *:*\n----\n")
    assert "the time is up" in reasons(site.run(steps.service_status, on=hosts("control1")))
    answers = steps._apis_answer(("identity",), "control1", 1)
    assert reasons(site.run(Chain("check", Stage("keystone", [], hosts("control1"), after=answers)))) == ""


@pytest.mark.parametrize("name", ["api_proxy", "https_site"])
def test_a_proxy_that_does_not_start_leaves_the_others_running(site: Site, monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    def fail(task: Task) -> None:
        note_task("restart")(task)
        raise RefusedError("it does not start")

    @chain("proxies", hosts=CONTROLLER)
    def deploy_proxies(run: Run) -> None:
        steps._deploy_https(run, get_topology(run.inventory), None)
        steps._deploy_clusters(run, get_topology(run.inventory))

    monkeypatch.setattr(steps, "https_site", lambda task: Node(task).result())
    monkeypatch.setattr(steps, name, fail)
    assert "it does not start" in reasons(site.run(deploy_proxies()))
    assert site.changes == ["control1: restart"]


def test_rabbitmq_restarts_for_its_new_files(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    @chain("clusters", hosts=CONTROLLER)
    def deploy_clusters(run: Run) -> None:
        steps._deploy_clusters(run, get_topology(run.inventory))

    for name in ("api_proxy", "prepare_rabbitmq", "prepare_ovn", "open_ovn_databases"):
        monkeypatch.setattr(steps, name, lambda task: Node(task).result())
    for name in ("RABBITMQ", "OVN"):
        monkeypatch.setattr(steps, name, SimpleNamespace(form=lambda: Chain("form")))
    monkeypatch.setattr(steps, "restart_stale_members", lambda unit, **_: note_step(unit.name, "control1"))
    assert reasons(site.run(deploy_clusters())) == ""
    assert site.changes == ["control1: rabbitmq-server.service"]
