"""Default values of plans, and the choice between equal members."""

from nornir_stack.tasks.galera.planning.bootstrap import plan_deploy
from nornir_stack.tasks.galera.planning.components import NO_MEMBERS
from nornir_stack.tasks.galera.planning.member import UNDEFINED
from nornir_stack.tasks.galera.planning.plan import Blocked, BootstrapTarget, NoChange, StartPlan
from nornir_stack.tasks.galera.planning.recovery import plan_recovery
from tests.unit.galera.shorthand import cluster, told


def test_defaults() -> None:
    """By default no member is bootstrapped, and the position is undefined."""
    assert StartPlan().target is None
    assert (BootstrapTarget("db2").position, BootstrapTarget("db2").new_cluster) == (UNDEFINED, False)


def test_the_older_release_is_bootstrapped() -> None:
    """At equal positions the older release is bootstrapped, because it cannot take an SST from a newer one.

    A higher seqno wins over that.
    """
    rows = {"db1": "down A 9 v=11.8.2", "db2": "down A 9 v=10.11.6", "db3": "down A 9 v=11.4.1"}
    assert told(plan_recovery(cluster(rows))).startswith("bootstrap db2 ")
    assert told(plan_recovery(cluster({**rows, "db3": "down A 10 v=11.8.2"}))).startswith("bootstrap db3 ")
    assert told(plan_recovery(cluster(dict.fromkeys(rows, "down A 9 v=")))).startswith("bootstrap db1 ")


def test_a_kept_member_with_unreadable_data_loses_nothing() -> None:
    """Only the data of other members are reported as lost."""
    rows = {"db1": "unsafe databases=app recovered=0:-1", "db2": "unsafe databases=app recovered=0:-1"}
    plan = plan_recovery(cluster(rows), keep="db1")
    assert isinstance(plan, StartPlan)
    assert [loss for loss in plan.losses if "the data of db1" in loss] == []
    assert [loss for loss in plan.losses if "the data of db2" in loss]


def test_an_inventory_without_members_is_refused() -> None:
    assert plan_deploy(cluster({})) == Blocked(NO_MEMBERS)


def test_members_that_are_cut_off_get_the_next_command() -> None:
    decision = plan_deploy(cluster(dict.fromkeys(("db1", "db2", "db3"), "outside A 9")))
    assert isinstance(decision, Blocked)
    assert decision.run == "galera.recover"


def test_a_cluster_with_a_backup_is_complete_without_its_lost_member() -> None:
    """The run does not wait for the desynced member, and describes only this member."""
    decision = plan_deploy(cluster({"db1": "synced A 9", "db2": "donor A 9 desynced", "db3": "gone"}), lost=["db3"])
    assert decision == NoChange("The cluster is complete. Synced members: db1. db2 is desynced (wsrep_desync = ON).")
