"""`galera.upgrade` on scripted hosts: a backup first, then one member at a time."""

from __future__ import annotations

import sys
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

import pytest
from nornir.core.inventory import Group

from nornir_stack import Stage, Survey, hosts
from nornir_stack.tasks.galera.upgrade import upgrade, upgrade_release
from tests.unit.galera.model_cluster import steps
from tests.unit.galera.test_backup import FULL, shelf

if TYPE_CHECKING:
    from tests.unit.galera.model_cluster import Cluster, NewCluster


RELEASE = {"version": "11.8"}
REPOSITORY = {"uri": "https://mirror.example.org/11.8", "key": "/etc/mariadb.gpg", "suite": "trixie"}
TWO = ("synced A 9", "synced A 9")


@pytest.fixture
def galera(galera: NewCluster) -> NewCluster:
    return partial(galera, server_options={"innodb_snapshot_isolation": "OFF"})


def offer(cluster: Cluster) -> Cluster:
    for name in cluster.servers:
        cluster.systems[name].offered = "11.8.2"
    return cluster


def upgraded(name: str) -> list[str]:
    steps = ("download", "drain", "stop while drained", "install 11.8.2", "start", "upgrade tables", "undrain")
    return [f"{name}: {step}" for step in steps]


def test_an_upgrade(galera: NewCluster) -> None:
    """The writer is last. Each server writes all pages before its stop. A second run changes nothing."""
    cluster = offer(galera(*TWO, release=RELEASE))
    cluster["db2"].variables["innodb_change_buffering"] = "all"
    cluster.succeed(upgrade())
    assert cluster.actions == ["lb1: backup", *upgraded("db2"), *upgraded("db1")]
    changes = cluster.site.changes
    assert changes[changes.index("db2: systemctl stop mariadb.service") - 1] == "db2: innodb_fast_shutdown = 0"
    assert changes[changes.index("db1: systemctl stop mariadb.service") - 1] == "db1: innodb_fast_shutdown = 1"
    assert not [change for change in changes if "lists" in change]
    changes.clear()
    cluster.test_row = ""
    cluster.succeed(upgrade())
    assert changes == []


def test_the_backup_precedes_the_new_repository(galera: NewCluster) -> None:
    """The backup needs the tools of the old release."""
    cluster = galera(*TWO, release={**RELEASE, "repository": REPOSITORY})
    cluster.when("db2: add repository", lambda: offer(cluster))
    report = cluster.succeed(upgrade())
    assert steps(report) == [
        "certificates",
        "members",
        "backup",
        "wait for the load balancers",
        "repositories",
        "check again",
        "db2",
        "db1",
        "replication",
    ]
    cluster.assert_order("lb1: backup", "db2: add repository", *upgraded("db2"))
    assert cluster.site["db2"].commands(f"refresh {REPOSITORY['uri']}")


def test_a_cluster_that_has_the_release(galera: NewCluster) -> None:
    """Its repositories stay as they are."""
    cluster = galera(*TWO, release={**RELEASE, "repository": REPOSITORY})
    for server in cluster.servers.values():
        server.version = server.running_version = "11.8.2"
    cluster.succeed(upgrade())
    assert cluster.site.changes == []


def test_an_interrupted_upgrade(galera: NewCluster) -> None:
    """db2 runs the new release already, so only its tables are upgraded. A backup would not be of the old release."""
    cluster = offer(galera(*TWO, release=RELEASE))
    cluster.systems["db2"].offered = ""
    cluster["db2"].version = cluster["db2"].running_version = "11.8.2"
    cluster["db2"].has_old_tables = True
    cluster.drain("db2")
    cluster.succeed(upgrade())
    assert cluster.actions == ["db2: upgrade tables", "db2: undrain", *upgraded("db1")]


def test_several_stopped_members(galera: NewCluster) -> None:
    """The first is upgraded and joins while the second waits for its turn."""
    cluster = offer(galera("synced A 9", "down A 8", "down A 8", release=RELEASE))
    cluster.systems["db1"].offered = ""
    cluster["db1"].version = cluster["db1"].running_version = "11.8.2"
    assert steps(cluster.succeed(upgrade())) == ["certificates", "members", "db2", "db3", "replication"]


