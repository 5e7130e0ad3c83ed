"""`galera.remove_accounts`, `galera.rotate_password` and the accounts of `galera.deploy` lock out no client by accident."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import DatabaseError, Secret, bind, hosts
from nornir_stack.tasks.galera.remove_accounts import remove_accounts
from nornir_stack.tasks.galera.rotate_password import rotate_password
from nornir_stack.tasks.galera.setup.accounts import check_replication_probe, sync_accounts, write_replication_probe
from nornir_stack.tasks.galera.setup.password_hashes import ed25519_hash, native_hash
from tests.unit.galera.backed_up_cluster import Cluster
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from tests.unit.scripted import Rows, Script, Site

NATIVE = "mysql_native_password"
PASSWORD = Secret(literal="long enough")
NEW = native_hash("long enough")
APP = {"name": "app", "password": PASSWORD, "grants": ["SELECT ON shop.*"]}
ED25519 = {"plugin": "ed25519", "way": ed25519_hash("long enough"), "ssl_type": ""}
DB1 = hosts("db1")
# A part of each query
RECORD, GRANTS, LOGIN, WAYS = "FROM nornir_stack.accounts", "SHOW GRANTS", "AS way, ssl_type", "Priv FROM mysql.global_priv"
ACCOUNTS, VALIDATORS, DEFINERS = "User AS user, Host AS host", "PASSWORD VALIDATION", "information_schema.VIEWS"
SST_USER = "User = 'mysql'"
VALIDATION = {VALIDATORS: [{"name": "simple_password_check"}]}


def ways(*hashes: str, plugin: str = NATIVE) -> dict[str, Rows]:
    """Return the answer for an account that has these passwords."""
    methods = [{"plugin": plugin, "authentication_string": text} for text in hashes]
    return {WAYS: [{"Priv": json.dumps({"auth_or": methods})}]}


def recorded(**privileges: str) -> dict[str, Rows]:
    return {RECORD: [{"user": name, "host": "%", "privileges": text} for name, text in privileges.items()]}


def granted(text: str) -> dict[str, Rows]:
    return {GRANTS: [{"Grants": f"GRANT {text} TO `app`@`%`"}]}


def server(scripted: Script, answers: dict[str, Rows] | None = None, **settings: Any) -> Site:
    """Return a cluster that has the declared user `app`, and the users `old` and `manual`."""
    site = Cluster(scripted, **{"users": [APP], "databases": ["shop"], **settings}).site
    usual: dict[str, Rows] = {
        "information_schema.SCHEMATA": [{"SCHEMA_NAME": "shop"}],
        "information_schema.USER_PRIVILEGES": [],
        "@@have_ssl": [{"tls": "NO"}],
        SST_USER: [{"User": "mysql"}],
        LOGIN: [{"plugin": NATIVE, "way": NEW, "ssl_type": ""}],
        ACCOUNTS: [{"user": name, "host": "%"} for name in ("app", "old", "manual")],
        VALIDATORS: [],
        DEFINERS: [],
        "SET SESSION": [],
        "AS locked": [],
    }
    usual |= recorded(app="SELECT ON shop.*") | granted("SELECT ON `shop`.*") | ways(NEW)
    for text, rows in (usual | (answers or {})).items():
        site["db1"].answer_sql(text, rows)
    return site


def list_statements(site: Site) -> list[str]:
    """Return the changes on db1 with their values. The other members get them only by replication."""
    assert site["db2"].statements == site["db3"].statements == []
    return [sql % values if values else sql for sql, values in site["db1"].statements]


FORMER = recorded(app="SELECT ON shop.*\nINSERT ON shop.*", old="") | granted("SELECT, INSERT, DELETE ON `shop`.*")


def test_only_what_left_the_inventory_is_removed(scripted: Script) -> None:
    """The user `manual` and the privilege DELETE were never in the inventory."""
    site = server(scripted, FORMER)
    token = site.refusal(remove_accounts()).rpartition("confirm=")[2]
    assert site.run(remove_accounts(confirm=token)).exit_code == 0
    assert list_statements(site) == [
        "REVOKE INSERT ON `shop`.* FROM app@%",
        "DROP USER IF EXISTS old@%",
        "REPLACE INTO nornir_stack.accounts (user, host, privileges) VALUES (app, %, SELECT ON shop.*)",
        "DELETE FROM nornir_stack.accounts WHERE user = old AND host = %",
    ]


def test_a_declared_column_is_granted_again(scripted: Script) -> None:
    """The server revokes the columns together with their table."""
    column = "SELECT (id) ON shop.users"
    site = server(
        scripted, recorded(app="SELECT ON shop.users") | granted("SELECT ON `shop`.`users`"), users=[APP | {"grants": [column]}]
    )
    token = site.refusal(remove_accounts()).rpartition("confirm=")[2]
    assert site.run(remove_accounts(confirm=token)).exit_code == 0
    assert list_statements(site)[:2] == ["REVOKE SELECT ON `shop`.`users` FROM app@%", f"GRANT {column} TO app@%"]


def test_a_token_confirms_only_its_own_list(scripted: Script) -> None:
    """Another user leaves the inventory after the first run."""
    site = server(scripted, FORMER)
    token = site.refusal(remove_accounts()).rpartition("confirm=")[2]
    site["db1"].answer_sql(RECORD, FORMER[RECORD] + recorded(manual="")[RECORD])
    assert "drop the user manual@%" in site.refusal(remove_accounts(confirm=token))


def test_the_definer_of_a_view_is_not_dropped(scripted: Script) -> None:
    """The token does not override this."""
    site = server(scripted, FORMER)
    token = site.refusal(remove_accounts()).rpartition("confirm=")[2]
    site["db1"].answer_sql(DEFINERS, [{"definer": "old@%", "name": "shop.few"}])
    assert "shop.few runs with the rights of old@%" in site.refusal(remove_accounts(confirm=token))


@pytest.mark.parametrize(
    ("present", "drop", "hashes"),
    [(["*OLD"], False, [NEW, "*OLD"]), ([NEW, "*OLD"], False, []), ([NEW, "*OLD"], True, [NEW]), ([NEW], True, [])],
)
def test_the_old_password_works_until_it_is_dropped(
    scripted: Script, present: list[str], drop: bool, hashes: list[str]
) -> None:
    """Other declared users stay as they are."""
    site = server(scripted, ways(*present), users=[APP, APP | {"name": "other"}])
    assert site.run(rotate_password(user="app", drop_old_password=drop)).exit_code == 0
    via = " OR ".join(f"{NATIVE} USING {text}" for text in hashes)
    assert list_statements(site) == ([f"ALTER USER app@% IDENTIFIED VIA {via}"] if hashes else [])


@pytest.mark.parametrize(
    ("answers", "settings", "drop", "reason"),
    [
        (ways("*OLD"), {}, True, "does not have the new password yet"),
        (ways("", plugin="unix_socket"), {}, False, "logs in by unix_socket"),
        (ways("*OLD") | VALIDATION, {}, False, "simple_password_check validates passwords"),
        ({WAYS: []}, {}, False, "the database has no user app@%"),
        ({}, {"users": []}, False, "the inventory has no user 'app'"),
    ],
)
def test_refused_rotations(
    scripted: Script, answers: dict[str, Rows], settings: dict[str, Any], drop: bool, reason: str
) -> None:
    """The password stays."""
    assert reason in server(scripted, answers, **settings).refusal(rotate_password(user="app", drop_old_password=drop))


@pytest.mark.parametrize(
    ("answers", "settings"),
    [
        ({}, {"root_password": PASSWORD}),
        (FORMER, {}),
        ({LOGIN: [ED25519 | {"ssl_type": "X509"}]}, {"users": [APP | {"require_ssl": False}]}),
        ({}, {"users": [APP, APP | {"name": "root"}]}),
    ],
    ids=["as declared", "former accounts", "stricter login", "system account"],
)
def test_accounts_that_a_deployment_leaves_alone(scripted: Script, answers: dict[str, Rows], settings: dict[str, Any]) -> None:
    """Nothing is dropped or revoked. A system account is not recorded, so that it is never removed."""
    site = server(scripted, answers, **settings)
    assert site.run(sync_accounts, on=DB1).exit_code == 0
    assert list_statements(site) == []


@pytest.mark.parametrize("plugin", [None, "ed25519"])
def test_an_edited_password_is_never_ignored(scripted, plugin):
    """Others gave the user its plugin. The password changes only if the inventory declares that plugin too."""
    answers = {LOGIN: [ED25519 | {"way": ed25519_hash("the old one")}], "SELECT PLUGIN_NAME AS name": [{"name": "ed25519"}]}
    site = server(scripted, answers, users=[APP | {"plugin": plugin}])
    site["db1"].answer_sql(VALIDATORS, [])
    report = site.run(sync_accounts, on=DB1)
    assert ("declare 'plugin: ed25519'" in reasons(report)) == (plugin is None)
    assert list_statements(site) == ([f"ALTER USER app@% IDENTIFIED VIA ed25519 USING {ED25519['way']}"] if plugin else [])


def test_a_deployment_creates_what_is_missing(scripted: Script) -> None:
    """An account is recorded before it is created, and root keeps its login by the socket."""
    answers: dict[str, Rows] = {"information_schema.SCHEMATA": [], SST_USER: [], LOGIN: [], RECORD: [], GRANTS: []} | ways(
        "*OLD"
    )
    site = server(scripted, answers | {"@@have_ssl": [{"tls": "YES"}]}, root_password=PASSWORD, tls=None)
    assert site.run(sync_accounts, on=DB1).exit_code == 0
    assert list_statements(site) == [
        "CREATE SCHEMA IF NOT EXISTS `shop`",
        "CREATE USER mysql@localhost IDENTIFIED VIA unix_socket",
        "GRANT RELOAD, PROCESS, LOCK TABLES, BINLOG MONITOR, REPLICA MONITOR ON *.* TO mysql@localhost",
        f"ALTER USER 'root'@'localhost' IDENTIFIED VIA unix_socket OR {NATIVE} USING {NEW}",
        "REPLACE INTO nornir_stack.accounts (user, host, privileges) VALUES (app, %, SELECT ON shop.*)",
        f"CREATE USER app@% IDENTIFIED VIA {NATIVE} USING {NEW} REQUIRE SSL",
        "GRANT SELECT ON shop.* TO app@%",
    ]


def test_root_of_percona_keeps_its_login_by_the_socket(scripted: Script) -> None:
    """An account of MySQL has only one way to log in, so the password gets an account of its own."""
    answers: dict[str, Rows] = {LOGIN: [], GRANTS: []}
    site = server(scripted, answers, users=[], root_password=PASSWORD, product="percona", sst_method="xtrabackup-v2")
    assert reasons(site.run(sync_accounts, on=DB1)) == ""
    create, grant = list_statements(site)[:2]
    assert create.startswith("CREATE USER root@127.0.0.1 IDENTIFIED WITH caching_sha2_password")
    assert grant == "GRANT ALL ON *.* TO root@127.0.0.1 WITH GRANT OPTION"


WILDCARD = granted("ALL PRIVILEGES ON `my_shop`.*")
MY_SHOP = [APP | {"grants": ["ALL ON my_shop.*"]}]


def with_databases(*names: str) -> dict[str, Rows]:
    return {"information_schema.SCHEMATA": [{"SCHEMA_NAME": name} for name in ("shop", *names)]}


def test_a_wildcard_is_revoked_after_its_replacement(scripted: Script) -> None:
    """Clients keep their rights at each moment. The wildcard of a database that is not declared stays."""
    others = {"Grants": "GRANT SELECT ON `not_ours`.* TO `app`@`%`"}
    answers = {GRANTS: [*WILDCARD[GRANTS], others]} | recorded(app="ALL ON my_shop.*") | with_databases("my_shop", "not-ours")
    site = server(scripted, answers, users=MY_SHOP)
    assert reasons(site.run(sync_accounts, on=DB1)) == ""
    assert list_statements(site) == [r"GRANT ALL PRIVILEGES ON `my\_shop`.* TO app@%", "REVOKE ALL ON `my_shop`.* FROM app@%"]


def test_no_removal_narrows_a_grant_that_covers_another_database(scripted: Script) -> None:
    site = server(scripted, WILDCARD | recorded(old="") | with_databases("my2shop"), users=MY_SHOP)
    assert "also covers the database my2shop" in site.refusal(remove_accounts())


@pytest.mark.parametrize(
    ("answers", "settings", "reason"),
    [
        (WILDCARD | with_databases("my2shop"), {"users": MY_SHOP}, "also covers the database my2shop"),
        ({"SELECT TABLE_COMMENT": [{"comment": "format 2"}]}, {}, "has format 2"),
        ({}, {"users": [APP | {"plugin": "parsec"}]}, "needs MariaDB 11.6 on all members"),
        ({}, {"users": [APP | {"require_ssl": True}]}, "offers no TLS to clients"),
        ({LOGIN: []}, {"tls": None}, "app@% must log in by TLS"),
        (ways("*OLD") | VALIDATION, {"root_password": PASSWORD}, "validates passwords"),
        ({LOGIN: []} | VALIDATION, {}, "validates passwords"),
    ],
)
def test_refused_accounts(scripted: Script, answers: dict[str, Rows], settings: dict[str, Any], reason: str) -> None:
    """A member would leave the cluster, a client could not log in, or the server would reject the statement."""
    assert reason in server(scripted, answers, **settings).refusal(bind(sync_accounts, has_parsec=False), on=DB1)


def test_the_test_row_is_written_once(scripted: Script) -> None:
    """Only the table of the probe is emptied."""
    site = server(scripted)
    assert "Replication does not work" in site.refusal(check_replication_probe, on=DB1)
    for task in (write_replication_probe, write_replication_probe, check_replication_probe):
        assert reasons(site.run(task, on=DB1)) == ""
    assert [sql for sql in list_statements(site) if "DELETE" in sql] == ["DELETE FROM nornir_stack.probe"]


def test_no_test_row_on_a_member_that_does_not_serve(scripted: Script) -> None:
    """The member is non-Primary, or does not apply the writes of others."""

    def time_out(_: str) -> None:
        raise DatabaseError("db1", 1205, "Lock wait timeout exceeded")

    site = server(scripted)
    site["db1"].answer_sql("SELECT mark", time_out)
    assert "did not apply the writes of others" in site.refusal(write_replication_probe, on=DB1)
    site["db1"].answer_sql("SHOW GLOBAL STATUS", [{"Variable_name": "wsrep_cluster_status", "Value": "non-Primary"}])
    assert "needs a Primary member" in site.refusal(write_replication_probe, on=DB1)


def test_a_doubtful_password_is_refused_unless_the_user_has_it(scripted, monkeypatch):
    monkeypatch.setenv("WORD", "long enough ")
    users = [{**APP, "password": Secret("env:WORD")}]
    site = server(scripted, users=users)
    assert "a space at one end" in site.refusal(sync_accounts, on=DB1)
    assert "a space at one end" in site.refusal(rotate_password(user="app"))
    stored = native_hash("long enough ")
    site["db1"].answer_sql(LOGIN, [{"plugin": NATIVE, "way": stored, "ssl_type": ""}])
    assert site.run(sync_accounts, on=DB1).ok


def test_a_doubtful_password_of_root_is_refused(scripted, monkeypatch):
    monkeypatch.setenv("WORD", "long enough ")
    assert "a space at one end" in server(scripted, root_password=Secret("env:WORD")).refusal(sync_accounts, on=DB1)
