"""The script of `galera.restore_database`, between two real MariaDB servers. One has the backup, the other is the cluster."""

from __future__ import annotations

import os
import subprocess
from typing import TYPE_CHECKING

import pytest

from tests import ROOT
from tests.unit.connections.test_mysql import Server

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

pytestmark = pytest.mark.heavy
# The private server runs already, and stays.
SCRIPT = 'start_server() { socket=$PRIVATE; }\nprivate() { mariadb --socket="$socket" "$@"; }\nstop_server() { [ ! -e "$run/failed" ]; }\n'
SCRIPT += (ROOT / "tasks/galera/backups/copy_tables.sh").read_text()
# MariaDB 11.8 has no-autocommit by default.
OPTIONS = "[client]\nsocket={}\n[mariadb-dump]\nno-autocommit\n"
SHOP = """
CREATE DATABASE shop COLLATE latin1_swedish_ci;
CREATE TABLE shop.orders (id INT PRIMARY KEY);
CREATE TABLE shop.log (id INT);
INSERT INTO shop.orders VALUES (1), (2);
CREATE TRIGGER shop.note AFTER INSERT ON shop.orders FOR EACH ROW INSERT INTO shop.log VALUES (NEW.id);
CREATE PROCEDURE shop.clear() DELETE FROM shop.orders;
CREATE VIEW shop.few AS SELECT id FROM shop.orders WHERE id < 2;
ALTER DATABASE shop COLLATE utf8mb4_general_ci;
"""


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Server, Server]]:
    backup, cluster = (Server(tmp_path_factory.mktemp(name)) for name in ("backup", "cluster"))
    for server in (backup, cluster):
        server.start()
    ask(backup, SHOP)
    yield backup, cluster
    for server in (backup, cluster):
        server.stop()


def ask(server: Server, sql: str) -> str:
    words = ["mariadb", "--no-defaults", f"--socket={server.socket}", "-N", "-B"]
    return subprocess.run(words, input=sql, capture_output=True, check=True, text=True).stdout


def copy(
    servers: tuple[Server, Server], folder: Path, table: str, target: str, free: int = 1
) -> subprocess.CompletedProcess[str]:
    backup, cluster = servers
    (folder / ".my.cnf").write_text(OPTIONS.format(cluster.socket))
    (folder / "run").mkdir()
    env = {**os.environ, "HOME": str(folder), "PRIVATE": str(backup.socket)}
    words = ["sh", "-c", SCRIPT, "sh", str(folder / "run"), str(folder), "shop", table, target, "shop from x", "db2", str(free)]
    return subprocess.run(words, env=env, capture_output=True, check=False, text=True)


@pytest.mark.parametrize(("table", "tables"), [("orders", "orders\n"), ("", "few\nlog\norders\n")])
def test_the_tables_are_copied(servers: tuple[Server, Server], tmp_path: Path, table: str, tables: str) -> None:
    """The copy needs no database with the old name, and does not change one. Each statement is a transaction.

    Galera refuses transactions above 2 GiB. A dump of triggers and routines would bring an ALTER DATABASE with the old name.
    """
    target = f"rescue_{table}"
    before = ask(servers[1], "SHOW GLOBAL STATUS LIKE 'Com_commit'")
    done = copy(servers, tmp_path, table, target)
    assert done.returncode == 0, [path.read_text() for path in (tmp_path / "run").glob("*.log")]
    assert ask(servers[1], "SHOW GLOBAL STATUS LIKE 'Com_commit'") == before
    assert ask(servers[1], f"SHOW TABLES FROM {target}; SELECT * FROM {target}.orders") == f"{tables}1\n2\n"  # noqa: S608
    assert ("clear" in ask(servers[1], f"SHOW PROCEDURE STATUS WHERE Db = '{target}'")) == (not table)
    assert ask(servers[1], f"SHOW TRIGGERS FROM {target}").startswith("note\tINSERT\torders\t")


def test_a_view_of_an_application_can_be_read(servers, tmp_path):
    """Its definer has rights only in the original database."""
    ask(servers[1], "CREATE USER app")
    ask(
        servers[0],
        "CREATE USER app; GRANT ALL ON shop.* TO app; CREATE DEFINER = app VIEW shop.own AS SELECT id FROM shop.orders",
    )
    done = copy(servers, tmp_path, "", "viewed")
    ask(servers[0], "DROP VIEW shop.own")
    assert done.returncode == 0
    assert ask(servers[1], "SELECT * FROM viewed.own") == "1\n2\n"


