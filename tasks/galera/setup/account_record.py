"""Remember in the database which accounts and grants the inventory declared, and find those that left it.

MariaDB has no comments on accounts. A table is replicated with the accounts, and a backup contains both.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from nornir_stack import MySqlClient, read_rows
from nornir_stack.tasks.galera.settings import User
from nornir_stack.tasks.galera.setup.grants import read_grants
from nornir_stack.tasks.galera.setup.own_tables import SCHEMA, create_table, read_table
from nornir_stack.tasks.galera.setup.privileges import (
    ALL,
    OPTION,
    declared_privileges,
    parse_privileges,
    raw_targets,
    split_privileges,
    unquote,
)

Account = tuple[str, str]
Privileges = frozenset[tuple[str, str]]

# Accounts of the server and its packages. They are never recorded, so never dropped.
_SYSTEM = frozenset({"root", "mysql", "mariadb.sys", "mysql.sys", "mysql.session", "mysql.infoschema", "debian-sys-maint"})
_TABLE = f"{SCHEMA}.accounts"
_SINGLE = """
SELECT '*.*' AS target, PRIVILEGE_TYPE AS what FROM information_schema.USER_PRIVILEGES WHERE GRANTEE = %s
UNION SELECT CONCAT(TABLE_SCHEMA, '.*'), PRIVILEGE_TYPE FROM information_schema.SCHEMA_PRIVILEGES WHERE GRANTEE = %s
UNION SELECT CONCAT(TABLE_SCHEMA, '.', TABLE_NAME), PRIVILEGE_TYPE FROM information_schema.TABLE_PRIVILEGES WHERE GRANTEE = %s
"""
_DEFINED = """
SELECT DEFINER AS definer, CONCAT(TABLE_SCHEMA, '.', TABLE_NAME) AS name FROM information_schema.VIEWS
UNION SELECT DEFINER, CONCAT(ROUTINE_SCHEMA, '.', ROUTINE_NAME) FROM information_schema.ROUTINES
UNION SELECT DEFINER, CONCAT(TRIGGER_SCHEMA, '.', TRIGGER_NAME) FROM information_schema.TRIGGERS
UNION SELECT DEFINER, CONCAT(EVENT_SCHEMA, '.', EVENT_NAME) FROM information_schema.EVENTS
"""


@dataclass(frozen=True)
class Removal:
    """An account to drop, or the privileges on one target to revoke from it."""

    user: str
    host: str
    privileges: tuple[str, ...] = ()
    """Empty: drop the account."""
    target: str = ""
    """As SHOW GRANTS prints it: `shop`.*"""

    @property
    def description(self) -> str:
        """What the removal does, such as `revoke INSERT on shop.* from app@%`."""
        label = f"{self.user}@{self.host}"
        shown = unquote(self.target)
        return f"revoke {', '.join(self.privileges)} on {shown} from {label}" if self.privileges else f"drop the user {label}"

    @property
    def statement(self) -> str:
        """The SQL statement, with %s for the user and the host."""
        if not self.privileges:
            return "DROP USER IF EXISTS %s@%s"
        return f"REVOKE {', '.join(self.privileges)} ON {self.target.replace('%', '%%')} FROM %s@%s"


def read_record(sql: MySqlClient) -> dict[Account, Privileges] | None:
    """Return the accounts and privileges that the inventory declared until now. None: there is no record yet."""
    rows = read_table(sql, "user, host, privileges", _TABLE)
    if rows is None:
        return None
    return {(row["user"], row["host"]): declared_privileges(row["privileges"].splitlines()) for row in rows}


def record_accounts(sql: MySqlClient, users: Sequence[User]) -> None:
    """Add the declared accounts and privileges to the record, before they are created. Forget accounts that others dropped."""
    record = read_record(sql)
    if record is None and users:
        create_table(sql, _TABLE, "user VARCHAR(128), host VARCHAR(255), privileges TEXT, PRIMARY KEY (user, host)")
    known = record or {}
    for user in users:
        declared = declared_privileges(user.grants)
        before = known.get((user.name, user.host))
        if user.name not in _SYSTEM and (before is None or declared - before):
            write_account(sql, (user.name, user.host), declared | (before or frozenset()))
    left = known.keys() - {(user.name, user.host) for user in users}
    for account in sorted(left - (_existing_accounts(sql) if left else set())):
        forget_account(sql, account)


def write_account(sql: MySqlClient, account: Account, privileges: Privileges) -> None:
    """Write an account into the record."""
    text = "\n".join(sorted(f"{what} ON {target}" for what, target in privileges))
    sql.change(
        f"REPLACE INTO {_TABLE} (user, host, privileges) VALUES (%s, %s, %s)",  # noqa: S608  a constant
        *account,
        text,
        description=f"record the grants of {'@'.join(account)}",
        idempotent=True,
    )


def forget_account(sql: MySqlClient, account: Account) -> None:
    """Delete an account from the record."""
    statement = f"DELETE FROM {_TABLE} WHERE user = %s AND host = %s"  # noqa: S608  a constant
    sql.change(statement, *account, description=f"forget the grants of {'@'.join(account)}", idempotent=True)


def _existing_accounts(sql: MySqlClient) -> set[Account]:
    rows = read_rows(sql, "SELECT User AS user, Host AS host FROM mysql.user")
    return {(str(row["user"]), str(row["host"])) for row in rows}


def read_removals(sql: MySqlClient, users: Sequence[User]) -> list[Removal]:
    """List the accounts and privileges that were in the inventory, still exist, and are not in `users`."""
    record = read_record(sql) or {}
    declared = {(user.name, user.host): declared_privileges(user.grants) for user in users}
    existing = _existing_accounts(sql) if record else set()
    found: list[Removal] = []
    for account in sorted(record.keys() & existing):
        if account not in declared:
            found.append(Removal(*account))
        elif record[account] - declared[account]:
            lines = read_grants(sql, *account)
            have = frozenset(one for line in lines for one in parse_privileges(line))
            gone = former_privileges(record[account], declared[account], have, _single_privileges(sql, account))
            found += [
                Removal(*account, tuple(sorted(what for what, at in gone if at == target)), raw)
                for target, raw in sorted(raw_targets(lines).items())
                if any(at == target for _, at in gone)
            ]
    return found


def read_former_accounts(sql: MySqlClient, users: Sequence[User]) -> list[Account]:
    """List the accounts that were in the inventory, still exist, and are not in `users`."""
    former = (read_record(sql) or {}).keys() - {(user.name, user.host) for user in users}
    return sorted(former & _existing_accounts(sql)) if former else []


def former_privileges(record: Privileges, declared: Privileges, have: Privileges, single: Privileges) -> Privileges:
    """Return the privileges to revoke: recorded, not declared, and still granted.

    Args:
        have: The privileges as SHOW GRANTS prints them, where ALL PRIVILEGES is one.
        single: All privileges one by one. They replace a former ALL PRIVILEGES, so that the declared ones stay without a gap.
    """
    everything = {target for what, target in declared if what == ALL}
    left = {(what, target) for what, target in have if declared_privileges([f"{what} ON {target}"]) & (record - declared)}
    gone = {one for one in left if one[1] not in everything or one[0] == OPTION}
    former = {target for what, target in gone if what == ALL}
    return frozenset({one for one in gone if one[0] != ALL} | {one for one in single - declared if one[1] in former})


def _single_privileges(sql: MySqlClient, account: Account) -> Privileges:
    grantee = "'{}'@'{}'".format(*account)
    rows = read_rows(sql, _SINGLE, grantee, grantee, grantee)
    return split_privileges(f"{row['what']} ON {row['target']}" for row in rows)


def definer_problems(sql: MySqlClient, removals: Collection[Removal]) -> list[str]:
    """List views, routines, triggers and events that run with the rights of an account to drop. They would fail without it."""
    dropped = {f"{one.user}@{one.host}" for one in removals if not one.privileges}
    rows = sql.read(_DEFINED) if dropped else []
    return [f"{row['name']} runs with the rights of {row['definer']}." for row in rows if row["definer"] in dropped]
