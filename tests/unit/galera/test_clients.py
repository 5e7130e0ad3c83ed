"""The first line of `galera.status`, and what it says about the way from a client to the members."""

from __future__ import annotations

import sys
import time
from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from nornir_stack import Node, Survey
from nornir_stack.execution.locks import inventory_lock
from nornir_stack.tasks.galera.client_view.heartbeat import Attempt
from nornir_stack.tasks.galera.client_view.status_headline import (
    ClientView,
    client_path_problems,
    describe_effect,
    login_warnings,
)
from nornir_stack.tasks.galera.status import explain_problems, status
from nornir_stack.tasks.loadbalancer.backend_states import BackendState, HaproxyState
from nornir_stack.tasks.loadbalancer.keepalived import VirtualIpStatus
from tests.unit.galera.shorthand import cluster
from tests.unit.galera.test_rolling_restart import WELL

if TYPE_CHECKING:
    from nornir.core.task import Task

    from nornir_stack import Result
    from tests.unit.galera.model_cluster import NewCluster

GOOD, BAD = Attempt("10.0.0.100:3307"), Attempt("10.0.0.100:3307", "no answer within 10 s")
STALLED = {"db3": "synced A 9 stalled"}


def view(rows: dict[str, str], *attempts: Attempt, commits: bool = True) -> ClientView:
    return ClientView(cluster({**WELL, **rows}), attempts=Survey({"lb1": attempts}), commits=commits)


@pytest.mark.parametrize(
    ("seen", "line"),
    [
        (view({}, BAD), "Database down: clients cannot write, because 10.0.0.100:3307 fails."),
        (view(STALLED, BAD), "Database down: clients cannot write, because writes are stuck on db3."),
        (view(STALLED, GOOD, commits=False), "Database down: clients cannot write, because writes are stuck on db3."),
        (view(STALLED, GOOD), "Database at risk: clients can write, but there are problems."),
        (view({}, GOOD, BAD), "Database degraded: only some clients can write."),
        (view({"db3": "down A 9"}, GOOD), "Database degraded: clients can write, but only 2 of 3 members serve."),
        (view({}, replace(BAD, has_login=False)), "Database at risk: nothing blocks writes, but there are problems."),
        (view(dict.fromkeys(WELL, "down A 9")), "Database down: clients cannot write, because no member serves them."),
    ],
)
def test_the_first_line(seen: ClientView, line: str) -> None:
    assert describe_effect(seen) == line
    assert seen.is_outage == line.startswith("Database down")


def test_a_cluster_out_of_reach_is_not_declared_down() -> None:
    silent = dict.fromkeys(WELL, "gone")
    assert describe_effect(view(silent)) == "Database may be down: no member could be read."
    assert describe_effect(view({**silent, "db1": "outside A 9"})) == "Database down: no member is known to serve clients."


def test_a_limit_of_connections_is_the_cause() -> None:
    at_limit = replace(view({}, BAD), balancers=Survey({"lb1": HaproxyState(True, (), (), reached_limit=4096)}))
    assert describe_effect(at_limit).endswith("because all connections of lb1 are in use.")
    assert "lb1: all 4096 connections of HAProxy are in use (maxconn)" in client_path_problems(at_limit)[-1]
    assert describe_effect(replace(view({}, BAD), crowded=("db1",))).endswith("because all connections of db1 are in use.")
    assert explain_problems(at_limit, [], lost=()).run == ""


def test_drained_members_are_the_cause() -> None:
    """A dry run finds that too. Without load balancers the flag has no effect."""
    direct = view(dict.fromkeys(WELL, "synced A 9 drained"), commits=False)
    drained = replace(direct, balancers=Survey({"lb1": HaproxyState(True, (), ())}, hosts=("lb1",)))
    assert (direct.is_outage, describe_effect(drained)) == (
        False,
        "Database down: clients cannot write, because the members are drained.",
    )
    assert "galera.drain drained=no" in client_path_problems(drained)[0]
    assert explain_problems(drained, [], lost=()).run == ""


def test_two_owners_of_the_virtual_ip() -> None:
    owner = VirtualIpStatus("10.0.0.100", shared=True, has_address=True, keepalived=True, haproxy=True)
    (problem,) = client_path_problems(replace(view({}, GOOD), addresses=Survey({"lb1": owner, "lb2": owner})))
    assert problem.startswith("lb1 and lb2 both have the virtual IP 10.0.0.100")


def test_a_lost_member_is_not_missed_as_a_load_balancer() -> None:
    without = replace(view({}, GOOD), balancers=Survey({}, {"db3": "timeout"}))
    assert client_path_problems(without) == ["No answer from the load balancer db3: timeout"]
    assert client_path_problems(without, lost=["db3"]) == []


def test_a_commit_that_could_not_be_tested_is_a_problem() -> None:
    """The attempt from the other load balancer has succeeded."""
    seen = replace(view({}), attempts=Survey({"lb1": (GOOD,)}, {"lb2": "timeout"}))
    assert client_path_problems(seen) == ["A commit could not be tested from lb2: timeout"]


def test_a_missing_login_is_a_warning() -> None:
    without = view({}, replace(BAD, has_login=False))
    assert (client_path_problems(without), len(login_warnings(without))) == ([], 1)
    assert login_warnings(view({}, GOOD)) == []


@pytest.mark.parametrize(
    ("changes", "problem"),
    [
        ({}, ""),
        ({"status": "DOWN", "check_result": "L4TOUT"}, "lb1 does not reach db1 (L4TOUT)"),
        ({"status": "DOWN", "check_result": "L7STS 503 drained"}, ""),
        ({"status": "DOWN 1/2", "check_result": "L4OK (tcp-check)"}, ""),
        ({"state": "maint"}, "lb1: all backends of writes are drained or in maintenance"),
    ],
)
def test_between_a_load_balancer_and_a_member(changes: dict[str, str], problem: str) -> None:
    backend = replace(BackendState("writes", "db1", "", "UP", "ready", 1, False, "", 0, 0), **changes)  # type: ignore[arg-type]
    seen = replace(view({}), balancers=Survey({"lb1": HaproxyState(True, (backend,), ())}))
    assert [text.partition(". ")[0] for text in client_path_problems(seen)] == [problem] * bool(problem)


@pytest.mark.parametrize("dry_run", [True, False])
def test_only_a_real_run_commits(galera: NewCluster, monkeypatch: pytest.MonkeyPatch, dry_run: bool) -> None:
    """It reports no change, and does not wait for the lock of another run."""
    asked = []

    def try_as_client(task: Task, *, commits: bool, **_: object) -> Result[tuple[Attempt, ...]]:
        asked.append((task.host.name, commits))
        return Node(task).result((GOOD,))

    monkeypatch.setattr(sys.modules[status.__module__], "try_as_client", try_as_client)
    site = galera(tls=False).site
    for name in WELL:
        site[name].answer(
            "read disk and clock", lambda _: f"blocks 9\navailable 9\nblock_size 1\nunit_age 1\nclock {time.time()}"
        )
        site[name].answer("read how far the binary logs", "1")
        site[name].answer("list the backups in", "free 1 1\nnow 1")
        site[name].answer_sql("wsrep_flow_control_paused_ns", [])
        site[name].answer_sql("SELECT SLEEP", [])
    with inventory_lock(site.nr.inventory, "a backup", 0, lambda: False):
        report = site.run(status(clock=60), dry_run=dry_run, wait=0)
    assert (report.exit_code, report.changed, asked) == (0, (), [("lb1", not dry_run)])
    assert report.answer.startswith("Nothing blocks writes, but a dry run sends none." if dry_run else "Clients can write.")
