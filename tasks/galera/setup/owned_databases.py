"""Databases that another domain needs, each with a user who owns it. The inventory does not declare them."""

from collections.abc import Mapping

from nornir_stack import MySqlClient, Secret, read_rows, refuse
from nornir_stack.tasks.galera.setup.accounts import quote_identifier
from nornir_stack.tasks.galera.setup.grants import list_databases, narrowing_blockers, sync_grants
from nornir_stack.tasks.galera.setup.password_hashes import native_hash


def create_owned_databases(sql: MySqlClient, owners: Mapping[str, str], passwords: Mapping[str, Secret]) -> None:
    """Create databases and their users, who log in from any host, with TLS. `owners` has the user of each database."""
    existing = list_databases(sql)
    grants: dict[str, list[str]] = {}
    for name, user in owners.items():
        grants.setdefault(user, []).append(f"ALL ON {quote_identifier(name)}.*")
    for user, declared in grants.items():
        refuse(narrowing_blockers(sql, user, "%", declared))
    for user in grants:
        _create_user(sql, user, native_hash(passwords[user].reveal()))
        _require_tls(sql, user)
    for name in owners:
        if name not in existing:
            sql.change(f"CREATE DATABASE {quote_identifier(name)} CHARACTER SET utf8mb3", idempotent=True)
    for user, declared in grants.items():
        sync_grants(sql, user, "%", declared)


def _create_user(sql: MySqlClient, user: str, password_hash: str) -> None:
    rows = read_rows(sql, "SELECT authentication_string AS hash FROM mysql.user WHERE User = %s AND Host = '%%'", user)
    if not rows or rows[0]["hash"] != password_hash:
        verb, description = ("ALTER", "set the password of") if rows else ("CREATE", "create")
        sql.change(
            f"{verb} USER %s@'%%' IDENTIFIED BY PASSWORD %s",
            user,
            password_hash,
            description=f"{description} {user}@%",
            idempotent=True,
        )


def _require_tls(sql: MySqlClient, user: str) -> None:
    rows = read_rows(sql, "SELECT ssl_type FROM mysql.user WHERE User = %s AND Host = '%%'", user)
    if not rows or not rows[0]["ssl_type"]:
        sql.change("ALTER USER %s@'%%' REQUIRE SSL", user, description=f"require TLS from {user}@%", idempotent=True)
