"""`galera.add_member` and `galera.replace_member` on scripted hosts."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest
from nornir.core.inventory import Group

from nornir_stack.tasks.galera.add_member import add_member, replace_member
from nornir_stack.tasks.galera.arbitrator import deploy_arbitrator
from nornir_stack.tasks.galera.deploy import deploy
from nornir_stack.tasks.galera.health_endpoint import DRAIN_FLAG
from nornir_stack.tasks.system.firewalls.cloud_rules import CLOUD_RULES
from tests.unit.galera.model_server import DATADIR, GIB
from tests.unit.scripted import lose_answer

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir_stack import Chain
    from tests.unit.galera.model_cluster import NewCluster


GARB = "/etc/default/garb"
ADDRESSES = "10.0.0.1 10.0.0.2 10.0.0.3"


def test_a_new_member(galera: NewCluster) -> None:
    """The others accept its address before it starts, and do not restart."""
    cluster = galera("synced A 9", "synced A 9", "empty", arbitrators=1)
    cluster.succeed(deploy_arbitrator())
    config = cluster["db1"].product.config
    cluster.site["db1"].files[config] = cluster.site["db1"].files[config].replace(",10.0.0.3", "")
    garb = cluster.site["arb1"].files
    garb[GARB] = garb[GARB].replace("10.0.0.3", "10.0.0.33")
    cluster.site["db3"].files[DRAIN_FLAG] = ""
    cluster.systems["db3"].openings.clear()
    cluster.log.clear()
    cluster.succeed(add_member(member="db3"))
    assert cluster.actions == ["db3: start by SST"]
    cluster.assert_order(
        f"db3: open galera for {ADDRESSES}",
        "db3: write zz-nornir-stack-galera.cnf",
        f"db1: open galera for {ADDRESSES}",
        "db1: gcomm://10.0.0.1,10.0.0.2,10.0.0.3",
        "db3: open arbitrator for 10.0.0.5",
        "arb1: write garb",
        "db3: save state",
        "db3: start by SST",
        "db3: start galera-health.socket",
        "db3: enable mariadb.service",
        "db3: remove galera-health.drained",
    )
    assert cluster.site["db2"].commands("set wsrep_cluster_address") == []


@pytest.mark.parametrize(
    ("line", "backup_first", "expected"),
    [
        ("down A 7", True, ["lb1: backup without db2", "db2: archive", "db2: start by SST"]),
        ("crashed A 7", True, ["lb1: backup without db2", "db2: archive", "db2: start by SST"]),
        ("down A 7", False, ["db2: rename to grastate.dat.given-up", f"db2: empty {DATADIR}", "db2: start by SST"]),
        ("empty", True, ["db2: start by SST"]),
        ("foreign", True, ["lb1: backup without db2", "db2: archive", "db2: start by SST"]),
        ("foreign", False, [f"db2: empty {DATADIR}", "db2: start by SST"]),
    ],
)
def test_a_backup_precedes_the_replacement_of_data(
    galera: NewCluster, line: str, backup_first: bool, expected: list[str]
) -> None:
    """A member without data needs none. Old files may be damaged, so the member never continues with them."""
    cluster = galera("synced A 9", line)
    cluster.succeed(replace_member(member="db2", backup_first=backup_first))
    assert cluster.actions == expected


@pytest.mark.parametrize(("settings", "seconds"), [({}, "1800"), ({"join_timeout": 7200}, "7200")])
def test_the_time_to_join_is_a_setting(galera: NewCluster, settings: dict[str, Any], seconds: str) -> None:
    """The script that aborts a start without progress gets it."""
    cluster = galera("synced A 9", "empty", **settings)
    cluster.succeed(add_member(member="db2"))
    (start,) = cluster.site["db2"].commands("systemctl start mariadb")
    assert start.argv[4] == seconds


@pytest.mark.parametrize("line", ["down B 20", "down A 20"])
@pytest.mark.parametrize("command", [add_member(member="db2"), replace_member(member="db2", backup_first=False)])
def test_data_that_the_cluster_lacks(galera: NewCluster, command: Chain, line: str) -> None:
    """The member does not start, and keeps its files."""
    cluster = galera("synced A 9", line)
    assert "keep_data_of=db1" in cluster.fail(command)
    assert cluster.actions == []


def test_no_room_for_the_old_data(galera: NewCluster) -> None:
    """An earlier state of the cluster is deleted after the backup."""
    cluster = galera("synced A 9", "down A 7")
    cluster["db2"].free_bytes = GIB
    cluster.when(f"db2: empty {DATADIR}", lambda: setattr(cluster["db2"], "free_bytes", 2 * GIB))
    cluster.succeed(replace_member(member="db2"))
    cluster.assert_order("lb1: backup without db2", f"db2: empty {DATADIR}", "db2: start by SST")


@pytest.mark.parametrize("line", ["down B 20", "down A 20"])
def test_no_room_for_data_that_the_cluster_lacks(galera: NewCluster, line: str) -> None:
    """The backup does not have them."""
    cluster = galera("synced A 9", line)
    cluster["db2"].free_bytes = GIB
    assert "keep_data_of=db1" in cluster.fail(replace_member(member="db2"))
    assert cluster.actions == ["lb1: backup without db2"]


def test_no_room_for_data_of_unknown_origin(galera: NewCluster) -> None:
    """The refusal precedes the backup."""
    cluster = galera("synced A 9", "foreign")
    cluster["db2"].free_bytes = GIB
    assert "galera.replace_member member=db2 backup_first=no" in cluster.refuse(replace_member(member="db2"))


@pytest.mark.parametrize(
    ("lines", "field", "value", "reason"),
    [
        (("down A 9", "empty"), "can_start", True, "db1 is down"),
        (("synced A 9", "empty"), "free_bytes", GIB // 2, "an SST needs 1.1 GiB"),
        (("synced A 9", "empty"), "free_bytes", 1 << 20, "only 1 MiB are free"),
        (("synced A 9", "empty"), "version", "10.6.1", "cannot take an SST from a newer donor"),
    ],
)
@pytest.mark.parametrize("command", [add_member, replace_member])
def test_a_member_that_cannot_join(
    galera: NewCluster, *, command: Callable[..., Chain], lines: tuple[str, ...], field: str, value: object, reason: str
) -> None:
    """No host is prepared, and a stopped cluster is never bootstrapped."""
    cluster = galera(*lines)
    setattr(cluster["db2"], field, value)
    assert reason in cluster.refuse(command(member="db2"))


def test_a_member_that_was_not_deployed_by_the_library(galera: NewCluster) -> None:
    """It could not find the new member after a restart."""
    cluster = galera("synced A 9", "empty")
    del cluster.site["db1"].files[cluster["db1"].product.config]
    assert "zz-nornir-stack-galera.cnf does not exist" in cluster.fail(add_member(member="db2"))
    assert cluster.actions == []


def test_a_member_without_an_answer(galera: NewCluster) -> None:
    """The others do not get its address."""
    assert "No answer from db2" in galera("synced A 9", "gone").refuse(add_member(member="db2"))


def test_a_member_that_has_joined(galera: NewCluster) -> None:
    """An interrupted run is completed without a backup or a start."""
    cluster = galera("synced A 9", "synced A 9")
    cluster.succeed(replace_member(member="db2"))
    assert cluster.actions == []


def test_a_silent_member_may_have_old_data(galera: NewCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    """It would be overwritten without a backup."""
    cluster = galera("synced A 9", "down A 7")
    assert lose_answer(monkeypatch, "old data", "db2") in cluster.refuse(replace_member(member="db2"))


@pytest.mark.parametrize(
    "command", [add_member(member="db3"), replace_member(member="db3"), deploy()], ids=lambda chain: chain.name
)
def test_the_firewall_of_a_cloud_must_admit_a_new_member(galera: NewCluster, command: Any) -> None:
    cluster = galera("synced A 9", "synced A 9", "empty")
    cluster.site.nr.inventory.hosts["db1"].groups.append(Group("controller"))
    cluster.site["db1"].files[CLOUD_RULES] = 'tcp dport 4444 ip saddr { 10.0.0.1/32, 10.0.0.2/32 } accept comment "Galera"'
    assert "keeps db3 (10.0.0.3) out of Galera" in cluster.site.refusal(command)
