"""A restore brings the right data: after an earlier restore, next to a test system, without the member of the backup, and of a release."""

from __future__ import annotations

import time
from importlib import import_module
from typing import TYPE_CHECKING
from unittest.mock import Mock

import pytest

from nornir_stack import RefusedError
from nornir_stack.execution.history import read_events
from nornir_stack.lab.host_system import wait_for
from nornir_stack.node import transfer_progress
from nornir_stack.tasks import galera
from nornir_stack.tasks.galera.settings import BINLOG_PORT
from nornir_stack.tasks.storage.door import tls_client
from tests.integration.backup_lab import HOME, STORE, WIPE, Kept
from tests.integration.cluster_lab import DATADIR, DB, inside, measured
from tests.integration.life import recovered, refusal, well
from tests.integration.released import Release
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir_stack.lab import Lab

TABLE = "CREATE TABLE my_test_db.kept (v VARCHAR(20) PRIMARY KEY)"
ROWS = "SELECT GROUP_CONCAT(v ORDER BY v) FROM my_test_db.kept"
FILL = "CREATE TABLE large (id INT PRIMARY KEY, v BLOB); INSERT INTO large SELECT seq, RANDOM_BYTES(1024) FROM seq_1_to_150000"
FILLED_BYTES = 150_000 * 1024


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    return boot(*DB, STORE, image="db")


def new_cluster(lab: Lab, tmp_path_factory: pytest.TempPathFactory, *names: str, settings: str = "") -> Kept:
    """Return a cluster on empty hosts, with the row `one` and a backup on the storage host."""
    lab.reset(*DB, STORE)
    cluster = Kept(lab, tmp_path_factory.mktemp("inventory"), names)
    cluster.write(galera=settings)
    well(cluster.form())
    inside(lab, "db1", f"mariadb -e '{TABLE}'")
    cluster.insert("one")
    well(cluster.run(galera.backup(storage_host=STORE)))
    return cluster


def rows(cluster: Kept) -> str:
    (same,) = set(cluster.rows(ROWS).values())
    return same.strip()


def wait_for_copy(cluster: Kept, pattern: str = "until") -> int:
    """Wait until the storage host has all commits up to now. Return how far it has them."""
    now = time.time()

    def read_end() -> int:
        marks = inside(cluster.lab, STORE, f"cat {HOME}/*/stream/{pattern} 2>/dev/null; true").splitlines()
        return max((int(mark.split()[3]) for mark in marks), default=0)

    wait_for(lambda: read_end() > now + 1, 120, "the binary logs in the store")
    return read_end()


