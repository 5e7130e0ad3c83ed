"""Hosts stop running services one after the other, and do all other work in parallel."""

from __future__ import annotations

import ast
from threading import Barrier
from types import SimpleNamespace
from typing import TYPE_CHECKING

import pytest
from nornir.core.task import Task

from nornir_stack.chains.chain import Chain
from nornir_stack.connections.plugins import register_connections
from nornir_stack.errors import RefusedError
from nornir_stack.execution.chain_parts import Check, Stage
from nornir_stack.node import Node
from nornir_stack.results.status import Status
from nornir_stack.results.task_result import Result
from nornir_stack.selection.selectors import all_hosts
from tests import ROOT
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from nornir.core import Nornir

DB = ["db1", "db2", "db3"]
# Functions that stop or restart a service themselves, and why they need no turn.
NO_TURN = {
    "ceph.cluster.monitors.restart_for_key": "Ceph is healthy only when all its daemons have the new key.",
    "monitoring.prometheus.prometheus": "No client needs Prometheus to stay up, and it restarts only for a change of its login.",
    "openstack.upkeep.repair_units.continue_units": "The member was frozen, and has served nobody.",
    "vm.hypervisor.install.libvirt": "The VMs keep running.",
    "openstack.conversion.steps.bootstrap_galera": "The only controller has stopped its APIs, as the operator has asked.",
    "networking.links.apply_commands": "The restart of networkd is a step of `_apply`, which waits for the turn.",
    "ceph.replace.stop_osd": "Ceph does not need the OSD, and its guard would refuse while that is down.",
    "openstack.firewall.deploy._load": "The unit only loads rules, in one transaction.",
    "galera.arbitrator._restart_garbd": "garbd has no clients, and the members keep the quorum.",
    "galera.backups.binlog_stream.stop_receiver": "The sender repeats what the receiver missed.",
    "galera.backups.binlog_stream._start_stream": "The stream has no clients, and continues where it stopped.",
    "galera.member.exclusions._write_unit": "The unit is only disabled, and has no clients.",
    "galera.health_endpoint.health_endpoint": "The socket is closed for a moment. HAProxy drops a member only after several failures.",
    "galera.member.start_and_stop.restart_without_bootstrap": "The Galera chains choose the order, even if the cluster is not healthy.",
    "galera.member.start_and_stop.evict_member": "As above.",
    "galera.member.start_and_stop.discard_data": "As above.",
    "galera.member.server_unit.start_service": "As above.",
    "galera.member.server_unit.stop_service": "As above.",
    "loadbalancer.lan_watch.remove_lan_watch": "It only watches, and serves no client.",
    "loadbalancer.single_virtual_ip.remove_keepalived": "The virtual IP is not shared any longer, so no other host could take it.",
    "loadbalancer.single_virtual_ip._add_address": "As above.",
    "loadbalancer.single_virtual_ip._write_unit": "As above.",
    "loadbalancer.single_virtual_ip.remove_address": "As above.",
    "maintenance.limit_logs.journal_limits": "journald has no clients on other hosts.",
    "maintenance.outage.resume_note.delete_note": "The unit is only disabled, and has no clients.",
    "maintenance.power.stop_group": "The operator has agreed to the outage of these services.",
    "galera.steps.shutdown.stop_member": "The operator switches the whole site off.",
    "maintenance.power.power_off": "maintenance.shutdown has stopped all services before",
    "system.reboot.start_reboot": "maintenance.patch reboots one host at a time, between its own checks",
    "monitoring.exporters.install_program": "Prometheus repeats its requests.",
    "networking.links._removal_steps": "These are steps of `_apply`, which waits for the turn.",
    "networking.services.commands_for": "The task has the decorator interrupts_host.",
    "networking.services.restore_commands": "As above.",
    "openstack.ceilometer.mongodb_compact.stop_writers": "All writers must stop before the database is compacted.",
    "openstack.neutron.ovn_sync.forget_old_databases": "The controller is lost, so the agent cannot answer anyway.",
}


@pytest.fixture
def nr(both_runners: None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Nornir]:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    register_connections()
    nr = fleet({"db": DB, "loadbalancer": ["lb1"]}, {"db1": {"connection": "local"}})
    yield nr
    nr.close_connections()


def restart(lines: list[str], *, fails: str = "", together: int = 1) -> Callable[..., Result[None]]:
    """Return a task that works in parallel with `together` hosts, and then restarts a service."""
    barrier = Barrier(together)

    def body(task: Task) -> Result[None]:
        barrier.wait(10)
        lines.append("work")
        Node(task).wait_for_turn()
        lines.append(f"stop {task.host.name}")
        if task.host.name == fails:
            raise RefusedError("it does not start")
        lines.append(f"start {task.host.name}")
        return Result(task.host, None)

    return body


