"""Clusters with MariaDB 11.8 of Debian 13: deploy, and recover after crashes and partitions."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks.galera.add_member import replace_member
from nornir_stack.tasks.galera.recover import recover
from nornir_stack.tasks.galera.upgrade import upgrade
from tests.integration.cluster_lab import DATADIR, DB, inside
from tests.integration.life import Life, refusal, well
from tests.integration.next_release import repository

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir_stack.lab import Lab


# So that each member recovers the position that it has now.
ON_DISK = "mariadb -e 'FLUSH LOCAL ENGINE LOGS'"


@pytest.fixture(scope="module")
def life(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Life:
    cluster = Life(boot(*DB, image="db"), tmp_path_factory.mktemp("release") / "inventory")
    well(cluster.form())
    return cluster


@pytest.fixture
def cluster(life: Life) -> Iterator[Life]:
    life.whole()
    yield life
    life.lab.reconnect()


def test_formed(cluster: Life) -> None:
    """The members run 11.8, and a second run of galera.deploy changes nothing.

    After members joined or left, the first run writes a test row.
    """
    assert {version[:5] for version in cluster.rows("SELECT VERSION()").values()} == {"11.8."}
    cluster.uuid()
    cluster.everywhere("systemctl enable --quiet mariadb")
    well(cluster.form())
    assert well(cluster.form()).changed == ()


def test_all_killed(cluster: Life) -> None:
    """All members are killed under load. The recovery makes one cluster, and no acknowledged transfer is lost."""
    with cluster.bank() as bank:
        wait_for(lambda: all(len(client.acked) > 5 for client in bank.clients), 60, "5 transfers of each client")
        cluster.killed(*DB)
    before = {name: said["unit"] for name, said in cluster.seen().items()}
    assert "active" not in before.values()
    well(cluster.run(recover()))
    cluster.uuid()
    cluster.audited(bank)


def test_a_survivor_is_made_primary(cluster: Life) -> None:
    """Two of three members are killed. The recovery makes the survivor Primary without a restart, also a second time.

    In 11.8 this provider option is a system variable. It has no lasting effect: a member that is cut off later stays
    non-Primary.
    """
    uuid, started = cluster.uuid(), cluster.started()["db1"]
    for _ in range(2):
        cluster.killed("db2", "db3")
        cluster.until_primary("db1", "non-Primary")
        report = well(cluster.run(recover()))
        assert any(stage.name.endswith("/make Primary") for stage in report.stages), [stage.name for stage in report.stages]
        assert cluster.uuid() == uuid
        assert cluster.started()["db1"] == started
    cluster.lab.partition(["db1"], ["db2", "db3"])
    cluster.until_primary("db1", "non-Primary")
    assert cluster.says("db2", "wsrep_cluster_status") == "Primary"
    cluster.lab.reconnect()
    cluster.until_primary("db1", "Primary")


def test_all_cut_from_each_other(cluster: Life) -> None:
    """After a partition into three, no member is Primary. The recovery makes one cluster."""
    cluster.lab.partition(["db1"], ["db2"], ["db3"])
    for name in DB:
        cluster.until_primary(name, "non-Primary")
    cluster.lab.reconnect()
    well(cluster.run(recover()))
    cluster.uuid()


def test_an_option_that_would_bootstrap(cluster: Life) -> None:
    """galera.status reports wsrep_provider_pc_bootstrap in a file, because the next start would form a second cluster."""
    inside(cluster.lab, "db3", "printf '[mysqld]\\nwsrep_provider_pc_bootstrap=ON\\n' >/etc/mysql/mariadb.conf.d/a.cnf")
    said = cluster.cli("check", "galera.status")
    inside(cluster.lab, "db3", "rm /etc/mysql/mariadb.conf.d/a.cnf")
    assert "wsrep_provider_pc_bootstrap is set" in said.said


@pytest.fixture(scope="module")
def mixed(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Life:
    """Return a cluster whose bootstrap member has 10.11. The two others have 11.8 and joined by an SST."""
    lab = boot(*DB, image="db", suite={"db1": "bookworm"})
    cluster = Life(lab, tmp_path_factory.mktemp("mixed") / "inventory")
    well(cluster.form())
    return cluster


def test_members_of_two_releases(mixed: Life) -> None:
    """After a crash with equal data, members of two releases form one cluster again.

    If the older member is behind, the recovery refuses and changes nothing, because this member could not read an SST from a
    newer one. With `lost`, the newer members start without it, and no acknowledged transfer is lost.
    """
    cluster, lab = mixed, mixed.lab
    assert releases(cluster) == ["10", "11", "11"]
    cluster.whole()
    uuid = cluster.uuid(bootstrapped="db1")  # db1 stays in bootstrap mode until the upgrade restarts it
    cluster.everywhere(ON_DISK)
    cluster.everywhere("pkill -STOP mariadbd")  # otherwise a member that sees another leave gets a new view, and is ahead
    cluster.killed(*DB)
    report = well(cluster.run(recover()))
    assert [stage.name.rpartition("/")[2] for stage in report.stages if "bootstrap" in stage.name] == ["bootstrap db1"]
    assert cluster.uuid(bootstrapped="db1") == uuid

    with cluster.bank() as bank:
        wait_for(lambda: all(len(client.acked) > 5 for client in bank.clients), 60, "5 transfers of each client")
        cluster.killed("db1")
        wait_for(lambda: cluster.says("db2", "wsrep_cluster_size") == "2", 60, "db1 expelled")
        so_far = len(bank.acked)
        wait_for(lambda: len(bank.acked) > so_far + 20, 60, "20 more transfers")
        cluster.killed("db2", "db3")
    saved = [inside(lab, name, f"cat {DATADIR}/grastate.dat") for name in DB]
    report = cluster.run(recover())
    said = " ".join(problem for stage in report.stages for problem in stage.problems)
    assert "Start the others without db1: galera.recover lost=db1. Then run galera.upgrade" in said
    assert [inside(lab, name, f"cat {DATADIR}/grastate.dat") for name in DB] == saved
    assert "active" not in [said["unit"] for said in cluster.seen().values()]

    well(cluster.run(recover(lost=["db1"])))
    assert cluster.one_of("db2", "db3") == uuid
    cluster.audited(bank, ["db2", "db3"])
    assert "cannot take an SST from a newer donor" in refusal(cluster.run(replace_member(member="db1")))


def test_the_older_one_is_back_by_an_upgrade(mixed: Life) -> None:
    """galera.upgrade brings the older member to the new release. It then joins by an SST."""
    with repository(mixed.lab) as newer:
        mixed.write(galera=newer.yaml("11.8"))
        well(mixed.run(upgrade()))
    assert releases(mixed) == ["11", "11", "11"]
    mixed.uuid()


def releases(cluster: Life) -> list[str]:
    return [version.partition(".")[0] for version in cluster.rows("SELECT VERSION()").values()]
