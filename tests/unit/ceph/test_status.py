"""`ceph.status` says what the state means for instances, and `ceph.unfreeze` uses the reserve only in steps."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack import Survey
from nornir_stack.notifications.problems import report_lines
from nornir_stack.reports.headline import find_failures
from nornir_stack.tasks import ceph
from nornir_stack.tasks.ceph.health.problems import interruption_problems
from nornir_stack.tasks.ceph.health.state import CephState
from tests.unit.ceph.test_deploy import FILE, deployed
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from tests.unit.scripted import Script


@pytest.mark.parametrize(
    ("fullest", "exit_code", "answer"),
    [
        (0.69, 0, "Ceph works: 69.0 GiB of 85.0 GiB are used. It has one copy"),
        (0.71, 3, "Ceph works"),
        (0.81, 1, "Storage at risk"),
        (0.86, 1, "Storage down: Ceph is full"),
    ],
)
def test_ceph_fills(scripted: Script, fullest: float, exit_code: int, answer: str) -> None:
    model = deployed(scripted, c1=FILE)
    model.fullest = fullest
    report = model.site.run(ceph.status(), dry_run=True)
    assert (report.exit_code, report.answer[: len(answer)]) == (exit_code, answer)
    assert len(report_lines(report)) == bool(exit_code)
    assert report.is_outage == ("ceph.unfreeze" in [failure.remedy for failure in find_failures(report)])


def test_a_paused_ceph_is_down(scripted: Script) -> None:
    """Ceph itself only warns."""
    model = deployed(scripted, c1=FILE)
    model.map_flags = "pauserd,pausewr,sortbitwise"
    report = model.site.run(ceph.status(), dry_run=True)
    assert (report.is_outage, "ceph osd unpause" in reasons(report)) == (True, True)


def test_a_laggy_group_is_a_problem_once_requests_hang(scripted: Script) -> None:
    model = deployed(scripted, c1=FILE)
    model.group_state = "active+clean+laggy"
    assert model.site.run(ceph.status(), dry_run=True).ok
    model.checks["SLOW_OPS"] = "HEALTH_WARN"
    assert "Run ceph.rolling_restart" in reasons(model.site.run(ceph.status(), dry_run=True))


@pytest.mark.parametrize(("pool", "applications", "exit_code"), [("new", ["rbd"], 0), (".mgr", [], 0), ("new", [], 3)])
def test_only_a_pool_that_stays_without_an_application_is_reported(
    scripted: Script, pool: str, applications: list[str], exit_code: int
) -> None:
    """Ceph's check is some seconds older than its list of pools."""
    model = deployed(scripted, c1=FILE)
    model.checks["POOL_APP_NOT_ENABLED"] = "HEALTH_WARN"
    model.pools[pool] = 1
    model.applications[pool] = {name: {} for name in applications}
    assert model.site.run(ceph.status(), dry_run=True).exit_code == exit_code


@pytest.mark.parametrize(("names", "answer"), [(["c1"], "Storage down"), (["c1", "c2", "c3"], "Storage degraded")])
def test_a_stopped_osd_that_the_monitors_have_not_noticed(scripted: Script, names: list[str], answer: str) -> None:
    model = deployed(scripted, **dict.fromkeys(names, FILE))
    del model.pools["own"]
    model.hosts["c1"].units.running_units -= {f"ceph-osd@{number}.service" for number in model.hosts["c1"].osds}
    report = model.site.run(ceph.status(), dry_run=True)
    assert (report.answer.partition(":")[0], report.down) == (answer, ("c1",))


def test_a_ceph_out_of_reach_is_not_declared_down(scripted: Script) -> None:
    model = deployed(scripted, c1=FILE)
    model.site["c1"].reachable = False
    report = model.site.run(ceph.status(), dry_run=True)
    assert (report.answer, report.is_outage) == ("Storage may be down: no host of Ceph could be read.", True)


def test_the_reserve_is_used_in_steps_and_returns_when_there_is_room(scripted: Script) -> None:
    model = deployed(scripted, c1=FILE)
    assert model.site.run(ceph.unfreeze()).answer == "Ceph is not full, and accepts writes."
    for model.fullest, limit in ((0.868, 0.9), (0.93, 0.95)):
        assert model.site.run(ceph.unfreeze()).answer.startswith("Ceph accepts writes again")
        assert model.site.run(ceph.unfreeze()).changed == model.site.run(ceph.deploy()).changed == ()
        assert model.limits["full"] == limit
    model.fullest = 0.955
    assert "reserve is used up" in model.site.refusal(ceph.unfreeze())

    model.fullest = 0.5
    assert "may use its reserve" in report_lines(model.site.run(ceph.status()))[0]
    assert model.site.run(ceph.deploy()).exit_code == 0
    assert model.limits["full"] == 0.85


def test_unfreeze_asks_a_host_that_reaches_the_monitors(scripted: Script) -> None:
    model = deployed(scripted, c1=FILE, c2=FILE, c3=FILE)
    model.fullest = 0.86
    model.site["c1"].answer("read the state of Ceph", "status ")
    assert model.site.run(ceph.unfreeze()).ok
    assert model.site.changes == ["c2: let Ceph fill 89 % of each OSD"]


def test_unfreeze_fails_if_a_writer_takes_the_new_room(scripted: Script) -> None:
    model = deployed(scripted, c1=FILE)
    model.checks["OSD_FULL"] = "HEALTH_ERR"
    assert "Ceph is full again" in reasons(model.site.run(ceph.unfreeze()))


def test_unfreeze_refuses_what_it_cannot_solve(scripted: Script) -> None:
    model = deployed(scripted, c1=FILE)
    model.checks["POOL_FULL"] = "HEALTH_WARN"
    assert "quota" in model.site.refusal(ceph.unfreeze())
    model.hosts["c1"].units.running_units.clear()
    assert "do not answer" in model.site.refusal(ceph.unfreeze())


@pytest.mark.parametrize(
    ("members", "name", "is_blocked"),
    [("", "a", False), ("a", "a", False), ("ab", "c", False), ("ab", "a", True), ("abc", "c", True)],
)
def test_a_host_without_ceph_is_not_a_member(members: str, name: str, is_blocked: bool) -> None:
    """Its network changes before its first deployment. The OSDs of the members are down here."""
    states = Survey({host: CephState(own_osds={0: "stopped"} if host in members else {}) for host in "abc"}, hosts=tuple("abc"))
    assert bool(interruption_problems(states, names=[name])) == is_blocked


def test_a_deployment_is_not_advised_for_a_silent_host(scripted: Script) -> None:
    model = deployed(scripted, c1=FILE, c2=FILE, c3=FILE)
    model.site["c3"].reachable = False
    report = model.site.run(ceph.status(), dry_run=True)
    assert "ceph.replace_host" in reasons(report)
    assert "ceph.deploy" not in report.to_json()
