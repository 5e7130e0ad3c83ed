"""A real MariaDB server, reached through a shell's connection."""

from __future__ import annotations

import contextlib
import os
import subprocess
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
from nornir.core.configuration import Config
from nornir.core.inventory import ConnectionOptions, Host
from nornir.core.plugins.connections import ConnectionPluginRegister

from nornir_stack.connections.mysql import get_mysql
from nornir_stack.errors import DatabaseError, TimedOutError, UsageError
from nornir_stack.secret import Secret
from nornir_stack.testing.ssh_server import USER, serving
from tests.unit.shells import until

if TYPE_CHECKING:
    from collections.abc import Iterator

    from nornir_stack.connections.mysql import MySqlConnection

pytestmark = pytest.mark.heavy
PASSWORD = "correct horse"
# These are the steps of mariadb-install-db. The script itself needs more packages than the server.
_SQL = Path("/usr/share/mysql")
_SQL_FILES = ("mysql_system_tables", "mysql_performance_tables", "mysql_system_tables_data", "maria_add_gis_sp_bootstrap")
_TABLES = b"USE mysql;\nSET @skip_auth_anonymous = 1;\nSET @auth_root_socket = 'root';\n"


class Server:
    """A MariaDB server with its own data folder."""

    def __init__(self, folder: Path) -> None:
        self.socket = folder / "mysql.sock"
        self._data = folder / "data"
        self._log = folder / "log"
        self._process: subprocess.Popen[bytes] | None = None
        (self._data / "mysql").mkdir(parents=True)
        # A server that starts deletes the temporary tables in its tmpdir, even those of other servers.
        self._tmpdir = f"--tmpdir={folder}"
        subprocess.run(
            ["mariadbd", "--no-defaults", "--bootstrap", "--user=root", f"--datadir={self._data}", self._tmpdir],
            input=_TABLES + b"".join((_SQL / f"{name}.sql").read_bytes() for name in _SQL_FILES),
            check=True,
            capture_output=True,
        )

    def start(self, *options: str) -> None:
        own = ["--no-defaults", "--user=root", f"--datadir={self._data}", f"--socket={self.socket}"]
        own += options or ["--skip-networking"]
        with self._log.open("wb") as log:
            self._process = subprocess.Popen(["mariadbd", *own, self._tmpdir], stdout=log, stderr=log)
        until(lambda: b"ready for connections" in self._log.read_bytes())

    def stop(self) -> None:
        if self._process is not None:
            self._process.terminate()
            self._process.wait()
            self._process = None


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    ConnectionPluginRegister.auto_register()
    running = Server(tmp_path_factory.mktemp("mariadb"))
    running.start()
    yield running
    running.stop()


@contextlib.contextmanager
def handle(server: Server, kind: str, folder: Path) -> Iterator[MySqlConnection]:
    """Connect to the server through a local shell or through SSH."""
    with contextlib.ExitStack() as stack:
        options = {"mysql": ConnectionOptions(extras={"socket": str(server.socket)})}
        host = Host("db1", hostname="127.0.0.1", username=USER, connection_options=options, data={"connection": kind})
        if kind == "sudo":  # sudo is a stub, but the socket is opened as after a login by sudo
            host.data["connection"] = "local"
            options["local"] = ConnectionOptions(extras={"sudo": True})
        if kind == "ssh":
            sshd = stack.enter_context(serving(folder))
            host.port = sshd.port
            options["ssh"] = ConnectionOptions(extras=sshd.extras())
        stack.callback(host.close_connections)
        yield get_mysql(host, Config())