def test_a_test_system_and_two_restores(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> None:
    """A test system is refreshed twice from production's store. Production then undoes a migration twice, and is lost at the end."""
    production = new_cluster(lab, tmp_path_factory, "db1")
    (label,) = production.labels()
    copy = Kept(lab, tmp_path_factory.mktemp("inventory"), ("db2",))
    well(copy.run(galera.restore(until="latest", storage_host=STORE)))
    copy.rows("UPDATE my_test_db.kept SET v = 'test'")
    production.insert("two")
    end = time.strftime("%F %T", time.gmtime(wait_for_copy(production)))  # no commit is that late
    well(copy.run(galera.restore(until=end, storage_host=STORE, replace_cluster="t")))
    assert (rows(copy), production.labels()) == ("one,two", [label])

    for _ in range(2):
        production.rows("DELETE FROM my_test_db.kept")
        assert "add replace_cluster=t" in refusal(production.run(galera.restore(backup=label, storage_host=STORE)))
        well(production.run(galera.restore(backup=label, storage_host=STORE, replace_cluster="t")))
        assert rows(production) == "one"
    well(production.run(galera.list_backups(storage_host=STORE, max_age="1h")))

    well(copy.run(galera.backup(storage_host=STORE, keep_full=1)))
    assert label in production.labels()
    production.insert("three")
    wait_for_copy(production)
    lab.reset("db1")
    well(production.run(galera.restore(until="latest", storage_host=STORE)))
    assert rows(production) == "one,three"
    assert len({production.manifest(name)["origin"] for name in production.labels()}) == 1


def test_without_the_member_of_the_backup(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> None:
    """The logs of the other members continue its backup: first from their disks, then from the store. They have a folder of their own."""
    settings = "      server_options: {log_bin: /var/lib/mysql/changes}\n"
    cluster = new_cluster(lab, tmp_path_factory, *DB, settings=settings)
    inside(
        lab, "db1", "mariadb -e 'CREATE TABLE my_test_db.more (id INT PRIMARY KEY)'"
    )  # it would fail if it were replayed twice
    cluster.stopped("db3")
    cluster.insert("two")
    before_the_drop = cluster.next_second()
    inside(lab, "db1", "mariadb -e 'DROP TABLE my_test_db.kept'")
    well(cluster.run(galera.restore(until=before_the_drop, storage_host=STORE, replace_cluster="t", backup_first=False)))
    assert rows(cluster) == "one,two"

    cluster.killed(str(cluster.manifest(cluster.labels()[-1])["member"]))
    cluster.insert("three")
    wait_for_copy(cluster, "until.*")
    cluster.everywhere(f"{WIPE} /var/lib/mysql/changes.*")
    well(cluster.run(galera.restore(until="latest", storage_host=STORE)))
    assert rows(cluster) == "one,three,two"


def lose_all_and_restore(cluster: Kept) -> str:
    """Return the rows of the latest restore. The logs have had time to reach the store."""
    wait_for_copy(cluster, "until*")
    cluster.everywhere(WIPE)
    well(cluster.run(galera.restore(until="latest", storage_host=STORE)))
    return rows(cluster)


def test_an_operator_resets_the_binary_logs(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> None:
    """RESET MASTER on the member of the backup makes it use the names of old files again. No commit may be missing in silence.

    Source: https://github.com/mariadb-operator/mariadb-operator/issues/1815
    """
    cluster = new_cluster(lab, tmp_path_factory, *DB)
    cluster.insert("two")
    wait_for_copy(cluster)
    member = str(cluster.manifest(cluster.labels()[-1])["member"])
    inside(
        lab, member, "mariadb -e 'SET wsrep_on = OFF; RESET MASTER; FLUSH BINARY LOGS; FLUSH BINARY LOGS; FLUSH BINARY LOGS'"
    )
    cluster.insert("three")
    measured(cluster.cli("run", "galera.status", "disk_free=0").said)
    assert lose_all_and_restore(cluster) == "one,three,two"


def test_the_member_of_the_backup_returns_by_an_sst(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> None:
    """Its own logs lack what clients wrote while it was away.

    Source: https://github.com/mariadb-corporation/galera/issues/27
    """
    cluster = new_cluster(lab, tmp_path_factory, *DB)
    member = str(cluster.manifest(cluster.labels()[-1])["member"])
    cluster.stopped(member)
    inside(lab, member, f"rm {DATADIR}/grastate.dat")
    cluster.insert("two")
    recovered(cluster)
    cluster.insert("three")
    measured(cluster.cli("run", "galera.status", "disk_free=0").said)
    assert lose_all_and_restore(cluster) == "one,three,two"


def test_a_recovery_during_an_unfinished_restore(
    lab: Lab, tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It would bring back the old data. If the operator insists on that, the next restore begins anew."""
    cluster = new_cluster(lab, tmp_path_factory, "db1", "db2")
    (label,) = cluster.labels()
    cluster.insert("damage")
    restore = galera.restore(backup=label, storage_host=STORE, replace_cluster="t", member="db2", backup_first=False)
    with monkeypatch.context() as patch:
        patch.setattr(import_module(galera.restore.__module__), "_start_cluster", Mock(side_effect=RefusedError("Ctrl-C")))
        assert not cluster.run(restore).ok
    assert "db2 has the data of an unfinished restore" in reasons(cluster.run(galera.recover()))
    assert "db2 has the data of an unfinished restore" in refusal(cluster.run(galera.deploy()))
    well(cluster.run(galera.recover(keep_data_of="db1")))
    assert rows(cluster) == "damage,one"
    well(cluster.run(restore))
    assert rows(cluster) == "one"
    assert inside(lab, "db2", f"ls {DATADIR} | grep restore; true") == ""


def test_long_transfers_show_their_progress(
    lab: Lab, tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A restore backs up the present data, sends a backup, and ends with two SSTs. Each expects about the size of the table."""
    cluster = new_cluster(lab, tmp_path_factory, *DB)
    inside(lab, "db1", f"mariadb my_test_db -e '{FILL}'")
    cluster.rows("SET wsrep_sync_wait = 1; SELECT COUNT(*) FROM my_test_db.large")
    well(cluster.run(galera.backup(storage_host=STORE)))
    monkeypatch.setattr(transfer_progress, "INTERVAL_SECONDS", 0.02)

    report = well(cluster.run(galera.restore(backup=cluster.labels()[-1], storage_host=STORE, replace_cluster="t")))
    events = read_events(report.run)
    last = {event["path"].rpartition("/")[2]: event["data"] for event in events if event["kind"] == "progress"}
    measured(f"progress: {last}")
    for stage in ("back up", "send backup", "join"):
        progress = next(data for name, data in last.items() if name.startswith(stage))
        assert FILLED_BYTES < progress["total_bytes"] < 4 * FILLED_BYTES
        assert 0 < progress["done_bytes"] < 3 * progress["total_bytes"]


def test_backups_of_the_released_commit(lab: Lab, tmp_path: Path) -> None:
    """It makes a plain backup, an encrypted one with an increment, and copies the binary logs. Then all members are lost."""
    lab.reset(*DB, STORE)
    cluster = Kept(lab, tmp_path / "inventory", ("db1", "db2"))
    release = Release(tmp_path / "release")
    release.run(cluster.folder, "galera.deploy")
    inside(lab, "db1", f"mariadb -e '{TABLE}'")
    cluster.insert("1")
    release.run(cluster.folder, "galera.backup", f"storage_host={STORE}")
    cluster.write(galera=f"      backup_password: !secret file:{cluster.folder}/password\n")
    cluster.insert("2")
    release.run(cluster.folder, "galera.backup", f"storage_host={STORE}")
    cluster.insert("3")
    release.run(cluster.folder, "galera.backup", f"storage_host={STORE}", "incremental=yes")
    cluster.insert("4")
    cluster.wait_for_streams("db2")
    plain, _, increment = cluster.labels()
    assert increment.endswith("-incremental")
    assert [cluster.manifest(label)["format"] for label in cluster.labels()] == [2, 2, 2]

    well(cluster.run(galera.list_backups(storage_host=STORE, max_age="1h")))
    well(cluster.run(galera.test_restore(storage_host=STORE)))
    lab.reset(*cluster.names)
    well(cluster.run(galera.restore(until="latest", storage_host=STORE)))
    assert rows(cluster) == "1,2,3,4"
    well(cluster.run(galera.restore(backup=plain, storage_host=STORE, replace_cluster="t", backup_first=False)))
    assert rows(cluster) == "1"


def test_the_next_backup_repairs_the_released_commit(lab: Lab, tmp_path: Path) -> None:
    """No host has the password afterwards, and a member cannot replace what it has sent. The old and the new logs restore."""
    lab.reset(*DB, STORE)
    cluster = Kept(lab, tmp_path / "inventory", ("db1", "db2"))
    release = Release(tmp_path / "release")
    release.run(cluster.folder, "galera.deploy")
    inside(lab, "db1", f"mariadb -e '{TABLE}'")
    (cluster.folder / "backups").write_text("opens-every-backup")
    cluster.write(galera=f"      backup_password: !secret file:{cluster.folder}/backups\n")
    release.run(cluster.folder, "galera.backup", f"storage_host={STORE}")
    cluster.insert("1")
    cluster.wait_for_streams("db2")
    search = "grep -r -l -s opens-every-backup /etc /usr/local /var/lib/nornir-stack; true"
    assert inside(lab, "db2", search).split() == ["/etc/nornir-stack/galera-binlogs"]
    cluster.next_second()
    before_repair = cluster.next_second()
    cluster.next_second()
    cluster.insert("2")

    well(cluster.run(galera.backup(storage_host=STORE)))
    assert [inside(lab, name, search).strip() for name in (*cluster.names, STORE)] == ["", "", ""]
    cluster.insert("3")
    cluster.wait_for_streams()
    part = inside(lab, STORE, f"ls {HOME}/{cluster.labels()[-1]}/stream/parts").split()[0]
    receiver = tls_client(cluster.address(STORE), BINLOG_PORT, "/etc/nornir-stack/galera-binlogs")
    overwrite = f"printf '%-492s %19sx' parts/{part} 1 | socat -t 30 STDIO {receiver},shut-none"
    assert inside(lab, "db1", overwrite).startswith("has ")

    well(cluster.run(galera.list_backups(storage_host=STORE, max_age="1h")))
    lab.reset(*cluster.names)
    well(cluster.run(galera.restore(until="latest", storage_host=STORE)))
    assert rows(cluster) == "1,2,3"
    well(cluster.run(galera.restore(until=before_repair, storage_host=STORE, replace_cluster="t", backup_first=False)))
    assert rows(cluster) == "1"
