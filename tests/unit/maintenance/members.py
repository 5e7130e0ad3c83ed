"""A model of the Galera members on scripted hosts, for the commands of maintenance."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any

from nornir_stack import Node
from nornir_stack.tasks.galera.member.observe import read_member
from nornir_stack.tasks.galera.steps.read_restart_facts import MemberMaintenance, observe_maintenance
from tests.unit.galera.shorthand import cluster
from tests.unit.maintenance.models import stand_in

if TYPE_CHECKING:
    import pytest
    from nornir.core.task import Task

    from nornir_stack import Result
    from nornir_stack.commands import Command
    from nornir_stack.tasks.galera.planning.member import Member
    from tests.unit.scripted import Site

MEMBERS = ["db1", "db2", "db3"]
GALERA = {name: {"galera": {"cluster_name": "test", "address": f"10.0.0.{name[-1]}"}} for name in MEMBERS}


class Members:
    """Three Synced members that stop and start.

    Attributes:
        states: The state of each member, in the words of `shorthand`.
        faults: A change, to the states that members have from that change on.
        passing: A change, to the states that its member shows at the next reads. The last state stays.
        backups: The backups that run on each member.
    """

    def __init__(self, site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
        self._site = site
        self.states = dict.fromkeys(MEMBERS, "synced A 9")
        self.faults: dict[str, dict[str, str]] = {}
        self.passing: dict[str, list[str]] = {}
        self.backups: tuple[str, ...] = ()
        stand_in(monkeypatch, read_member, self._read)
        stand_in(monkeypatch, observe_maintenance, self._observe)
        for name in MEMBERS:
            site[name].answer("systemctl stop mariadb", partial(self._stop, name))
            site[name].answer("systemctl restart mariadb", partial(self._start, name))
            site[name].answer("wait for mariadb-upgrade")

    def _read(self, node: Node, **_: Any) -> Member:
        assert node.connection.alive
        for change in self._site.changes:
            if self.passing.get(change) and change.startswith(f"{node.name}: "):
                self.states[node.name] = self.passing[change].pop(0)
        states = dict(self.states)
        for change in self._site.changes:
            states |= self.faults.get(change, {})
        return cluster(states)[node.name]

    def _observe(self, task: Task, **_: Any) -> Result[MemberMaintenance]:
        node = Node(task)
        return node.result(MemberMaintenance(self._read(node), backups=self.backups))

    def _stop(self, name: str, _: Command) -> None:
        self.states[name] = "down A 9"
        if "synced A 9" not in self.states.values():
            self.states[name] += " flag"

    def _start(self, name: str, _: Command) -> None:
        self.states[name] = "synced A 9"