def test_a_crashed_member(galera: NewCluster) -> None:
    """Only the old release can replay its redo log."""
    cluster = offer(galera("synced A 9", "crashed A 7", release=RELEASE))
    cluster.succeed(upgrade(backup_first=False))
    assert cluster.actions[:5] == ["db2: download", "db2: drain", "db2: wsrep-recover", "db2: install 11.8.2", "db2: start"]


@pytest.mark.parametrize(
    ("settings", "reason"),
    [
        ({}, "The inventory names no release"),
        ({"release": {"version": "11.4"}}, "is not supported"),
    ],
)
def test_a_release_that_is_not_possible(galera: NewCluster, settings: dict[str, Any], reason: str) -> None:
    """Not even the backup is taken."""
    assert reason in offer(galera(*TWO, **settings)).refuse(upgrade())


def test_the_task_needs_a_release(galera: NewCluster) -> None:
    """Without one, the server is not stopped."""
    assert "names no release" in offer(galera(*TWO)).site.refusal(upgrade_release, on=hosts("db1"))


@pytest.mark.parametrize(
    ("field", "value", "reason"),
    [
        ("prepared_xa", 1, "prepared XA transactions"),
        ("overrides", {"tx_isolation": "SERIALIZABLE"}, "does not start with the option tx_isolation"),
        ("version", "12.1.2", "A downgrade is impossible"),
        ("version", "10.6.1", "An upgrade from there to 11.8 is not supported"),
    ],
)
def test_a_problem_that_appears_after_the_preflight(galera: NewCluster, field: str, value: object, reason: str) -> None:
    """Each member is checked again before its stop."""
    cluster = offer(galera(*TWO, release=RELEASE))

    def change_server() -> None:
        setattr(cluster["db2"], field, value)
        cluster["db2"].running_version = cluster["db2"].version

    cluster.when("db2: drain", change_server)
    assert reason in cluster.fail(upgrade(backup_first=False))
    assert cluster.actions == ["db2: download", "db2: drain", "db2: undrain"]


@pytest.mark.parametrize(("servers", "takes_backup"), [(["10.11.19"], True), (["10.11.19", "11.8.3"], False), ([], False)])
def test_the_new_release_gets_a_backup(
    galera: NewCluster, monkeypatch: pytest.MonkeyPatch, servers, takes_backup: bool
) -> None:
    """A run that finds all members upgraded takes it too, if an earlier one was interrupted before."""
    cluster = offer(galera(*TWO, release=RELEASE))
    module = sys.modules[upgrade.__module__]
    store = shelf(*(replace(FULL, server=server) for server in servers))
    monkeypatch.setattr(module, "read_stores", lambda *_, **__: Survey({"store": store}))
    monkeypatch.setattr(module, "backup_after_change", lambda **_: Stage("protect", [], hosts("lb1")))
    for _ in range(2):
        assert (steps(cluster.succeed(upgrade(backup_first=False)))[-1] == "protect") == takes_backup


def test_applications_do_not_get_error_1020_unasked(galera: NewCluster) -> None:
    assert "fails with error 1020" in offer(galera(*TWO, release=RELEASE, server_options={})).refuse(upgrade())


@pytest.mark.parametrize(
    ("declared", "started"), [({"innodb-snapshot-isolation": "ON"}, "ON"), ({}, "OFF")], ids=["own", "cloud"]
)
def test_the_new_release_starts_with_the_declared_isolation(galera: NewCluster, declared: dict[str, str], started: str) -> None:
    """The files of the members are older than this value. A cloud needs no declaration."""
    cluster = offer(galera(*TWO, release=RELEASE, server_options={}))
    inventory = cluster.site.nr.inventory
    for name in cluster.servers:
        inventory.hosts[name].data["galera"]["server_options"] = declared
    if not declared:
        inventory.hosts["lb1"].groups.append(inventory.groups.setdefault("controller", Group("controller")))
    cluster.succeed(upgrade())
    assert [server.variables["innodb_snapshot_isolation"] for server in cluster.servers.values()] == [started] * 2
