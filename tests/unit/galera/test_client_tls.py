"""Which users of a real MariaDB server may log in without TLS."""

import socket
import subprocess

import pymysql
import pytest
from nornir.core.inventory import ConnectionOptions

from nornir_stack import Chain, Node, Secret, Stage, all_hosts, survey
from nornir_stack.tasks.galera.listener_probe import choose_user, connect_as
from nornir_stack.tasks.galera.settings import User
from nornir_stack.tasks.galera.setup.accounts import account_differences, sync_accounts
from nornir_stack.tasks.keys.certificate_authority import new_authority, sign_certificate
from tests.unit.connections.test_mysql import Server
from tests.unit.galera.test_client_access import ask

pytestmark = pytest.mark.heavy
PASSWORD = "long enough"
SYNC = Chain("deploy", Stage("accounts", [sync_accounts], all_hosts))


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


@pytest.fixture
def port(nr, tmp_path):
    """Return the port of a server that offers TLS. Its user `old` exists already."""
    certificate = tmp_path / "member.pem"
    certificate.write_text(sign_certificate(new_authority(), "127.0.0.1").reveal())
    server, number = Server(tmp_path), free_port()
    network = (f"--port={number}", "--bind-address=127.0.0.1", "--skip-name-resolve")
    server.start(*network, f"--ssl-cert={certificate}", f"--ssl-key={certificate}")
    ask(server, f"CREATE USER old IDENTIFIED BY '{PASSWORD}'")
    nr.inventory.hosts["one"].connection_options["mysql"] = ConnectionOptions(extras={"socket": str(server.socket)})
    yield number
    server.stop()


def declare(nr, **rules):
    users = [{"name": name, "password": Secret(literal=PASSWORD), **more} for name, more in rules.items()]
    nr.inventory.hosts["one"].data["galera"] = {"cluster_name": "t", "address": "10.0.0.1", "users": users}


def can_log_in(port, user, *options):
    login = ["mariadb", "--no-defaults", "--host=127.0.0.1", f"--port={port}", f"--user={user}", f"--password={PASSWORD}"]
    return subprocess.run([*login, *options, "-e", "DO 1"], capture_output=True, check=False).returncode == 0


def test_only_a_new_user_needs_tls_by_default(nr, port):
    """The existing user keeps its clients, and is named. The usual clients need no option, nor does the probe of a listener."""
    declare(nr, new={}, old={}, plain={"require_ssl": False}, local={"host": "127.0.0.1"})
    assert SYNC.run(nr).exit_code == 0
    assert [user for user in ("new", "old", "plain", "local") if not can_log_in(port, user, "--skip-ssl")] == ["new"]
    assert not SYNC.run(nr).changed
    (remark,) = survey(nr, account_differences, all_hosts)["one"]
    assert remark.startswith("old@% may log in without TLS")

    assert can_log_in(port, "new", "--skip-ssl-verify-server-cert")
    pymysql.connect(host="127.0.0.1", port=port, user="new", password=PASSWORD).close()

    def probe(task):
        user = choose_user("127.0.0.1", [User(name="new", password=Secret(literal=PASSWORD), require_ssl=True)])
        with connect_as(Node(task), ("127.0.0.1", port), user.name, user.password) as cursor:
            cursor.execute("DO 1")

    assert Chain("probe", Stage("probe", [probe], all_hosts)).run(nr).exit_code == 0
