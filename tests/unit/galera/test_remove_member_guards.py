"""`galera.remove_member` on scripted hosts."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack.tasks.galera.arbitrator import deploy_arbitrator
from nornir_stack.tasks.galera.backups import binlog_stream
from nornir_stack.tasks.galera.remove_member import remove_member
from tests.unit.galera.model_cluster import HEALTHY

if TYPE_CHECKING:
    from tests.unit.galera.model_cluster import NewCluster


def test_a_removal(galera: NewCluster) -> None:
    """The member is drained and stopped after a backup, and keeps its data. Then the others forget it."""
    cluster = galera(arbitrators=1)
    cluster.succeed(deploy_arbitrator())
    cluster.site["db3"].files[f"/etc/systemd/system/{binlog_stream.UNIT}.service"] = ""
    cluster.succeed(remove_member(member="db3"))
    assert cluster.actions == ["lb1: backup without db3", "db3: drain", "db3: disable --now while drained"]
    cluster.assert_order(
        "db3: disable --now while drained", "db1: gcomm://10.0.0.1,10.0.0.2", "arb1: open arbitrator for 10.0.0.1 10.0.0.2"
    )
    assert "db3: stop the stream of binary logs" in cluster.site.changes


@pytest.mark.parametrize(("line", "expected"), [("down A 9", ["db3: drain", "db3: disable --now"]), ("empty", ["db3: drain"])])
def test_a_member_that_is_down(galera: NewCluster, line: str, expected: list[str]) -> None:
    """It must not start at the next boot. Its removal endangers no data, so no backup is taken."""
    cluster = galera("synced A 9", "synced A 9", line)
    cluster.succeed(remove_member(member="db3"))
    assert cluster.actions == expected


@pytest.mark.parametrize(
    ("lines", "member", "reason"),
    [
        (HEALTHY, "lb1", "lb1 is not a member"),
        (HEALTHY, "db9", "db9 is not a member"),
        (("synced A 9", "synced A 9", "down A 9"), "db2", "db2 cannot be removed: db3 is down"),
        (("synced A 9",), "db1", "No other member would remain"),
    ],
)
def test_a_removal_that_is_not_possible(galera: NewCluster, lines: tuple[str, ...], member: str, reason: str) -> None:
    """Not even the backup is taken."""
    assert reason in galera(*lines).refuse(remove_member(member=member))


def test_a_member_that_keeps_running(galera: NewCluster) -> None:
    """The others keep its address."""
    cluster = galera()
    cluster.when("db3: disable --now while drained", lambda: cluster["db3"].run_as("synced"))
    assert "db3 is still running" in cluster.fail(remove_member(member="db3"))
    assert cluster.site["db1"].commands("set wsrep_cluster_address") == []
