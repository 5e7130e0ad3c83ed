"""New files never stop all copies of a service."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack import Chain, Check, Cluster, MemberState, Node, Result, Run, chain
from nornir_stack.tasks.openstack.hosts.restart_in_turn import MemberUnit, restart_stale_members, start_member, take_turns
from nornir_stack.tasks.openstack.topology import CONTROLLER
from tests.unit.installed_host import InstalledHost
from tests.unit.maintenance.models import note_task
from tests.unit.openstack.cloud_hosts import cloud_fleet
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from nornir.core.task import Task

    from tests.unit.scripted import Script

UNIT = MemberUnit("member.service", ("/etc/member.conf",))
STARTED = "Tue 2026-11-24 18:20:36 UTC"


class Members:
    """Running members that have new files.

    Attributes:
        stale: The members that have not restarted since.
        down: The members that are not healthy.
        fragile: The members that are down after a restart.
    """

    def __init__(self, scripted: Script, *names: str) -> None:
        self.site = scripted(cloud_fleet({"controller": list(names)}, virtual_ips=False))
        self.names = names
        self.stale, self.down, self.fragile = set(names), set[str](), set[str]()
        for name in names:
            self._answer(name)

    def _answer(self, name: str) -> None:
        def restart(_: object) -> None:
            self.stale.remove(name)
            self.down |= self.fragile & {name}

        host = self.site[name]
        InstalledHost(host).running_units.add(UNIT.name)
        host.answer("read the start of", lambda _: f"{STARTED}\n{2e9 if name in self.stale else 1e9}")
        host.answer("systemctl restart", restart)

    def restart(self) -> Chain:
        def observe(task: Task) -> Result[MemberState]:
            state = MemberState(has_data=True, healthy=task.host.name not in self.down, members=self.names)
            return Node(task).result(state)

        def join(task: Task, *, seed: str) -> Result[None]:
            raise AssertionError((task, seed))

        return restart_stale_members(
            cluster=Cluster("test", CONTROLLER, observe=observe, bootstrap=observe, join=join), unit=UNIT
        )


def start(task: Task) -> None:
    start_member(Node(task), UNIT)


@pytest.mark.parametrize(("names", "stale"), [(("c1",), set()), (("c1", "c2", "c3"), {"c1", "c2", "c3"})])
def test_only_a_lone_member_restarts_while_it_is_prepared(scripted: Script, names: tuple[str, ...], stale: set[str]) -> None:
    members = Members(scripted, *names)
    assert reasons(members.site.run(start, on=CONTROLLER)) == ""
    assert members.stale == stale


def test_only_members_with_new_files_restart(scripted: Script) -> None:
    members = Members(scripted, "c1", "c2", "c3")
    members.stale.remove("c2")
    assert members.site.run(members.restart()).ok
    assert members.site.changes == [f"{name}: systemctl restart -- {UNIT.name}" for name in ("c1", "c3")]
    assert members.site.run(members.restart()).changed == ()


@pytest.mark.parametrize(("fragile", "stale"), [("c1", {"c2", "c3"}), ("c3", set())])
def test_a_member_that_does_not_return_ends_the_run(scripted: Script, fragile: str, stale: set[str]) -> None:
    members = Members(scripted, "c1", "c2", "c3")
    members.fragile = {fragile}
    assert f"{fragile} is not healthy" in reasons(members.site.run(members.restart()))
    assert members.stale == stale


def test_no_member_restarts_while_another_is_down(scripted: Script) -> None:
    members = Members(scripted, "c1", "c2", "c3")
    members.down = {"c3"}
    assert "c3 is not healthy" in members.site.refusal(members.restart())
    members.stale = set()
    assert members.site.run(members.restart()).ok
    members.site["c3"].reachable = False
    assert "c3" in members.site.refusal(members.restart())


def test_a_service_that_does_not_answer_keeps_its_other_copies_running(scripted: Script) -> None:
    """c3 does not have the service yet, which does not delay c1."""
    site = scripted(cloud_fleet({"controller": ["c1", "c2", "c3"]}, virtual_ips=False))

    def answers(task: Task) -> Result[bool]:
        return Node(task).result(task.host.name == "c1")

    @chain("test", hosts=CONTROLLER)
    def restart(run: Run) -> None:
        check = Check(answers, lambda found: [f"{host} is down" for host in found if not found[host]], CONTROLLER)
        take_turns(run, "restart", note_task("restart"), ("c1", "c2", "c3"), after=check)

    assert "c2 is down" in reasons(site.run(restart()))
    assert site.changes == ["c1: restart", "c2: restart"]
