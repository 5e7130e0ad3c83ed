"""After a restore, a real MariaDB accepts only the passwords of the inventory."""

import pymysql
import pytest
from nornir.core.inventory import ConnectionOptions

from nornir_stack import Chain, Secret, Stage, all_hosts, survey
from nornir_stack.connections.mysql import get_mysql
from nornir_stack.tasks.galera.setup.accounts import describe_former_accounts, reset_passwords, sync_accounts
from tests.unit.connections.test_mysql import server  # noqa: F401  a fixture

pytestmark = pytest.mark.heavy
OLD, NEW = "leaked password", "present password"
RESTORED = {
    "plain": f"BY '{OLD}'",
    "rotating": f"VIA mysql_native_password USING PASSWORD('{NEW}') OR mysql_native_password USING PASSWORD('{OLD}')",
    "by_socket": "VIA unix_socket",
    "undeclared": f"BY '{OLD}'",
}


def can_log_in(socket, user, password):
    try:
        pymysql.connect(unix_socket=str(socket), user=user, password=password, ssl_disabled=True).close()
    except pymysql.OperationalError:
        return False
    return True


def test_old_passwords_do_not_return(nr, server):  # noqa: F811  the fixture
    """Users keep their plugins, and a missing one is left to `galera.deploy`. A second run changes nothing."""
    host = nr.inventory.hosts["one"]
    host.connection_options["mysql"] = ConnectionOptions(extras={"socket": str(server.socket)})
    declared = ("plain", "rotating", "by_socket", "missing")
    users = [{"name": name, "host": "localhost", "password": Secret(literal=NEW)} for name in declared]
    host.data["galera"] = {"cluster_name": "t", "address": "10.0.0.1", "users": users, "root_password": Secret(literal=NEW)}
    sql = get_mysql(host, nr.config)
    with pymysql.connect(unix_socket=str(server.socket), user="root", ssl_disabled=True) as root:
        for name, login in RESTORED.items():
            root.query(f"CREATE USER {name}@localhost IDENTIFIED {login}")

    def list_logins(password):
        return [name for name in (*RESTORED, "missing") if can_log_in(server.socket, name, password)]

    assert list_logins(OLD) == ["plain", "rotating", "undeclared"]
    chain = Chain("restore", Stage("passwords", [reset_passwords], all_hosts))
    assert chain.run(nr).exit_code == 0
    assert list_logins(OLD) == ["undeclared"]
    assert list_logins(NEW) == ["plain", "rotating"]
    assert sql.read("SELECT plugin FROM mysql.user WHERE User = 'by_socket'") == [{"plugin": "unix_socket"}]
    assert sql.read("SELECT authentication_string = PASSWORD(%s) AS same FROM mysql.user WHERE User = 'root'", (NEW,))[0][
        "same"
    ]
    assert not chain.run(nr).changed


def test_removed_accounts_do_not_return(nr, server):  # noqa: F811  the fixture
    """An account that the inventory once had is locked and named. One that somebody else made stays open."""
    host = nr.inventory.hosts["one"]
    host.connection_options["mysql"] = ConnectionOptions(extras={"socket": str(server.socket)})
    users = [{"name": name, "host": "localhost", "password": Secret(literal=OLD)} for name in ("kept", "removed")]
    galera = {"cluster_name": "t", "address": "10.0.0.1", "sst_method": "rsync"}
    host.data["galera"] = {**galera, "users": users}
    assert Chain("deploy", Stage("accounts", [sync_accounts], all_hosts)).run(nr).exit_code == 0
    with pymysql.connect(unix_socket=str(server.socket), user="root", ssl_disabled=True) as root:
        root.query(f"CREATE USER by_hand@localhost IDENTIFIED BY '{OLD}'")

    host.data["galera"] = {**galera, "users": users[:1]}
    chain = Chain("restore", Stage("passwords", [reset_passwords], all_hosts))
    assert chain.run(nr).exit_code == 0
    assert [name for name in ("kept", "removed", "by_hand") if can_log_in(server.socket, name, OLD)] == ["kept", "by_hand"]
    (sentence,) = survey(nr, describe_former_accounts, all_hosts)["one"]
    assert "removed@localhost is no longer in the inventory, so it is locked" in sentence
    assert not chain.run(nr).changed
