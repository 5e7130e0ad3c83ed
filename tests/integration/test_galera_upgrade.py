"""A rolling upgrade from MariaDB 10.11 of Debian 12 to 11.8 of Debian 13, behind a load balancer while clients write."""

from __future__ import annotations

import signal
from typing import TYPE_CHECKING

import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks import galera
from nornir_stack.tasks.galera.health_endpoint import DRAIN_FLAG
from nornir_stack.tasks.galera.recover import recover
from nornir_stack.tasks.galera.rolling_restart import rolling_restart
from nornir_stack.tasks.galera.upgrade import upgrade
from nornir_stack.tasks.loadbalancer.deploy import deploy
from tests.integration.backup_lab import STORE
from tests.integration.cluster_lab import DB, changed_between, inside
from tests.integration.life import refusal, well
from tests.integration.next_release import Repository, repository
from tests.integration.test_galera_restore_complete import Served
from tests.integration.test_galera_rolling_restart import under_load

if TYPE_CHECKING:
    import subprocess
    from collections.abc import Callable, Iterator

    from nornir_stack.lab import Lab

BAD = "/etc/mysql/mariadb.conf.d/a-bad.cnf"


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    return boot(*DB, "lb1", STORE, image="db", suite="bookworm")


@pytest.fixture(scope="module")
def newer(lab: Lab) -> Iterator[Repository]:
    with repository(lab) as found:
        yield found


@pytest.fixture(scope="module")
def life(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Served:
    cluster = Served(lab, tmp_path_factory.mktemp("upgrade") / "inventory")
    cluster.inventory()
    well(cluster.form())
    well(cluster.run(deploy()))
    cluster.whole()
    return cluster


def releases(cluster: Served) -> list[str]:
    return [version[:5].rstrip(".") for version in cluster.rows("SELECT VERSION()").values()]


def upgrade_until_db3(cluster: Served) -> subprocess.Popen[str]:
    """Start the command, and return its process when it has drained db3 or has ended."""
    process = cluster.start_cli("run", "galera.upgrade", f"storage_host={STORE}")
    look = f"ls {DRAIN_FLAG} 2>/dev/null; true"
    wait_for(lambda: process.poll() is not None or inside(cluster.lab, "db3", look) != "", 600, "db3's turn")
    return process


def test_to_the_next_release(life: Served, newer: Repository) -> None:
    """All members get the new release one after the other, the writer last. No acknowledged transfer is lost.

    The chain refuses before the first member if the new release rejects an option of any member. After a killed controller, the
    cluster runs with two releases, and the next run continues. A backup of the old release is taken first, because a downgrade
    is impossible. One of the new release follows, for which the storage host gets the new tool.
    The system tables of each member are upgraded. A recovery after a crash of all members works with the new
    release.
    """
    started = life.started()
    assert "names no release" in refusal(life.run(upgrade()))
    life.inventory(newer.yaml("11.8"))
    before = life.tree("/etc")
    inside(life.lab, "db3", f"printf '[mysqld]\\nmax_tmp_tables=3\\n' >{BAD}")
    assert "db3: MariaDB 11.8 does not start with the option max_tmp_tables" in refusal(life.run(upgrade()))
    inside(life.lab, "db3", f"rm {BAD}")
    ran = life.cli("check", "galera.upgrade")
    assert ran.code == 3, ran.said
    assert life.started() == started
    assert changed_between(before, life.tree("/etc")) == {}

    process = upgrade_until_db3(life)
    assert process.poll() is None, "".join(process.communicate())
    wait_for(lambda: life.says("db3", "unit") != "active", 120, "db3 goes down")
    process.send_signal(signal.SIGKILL)
    process.communicate()
    assert life.out_of_service() == ["db3"]
    assert inside(life.lab, "db1", 'mariadb -N -e "SELECT VERSION()"').startswith("10.11.")
    assert inside(life.lab, "db2", 'mariadb -N -e "SELECT VERSION()"').startswith("11.8.")
    assert "Run galera.upgrade first" in inside(life.lab, "db1", "apt-get -y -q install mariadb-server 2>&1; true")
    assert "the newer packages are from another release (11.8" in " ".join(
        problem for stage in life.run(rolling_restart(upgrade=True)).stages for problem in stage.problems
    )

    report = under_load(life, lambda: life.run(upgrade(storage_host=STORE)), "release upgrade", members=DB)
    assert releases(life) == ["11.8"] * 3
    assert set(life.rows("SELECT @@innodb_snapshot_isolation").values()) == {"0\n"}
    assert [
        reason.partition(" ")[0] for reason in report.stage("members").decided if "upgrade from" in reason or "still" in reason
    ]
    life.uuid()
    assert life.out_of_service() == []
    assert well(life.run(upgrade(storage_host=STORE))).changed == ()
    old, new = life.labels()
    assert [str(life.manifest(label)["server"])[:4] for label in (old, new)] == ["10.1", "11.8"]
    listed = " ".join(well(life.run(galera.list_backups(storage_host=STORE, max_age="1h"))).stage("backups").decided)
    assert "not restorable by the members, because it needs MariaDB 10.11" in listed
    assert f"{old} is from MariaDB 10.11" in refusal(
        life.run(galera.restore(backup=old, storage_host=STORE, replace_cluster="t"))
    )
    well(life.run(galera.test_restore(storage_host=STORE)))
    due = "mariadb-upgrade --check-if-upgrade-is-needed --silent >/dev/null; echo $?"
    assert {inside(life.lab, name, due) for name in DB} == {"1\n"}

    life.inventory("      release: {version: '10.11'}\n")
    assert "A downgrade is impossible" in refusal(life.run(upgrade()))
    life.inventory(newer.yaml("11.8"))
    life.everywhere("systemctl disable --quiet mariadb")
    life.killed(*DB)
    well(life.run(recover()))
    life.uuid()
