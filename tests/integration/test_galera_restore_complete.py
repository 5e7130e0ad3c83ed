"""A restore has every row, or it fails: on two members with a load balancer and encrypted backups, and on a single member."""

# ruff: noqa: S608  the statements have only constants

from __future__ import annotations

import re
from contextlib import contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING

import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks import galera, loadbalancer
from tests.integration.backup_lab import HOME, STORE, Kept
from tests.integration.bank import TABLES
from tests.integration.cluster_lab import DATADIR, inside
from tests.integration.life import explained, refusal, well
from tests.integration.test_galera_rolling_restart import Balanced
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir_stack.lab import Lab
    from nornir_stack.reports.report import Report

MEMBERS = ("db1", "db2")
SCHEMA = f"""
{TABLES}
USE my_test_db;
CREATE TABLE ticks (id INT AUTO_INCREMENT PRIMARY KEY);
CREATE DEFINER = app@'%' EVENT billing ON SCHEDULE EVERY 1 SECOND DO INSERT INTO ticks VALUES ();
CREATE EVENT wipe ON SCHEDULE EVERY 1 SECOND DISABLE DO DELETE FROM ticks;
"""
NOTES = """
DROP TABLE IF EXISTS notes, authors;
CREATE TABLE authors (id INT PRIMARY KEY);
CREATE TABLE notes (id INT PRIMARY KEY, author INT, stamp VARCHAR(9), FOREIGN KEY (author) REFERENCES authors (id));
CREATE TRIGGER my_test_db.stamp BEFORE INSERT ON my_test_db.notes FOR EACH ROW SET NEW.stamp = 'it''s';
"""
EVENTS = "SELECT name, definer FROM mysql.event WHERE status = 'ENABLED'"


@dataclass
class Served(Kept, Balanced):
    """A cluster with a load balancer and a storage host."""

    def sql(self, name: str, statements: str) -> str:
        return inside(self.lab, name, f"mariadb -N -B my_test_db <<'END'\nSET wsrep_sync_wait = 1; {statements}\nEND").strip()

    def add_notes(self, first: int, last: int) -> None:
        """Commit each of these numbers."""
        self.sql("db1", "".join(f"INSERT INTO notes (id) VALUES ({number});" for number in range(first, last + 1)))

    def count(self, table: str = "notes") -> int:
        (same,) = {self.sql(name, f"SELECT COUNT(*) FROM {table}") for name in self.names}
        return int(same)

    @contextmanager
    def damaged(self, script: str) -> Iterator[None]:
        """Run a script in the folder of the newest backup, and undo it afterwards."""
        folder = f"{HOME}/{self.labels()[-1]}"
        save = "mkdir /root/intact && tar -c --exclude='.incoming.*' . | tar -x -C /root/intact"  # the members keep sending
        inside(self.lab, STORE, f"cd {folder} && {save} && {script}")
        try:
            yield
        finally:
            inside(self.lab, STORE, f"cp -a /root/intact/. {folder} && rm -r /root/intact")


def clean(report: Report) -> Report:
    """Assert that a run had no warning either."""
    assert report.exit_code == 0, [explained(report), [stage.warnings for stage in report.stages if stage.warnings]]
    return report


