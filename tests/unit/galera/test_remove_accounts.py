"""Create and remove accounts on a real MariaDB server."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
from nornir.core.inventory import ConnectionOptions
from nornir.core.plugins.connections import ConnectionPluginRegister

from nornir_stack import Chain, Secret, Stage, bind, hosts, survey
from nornir_stack.tasks.galera.remove_accounts import drop_former_accounts
from nornir_stack.tasks.galera.setup.accounts import account_differences, sync_accounts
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


def declared(server: Server, grant: str, **more: str) -> Nornir:
    """Return an inventory with one user who has this grant."""
    user = {"name": "app", "password": Secret(literal="long enough"), "grants": [grant], **more}
    galera = {"cluster_name": "t", "address": "10.0.0.1", "sst_method": "rsync", "users": [user]}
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


@pytest.mark.parametrize("privilege", ["SELECT", "ALL"])
def test_an_escaped_wildcard(server: Server, privilege: str) -> None:
    """A grant with an escaped underscore replaces the one that also matches other databases.

    Source: https://github.com/puppetlabs/puppetlabs-mysql/pull/594
    """
    exact = rf"{privilege} ON `my-a\_b`.*"
    now = declared(server, exact, name=privilege)
    for nornir in (declared(server, f"{privilege} ON `my-a_b`.*", name=privilege), now):
        assert run(nornir, bind(sync_accounts)) == ("", True)
    token = run(now, bind(drop_former_accounts, confirm=""))[0].rpartition("confirm=")[2]
    assert run(now, bind(drop_former_accounts, confirm=token)) == ("", True)
    rows = ask(server, f"SELECT HEX(Db) FROM mysql.db WHERE User = '{privilege}'")  # noqa: S608
    assert [bytes.fromhex(name) for name in rows] == [rb"my-a\_b"]
    assert run(now, bind(sync_accounts)) == ("", False)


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
