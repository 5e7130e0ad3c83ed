"""`galera.deploy_arbitrator` on scripted hosts."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir_stack.tasks.galera.arbitrator import deploy_arbitrator, deploy_garbd
from nornir_stack.tasks.galera.remove_member import remove_member
from tests.unit.fleets import fleet
from tests.unit.galera.model_server import LEFTOVER
from tests.unit.system.models import STALE

if TYPE_CHECKING:
    from tests.unit.galera.model_cluster import NewCluster
    from tests.unit.scripted import Script


TWO = ("synced A 9", "synced A 9")
CONFIG = "/etc/default/garb"


def test_an_arbitrator(galera: NewCluster) -> None:
    """It starts with its certificate, when the members accept it. A second run does not restart it."""
    cluster = galera(*TWO, arbitrators=1)
    cluster.encrypt()
    cluster.systems["arb1"].missing.add("galera-arbitrator-4")
    cluster.succeed(deploy_arbitrator())
    cluster.assert_order(
        "db1: open arbitrator for 10.0.0.4", "arb1: install", "arb1: write member.pem", "arb1: start garb.service"
    )
    cluster.log.clear()
    cluster.succeed(deploy_arbitrator())
    assert cluster.log == []


def test_an_arbitrator_that_relays_is_not_touched(galera: NewCluster) -> None:
    """New settings would restart it, and both members would lose the quorum."""
    cluster = galera(*TWO, arbitrators=1)
    cluster.succeed(deploy_arbitrator())
    cluster["db1"].cut_from = {"db2"}
    assert "db1 and db2 do not reach each other" in cluster.fail(deploy_arbitrator())


def test_a_lone_member_stops_to_bootstrap_itself(galera: NewCluster) -> None:
    """With an arbitrator it is not alone any more, and a bootstrap at its next start would create a second cluster."""
    cluster = galera("synced A 9", arbitrators=1)
    cluster["db1"].leave_bootstrap_file()
    cluster.succeed(deploy_arbitrator())
    cluster.assert_order(f"db1: remove {LEFTOVER.rpartition('/')[2]}", "arb1: start garb.service")


def test_an_arbitrator_that_is_not_counted(galera: NewCluster) -> None:
    """The next arbitrator is not touched, because the cluster could lose two votes."""
    cluster = galera(*TWO, arbitrators=2)
    cluster.when("arb1: start garb.service", lambda: setattr(cluster, "arbitrator_votes", 0))
    assert "db1 lists 0 of 1 arbitrators" in cluster.fail(deploy_arbitrator())
    assert CONFIG not in cluster.site["arb2"].files


def test_each_further_arbitrator_adds_a_vote(galera: NewCluster) -> None:
    """The vote of the first does not count for the second."""
    cluster = galera(*TWO, arbitrators=2)
    cluster.when("arb2: start garb.service", lambda: setattr(cluster, "arbitrator_votes", 1))
    assert "db1 lists 1 of 2 arbitrators" in cluster.fail(deploy_arbitrator())


def test_an_arbitrator_of_another_cluster(galera: NewCluster) -> None:
    """Neither the deployment nor a change of the members replaces its configuration."""
    cluster = galera(arbitrators=1)
    cluster.site["arb1"].files[CONFIG] = 'GALERA_GROUP="other"\n'
    assert "others wrote /etc/default/garb" in cluster.fail(deploy_arbitrator())
    cluster.succeed(remove_member(member="db3"))
    assert not [change for change in cluster.site.changes if change.startswith("arb1")]


def test_an_inventory_without_an_arbitrator(galera: NewCluster) -> None:
    """The run does not report success."""
    assert "No host has the role arbitrator" in galera(*TWO).refuse(deploy_arbitrator())


def test_an_inventory_without_members(scripted: Script) -> None:
    """The arbitrator is not installed."""
    assert "No host has the role db" in scripted(fleet({"db": [], "arbitrator": ["arb1"]})).refusal(deploy_garbd)


def test_a_lost_restart_of_an_arbitrator_is_made_up_for(galera: NewCluster) -> None:
    """An earlier run has written its configuration."""
    cluster = galera(*TWO, arbitrators=1)
    cluster.succeed(deploy_arbitrator())
    cluster.site["arb1"].answer("and the times of its files", STALE)
    cluster.site.changes.clear()
    cluster.succeed(deploy_arbitrator())
    assert cluster.site.changes == ["arb1: systemctl try-restart garb.service"]
