"""A task that interrupts its host never runs on two hosts that replace each other."""

from __future__ import annotations

from threading import Timer
from types import SimpleNamespace
from typing import TYPE_CHECKING
from unittest.mock import Mock

import pytest

from nornir_stack import Chain, Check, Node, Stage, all_hosts, bind
from nornir_stack.changes.turns import Turns
from nornir_stack.errors import CancelledError
from nornir_stack.execution.guards import guard_checks
from nornir_stack.tasks.system.systemd.services import restart_service, service
from tests.unit.fleets import fleet
from tests.unit.scripted import Reply
from tests.unit.system.models import RUNNING, Systemd

if TYPE_CHECKING:
    from collections.abc import Sequence

    from nornir_stack.execution.chain_parts import BoundTask
    from tests.unit.scripted import Script, Site

ROLES = ["db", "loadbalancer", "controller", "compute", "network", "storage", "router", "hypervisor"]
RESTART = bind(restart_service, unit="app")
STOP = bind(service, unit="app", state="stopped")


@pytest.fixture(autouse=True)
def guards(monkeypatch: pytest.MonkeyPatch) -> list[SimpleNamespace]:
    """Replace the guards of the roles by an empty list."""
    points: list[SimpleNamespace] = []
    monkeypatch.setattr("nornir_stack.execution.guards.entry_points", lambda **_: points)
    return points


def running_site(scripted: Script, roles: dict[str, list[str]]) -> Site:
    site = scripted(fleet(roles))
    for name in site.nr.inventory.hosts:
        Systemd(site[name], app=RUNNING)
    return site


def interrupted_hosts(site: Site, task: BoundTask) -> list[str]:
    """Run a task that fails on the host `first`. Only hosts that run together with that host are interrupted, too."""
    site["first"].answer("SYSTEMCTL_SKIP_SYSV", Reply(exit_code=1))
    site.run(task)
    return sorted(change.partition(":")[0] for change in site.changes)


@pytest.mark.parametrize("task", [RESTART, STOP], ids=["restart", "stop"])
@pytest.mark.parametrize("role", ROLES)
def test_hosts_of_one_role_are_not_interrupted_together(scripted: Script, role: str, task: BoundTask) -> None:
    """The second host keeps its service, because the task failed on the first host."""
    site = running_site(scripted, {role: ["first", "second"]})
    assert interrupted_hosts(site, task) == ["first"]


@pytest.mark.parametrize(
    ("roles", "interrupted"),
    [
        ({"db": ["first"], "loadbalancer": ["second"]}, ["first", "second"]),
        ({"hypervisor": ["first"], "web": ["second"]}, ["first"]),
        ({"web": ["first"], "hypervisor": ["second"]}, ["first"]),
        ({"db": ["first", "third"], "compute": ["second"]}, ["first", "second"]),
        ({"db": ["first"], "compute": ["second", "third"]}, ["first", "second"]),
    ],
)
def test_hosts_of_different_roles_are_interrupted_together(
    scripted: Script, roles: dict[str, list[str]], interrupted: list[str]
) -> None:
    """A hypervisor is the exception, because its VMs can have any role."""
    assert interrupted_hosts(running_site(scripted, roles), RESTART) == interrupted


@pytest.mark.parametrize(
    ("host", "asked", "changes"),
    [("db2", [["db2"]], []), ("hv1", [["db1", "db2"]], []), ("web1", [], ["web1: systemctl restart -- app"])],
)
def test_the_guard_of_a_role_can_refuse(
    scripted: Script, guards: list[SimpleNamespace], host: str, asked: list[list[str]], changes: list[str]
) -> None:
    """For a hypervisor, the guard gets all hosts of its role. A guard does not delay hosts of other roles."""
    questions: list[list[str]] = []

    def guard(names: Sequence[str]) -> Check[None]:
        questions.append(list(names))
        return Check(lambda task: Node(task).result(), lambda _: ["db1 is not Synced."], all_hosts)

    guards.append(SimpleNamespace(name="db", load=lambda: guard))
    site = running_site(scripted, {"db": ["db1", "db2"], "hypervisor": ["hv1"], "web": ["web1"]})
    site.run(RESTART, limit=host)
    assert questions == asked
    assert site.changes == changes


def test_a_hypervisor_does_not_interrupt_the_guests_of_another(guards: list[SimpleNamespace]) -> None:
    """Otherwise a new machine could not get its network while the cluster waits for its VM."""
    places = {"own": "hv1", "other": "hv2", "inner": "hv1", "nested": "inner", "typo": "hv9"}
    roles = {"hypervisor": ["hv1", "hv2", "inner"], "vm": [*places, "vague"], "db": [*places, "vague", "unknown", "hv2"]}
    nr = fleet(roles, {name: {"vm": {"hypervisor": place}} for name, place in places.items()})
    guard = Mock()
    guards.append(SimpleNamespace(name="db", load=lambda: guard))
    list(guard_checks(["hv1"], nr.inventory, is_first=False))
    assert set(guard.call_args.args[0]) == {"own", "inner", "nested", "typo", "vague", "unknown"}


def test_the_guard_waits_for_the_host_of_the_last_batch(scripted: Script, guards: list[SimpleNamespace]) -> None:
    answers = iter([[], ["db1 is not Synced."], []])
    check = Check(lambda task: Node(task).result(), lambda _: next(answers), all_hosts, timeout=60)
    guards.append(SimpleNamespace(name="db", load=lambda: lambda _: check))
    site = running_site(scripted, {"db": ["db1", "db2"]})
    assert site.run(Chain("c", Stage("stop", [STOP], all_hosts, serial=1))).ok


def test_an_interruption_ends_the_wait_for_a_turn() -> None:
    """The host does not stop its service later, and the engine does not count it as waiting."""
    turns = Turns(lambda _: None)
    rescue = Timer(10, turns.admit, [["db1"]])  # ends a wait that ignores the interruption
    rescue.start()
    with pytest.raises(CancelledError):
        turns.wait("db1", Mock(side_effect=CancelledError("interrupted")))
    rescue.cancel()
    assert turns.waiting == set()
