"""Database accounts: password hashes, grants, and what left the inventory."""

from unittest.mock import Mock

import pytest

from nornir_stack import RefusedError, Secret
from nornir_stack.tasks.galera.member.vendors import VENDORS
from nornir_stack.tasks.galera.settings import User
from nornir_stack.tasks.galera.setup.account_record import Removal, former_privileges
from nornir_stack.tasks.galera.setup.accounts import login_change, require_hashes_accepted, tls_clause
from nornir_stack.tasks.galera.setup.grants import read_grants
from nornir_stack.tasks.galera.setup.password_hashes import ed25519_hash, native_hash, parsec_hash
from nornir_stack.tasks.galera.setup.privileges import (
    declared_privileges,
    has_grant,
    parse_privileges,
    parse_shown_grant,
    raw_targets,
    split_privileges,
    undeclared_grants,
)

NATIVE = "mysql_native_password"
# What MariaDB 11.8.9 accepted for the password 'se cret'
PARSEC = "P3:ENASbA1bFQkLKU5AYPwenxx/:xhmOiVdqBuTZvji7RE/l3Pw3fzI2NGEj4kDGp0xHsuU"


def test_password_hash() -> None:
    """The hash is that of mysql_native_password: PASSWORD('password') of the MariaDB manual."""
    assert native_hash("password") == "*2470C0C06DEE42FD1618BB99005ADCA2EC9D1E19"


def test_hashes_of_other_plugins() -> None:
    """The hash of ed25519 is that of the MariaDB manual. That of parsec has a random salt, which a comparison keeps."""
    assert ed25519_hash("secret") == "ZIgUREUg5PVgQ6LskhXmO+eZLS0nC8be6HPjYWR4YJY"
    assert parsec_hash("se cret", PARSEC) == PARSEC
    assert parsec_hash("other", PARSEC).rpartition(":")[0] == PARSEC.rpartition(":")[0]
    assert parsec_hash("other", PARSEC) != PARSEC
    assert parsec_hash("se cret") != parsec_hash("se cret")


def user(plugin: str | None = None, *, require_ssl: bool | None = None) -> User:
    return User(name="app", password=Secret(literal="secret"), plugin=plugin, require_ssl=require_ssl)  # type: ignore[arg-type]


@pytest.mark.parametrize("plugin", [None, NATIVE, "ed25519", "parsec"])
def test_the_login_of_a_user(plugin: str | None) -> None:
    """A new user gets the declared plugin. A second run changes nothing, and another password changes the hash."""
    change = login_change(user(plugin), {}, NATIVE)
    assert change is not None
    assert change[0] == (plugin or NATIVE)
    row = dict(zip(("plugin", "way"), change, strict=True))
    assert login_change(user(plugin), row, NATIVE) is None
    row["way"] = {"parsec": PARSEC}.get(change[0], "other")
    assert login_change(user(plugin), row, NATIVE) is not None


def test_a_server_that_validates_passwords() -> None:
    """Such a server refuses hashes with error 1290. The refusal names the plugin and the remedy.

    Source: https://github.com/ansible-collections/ansible.mysql/issues/21
    """
    require_hashes_accepted(Mock(read=Mock(return_value=[])), VENDORS["mariadb"].accounts)
    with pytest.raises(RefusedError, match=r"simple_password_check validates .* 'strict_password_validation: 0'"):
        require_hashes_accepted(Mock(read=Mock(return_value=[{"name": "simple_password_check"}])), VENDORS["mariadb"].accounts)


def test_an_undeclared_plugin_stays() -> None:
    """A user who logs in by another plugin keeps it, until the inventory declares one."""
    row = {"plugin": "unix_socket", "way": ""}
    assert login_change(user(), row, NATIVE) is None
    assert login_change(user(NATIVE), row, NATIVE) == (NATIVE, native_hash("secret"))
    assert login_change(user(), {"plugin": "", "way": native_hash("secret")}, NATIVE) is None


@pytest.mark.parametrize(
    ("require_ssl", "present", "clause"),
    [
        (None, "", ""),
        (None, "ANY", ""),
        (True, "", " REQUIRE SSL"),
        (True, "ANY", ""),
        (True, "X509", ""),
        (False, "", ""),
        (False, "ANY", " REQUIRE NONE"),
        (False, "X509", ""),
    ],
)
def test_required_tls(require_ssl: bool | None, present: str, clause: str) -> None:
    """The server requires TLS as declared. A rule for client certificates stays."""
    assert tls_clause(user(require_ssl=require_ssl), present) == clause


@pytest.mark.parametrize(
    ("record", "declared", "have", "gone"),
    [
        (["SELECT, INSERT ON shop.*"], ["SELECT ON shop.*"], ["SELECT, INSERT ON shop.*"], ["INSERT ON shop.*"]),
        (["SELECT ON shop.*"], ["SELECT ON shop.*"], ["SELECT, DELETE ON shop.*"], []),  # others granted DELETE
        (["SELECT ON shop.*"], ["ALL ON shop.*"], ["SELECT ON shop.*"], []),
        (["SELECT ON shop.*"], [], ["ALL PRIVILEGES ON shop.*"], []),  # others replaced the grant
        (["SELECT ON a_b.*"], [], [r"SELECT ON `a\_b`.*"], [r"SELECT ON `a\_b`.*"]),
        (["SELECT ON a_b.*"], [], ["SELECT ON a_b.*"], ["SELECT ON a_b.*"]),  # granted by 0.1.0
        (["SELECT ON a_b.*"], ["SELECT ON a_b.*"], ["SELECT ON a_b.*"], []),
        (["INSERT ON shop.*"], [], ["SELECT ON shop.*"], []),  # others revoked it
        (["ALL ON shop.*"], ["SELECT ON shop.*"], ["ALL PRIVILEGES ON shop.*"], ["DROP, INSERT ON shop.*"]),
        (["ALL ON shop.*"], [], ["ALL PRIVILEGES ON shop.*"], ["DROP, INSERT, SELECT ON shop.*"]),
        (
            ["ALL ON shop.* WITH GRANT OPTION"],
            ["ALL ON shop.*"],
            ["ALL PRIVILEGES ON shop.* WITH GRANT OPTION"],
            ["GRANT OPTION ON shop.*"],
        ),
    ],
)
def test_grants_that_left_the_inventory(record: list[str], declared: list[str], have: list[str], gone: list[str]) -> None:
    """Only recorded privileges that are still granted are revoked. If ALL becomes fewer, the declared ones stay."""
    single = split_privileges(["SELECT, INSERT, DROP ON shop.*", "SELECT ON other.*"])
    found = former_privileges(declared_privileges(record), declared_privileges(declared), split_privileges(have), single)
    assert found == split_privileges(gone)


