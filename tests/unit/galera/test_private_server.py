"""The scripts of the private server, with the real clients of MariaDB."""

from __future__ import annotations

import os
import subprocess
from typing import TYPE_CHECKING

import pytest

from tests import ROOT
from tests.unit.connections.test_mysql import Server

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.heavy
# The server runs as the user of the test, with a time limit for statements and folders of a running server as its only options.
SCRIPT = """
chown() { :; }
runuser() {
    server=$4; shift 4
    mkdir "$run/live"
    exec "$server" --no-defaults --user=root --max-statement-time=0.01 --innodb-data-home-dir="$run/live" \\
        --innodb-log-group-home-dir="$run/live" --innodb-undo-directory="$run/live" --aria-log-dir-path="$run/live" "$@"
}
sleep() { [ "$try" -lt 150 ] || try=3000; command sleep "$@"; }
run=$1 stage=$1
""" + (ROOT / "tasks/galera/backups/private_server.sh").read_text()


def ask(folder: Path, sql: str) -> str:
    """Start a private server on new data, run a statement, and stop the server."""
    Server(folder)
    steps = 'start_server && mariadb --user=root --socket="$socket" -Ne "$2" && stop_server || { kill "$pid"; exit 1; }'
    words = ["sh", "-c", SCRIPT + steps, "sh", str(folder), sql]
    return subprocess.run(
        words, env={**os.environ, "HOME": str(folder), "TMPDIR": str(folder)}, check=True, capture_output=True, text=True
    ).stdout


def test_options_of_other_clients(tmp_path: Path) -> None:
    """The server starts and stops although [client] has an option that mariadb-admin rejects.

    Source: https://github.com/znuny/Znuny/issues/341
    """
    (tmp_path / ".my.cnf").write_text("[client]\nmax_allowed_packet=256M\n")
    assert ask(tmp_path, "SELECT 1") == "1\n"


def test_statements_have_no_time_limit(tmp_path: Path) -> None:
    """The limit for the applications of the cluster does not end the count of a large table.

    Source: https://github.com/MariaDB/server/pull/2212
    """
    assert ask(tmp_path, "SELECT @@max_statement_time = 0") == "1\n"


def test_a_new_table_stays_in_the_data_folder(tmp_path: Path) -> None:
    """A binary log may create a table with DATA DIRECTORY. That folder belongs to the running server.

    Source: https://github.com/percona/percona-xtrabackup/pull/198
    """
    (far := tmp_path / "far").mkdir()
    ask(tmp_path, f"CREATE DATABASE shop; CREATE TABLE shop.far (id INT) DATA DIRECTORY = '{far}'")
    assert list(tmp_path.rglob("far.ibd")) == [tmp_path / "data/shop/far.ibd"]


def test_folders_of_the_running_server(tmp_path: Path) -> None:
    """The options of the member may keep logs and the system tablespace in other folders. The private server does not use these.

    Source: https://github.com/signal18/replication-manager/issues/1303
    """
    ask(tmp_path, "SELECT 1")
    assert list((tmp_path / "live").iterdir()) == []


def test_a_server_without_a_login_for_root_ends(tmp_path: Path) -> None:
    """No statement can stop it. The start fails, and leaves no server."""
    ask(tmp_path, "DELETE FROM mysql.global_priv WHERE user = 'root'")
    steps = 'start_server; echo "$?"; kill -0 "$pid" || echo ended'
    environment = {**os.environ, "HOME": str(tmp_path), "TMPDIR": str(tmp_path)}
    done = subprocess.run(
        ["sh", "-c", SCRIPT + steps, "sh", tmp_path], env=environment, capture_output=True, text=True, check=False
    )
    assert done.stdout.split() == ["1", "ended"]
    assert "root cannot log in" in (tmp_path / "login.log").read_text()
