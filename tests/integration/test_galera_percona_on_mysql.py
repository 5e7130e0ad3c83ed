"""What the library sends for Percona XtraDB Cluster 8.4 works with MySQL 8.4, from which that is built.

MySQL is from conda-forge, and has no Galera. So the options `wsrep_*` get the prefix `loose_`, and statements use another variable
than wsrep_sync_wait. The server runs as root, because this machine may not have the user mysql.
"""

from __future__ import annotations

import os
import re
import subprocess
import tempfile
from dataclasses import dataclass, replace
from ipaddress import ip_address
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pymysql
import pytest
from nornir.core.inventory import ConnectionOptions

from nornir_stack import MySqlClient, Node, Secret, bind, hosts, survey
from nornir_stack.connections.plugins import register_connections
from nornir_stack.lab.images import cached_build
from nornir_stack.tasks.galera.check_schema import _EVENTS, _TABLES, _VARIABLES, _setting_problems
from nornir_stack.tasks.galera.client_view import heartbeat
from nornir_stack.tasks.galera.health_endpoint import _TEMPLATES
from nornir_stack.tasks.galera.member import inspect_links, observe, probe
from nornir_stack.tasks.galera.member.client_access import blocks_clients
from nornir_stack.tasks.galera.member.position import _WSREP_RECOVER, rollback_prepared_xa
from nornir_stack.tasks.galera.member.vendors import PRODUCTS, VENDORS
from nornir_stack.tasks.galera.remove_accounts import drop_former_accounts
from nornir_stack.tasks.galera.settings import Galera, Tls
from nornir_stack.tasks.galera.setup import accounts, my_cnf
from nornir_stack.tasks.galera.setup.install import read_config_options
from nornir_stack.tasks.galera.setup.lost_clients import read_server_use
from nornir_stack.tasks.galera.setup.package_upgrade import _TEST_CONFIG
from nornir_stack.tasks.monitoring.exporters import exporter_account
from nornir_stack.tasks.system.files.templates import render_own_file
from tests.integration.conda_forge import install_from_conda_forge
from tests.unit.fleets import fleet
from tests.unit.galera.test_remove_accounts import run
from tests.unit.shells import until

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir.core import Nornir

PERCONA, PRODUCT = VENDORS["percona"], PRODUCTS["percona", "debian"]
PACKAGES = ("mysql-server=8.4", "mysql-client=8.4")
ADDRESS = "127.0.0.2"
SETTINGS: dict[str, Any] = {
    "cluster_name": "shop",
    "address": ip_address(ADDRESS),
    "product": "percona",
    "sst_method": "xtrabackup-v2",
}
PORT = 33384
OLD, NEW = "the old wörd", "a new word that is longer than the 32 bytes of one digest"


def install_mysql() -> Path:
    """Return the folder with MySQL's programs."""
    with cached_build("mysql-server", *PACKAGES) as (folder, new):
        if new is not None:
            install_from_conda_forge(new, *PACKAGES)
    return folder / "env"