def test_hosts_of_one_role_restart_one_after_the_other(nr: Nornir) -> None:
    """The work before the restart is parallel. A host of another role does not wait for the members."""
    lines: list[str] = []
    assert Chain("c", Stage("s", [restart(lines, together=4)], all_hosts)).run(nr).ok
    assert lines[:4] == ["work"] * 4
    members = [line for line in lines[4:] if "db" in line]
    assert members == [f"{verb} {name}" for name in DB for verb in ("stop", "start")]
    assert lines.index("stop lb1") < lines.index("stop db2")


def test_more_hosts_than_threads(nr: Nornir, monkeypatch: pytest.MonkeyPatch) -> None:
    """Waiting hosts use all threads. They have their turn before the other hosts begin."""
    monkeypatch.setattr("nornir_stack.execution.host_runner.MAX_WORKERS", 2)
    lines: list[str] = []
    assert Chain("c", Stage("s", [restart(lines)], all_hosts)).run(nr).ok
    assert len(lines) == 12


def test_no_host_is_interrupted_after_a_failure(nr: Nornir) -> None:
    """The others keep their running services, and their errors name the host that failed."""
    lines: list[str] = []
    report = Chain("c", Stage("s", [restart(lines, fails="db1")], all_hosts)).run(nr)
    assert [line for line in lines if "db" in line] == ["stop db1"]
    assert "db1 failed in its turn" in report.stage("s").host("db3").error


def test_the_guards_are_asked_before_each_turn(nr: Nornir, monkeypatch: pytest.MonkeyPatch) -> None:
    """The second member keeps its service, because the first one is not Synced again."""
    lines: list[str] = []

    def look(task: Task) -> Result[None]:
        return Result(task.host, None)

    def guard(names: list[str]) -> Check[None]:
        return Check(look, lambda _: ["db1 is not Synced."] if names == ["db2"] else [], all_hosts)

    point = SimpleNamespace(name="db", load=lambda: guard)
    monkeypatch.setattr("nornir_stack.execution.guards.entry_points", lambda group: [point] if "guards" in group else [])
    report = Chain("c", Stage("s", [restart(lines)], all_hosts)).run(nr)
    assert [line for line in lines if "db" in line] == ["stop db1", "start db1"]
    assert report.stage("s").host("db2").error == (
        "db2: its service was not stopped or restarted: db1 is not Synced. Solve this, then run the command again."
    )
    assert report.stage("s").host("db1").status is Status.OK


def test_a_dry_run_does_not_wait(nr: Nornir) -> None:
    """It stops nothing, so all hosts go on together."""
    together = Barrier(4)

    def body(task: Task) -> Result[None]:
        Node(task).wait_for_turn()
        together.wait(10)
        return Result(task.host, None)

    assert Chain("c", Stage("s", [body], all_hosts)).run(nr, dry_run=True).ok


@pytest.mark.parametrize(("age", "asked"), [(0.0, False), (3600.0, True)])
def test_a_service_that_just_started_does_not_wait(
    nr: Nornir, monkeypatch: pytest.MonkeyPatch, age: float, asked: bool
) -> None:
    """On a new host, the package starts the service. It has no clients, so a first deployment stays parallel."""
    turns: list[str] = []
    monkeypatch.setattr("nornir_stack.changes.turns.Turns.wait", lambda _, host, __: turns.append(host))

    def body(task: Task) -> Result[None]:
        node = Node(task)
        uptime = float(node.read("cat", "/proc/uptime").text.split()[0])
        node.wait_for_turn(active_since=uptime - age)
        return node.result()

    assert Chain("c", Stage("s", [body], all_hosts)).run(nr, limit="db1").ok
    assert bool(turns) is asked


def stopping_functions() -> Iterator[tuple[str, str]]:
    """Yield the functions of tasks that pass `systemctl stop` or similar words to a call, and their source."""
    for path in sorted((ROOT / "tasks").rglob("*.py")):
        text = path.read_text()
        if "systemctl" not in text:
            continue
        for function in (node for node in ast.walk(ast.parse(text)) if isinstance(node, ast.FunctionDef)):
            calls = (node for node in ast.walk(function) if isinstance(node, ast.Call))
            if any(_stops(call) for call in calls):
                module = ".".join(path.relative_to(ROOT / "tasks").with_suffix("").parts)
                yield f"{module}.{function.name}", ast.get_source_segment(text, function) or ""


def _stops(call: ast.Call) -> bool:
    words = [word.value if isinstance(word, ast.Constant) else None for word in call.args]
    # A verb that is not a constant may be any verb.
    harmless = {"start", "enable", "reload", "daemon-reload", "is-active", "is-enabled", "show", "unset-environment"}
    return "systemctl" in words and words[words.index("systemctl") + 1 :][:1] not in [[word] for word in harmless]


def test_every_stop_of_a_service_waits_for_its_turn() -> None:
    """`system.service` and `system.restart_service` wait for it. Code that calls systemctl itself must do so, or give a reason."""
    found = {name for name, source in stopping_functions() if "wait_for_turn" not in source}
    assert found == set(NO_TURN)