def test_a_copy_must_fit_on_each_member(servers: tuple[Server, Server], tmp_path: Path) -> None:
    """Galera ends a member whose disk is full. Nothing is created if the tables and their row events do not fit."""
    assert copy(servers, tmp_path, "orders", "large", free=0).returncode != 0
    said = (tmp_path / "run/size.log").read_text()
    assert said == "db2: only 0 MiB are free, but the copy needs 1 MiB on each member. Delete files or extend the disk.\n"
    assert "large" not in ask(servers[1], "SHOW DATABASES")


@pytest.mark.parametrize(("by_transaction", "rows"), [(False, "1\n2\n"), (True, "2\n")])
def test_the_history_of_a_table(servers: tuple[Server, Server], tmp_path: Path, by_transaction: bool, rows: str) -> None:
    """A system-versioned table keeps its history. With transaction IDs instead of times, only its present rows can be copied.

    Source: https://github.com/mydumper/mydumper/issues/932
    """
    period = ", s BIGINT UNSIGNED AS ROW START, e BIGINT UNSIGNED AS ROW END, PERIOD FOR SYSTEM_TIME(s, e)" * by_transaction
    ask(servers[0], f"CREATE TABLE shop.prices (n INT{period}) WITH SYSTEM VERSIONING")
    ask(servers[0], "INSERT INTO shop.prices (n) VALUES (1); UPDATE shop.prices SET n = 2")
    target = f"history_{by_transaction}"
    done = copy(servers, tmp_path, "prices", target)
    ask(servers[0], "DROP TABLE shop.prices")
    assert done.returncode == 0, [path.read_text() for path in (tmp_path / "run").glob("*.log")]
    assert ask(servers[1], f"SELECT n FROM {target}.prices FOR SYSTEM_TIME ALL ORDER BY n") == rows  # noqa: S608


def test_what_is_not_copied_is_named(servers: tuple[Server, Server], tmp_path: Path) -> None:
    """A view that needs a dropped table does not stop the copy. Nor does a table that InnoDB does not accept.

    Source: https://github.com/frappe/bench/issues/1215
    Source: https://github.com/Cacti/plugin_flowview/pull/263
    """
    ask(
        servers[0],
        "USE shop; CREATE FUNCTION one() RETURNS INT RETURN 1; CREATE VIEW `a call` AS SELECT one(); CREATE TABLE gone (id INT);"
        " CREATE VIEW broken AS SELECT id FROM gone; DROP TABLE gone;"
        " CREATE TABLE flows (day INT, id INT AUTO_INCREMENT, PRIMARY KEY (day, id)) ENGINE = Aria",
    )
    done = copy(servers, tmp_path, "", "partly")
    ask(servers[0], "USE shop; DROP FUNCTION one; DROP VIEW `a call`, broken; DROP TABLE flows")
    assert done.returncode == 0, [path.read_text() for path in (tmp_path / "run").glob("*.log")]
    assert ask(servers[1], "SHOW TABLES FROM partly; SELECT * FROM partly.few") == "a call\nfew\nflows\nlog\norders\n1\n"
    assert sorted(line.partition(".")[0] for line in (tmp_path / "warnings.txt").read_text().splitlines()) == [
        "Galera does not replicate the table flows, because it does not use InnoDB",
        "The view broken was not copied",
    ]


@pytest.mark.parametrize("engine", ["MyISAM ROW_FORMAT = FIXED", "Aria TRANSACTIONAL = 1"])
def test_the_copy_of_another_engine_uses_innodb(servers, tmp_path, engine):
    """Otherwise only the member that makes the copy would have its rows."""
    target = engine.split()[0]
    ask(servers[0], f"CREATE TABLE shop.old (id INT) ENGINE = {engine}; INSERT INTO shop.old VALUES (7)")  # noqa: S608
    done = copy(servers, tmp_path, "old", target)
    ask(servers[0], "DROP TABLE shop.old")
    assert done.returncode == 0, [path.read_text() for path in (tmp_path / "run").glob("*.log")]
    assert ask(servers[1], f"USE {target}; SELECT * FROM old; SHOW TABLE STATUS").startswith("7\nold\tInnoDB\t")  # noqa: S608
    assert (tmp_path / "warnings.txt").read_text() == ""


