"""`galera.change_address` on scripted hosts."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack import RefusedError
from nornir_stack.tasks.galera.arbitrator import deploy_arbitrator
from nornir_stack.tasks.galera.change_address import change_address

if TYPE_CHECKING:
    from tests.unit.galera.model_cluster import NewCluster


TWO = ("synced A 9", "synced A 9")
NEW_ADDRESS = {"galera": {"address": "10.0.0.12"}}
RESTARTED = ["db2: drain", "db2: stop while drained", "db2: start", "db2: undrain"]


def test_a_new_address(galera: NewCluster) -> None:
    """All hosts accept both addresses while the member restarts. A second run does not restart it."""
    cluster = galera(*TWO, arbitrators=1, data={"db2": NEW_ADDRESS})
    cluster.systems["db2"].addresses.append("10.0.0.12")
    cluster.succeed(deploy_arbitrator())
    cluster.log.clear()
    cluster.succeed(change_address(member="db2"))
    assert cluster.actions == RESTARTED
    cluster.assert_order(
        "lb1: write hosts",
        "db1: open galera for 10.0.0.1 10.0.0.12 10.0.0.2",
        "db1: gcomm://10.0.0.1,10.0.0.12",
        "arb1: open arbitrator for 10.0.0.1 10.0.0.12 10.0.0.2",
        "db2: stop while drained",
        "db2: write zz-nornir-stack-galera.cnf",
        "db2: start",
        "db2: write galera-health.socket",
        "lb1: reload",
        "db2: undrain",
        "db1: open galera for 10.0.0.1 10.0.0.12",
        "arb1: open arbitrator for 10.0.0.1 10.0.0.12",
    )
    assert "db2: add address" not in cluster.log
    cluster.succeed(change_address(member="db2"))
    assert cluster.actions == RESTARTED
    cluster.drain("db2")
    cluster.succeed(change_address(member="db2"))
    assert cluster.actions == [*RESTARTED, "db2: undrain"]


def test_a_declared_address_in_an_encrypted_cluster(galera: NewCluster) -> None:
    """The member gets the address and a certificate for it before its stop."""
    networking = {"links": {"eth0": {"addresses": ["10.0.0.2/24", "10.0.0.12/24"]}}}
    cluster = galera(*TWO, data={"db2": {**NEW_ADDRESS, "networking": networking}})
    cluster.encrypt()
    cluster.succeed(change_address(member="db2"))
    cluster.assert_order("db2: write member.pem", "db2: add address", "db2: stop while drained")


def test_a_new_name(galera: NewCluster) -> None:
    """The member is drained under its old name, and HAProxy has the new name drained until the member returns."""
    cluster = galera(*TWO)
    cluster["db2"].variables["wsrep_node_name"] = "old"
    cluster.backends["old"] = cluster.backends.pop("db2")
    cluster.succeed(change_address(member="db2"))
    assert cluster.actions == RESTARTED


def test_a_member_that_an_interrupted_run_left_down(galera: NewCluster) -> None:
    """It is started without another stop. HAProxy still has its old name."""
    cluster = galera("synced A 9", "down A 9")
    cluster.drain("db2")
    cluster.backends["old"] = cluster.backends.pop("db2")
    cluster.succeed(change_address(member="db2"))
    assert cluster.actions == ["db2: start", "db2: undrain"]


def test_haproxy_changes_only_when_the_member_has_joined(galera: NewCluster) -> None:
    """The run waits until all others list the member."""
    cluster = galera(*TWO, data={"db2": NEW_ADDRESS})
    cluster.systems["db2"].addresses.append("10.0.0.12")
    cluster["db2"].after_start = ["unlisted"] * 6 + ["synced"]
    cluster.succeed(change_address(member="db2"))
    cluster.assert_order("db2: start", "db2: is synced", "lb1: reload")


@pytest.mark.parametrize(
    ("first", "member", "address", "reason"),
    [
        ("synced A 9", "lb1", "10.0.0.2", "lb1 is not a member that answers"),
        ("gone", "db1", "10.0.0.2", "db1 is not a member that answers"),
        ("down A 9", "db2", "10.0.0.2", "cannot change now: db1 is down"),
        ("synced A 9", "db2", "10.0.0.1", "10.0.0.1 is in use on db1"),
        ("synced A 9", "db2", "10.0.0.12", "the host does not have the address"),
    ],
)
def test_a_change_that_is_not_possible(galera: NewCluster, first: str, member: str, address: str, reason: str) -> None:
    """No host is changed."""
    cluster = galera(first, "synced A 9", data={"db2": {"galera": {"address": address}}})
    assert reason in cluster.refuse(change_address(member=member))


def test_another_member_that_is_drained(galera: NewCluster) -> None:
    """No member would get clients."""
    cluster = galera(*TWO)
    cluster.drain("db1")
    assert "Other members are drained: db1" in cluster.refuse(change_address(member="db2"))


def test_a_load_balancer_that_fails_keeps_the_other_unchanged(galera: NewCluster) -> None:
    """The same configuration could stop both."""

    def fail() -> None:
        raise RefusedError("HAProxy does not answer")

    cluster = galera(*TWO, balancers=2, data={"db2": NEW_ADDRESS})
    cluster.systems["db2"].addresses.append("10.0.0.12")
    cluster.when("lb1: reload", fail)
    assert "HAProxy does not answer" in cluster.fail(change_address(member="db2"))
    assert "lb2: reload" not in cluster.log
