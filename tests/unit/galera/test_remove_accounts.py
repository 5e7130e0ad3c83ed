"""Create and remove accounts on a real MariaDB server."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
from nornir.core.inventory import ConnectionOptions
from nornir.core.plugins.connections import ConnectionPluginRegister

from nornir_stack import Chain, Secret, Stage, bind, hosts, survey
from nornir_stack.tasks.galera.remove_accounts import drop_former_accounts
from nornir_stack.tasks.galera.rotate_password import set_password
from nornir_stack.tasks.galera.setup.accounts import account_differences, find_blocked_logins, sync_accounts
from nornir_stack.tasks.galera.setup.privileges import parse_shown_grant, split_privileges
from tests.unit.connections.test_mysql import Server
from tests.unit.fleets import fleet
from tests.unit.galera.test_client_access import ask

if TYPE_CHECKING:
    from collections.abc import Iterator

    from nornir.core import Nornir

    from nornir_stack import BoundTask

pytestmark = pytest.mark.heavy
COLUMNS = "SELECT (id, name) ON shop.users"


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    ConnectionPluginRegister.auto_register()
    running = Server(tmp_path_factory.mktemp("mariadb"))
    running.start()
    ask(running, "CREATE DATABASE shop; CREATE TABLE shop.users (id INT, name TEXT, mail TEXT)")
    yield running
    running.stop()


def declared(server: Server, grant: str, **more) -> Nornir:
    """Return an inventory with one user who has this grant."""
    user = {"name": "app", "password": Secret(literal="long enough"), "grants": [grant], **more}
    galera = {"cluster_name": "t", "address": "10.0.0.1", "sst_method": "rsync", "tls": False, "users": [user]}
    nornir = fleet({"db": ["db1"]}, {"db1": {"connection": "local", "galera": galera}})
    nornir.inventory.hosts["db1"].connection_options["mysql"] = ConnectionOptions(extras={"socket": str(server.socket)})
    return nornir


def run(nornir: Nornir, task: BoundTask) -> tuple[str, bool]:
    """Run a task. Return its error, and whether it changed something."""
    report = Chain("one", Stage("one", [task], hosts("db1"))).run(nornir)
    return " ".join(host.error or "" for stage in report.stages for host in stage.hosts), bool(report.changed)


@pytest.mark.parametrize("before", ["SELECT (id, name, mail)", "SELECT", "ALL"])
def test_declared_columns_stay(server: Server, before: str) -> None:
    """A user keeps the columns that the inventory still has. The server revokes them together with the whole table."""
    now = declared(server, COLUMNS)
    for nornir in (declared(server, f"{before} ON shop.users"), now):
        assert run(nornir, bind(sync_accounts))[0] == ""
    refusal, _ = run(now, bind(drop_former_accounts, confirm=""))
    token = refusal.rpartition("confirm=")[2]
    assert run(now, bind(drop_former_accounts, confirm=token)) == ("", True)
    assert split_privileges(map(parse_shown_grant, ask(server, "SHOW GRANTS FOR app@'%'"))) == split_privileges([COLUMNS])
    for task in (bind(sync_accounts), bind(drop_former_accounts, confirm="")):
        assert run(now, task) == ("", False)


def test_a_host_with_capital_letters(server: Server) -> None:
    """The server stores the host of an account in lowercase. A second run finds the account.

    Source: https://github.com/ansible/ansible-modules-core/issues/1386
    """
    nornir = declared(server, "SELECT ON shop.*", name="far", host="FD00::A")
    assert run(nornir, bind(sync_accounts)) == ("", True)
    assert run(nornir, bind(sync_accounts)) == ("", False)


def granted_databases(server: Server, user: str) -> list[str]:
    rows = ask(server, f"SELECT HEX(Db) FROM mysql.db WHERE User = '{user}' ORDER BY Db")  # noqa: S608
    return [bytes.fromhex(name).decode() for name in rows]


@pytest.mark.parametrize(
    ("user", "written", "stored"),
    [("letter", "a_b", r"a\_b"), ("escaped", r"`my-a\_b`", r"my-a\_b"), ("prefix", "a_%", r"a\_%")],
)
def test_an_underscore_is_a_letter(server: Server, user: str, written: str, stored: str) -> None:
    """The server would read it as a wildcard. A `%` stays one.

    Source: https://github.com/puppetlabs/puppetlabs-mysql/pull/594
    """
    nornir = declared(server, f"SELECT ON {written}.*", name=user)
    assert run(nornir, bind(sync_accounts)) == ("", True)
    assert granted_databases(server, user) == [stored]
    assert run(nornir, bind(sync_accounts)) == ("", False)


def test_a_wildcard_of_an_earlier_release_is_narrowed(server: Server) -> None:
    """Privileges that others added to it stay, and the user keeps its database."""
    nornir = declared(server, "SELECT ON nova_api.*", name="nova")
    assert run(nornir, bind(sync_accounts))[0] == ""
    ask(
        server,
        r"CREATE DATABASE nova_api; REVOKE ALL ON `nova\_api`.* FROM nova;"
        " GRANT SELECT, DELETE ON nova_api.* TO nova WITH GRANT OPTION;"
        " UPDATE nornir_stack.accounts SET privileges = 'SELECT ON nova_api.*' WHERE user = 'nova';"
        " ALTER TABLE nornir_stack.accounts COMMENT ''",
    )
    assert run(nornir, bind(sync_accounts)) == ("", True)
    assert granted_databases(server, "nova") == [r"nova\_api"]
    assert "YYY" in ask(server, "SELECT CONCAT(Select_priv, Delete_priv, Grant_priv) FROM mysql.db WHERE User = 'nova'")
    assert run(nornir, bind(sync_accounts)) == ("", False)
    assert "revoke" not in run(nornir, bind(drop_former_accounts, confirm=""))[0]


def test_a_wildcard_that_covers_another_database_stays(server: Server) -> None:
    """An application may depend on it, until the inventory names that database."""
    ask(server, "CREATE DATABASE `web-old`; CREATE USER web; GRANT ALL ON web_old.* TO web")
    nornir = declared(server, "ALL ON web_old.*", name="web")
    refusal, has_changed = run(nornir, bind(sync_accounts))
    assert ("also covers the database web-old" in refusal, has_changed) == (True, False)
    nornir = declared(server, "", name="web", grants=["ALL ON web_old.*", "SELECT ON `web-old`.*"])
    assert run(nornir, bind(sync_accounts)) == ("", True)
    assert granted_databases(server, "web") == ["web-old", r"web\_old"]


def test_a_table_of_a_later_format_is_refused(server: Server) -> None:
    nornir = declared(server, "SELECT ON shop.*", name="later")
    assert run(nornir, bind(sync_accounts))[0] == ""
    ask(server, "ALTER TABLE nornir_stack.accounts COMMENT 'format 2'")
    refusal, _ = run(nornir, bind(sync_accounts))
    ask(server, "ALTER TABLE nornir_stack.accounts COMMENT 'format 1'")
    assert "nornir_stack.accounts: the table has format 2" in refusal


def test_a_second_password_stays_and_is_named_until_it_is_dropped(server: Server) -> None:
    """A deployment between the two steps does not remove it."""
    assert run(declared(server, "SELECT ON shop.*", name="two"), bind(sync_accounts))[0] == ""
    nornir = declared(server, "SELECT ON shop.*", name="two", password=Secret(literal="another password"))

    def remarks() -> str:
        report = Chain("one", Stage("one", [find_blocked_logins], hosts("db1"))).run(nornir)
        return " ".join(report.value(find_blocked_logins, "db1"))

    assert run(nornir, bind(set_password, user="two", drop_old_password=False)) == ("", True)
    assert run(nornir, bind(sync_accounts)) == ("", False)
    assert "two@% still has two passwords" in remarks()
    assert run(nornir, bind(set_password, user="two", drop_old_password=True)) == ("", True)
    assert remarks() == ""


def test_a_user_that_cannot_log_in(server: Server) -> None:
    """A declared user that is locked, or whose password has expired, is named.

    Source: https://github.com/xsist10/cadfael/issues/85
    """
    nornir = declared(server, "SELECT ON shop.*", name="idle")
    assert run(nornir, bind(sync_accounts)) == ("", True)

    def remarks() -> list[str]:
        return [one.partition(".")[0] for one in survey(nornir, account_differences, hosts("db1"))["db1"] if "idle@" in one]

    assert remarks() == []
    ask(server, "ALTER USER idle ACCOUNT LOCK PASSWORD EXPIRE")
    assert remarks() == ["idle@% is locked and cannot log in", "The password of idle@% has expired"]