def test_a_server_without_autocommit(servers: tuple[Server, Server], tmp_path: Path) -> None:
    """The rows of the last table are committed too.

    Source: https://github.com/miraheze/puppet/pull/4113
    """
    ask(servers[1], "SET GLOBAL autocommit = 0")
    done = copy(servers, tmp_path, "orders", "manual")
    ask(servers[1], "SET GLOBAL autocommit = 1")
    assert done.returncode == 0
    assert ask(servers[1], "SELECT * FROM manual.orders") == "1\n2\n"


def test_triggers_and_foreign_keys_work_in_the_copy(servers: tuple[Server, Server], tmp_path: Path) -> None:
    """The triggers keep their order and their texts, and do not fire for the copied rows."""
    schema = r"""
    USE shop; SET NAMES utf8mb4;
    CREATE TABLE items (id INT, text VARCHAR(20) CHARSET utf8mb4, FOREIGN KEY (id) REFERENCES orders (id));
    INSERT INTO items VALUES (1, 'old');
    CREATE TRIGGER shop.`a``b` BEFORE INSERT ON shop.items FOR EACH ROW SET NEW.text = CONCAT(NEW.text, 'it''s \\ ö');
    DELIMITER //
    CREATE TRIGGER z BEFORE INSERT ON items FOR EACH ROW PRECEDES `a``b` BEGIN SET NEW.text = ';'; END//
    """
    ask(servers[0], schema)
    done = copy(servers, tmp_path, "", "keyed")
    ask(servers[0], "DROP TABLE shop.items")
    assert done.returncode == 0, [path.read_text() for path in (tmp_path / "run").glob("*.log")]
    inserted = "SET NAMES utf8mb4; INSERT IGNORE INTO keyed.items VALUES (2, ''), (3, ''); SELECT text FROM keyed.items"
    assert ask(servers[1], inserted) == "old\n;it's \\\\ ö\n"


def test_routines_work_in_the_copy_and_events_are_disabled(servers: tuple[Server, Server], tmp_path: Path) -> None:
    """They keep their texts, modes and time zones, and the collation of their database. One that the cluster refuses is named."""
    schema = r"""
    USE shop; SET NAMES utf8mb4, time_zone = '+02:00';
    CREATE FUNCTION shop.`a``b`(word TEXT) RETURNS TEXT DETERMINISTIC RETURN CONCAT(word, 'it''s \\ ö');
    CREATE EVENT shop.wipe ON SCHEDULE EVERY 1 SECOND DO DELETE FROM shop.orders;
    CREATE EVENT once ON SCHEDULE AT NOW() + INTERVAL 1 DAY DO DELETE FROM orders;
    UPDATE mysql.event SET execute_at = '2020-01-01' WHERE name = 'once';
    CREATE PROCEDURE odd() DO 1;
    UPDATE mysql.proc SET body = 'no statement' WHERE name = 'odd';
    SET sql_mode = ORACLE;
    DELIMITER //
    CREATE PACKAGE pack AS FUNCTION two RETURN INT; END//
    CREATE PACKAGE BODY pack AS FUNCTION two RETURN INT AS BEGIN RETURN 2; END; END//
    """
    ask(servers[0], schema)
    done = copy(servers, tmp_path, "", "coded")
    ask(servers[0], "DELETE FROM mysql.event; DELETE FROM mysql.proc WHERE db = 'shop' AND name <> 'clear'")
    assert done.returncode == 0, [path.read_text() for path in (tmp_path / "run").glob("*.log")]
    (warning,) = (tmp_path / "warnings.txt").read_text().splitlines()
    assert warning.startswith("The procedure `odd` was not copied: ERROR ")
    assert ask(servers[1], "SET NAMES utf8mb4; SELECT coded.`a``b`('表')") == "表it's \\\\ ö\n"
    assert ask(servers[1], "USE coded; SET sql_mode = ORACLE; SELECT pack.two()") == "2\n"
    events = ask(servers[1], "SELECT name, status, time_zone FROM mysql.event WHERE db = 'coded' ORDER BY name")
    assert events == "once\tDISABLED\t+02:00\nwipe\tDISABLED\t+02:00\n"