@dataclass(frozen=True)
class Server:
    """A running MySQL with the library's configuration. `folder/bin` has its programs, which read that file."""

    folder: Path
    config: str

    @property
    def socket(self) -> str:
        return str(self.folder / "socket")

    def shell(self, script: str, *words: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
        return subprocess.run(["sh", "-c", script, "sh", *words], input=stdin, capture_output=True, text=True, check=False)

    def ask(self, statements: str) -> list[str]:
        done = self.shell('mysql --no-defaults -uroot -S "$1" -N -B -e "$2"', self.socket, statements)
        assert done.returncode == 0, done.stderr
        return done.stdout.splitlines()

    def accepts(self, user: str, password: str) -> bool:
        try:
            pymysql.connect(host="127.0.0.1", port=PORT, user=user, password=password.encode()).close()
        except pymysql.OperationalError:
            return False
        return True

    def inventory(self, **settings: object) -> Nornir:
        nr = fleet({"db": ["db1"]}, {"db1": {"connection": "local", "galera": {**SETTINGS, "address": ADDRESS, **settings}}})
        nr.inventory.hosts["db1"].connection_options["mysql"] = ConnectionOptions(extras={"socket": self.socket})
        return nr

    def read(self, function: Callable[[Node], Any]) -> Any:
        def task(task: Any) -> Any:
            node = Node(task)
            return node.result(function(node))

        answers = survey(self.inventory(), task, hosts("db1"))
        assert not answers.missing
        return answers["db1"]


def render(**settings: Any) -> str:
    """Return the configuration file of a member."""
    galera = replace(Galera(**SETTINGS), **settings)
    return my_cnf.render_config(galera, PRODUCT, name="db1", members=[ADDRESS], memory=1 << 30, cpus=1)


def write_programs(folder: Path, mysql: Path) -> None:
    """Write the programs that the library calls. Only the paths of their files and their user differ from a real host."""
    options = f"--defaults-file={folder}/my.cnf --basedir={mysql}"
    scripts = {
        "mysqld": f'for word; do shift; set -- "$@" "$(echo "$word" | sed s/=mysql$/=root/)"; done\nexec {mysql}/bin/mysqld {options} "$@"',
        "my_print_defaults": f'exec {mysql}/bin/my_print_defaults "$@"',
        "mysql": f'exec {mysql}/bin/mysql "$@"',
        "runuser": 'shift 3; exec "$@"',
    }
    (folder / "bin").mkdir()
    for name, script in scripts.items():
        (folder / "bin" / name).write_text(f"#!/bin/sh\n{script}\n")
        (folder / "bin" / name).chmod(0o755)


@pytest.fixture(scope="module")
def server() -> Iterator[Server]:
    register_connections()
    with tempfile.TemporaryDirectory(dir="/tmp") as name, pytest.MonkeyPatch.context() as patch:
        folder = Path(name)
        folder.chmod(0o755)
        write_programs(folder, install_mysql())
        patch.setenv("PATH", f"{folder}/bin:{os.environ['PATH']}")
        patch.setattr("nornir_stack.execution.locks.HOST_LOCK", f"{folder}/lock")
        config = render(datadir=f"{folder}/data")
        own = f"[mysqld]\nuser=root\nport={PORT}\nmysqlx=OFF\nsocket={folder}/socket\ntmpdir={folder}\n"
        (folder / "my.cnf").write_text(re.sub(r"(?m)^user .*", "", config).replace("\nwsrep_", "\nloose_wsrep_") + own)
        running = Server(folder, config)
        initialized = running.shell(PERCONA.initialize, f"{folder}/data")
        assert initialized.returncode == 0, initialized.stderr
        with (folder / "log").open("wb") as log, subprocess.Popen(["mysqld"], stderr=log) as process:
            try:
                until(lambda: b"ready for connections" in (folder / "log").read_bytes(), 120)
                yield running
            finally:
                process.terminate()


def user(password: str = OLD, *grants: str, **more: object) -> dict[str, object]:
    return {"name": "app", "password": Secret(literal=password), "grants": list(grants), **more}


def sync_twice(nr: Nornir) -> None:
    assert run(nr, bind(accounts.sync_accounts)) == ("", True)
    assert run(nr, bind(accounts.sync_accounts)) == ("", False)


def test_only_the_root_of_the_host_is_the_root_of_the_database(server: Server) -> None:
    """A new data directory has no account without a password."""
    assert server.ask("SELECT CURRENT_USER()") == ["root@localhost"]
    with pytest.raises(subprocess.CalledProcessError) as refused:
        subprocess.run(
            ["mysql", "--no-defaults", "-uroot", "-S", server.socket], user="nobody", check=True, capture_output=True
        )
    assert b"Access denied" in refused.value.stderr
    assert not server.accepts("root", "")


def test_the_password_of_root(server: Server) -> None:
    """It works by TCP, and the socket still needs none."""
    for password in (OLD, NEW):
        sync_twice(server.inventory(root_password=Secret(literal=password)))
        assert server.accepts("root", password)
    assert not server.accepts("root", OLD)
    assert server.ask("SELECT Grant_priv, Super_priv FROM mysql.user WHERE User = 'root'") == ["Y\tY"] * 2


def test_a_user_gets_a_changed_password(server: Server) -> None:
    """The server gets only hashes, so no log has a password."""
    server.ask(f"SET GLOBAL general_log_file = '{server.folder}/statements'; SET GLOBAL general_log = ON")
    for password in (OLD, NEW):
        sync_twice(server.inventory(databases=["shop"], users=[user(password, "ALL ON shop.*")]))
        assert server.accepts("app", password)
    assert not server.accepts("app", OLD)
    assert NEW not in (server.folder / "statements").read_text(errors="replace")


def test_a_password_that_the_server_hashed_is_recognized(server: Server) -> None:
    """Its salt has any bytes below 128."""
    names = [f"old{number}" for number in range(10)]
    server.ask("".join(f"CREATE USER {name} IDENTIFIED BY '{NEW}';" for name in names))
    hashes = "SELECT HEX(authentication_string) FROM mysql.user WHERE User LIKE 'old%'"
    before = server.ask(hashes)
    sync_twice(server.inventory(users=[user(NEW, name=name) for name in names]))
    assert server.ask(hashes) == before


@pytest.mark.parametrize("grant", ["ALL ON *.* WITH GRANT OPTION", "REPLICATION CLIENT, PROCESS ON *.*", "ALL ON shop.*"])
def test_grants_come_and_go(server: Server, grant: str) -> None:
    """MySQL prints and names some privileges in other ways than MariaDB."""
    name = f"user{len(grant)}"
    sync_twice(server.inventory(users=[user(OLD, grant, name=name)]))
    fewer = server.inventory(users=[user(OLD, "SELECT ON shop.*", name=name)])
    sync_twice(fewer)
    token = run(fewer, bind(drop_former_accounts, confirm=""))[0].rpartition("confirm=")[2]
    assert run(fewer, bind(drop_former_accounts, confirm=token)) == ("", True)
    assert server.ask(f"SHOW GRANTS FOR {name}") == [
        f"GRANT USAGE ON *.* TO `{name}`@`%`",
        f"GRANT SELECT ON `shop`.* TO `{name}`@`%`",
    ]


def test_a_user_that_needs_tls_or_cannot_log_in(server: Server) -> None:
    """A locked user and an expired password are named."""
    nr = server.inventory(users=[user(name="careful", require_ssl=True)])
    sync_twice(nr)
    assert server.ask("SELECT ssl_type FROM mysql.user WHERE User = 'careful'") == ["ANY"]

    def remarks() -> list[str]:
        differences = survey(nr, accounts.account_differences, hosts("db1"))["db1"]
        return [remark.partition(".")[0] for remark in differences if "careful@" in remark]

    assert remarks() == []
    server.ask("ALTER USER careful ACCOUNT LOCK PASSWORD EXPIRE")
    assert remarks() == ["careful@% is locked and cannot log in", "The password of careful@% has expired"]


def test_the_account_of_the_exporter(server: Server) -> None:
    """It logs in by the socket."""
    assert run(server.inventory(), bind(exporter_account)) == ("", True)
    assert run(server.inventory(), bind(exporter_account)) == ("", False)


def test_the_statements_after_a_bootstrap(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """The server accepts the replication probe."""
    monkeypatch.setattr(accounts, "_SYNC_WAIT", accounts._SYNC_WAIT.replace("wsrep_sync_wait", "sql_notes"))
    monkeypatch.setattr(accounts, "read_member", lambda _: None)
    monkeypatch.setattr(accounts, "_probe_text", lambda _: "a view")
    assert run(server.inventory(), bind(rollback_prepared_xa)) == ("", False)
    assert run(server.inventory(), bind(accounts.write_replication_probe)) == ("", True)
    assert run(server.inventory(), bind(accounts.check_replication_probe)) == ("", False)


def test_the_statements_that_read_a_member(server: Server) -> None:
    """They give the columns that the library expects."""
    server.ask("CREATE SCHEMA loose; CREATE TABLE loose.notes (line TEXT)")
    variables = server.read(lambda node: MySqlClient(node).pairs(observe._VARIABLES + blocks_clients()))
    assert variables["version"].startswith("8.4.")
    assert variables.keys() == {"version", "datadir", "innodb_flush_log_at_trx_commit", "max_connections"}
    assert server.read(read_server_use).log_bin == f"{server.folder}/data/mysql-bin"
    tables = server.read(lambda node: MySqlClient(node).read(_TABLES))
    assert [row["name"] for row in tables if not row["keyed"]] == ["notes"]
    assert server.read(lambda node: MySqlClient(node).read(_EVENTS)) == []
    settings = server.read(lambda node: MySqlClient(node).pairs(_VARIABLES))
    assert _setting_problems(settings) == []


def test_the_heartbeat_commits_as_a_client(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """Its user logs in by TCP, with the password from the database."""
    monkeypatch.setattr(heartbeat, "MYSQL_PORT", PORT)
    assert run(server.inventory(), bind(heartbeat.create_heartbeat)) == ("", True)
    assert run(server.inventory(), bind(heartbeat.create_heartbeat)) == ("", False)
    password = server.read(lambda node: heartbeat.read_heartbeat_password(node.task).value)
    for _ in range(2):
        (attempt,) = server.read(lambda node: heartbeat.try_as_client(node.task, password=password, commits=True).value)
        assert attempt.error == ""
    assert server.ask("SELECT beats FROM nornir_stack.heartbeat") == ["2"]


def test_the_statements_that_look_for_a_stall(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """The list has a client's session, but not MySQL's event scheduler."""
    monkeypatch.setattr(inspect_links, "_SYNC_WAIT", inspect_links._SYNC_WAIT.replace("wsrep_sync_wait", "sql_notes"))
    assert server.read(lambda node: inspect_links._applies_writes(node, 30))
    with subprocess.Popen(["mysql", "--no-defaults", "-uroot", "-S", server.socket, "-e", "DO SLEEP(120)"]) as client:
        try:
            until(lambda: server.ask("SELECT 1 FROM information_schema.PROCESSLIST WHERE STATE = 'User sleep'") != [], 30)
            sessions = server.read(inspect_links._read_sessions)
        finally:
            client.kill()
    assert [(session.user, session.statement) for session in sessions] == [("root", "DO SLEEP")]


def test_the_health_endpoint_asks_the_server(server: Server) -> None:
    """Without Galera, the right answer is that the server runs without it."""
    values = {"client": PERCONA.client, "sockets": server.socket, "blocks_clients": blocks_clients(), "datadir": "/"}
    script = render_own_file(
        _TEMPLATES / "galera-health.j2", {**values, "clients": "", "drain_flag": "/nowhere", "full_disk": 0}
    )
    answer = server.shell(script.replace("wsrep_sync_wait", "sql_notes"), stdin="GET / HTTP/1.0\r\n\r\n")
    assert answer.stdout.startswith("HTTP/1.0 503 the database server runs without Galera")


def test_the_tools_read_the_configuration(server: Server) -> None:
    """Otherwise the check that the server reads our file would be off."""
    declared = server.read(lambda node: read_config_options(node, server.config))
    assert declared["wsrep_applier_threads"] == "2"
    unit = f"ExecStart=/usr/sbin/mysqld --defaults-file={server.folder}/my.cnf $_WSREP_START_POSITION"
    script = f'unit_properties=$1 environment=\n{probe.SERVER_OPTIONS}server_options mysql.service "$2"'
    effective = probe.parse_options(server.shell(script, unit, PERCONA.option_groups).stdout.splitlines())
    assert {**declared, "user": "root"}.items() <= effective.items()
    groups = server.shell("mysqld --verbose --help | sed -n 's/^The following groups are read: //p'").stdout
    assert groups.strip() == PERCONA.option_groups


def test_the_server_accepts_the_options_for_tls_and_recovery(server: Server) -> None:
    """Only --wsrep-recover itself is unknown to MySQL."""
    data = f"{server.folder}/data"
    tls = Tls(ca=f"{data}/ca.pem", cert=f"{data}/server-cert.pem", private_key=f"{data}/server-key.pem")
    config = render(tls=tls)
    options = server.read(lambda node: read_config_options(node, config))
    words = [f"--{name}={value}" for name, value in options.items() if name.startswith("ssl_")]
    assert len(words) == 3
    validate = 'mysqld --validate-config "$@"'
    assert server.shell(validate, *words, *PERCONA.recover_arguments).returncode == 0
    assert server.shell(validate, "--tcp-keepalive-time=5").returncode == 1
    assert server.shell(_TEST_CONFIG.replace("command -v mariadbd ||", "")).returncode == 0
    recover = _WSREP_RECOVER.replace("command -v mariadbd ||", "").replace("--wsrep-recover", "--validate-config")
    assert server.shell(recover, *PERCONA.recover_arguments).returncode == 0
