"""A backup records the tables, and `galera.test_restore` repeats the queries, on a real MariaDB server."""

from __future__ import annotations

import os
import subprocess
from typing import TYPE_CHECKING

import pytest

from nornir_stack.tasks.galera.restore_drill import count_tables, list_unanswered, table_problems
from tests import ROOT
from tests.unit.connections.test_mysql import Server

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

pytestmark = pytest.mark.heavy
FOLDER = ROOT / "tasks/galera/backups"
RECORD = f'client=mariadb run=.\n{(FOLDER / "record_tables.sh").read_text()}record_tables "$1"\n'
# The private server runs already, and stays.
QUERY = """start_server() { : >"$stage/replay.txt"; }; stop_server() { :; }; private() { mariadb "$@"; }\n"""
QUERY += (FOLDER / "replay_binlogs.sh").read_text()
NAMES = ("orders", "it's", r"a\b", "größe", "表", "a;b", 'say "x"', "z")


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    running = Server(tmp_path_factory.mktemp("mariadb"))
    running.start()
    yield running
    running.stop()


@pytest.fixture
def tables(server: Server, tmp_path: Path) -> Path:
    """Create the tables. Return the folder for their record in a backup `x`."""
    (tmp_path / ".my.cnf").write_text(f"[client]\nsocket={server.socket}\n")
    rows = "".join(f"CREATE TABLE `{name}` (id INT); INSERT INTO `{name}` VALUES (1), (2);" for name in NAMES)  # noqa: S608
    client(tmp_path, f"CREATE OR REPLACE DATABASE shop; USE shop; {rows}")
    return tmp_path / "from/x/tables"


def client(home: Path, sql: str) -> None:
    words = ["mariadb", "--default-character-set=utf8mb4"]
    subprocess.run(words, input=sql.encode(), env={**os.environ, "HOME": str(home)}, check=True)


def run(home: Path, script: str, *words: str, path: str = "") -> int:
    socket = (home / ".my.cnf").read_text().partition("socket=")[2].strip()
    env = {**os.environ, "HOME": str(home), "LC_ALL": "C", "PATH": f"{path}:{os.environ['PATH']}", "socket": socket}
    return subprocess.run(["sh", "-c", script, "sh", *words], env=env, cwd=home, check=False).returncode


def test_names_of_tables(tables: Path, tmp_path: Path) -> None:
    """Tables with any name are compared, in the locale of a backup."""
    assert run(tmp_path, RECORD, str(tables)) == 0
    assert run(tmp_path, QUERY, str(tmp_path), str(tmp_path), "x") == 0
    found = (tmp_path / "found.txt").read_text("utf-8")
    assert table_problems((tables / "results.txt").read_text("utf-8"), found) == []
    queries = (tables / "queries.sql").read_text("utf-8")
    assert (len(list_unanswered(queries, "")), list_unanswered(queries, found)) == (len(NAMES), [])
    counted = count_tables("x", found)
    assert (counted.tables, counted.rows, counted.checksums) == (len(NAMES), 2 * len(NAMES), len(NAMES))


def test_a_record_has_a_time_limit(tables: Path, tmp_path: Path) -> None:
    """The backup continues without the tables that it cannot count in time. The test still counts their restored rows."""
    (tmp_path / "timeout").write_text('#!/bin/sh\nshift; exec /usr/bin/timeout 1 "$@"\n')
    (tmp_path / "timeout").chmod(0o755)
    words = ["mariadb", f"--defaults-file={tmp_path}/.my.cnf", "-N", "--unbuffered"]
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as other:
        assert other.stdin
        assert other.stdout
        other.stdin.write(b"LOCK TABLES shop.z WRITE; SELECT 1;\n")
        other.stdin.flush()
        other.stdout.readline()
        assert run(tmp_path, RECORD, str(tables), path=str(tmp_path)) == 0
        other.stdin.close()
    queries = (tables / "queries.sql").read_text("utf-8")
    uncounted = list_unanswered(queries, (tables / "results.txt").read_text("utf-8"))
    assert ("shop.orders" in uncounted, "shop.z" in uncounted) == (False, True)
    assert run(tmp_path, QUERY, str(tmp_path), str(tmp_path), "x") == 0
    assert table_problems((tables / "results.txt").read_text("utf-8"), (tmp_path / "found.txt").read_text("utf-8")) == []
    assert list_unanswered(queries, (tmp_path / "found.txt").read_text("utf-8")) == []