@pytest.fixture(scope="module")
def life(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Served:
    cluster = Served(boot(*MEMBERS, "lb1", STORE, image="db"), tmp_path_factory.mktemp("complete") / "inventory", MEMBERS)
    password = f"      backup_password: !secret file:{cluster.folder}/password\n"
    cluster.inventory(f"{password}      server_options: {{event_scheduler: 'ON'}}\n")
    well(cluster.form())
    well(cluster.run(loadbalancer.deploy()))
    cluster.sql("db1", SCHEMA)
    return cluster


@pytest.fixture
def cluster(life: Served) -> Served:
    """Return the cluster with an empty table, and a backup from db2."""
    life.sql("db1", NOTES)
    clean(life.run(galera.backup(storage_host=STORE)))
    return life


def assert_one_member_runs_the_events(cluster: Served) -> None:
    assert [cluster.sql(name, EVENTS) for name in MEMBERS] == ["billing\tapp@%", ""]
    ticks = int(cluster.sql("db2", "SELECT COUNT(*) FROM ticks"))
    wait_for(lambda: int(cluster.sql("db2", "SELECT COUNT(*) FROM ticks")) > ticks, 30, "a row of the event")


def test_a_table_before_it_was_dropped(cluster: Served) -> None:
    """Each member has left rows out of its binary log, and one commit has a later time than those after it.

    The copy has all rows, its trigger and its foreign key on both members.
    """
    cluster.add_notes(1, 5)
    cluster.sql("db2", "SET sql_log_bin = 0; INSERT INTO notes (id) SELECT seq FROM seq_6_to_30")
    cluster.sql("db1", "SET sql_log_bin = 0; INSERT INTO notes (id) SELECT seq FROM seq_31_to_35")
    position = cluster.sql("db1", "SHOW STATUS LIKE 'wsrep_last_committed'").split()[1]
    cluster.sql("db1", "SET timestamp = UNIX_TIMESTAMP() + 3600; INSERT INTO notes (id) VALUES (36)")
    cluster.add_notes(37, 50)
    before = cluster.next_second()
    cluster.sql("db1", "DROP TABLE notes")
    for until, target, rows in ((before, "by_time", 50), (position, "by_position", 35)):
        clean(cluster.run(galera.restore_database(database="my_test_db", target=target, until=until, storage_host=STORE)))
        assert cluster.count(f"{target}.notes") == rows
    for name in MEMBERS:
        assert "REFERENCES `authors`" in cluster.sql(name, "SHOW CREATE TABLE by_time.notes")
        assert "SET NEW.stamp = 'it''s'" in cluster.sql(name, "SHOW TRIGGERS FROM by_time")


def test_latest_while_clients_write(cluster: Served) -> None:
    """No acknowledged commit is lost, although the first run is killed. Until the second one, status and recover name the restore."""
    words = ("run", "galera.restore", "until=latest", f"storage_host={STORE}", "replace_cluster=t", "backup_first=no")
    with cluster.writing() as bank:
        wait_for(lambda: len(bank.acked) > 20, 60, "transfers")
        first = cluster.start_cli(*words)
        wait_for(lambda: first.poll() is not None or cluster.says("db1", "unit") != "active", 300, "the stop of db1")
        assert first.poll() is None, first.communicate()
        first.kill()
        first.communicate()
        wait_for(lambda: {cluster.says(name, "unit") for name in MEMBERS} <= {"active", "inactive"}, 60, "the end of the stop")
        for command in (galera.status(), galera.recover()):
            assert "A restore is unfinished" in reasons(cluster.run(command))
        second = cluster.cli(*words)
        assert second.code == 0, second.said
        assert re.search(r"last\s+restored\s+transaction\s+is\s+[-0-9a-f]+:\d+", second.said)
        acknowledged = len(bank.acked)
        wait_for(lambda: len(bank.acked) > acknowledged, 60, "transfers after the restore")
    cluster.audited(bank)
    assert inside(cluster.lab, "db2", f"ls -d {DATADIR}.before-*")
    assert_one_member_runs_the_events(cluster)


def test_damage_and_the_loss_of_all_members(cluster: Served) -> None:
    """Damage fails the checks and the restore. Without it, new hosts get all rows, and clients can write through the virtual IP."""
    cluster.add_notes(1, 20)
    cluster.wait_for_streams()
    cluster.sql("db2", "SET sql_log_bin = 0; INSERT INTO notes (id) SELECT seq FROM seq_21_to_35")
    cluster.add_notes(36, 40)
    page_login = "SELECT authentication_string FROM mysql.user WHERE User = 'page'"
    declared_hash = cluster.sql("db1", page_login)
    cluster.sql("db1", "ALTER USER page IDENTIFIED BY 'a leaked password'")
    cluster.wait_for_streams()
    listing, drill = galera.list_backups(storage_host=STORE, max_age="1h"), galera.test_restore(storage_host=STORE)
    restore = galera.restore(until="latest", storage_host=STORE)
    overwrite = (
        'for parts in stream/{}; do printf XXXXXXXX | dd of="$(ls -S $parts/* | head -n 1)" bs=1 seek=900 conv=notrunc; done'
    )
    clean(cluster.run(listing))
    clean(cluster.run(drill))
    with cluster.damaged(overwrite.format("parts")):
        assert "stream/parts is missing or damaged" in refusal(cluster.run(listing))
        assert "is missing or damaged" in reasons(cluster.run(drill))

    cluster.lab.reset(*MEMBERS)
    with cluster.damaged("""sed -i 's/"format": [0-9]*/"format": 99/' manifest.json"""):
        assert f"{cluster.labels()[-1]}/manifest.json: the manifest has format 99" in refusal(cluster.run(restore))
    with cluster.damaged(overwrite.format("parts*")):
        assert re.search(r"The latest point that can be restored is until=[-0-9a-f]+:\d+", reasons(cluster.run(restore)))
    well(cluster.run(restore))
    assert cluster.count() == 40
    assert {cluster.sql(name, page_login) for name in MEMBERS} == {declared_hash}
    with cluster.writing() as bank:
        wait_for(lambda: len(bank.acked) > 5, 30, "transfers through the virtual IP")
    assert_one_member_runs_the_events(cluster)


@pytest.fixture(scope="module")
def small_lab(boot: Callable[..., Lab]) -> Lab:
    return boot("db1", STORE, image="db")


@pytest.fixture
def alone(small_lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Kept:
    """Return a cluster of one member, whose binary logs no other member can make up for."""
    small_lab.reset("db1", STORE)
    member = Kept(small_lab, tmp_path_factory.mktemp("inventory"), ("db1",))
    well(member.form())
    member.rows(f"{TABLES}CREATE TABLE my_test_db.kept (v VARCHAR(20) PRIMARY KEY)")
    return member


def test_latest_while_clients_write_to_the_only_member(alone: Kept) -> None:
    """The backup stays on the member. Each acknowledged commit is there afterwards."""
    clean(alone.run(galera.backup()))
    with alone.bank() as bank:
        wait_for(lambda: len(bank.acked) > 20, 60, "transfers")
        clean(alone.run(galera.restore(until="latest", replace_cluster="t")))
    alone.audited(bank)


def test_a_damaged_part_of_the_only_member(alone: Kept) -> None:
    """The restore refuses before it starts a server. The point that it names instead has the rows before the damage."""
    clean(alone.run(galera.backup(storage_host=STORE)))
    alone.insert("intact")
    alone.wait_for_streams()
    alone.insert("damaged")
    until = alone.next_second()
    alone.wait_for_streams()
    alone.lab.reset("db1")
    part = f"$(grep -l -a damaged {HOME}/*/stream/parts/*)"
    inside(alone.lab, STORE, f'printf XXXXXXXX | dd of="{part}" bs=1 seek=100 conv=notrunc')
    said = reasons(alone.run(galera.restore(until=until, storage_host=STORE)))
    assert alone.says("db1", "unit") == "inactive"
    point = re.search(r"The latest point that can be restored is until=([-0-9a-f]+:\d+)", said)
    assert point, said
    well(alone.run(galera.restore(until=point[1], storage_host=STORE)))
    assert alone.rows("SELECT v FROM my_test_db.kept") == {"db1": "intact\n"}


def test_a_drill_without_a_login_for_root(alone: Kept) -> None:
    """It fails with the reason, and leaves neither a private server nor its data."""
    alone.rows("DELETE FROM mysql.global_priv WHERE user = 'root'")
    well(alone.run(galera.backup()))
    ran = alone.cli("run", "galera.test_restore")
    assert (ran.code, "root cannot log in" in ran.said) == (1, True), ran.said
    assert inside(alone.lab, "db1", f"ls -d {DATADIR}.* 2>/dev/null; pidof mariadbd | wc -w").split() == ["1"]


def test_no_answer_is_not_no_backup(alone: Kept) -> None:
    """First the storage host is down, and then the member that has the other backup."""
    clean(alone.run(galera.backup(storage_host=STORE)))
    clean(alone.run(galera.backup()))
    for host, place in ((STORE, STORE), ("db1", "")):
        alone.lab.kill(host)
        commands = (
            galera.list_backups(storage_host=place),
            galera.test_restore(storage_host=place),
            galera.restore(until="latest", storage_host=place, replace_cluster="t"),
            galera.restore_database(database="my_test_db", target="rescue", storage_host=place),
        )
        for command in commands:
            said = refusal(alone.run(command))
            assert host in said
            assert "There is no" not in said
        alone.lab.start(host)