def test_statements_of_removals() -> None:
    """Names keep the spelling of SHOW GRANTS, and a % in a name is no placeholder."""
    assert Removal("old", "%").statement == "DROP USER IF EXISTS %s@%s"
    assert Removal("old", "%").description == "drop the user old@%"
    (target,) = raw_targets([r"SELECT ON `my\_%`.*"]).items()
    assert target == (r"my\_%.*", r"`my\_%`.*")
    revoke = Removal("app", "%", ("INSERT", "SELECT"), target[1])
    assert revoke.statement % ("'app'", "'%'") == r"REVOKE INSERT, SELECT ON `my\_%`.* FROM 'app'@'%'"


@pytest.mark.parametrize(
    ("wanted", "shown", "there"),
    [
        ("ALL ON shop.*", "ALL PRIVILEGES ON `shop`.*", True),
        ("ALL ON shop.*", 'ALL PRIVILEGES ON "shop".*', True),  # sql_mode ANSI
        ("all on shop.*", "ALL PRIVILEGES ON `shop`.*", True),
        ("SELECT, INSERT ON shop.*", "INSERT, SELECT ON `shop`.*", True),
        ("SELECT ON my_test_db.*", r"SELECT ON `my\_test\_db`.*", True),
        ("SELECT ON my_test_db.*", "SELECT ON `my_test_db`.*", False),
        ("SELECT ON my_test_db.t", "SELECT ON `my_test_db`.`t`", True),
        ("SELECT ON shop.*", "SELECT, INSERT, UPDATE ON `shop`.*", True),
        ("SELECT ON shop.*", "ALL PRIVILEGES ON `shop`.*", True),
        ("SELECT, DELETE ON shop.*", "SELECT, INSERT ON `shop`.*", False),
        ("SELECT ON shop.*", "SELECT ON `other`.*", False),
        ("SELECT (a, b), UPDATE ON shop.t", "UPDATE, SELECT (a, b) ON `shop`.`t`", True),
        ("select (a), update on shop.t", "SELECT (`a`), UPDATE ON `shop`.`t`", True),
        ("ALL ON shop.* WITH GRANT OPTION", "ALL PRIVILEGES ON `shop`.*", False),
        ("RELOAD, REPLICA MONITOR ON *.*", "RELOAD, BINLOG MONITOR, SLAVE MONITOR ON *.*", True),
        ("REPLICATION CLIENT ON *.*", "BINLOG MONITOR ON *.*", True),
    ],
)
def test_grants_are_compared_by_meaning(wanted: str, shown: str, *, there: bool) -> None:
    """A declared grant matches the output of SHOW GRANTS, which uses other names. Additional privileges are accepted.

    Source: https://github.com/ansible/ansible-modules-core/issues/1870
    """
    assert (
        has_grant(wanted, parse_privileges(parse_shown_grant(f"GRANT {shown} TO `app`@`%` IDENTIFIED BY PASSWORD '*2470'")))
        is there
    )


def test_a_grant_with_grant_option_is_recognised() -> None:
    """The output of the server also has the user and the password hash, which the comparison ignores."""
    line = "GRANT ALL PRIVILEGES ON `shop`.* TO `app`@`%` IDENTIFIED BY PASSWORD '*2470' WITH GRANT OPTION"
    assert has_grant("ALL ON shop.* WITH GRANT OPTION", parse_privileges(parse_shown_grant(line)))


def test_grants_that_are_not_in_the_inventory() -> None:
    """A privilege that is no longer in the inventory is named. ALL on a database includes its parts, but not the grant option."""
    have = frozenset({("USAGE", "*.*"), ("SELECT", "shop.*"), ("DELETE", "shop.*"), ("GRANT OPTION", "shop.*")})
    assert undeclared_grants(["SELECT ON shop.*"], have) == ["DELETE ON shop.*", "GRANT OPTION ON shop.*"]
    assert undeclared_grants(["ALL ON shop.*"], have) == ["GRANT OPTION ON shop.*"]
    assert undeclared_grants(["ALL ON a_b.*"], split_privileges([r"SELECT ON `a\_b`.*"])) == []


def test_a_role_is_named_as_a_role() -> None:
    """SHOW GRANTS of MariaDB 10.11 also prints roles, and a statement for the default role.

    Source: https://github.com/puppetlabs/puppetlabs-mysql/issues/378
    """
    sql = Mock()
    sql.read.return_value = [{"Grants": "GRANT `audit` TO `app`@`%`"}, {"Grants": "SET DEFAULT ROLE `audit` FOR `app`@`%`"}]
    assert undeclared_grants([], split_privileges(read_grants(sql, "app", "%"))) == ["the role audit"]
