"""The comparison of members, on real MariaDB servers that the tests give equal or different data."""

from itertools import count
from unittest.mock import Mock

import pytest
from nornir.core.inventory import ConnectionOptions
from nornir.core.plugins.connections import ConnectionPluginRegister

from nornir_stack import Chain, Stage, bind, hosts
from nornir_stack.tasks.galera.comparison import compare, readings, rows
from nornir_stack.tasks.galera.comparison.record import list_recorded_differences, write_record
from tests.unit.connections.test_mysql import Server
from tests.unit.fleets import fleet
from tests.unit.galera.test_copy_tables import ask
from tests.unit.scripted import reasons

MEMBERS = ("db1", "db2")
SHOP = """
DROP DATABASE IF EXISTS shop; CREATE DATABASE shop; USE shop;
CREATE TABLE notes (id INT AUTO_INCREMENT PRIMARY KEY, v INT, f FLOAT, t TEXT CHARACTER SET latin1, u TEXT CHARACTER SET utf8mb4);
INSERT INTO notes SELECT seq, seq, 1, 'a', '' FROM seq_1_to_35;
CREATE TABLE `odd %s``` (a VARCHAR(9), b BINARY(2), c DATETIME(3), `v%` INT, PRIMARY KEY (a, b, c));
INSERT INTO `odd %s``` SELECT CONCAT('it''s ', seq % 3), CHAR(255, seq % 2), '2020-01-01' + INTERVAL seq SECOND, 1 FROM seq_1_to_35;
CREATE TABLE keyless (v INT); INSERT INTO keyless VALUES (1), (1), (2);
CREATE TABLE types (e ENUM('b', 'a') PRIMARY KEY, g POINT, i INET6, u UUID, j JSON, b BIT(3), s TIMESTAMP NULL, r DOUBLE AS (RAND()));
INSERT INTO types (e, g, i, u, j, b, s) VALUES ('a', POINT(1, 2), '::1', REPEAT('1', 32), '{}', 5, '2020-01-01');
CREATE TABLE history (id INT PRIMARY KEY) WITH SYSTEM VERSIONING; SET timestamp = 1000; INSERT INTO history SELECT * FROM seq_1_to_25;
CREATE SEQUENCE numbers; CREATE VIEW few AS SELECT 1 AS one;
CREATE OR REPLACE USER app IDENTIFIED BY 'word'; GRANT SELECT ON shop.* TO app;
"""


@pytest.fixture(scope="module")
def servers(tmp_path_factory):
    ConnectionPluginRegister.auto_register()
    running = {name: Server(tmp_path_factory.mktemp(name)) for name in MEMBERS}
    for server in running.values():
        server.start()
        ask(server, "SET GLOBAL innodb_flush_log_at_trx_commit = 0")
    yield running
    for server in running.values():
        server.stop()


@pytest.fixture
def run(servers, monkeypatch):
    """Return a function that runs a task on db1. Both servers have the same data, and a chunk has ten rows."""
    monkeypatch.setattr(rows, "_CHUNK_ROWS", 10)
    monkeypatch.setattr(readings, "_READINGS", 1)
    member = {"connection": "local", "galera": {"cluster_name": "t", "address": "10.0.0.1"}}
    nornir = fleet({"db": list(MEMBERS)}, dict.fromkeys(MEMBERS, member))
    for name, server in servers.items():
        ask(server, f"DROP DATABASE IF EXISTS nornir_stack; {SHOP}")
        nornir.inventory.hosts[name].connection_options["mysql"] = ConnectionOptions(extras={"socket": str(server.socket)})

    def run_task(task, **arguments):
        report = Chain("one", Stage("one", [bind(task, **arguments)], hosts("db1"))).run(nornir)
        assert reasons(report) == ""
        return report.value(task, "db1")

    yield run_task
    nornir.close_connections()


def differences(comparison):
    assert comparison.errors == []
    return {f"{difference.name}: {', '.join(difference.parts)}" for difference in comparison.differences}


@pytest.mark.heavy
def test_what_each_member_has_for_itself_is_no_difference(servers, run):
    ask(servers["db2"], "USE shop; ALTER TABLE notes AUTO_INCREMENT = 99; SELECT NEXTVAL(numbers); ANALYZE TABLE notes")
    comparison = run(compare.compare_servers, members=MEMBERS)
    assert comparison == compare.Comparison(tables=5)