@pytest.fixture(params=["local", "ssh", "sudo"])
def db(
    server: Server, request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Iterator[MySqlConnection]:
    (tmp_path / "sudo").write_text('#!/bin/sh\nshift 2; exec "$@"\n', "utf-8")  # sudo -n -- COMMAND...
    (tmp_path / "sudo").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    with handle(server, request.param, tmp_path) as opened:
        yield opened


def test_root_needs_no_password(db: MySqlConnection) -> None:
    """The socket login uses the user of the shell."""
    assert db.read("SELECT CURRENT_USER() AS who, %s AS n", (7,)) == [{"who": "root@localhost", "n": 7}]


def test_the_socket_needs_no_certificates(db: MySqlConnection, monkeypatch: pytest.MonkeyPatch) -> None:
    """The login by the Unix socket does not load the CA certificates of the controller."""
    monkeypatch.delattr("ssl.create_default_context")
    assert db.read("SELECT 1 AS one") == [{"one": 1}]


def test_show_works(db: MySqlConnection) -> None:
    """SHOW returns rows by column name."""
    assert db.read("SHOW GLOBAL STATUS LIKE 'uptime'")[0]["Variable_name"] == "Uptime"


def test_only_change_can_change(db: MySqlConnection) -> None:
    """A read can change neither rows nor tables, even after a change. A change is committed."""
    db.change("CREATE OR REPLACE DATABASE trial")
    db.change("CREATE TABLE trial.t (n INT) ENGINE=InnoDB")
    assert db.change("INSERT INTO trial.t VALUES (%s), (%s)", (1, 2)) == 2
    for change in ("INSERT INTO trial.t VALUES (3)", "DROP TABLE trial.t", "CREATE DATABASE other"):
        with pytest.raises(DatabaseError, match="READ ONLY") as caught:
            db.read(change)
        assert caught.value.code == 1792
    assert db.read("SELECT n FROM trial.t ORDER BY n") == [{"n": 1}, {"n": 2}]


def test_an_error_has_the_servers_code(db: MySqlConnection) -> None:
    """The server's message is in the error too."""
    with pytest.raises(DatabaseError, match="syntax") as caught:
        db.read("SELEKT 1")
    assert caught.value.code == 1064


def test_the_time_limit_of_an_answer(db: MySqlConnection) -> None:
    """The statement is not sent again. The next statement has its own time limit."""
    for ask in (db.read, db.change):
        with pytest.raises(TimedOutError, match=r"no answer within 0\.3 s"):
            ask("SELECT SLEEP(20)", timeout=0.3)
    assert db.read("SELECT SLEEP(0.5) AS a") == [{"a": 0}]


def test_it_reconnects_after_a_restart(server: Server, db: MySqlConnection) -> None:
    """While the server is stopped, a read raises DatabaseError."""
    assert db.read("SELECT 1 AS one") == [{"one": 1}]
    server.stop()
    with pytest.raises(DatabaseError):
        db.read("SELECT 1 AS one")
    with pytest.raises(DatabaseError, match="no server answers") as caught:
        db.read("SELECT 1 AS one")
    assert caught.value.code == 2003
    server.start()
    assert db.read("SELECT 1 AS one") == [{"one": 1}]
    server.stop()
    server.start()
    assert db.change("SET GLOBAL max_connections = 99") == 0


def test_a_named_user_connects_by_tcp(server: Server, tmp_path: Path) -> None:
    """The address is 127.0.0.1 on the host. In this test, nothing listens there."""
    with handle(server, "local", tmp_path) as root:
        assert root.alive
    extras = {"username": "app", "password": Secret(literal=PASSWORD), "port": 1}
    host = Host("db1", connection_options={"mysql": ConnectionOptions(extras=extras)}, data={"connection": "local"})
    with pytest.raises(DatabaseError, match=r"no answer at 127\.0\.0\.1:1"):
        get_mysql(host, Config())
    host.close_connections()


def test_nornir_alone_cannot_open_it() -> None:
    """The connection needs the host's shell. The error names the function to use."""
    ConnectionPluginRegister.auto_register()
    with pytest.raises(UsageError, match=r"get_mysql"):
        Host("db1").get_connection("mysql", Config())


def test_global_options_of_galera_do_not_apply(server: Server, tmp_path: Path) -> None:
    """A session can read a member that is cut off, and its changes reach all members.

    Source: https://github.com/Allan-Nava/galera-doctor/issues/10
    Source: https://github.com/owncloud-archive/documentation/pull/3798
    """
    with handle(server, "local", tmp_path) as first:
        first.change("SET GLOBAL wsrep_sync_wait = 15, GLOBAL wsrep_OSU_method = 'RSU'")
        with handle(server, "local", tmp_path) as second:
            found = second.read("SELECT @@wsrep_sync_wait AS wait, @@wsrep_OSU_method AS method")
        first.change("SET GLOBAL wsrep_sync_wait = 0, GLOBAL wsrep_OSU_method = 'TOI'")
    assert found == [{"wait": 0, "method": "TOI"}]
