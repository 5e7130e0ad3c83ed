"""The order of a rolling restart, its reasons, and its blockers."""

from dataclasses import replace

import pytest

from nornir_stack.errors import RefusedError
from nornir_stack.reports.survey import Survey
from nornir_stack.tasks.galera.planning.restart_order import (
    RestartStep,
    current_writers,
    plan_restart_order,
    start_command,
    stop_blockers,
    without_servers,
    writer_last,
)
from nornir_stack.tasks.galera.steps.read_restart_facts import RollingTarget
from nornir_stack.tasks.loadbalancer.backend_states import HaproxyState
from tests.unit.galera.test_rolling_restart import WELL, balancer, changed, names, seen, server


def why(**words: object) -> str:
    (turn,) = plan_restart_order(seen(db2=changed(**words)))
    return turn.why


@pytest.mark.parametrize(
    ("count", "shown"), [(1, "p0"), (4, "p0, p1, p2, p3"), (5, "p0, p1, p2, p3 and 1 more"), (7, "p0, p1, p2, p3 and 3 more")]
)
def test_four_packages_are_shown(count: int, shown: str) -> None:
    """The reason has up to four names, and the number of the other packages."""
    assert why(pending=tuple(f"p{number}" for number in range(count))) == f"db2 has newer packages ({shown})"


def test_only_a_newer_configuration_counts() -> None:
    """Only a file that is newer than the server's start needs a restart."""
    assert plan_restart_order(seen(db2=changed(configured=100, started=100))) == ()
    assert "changed after the server started" in why(configured=101, started=100)


def test_requested_restarts() -> None:
    """The reason is the same for a named member and for all members."""
    assert [turn.why for turn in plan_restart_order(seen(), members=["db2"])] == ["db2: restart requested"]
    assert plan_restart_order(seen(), only_changed=False)[1].why == "db2: restart requested"


def test_unreachable_and_unknown_members() -> None:
    """The error distinguishes an unreachable member from a host that is not in the cluster."""
    with pytest.raises(RefusedError, match="No answer from db3"):
        plan_restart_order(seen({**WELL, "db3": "gone"}), members=["db3"])
    with pytest.raises(RefusedError, match="Not in the cluster: db9"):
        plan_restart_order(seen({**WELL, "db3": "gone"}), members=["db9"])


def test_no_members_differ_from_silent_members() -> None:
    with pytest.raises(RefusedError, match="no host with the role 'db'"):
        plan_restart_order(Survey({}, {}))
    with pytest.raises(RefusedError, match="No answer from db1"):
        plan_restart_order(seen(dict.fromkeys(WELL, "gone")))


def test_a_stopped_member_makes_recover_the_next_command() -> None:
    """Unless it is the member that the command is about."""
    stopped = seen({**WELL, "db3": "down A 9"})
    with pytest.raises(RefusedError) as refusal:
        plan_restart_order(stopped)
    assert refusal.value.run == "galera.recover"
    assert start_command(stopped, "db3") == ""


def test_a_single_member() -> None:
    """A single member is not restarted, because the database would stop."""
    with pytest.raises(RefusedError, match="db1 is the only member"):
        plan_restart_order(seen({"db1": "synced A 9"}), members=["db1"])
    assert plan_restart_order(seen({"db1": "synced A 9"})) == ()


def test_held_packages() -> None:
    """Held packages prevent a restart, but not the return to service."""
    held = changed(held_back=("mariadb-server",))
    assert plan_restart_order(seen(lb=balancer(db2="drain"), db2=held)) == (
        RestartStep("db2", "db2 is still drained and will return to service", restart=False),
    )
    with pytest.raises(RefusedError, match="held at their version: mariadb-server"):
        plan_restart_order(seen(db2=held), members=["db2"])
    with pytest.raises(RefusedError, match="held at their version: mariadb-server"):
        plan_restart_order(seen(lb=balancer(db2="drain"), db2=held), members=["db2", "db3"])


def test_the_writer_comes_last() -> None:
    """Writers come last, and each member is listed once."""
    assert writer_last(seen(lb=balancer()), ["db1", "db2", "db3"]) == ["db2", "db3", "db1"]
    assert writer_last(seen(), ["db1", "db2"]) == ["db1", "db2"]


def test_writers_are_those_of_single_writer_listeners() -> None:
    """Each listener with a single writer has one: the first backend that is up, or else a backup server.

    A balanced listener has none.
    """
    balanced = HaproxyState(running=True, backends=(server("db1"), server("db2")), declared=())
    assert current_writers(Survey({"lb1": RollingTarget(haproxy=balanced)})) == []
    other = tuple(replace(server(name, backup=place > 0), listener="more") for place, name in enumerate(("db3", "db1")))
    servers = (*(server(name, backup=place > 0) for place, name in enumerate(("db1", "db2"))), *other)
    assert current_writers(
        Survey({"lb1": RollingTarget(haproxy=HaproxyState(running=True, backends=servers, declared=()))})
    ) == ["db1", "db3"]
    down = (server("db1", status="DOWN"), server("db2", backup=True))
    assert current_writers(Survey({"lb1": RollingTarget(haproxy=HaproxyState(running=True, backends=down, declared=()))})) == [
        "db2"
    ]
    stand_ins = (server("db2", backup=True), server("db1"), server("db3", backup=True))
    assert current_writers(
        Survey({"lb1": RollingTarget(haproxy=HaproxyState(running=True, backends=stand_ins, declared=()))})
    ) == ["db1"]


def test_another_member_must_be_synced() -> None:
    """Another member must be Synced. A donor is not enough."""
    donor = {"db1": "synced A 9", "db2": "donor A 9"}
    assert "No other member would remain in service." in stop_blockers(seen(donor), "db1")
    assert "No member is Synced." in stop_blockers(seen({"db1": "donor A 9", "db2": "donor A 9"}), "")
    assert "No member is Synced." not in stop_blockers(seen(), "")
    assert "No other member would remain in service." not in stop_blockers(seen(), "db1")


def test_a_load_balancer_without_a_member() -> None:
    """Only the backends of this member are removed."""
    pairs = (("writes", "db1"), ("reads", "db1"), ("reads", "db2"))
    assert without_servers(HaproxyState(running=True, backends=(), declared=pairs), "db1").declared == (("reads", "db2"),)


def test_all_load_balancers_must_answer() -> None:
    """A load balancer that does not answer prevents every restart."""
    place = seen(lb=balancer())
    dead = RollingTarget(haproxy=HaproxyState(running=False, backends=(), declared=()))
    two = Survey({**place, "lb2": dead}, {}, (*place.hosts, "lb2"))
    assert [sentence for sentence in stop_blockers(two, "db1") if "lb2" in sentence]
    assert names(plan_restart_order(place, members=["db1"])) == ["db1"]