@pytest.mark.heavy
def test_each_difference_in_rows_is_found(servers, run):
    """The chunks have no gaps at their ends, and cover keys that the first member does not have."""
    changes = {
        "INSERT INTO notes (id) VALUES (-5)": "shop.notes: rows, such as that with the key -5",
        "INSERT INTO notes (id) VALUES (99)": "shop.notes: rows, such as that with the key 99",
        "DELETE FROM notes WHERE id = 10": "shop.notes: rows, such as that with the key 10",
        "UPDATE notes SET t = 'A' WHERE id = 11": "shop.notes: rows, such as that with the key 11",
        "UPDATE notes SET u = NULL WHERE id = 20": "shop.notes: rows, such as that with the key 20",
        "UPDATE notes SET t = '', u = 'a' WHERE id = 21": "shop.notes: rows, such as that with the key 21",
        "UPDATE notes SET f = 1.0000002 WHERE id = 35": "shop.notes: rows, such as that with the key 35",
        "UPDATE `odd %s``` SET `v%` = 2 WHERE SECOND(c) = 17": "shop.odd %s`: rows",
        "INSERT INTO keyless VALUES (1), (1)": "shop.keyless: rows",
        "UPDATE types SET g = POINT(1, 3)": "shop.types: rows",
    }
    for change, expected in changes.items():
        ask(servers["db2"], f"{SHOP} {change}")
        assert differences(run(compare.compare_servers, members=MEMBERS, has_one_release=False)) == {expected}


@pytest.mark.heavy
def test_each_difference_in_definitions_is_found(servers, run):
    changes = """
    ALTER TABLE notes ADD INDEX (v); ALTER TABLE keyless MODIFY v BIGINT; ALTER TABLE types ADD CHECK (b > 0);
    CREATE TRIGGER same BEFORE INSERT ON history FOR EACH ROW SET NEW.id = 1; ALTER VIEW few AS SELECT 2 AS one;
    CREATE PROCEDURE work() DO 1; CREATE EVENT nightly ON SCHEDULE EVERY 1 DAY DO DO 1; DROP SEQUENCE numbers;
    ALTER USER app IDENTIFIED BY 'other'; GRANT INSERT ON shop.* TO app
    """
    ask(servers["db2"], f"USE shop; {changes}")
    assert differences(run(compare.compare_servers, members=MEMBERS, ignore=("shop.numbers",))) == {
        "shop.notes: indexes",
        "shop.keyless: columns",
        "shop.types: checks",
        "shop.history: triggers",
        "shop.few: view",
        "shop.work: routine",
        "shop.nightly: event",
        "app@%: account, privileges",
    }


@pytest.mark.heavy
def test_a_quick_comparison_finishes_only_the_tables_that_differed(servers, run, monkeypatch):
    monkeypatch.setattr(compare, "_QUICK_CHUNKS", 0)
    ask(servers["db2"], "DELETE FROM shop.notes WHERE id = 33")
    quick = run(compare.compare_servers, members=MEMBERS, quick=True)
    assert (differences(quick), "shop.notes" in quick.postponed) == (set(), True)

    run(write_record, names=("shop.notes",))
    assert "differed in shop.notes" in run(list_recorded_differences)[0]
    quick = run(compare.compare_servers, members=MEMBERS, quick=True, ignore=("nornir_stack", "nornir_stack.differences"))
    assert differences(quick) == {"shop.notes: rows, such as that with the key 33"}
    run(write_record, names=())
    assert run(list_recorded_differences) == ()


@pytest.mark.heavy
def test_a_table_that_cannot_be_compared_is_named(servers, run, monkeypatch):
    monkeypatch.setattr(rows, "_KEYLESS_CHUNKS", 0)
    ask(servers["db1"], "ANALYZE TABLE shop.keyless")
    ask(servers["db2"], "ALTER TABLE shop.notes DISCARD TABLESPACE")
    comparison = run(compare.compare_servers, members=MEMBERS)
    assert "shop.notes could not be compared: db2:" in comparison.errors[0]
    assert any("shop.keyless were not compared" in gap for gap in comparison.gaps)


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        (lambda _: (1, 1, 2), {"row": (("db1", "db2"), ("db3",))}),
        (lambda reading: (reading, reading + 1, reading + 1), {}),
        (lambda reading: (1, 2, 2) if reading < 5 else (2, 2, 2), {}),
    ],
    ids=["constant", "a counter", "written between the reads, several times"],
)
def test_a_write_in_between_is_no_difference(monkeypatch, values, expected):
    monkeypatch.setattr(readings, "MySqlClient", Mock())
    names, numbers = ("db1", "db2", "db3"), count()

    def read():
        return {name: {"row": value} for name, value in zip(names, values(next(numbers)), strict=True)}

    assert readings.Servers(Mock(), names).find_differences(read) == expected


@pytest.mark.parametrize(
    ("groups", "odd"), [([["a", "b"], ["c"]], ["c"]), ([["a"], ["b"]], ["a", "b"]), ([["a"], ["b"], ["c"]], ["a", "b", "c"])]
)
def test_without_a_majority_no_member_is_trusted(groups, odd):
    assert compare.Difference("shop.notes", ("rows",), groups).odd_members == odd
