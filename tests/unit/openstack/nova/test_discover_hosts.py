"""Adding compute nodes to Nova's cell, with a stand-in for nova-manage."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.chains.chain import Chain
from nornir_stack.connections.plugins import register_connections
from nornir_stack.connections.shell import protocol as framing
from nornir_stack.connections.shell import session
from nornir_stack.execution import locks
from nornir_stack.execution.chain_parts import Stage
from nornir_stack.selection.selectors import all_hosts
from nornir_stack.tasks.openstack.nova.nodes import compute_node
from nornir_stack.tasks.openstack.nova.nodes.compute_node import ComputeHosts, discover_hosts
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_stack.reports.report import Report

ALIVE = {"n1": True, "n2": False}


class Nova:
    """Nova's databases. `looks` are their states, one for each query, and the last state stays."""

    def __init__(self, called: Path, *looks: ComputeHosts) -> None:
        self.called, self.looks = called, list(looks)

    def rows(self, _node: object, _plane: object, _schema: str, sql: str) -> list[tuple[Any, ...]]:
        if sql is compute_node._SERVICES:
            return [(host, int(up)) for host, up in self.looks[0].services.items()]
        if sql is compute_node._REPORTED:
            return [(host,) for host in self.looks[0].reported]
        now = self.looks.pop(0) if len(self.looks) > 1 else self.looks[0]
        return [(host,) for host in (*now.mapped, *(now.reported if self.called.exists() else ()))]


@pytest.fixture
def called(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the file to which the stand-in writes its arguments."""
    (tmp_path / "runuser").write_text(f'#!/bin/sh\necho "$*" >>{tmp_path}/called\n')
    (tmp_path / "runuser").chmod(0o755)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setattr(locks, "HOST_LOCK", str(tmp_path / "lock"))
    prelude = framing.PRELUDE.replace("PATH=/usr/local/sbin", f"PATH={tmp_path}:/usr/local/sbin", 1)
    monkeypatch.setattr(session, "PRELUDE", prelude)
    monkeypatch.setattr(compute_node, "get_topology", lambda _inventory: None)
    monkeypatch.setattr(compute_node, "_PAUSE", 0.01)
    return tmp_path / "called"


def run(nova: Nova, monkeypatch: pytest.MonkeyPatch, *, dry_run: bool = False) -> Report:
    register_connections()
    monkeypatch.setattr(compute_node, "query_as_service", nova.rows)
    nr = fleet({"controller": ["c1"]}, {"c1": {"connection": "local"}})
    report = Chain("c", Stage("s", [discover_hosts], all_hosts)).run(nr, dry_run=dry_run)
    nr.close_connections()
    return report


def test_a_node_that_has_not_reported_yet_is_waited_for(called: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A node is up before Nova knows its resources. The task waits for them."""
    silent = ComputeHosts(ALIVE, frozenset(), frozenset())
    nova = Nova(called, silent, silent, ComputeHosts(ALIVE, frozenset({"n1"}), frozenset()))
    report = run(nova, monkeypatch)
    assert report.ok, report
    assert report.changed == ("s c1: add n1 to Nova's cell",)
    assert called.read_text() == "-u nova -- nova-manage cell_v2 discover_hosts\n"
    assert run(nova, monkeypatch).changed == ()


def test_the_scheduler_adds_the_node_at_the_same_moment(called: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """nova-manage then ends with exit code 2. The node is in the cell, so the task succeeds."""
    runuser = called.with_name("runuser")
    runuser.write_text(f"{runuser.read_text()}exit 2\n")
    assert run(Nova(called, ComputeHosts(ALIVE, frozenset({"n1"}), frozenset())), monkeypatch).ok


def test_a_node_that_is_not_added_to_the_cell(called: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A node that is not added is an error. A stopped node delays nothing, and a dry run does not wait."""
    monkeypatch.setattr(compute_node, "_REPORT_SECONDS", 0.5)
    silent = ComputeHosts(ALIVE, frozenset(), frozenset())
    plan = run(Nova(called, silent), monkeypatch, dry_run=True)
    assert plan.changed == ("s c1: add n1 to Nova's cell",)
    assert "n1: not added to Nova's cell" in run(Nova(called, silent), monkeypatch).stage("s").host("c1").error
    assert not called.exists()
    dead = ComputeHosts({"n2": False}, frozenset({"n2"}), frozenset())
    assert run(Nova(called, dead), monkeypatch).changed == ()
