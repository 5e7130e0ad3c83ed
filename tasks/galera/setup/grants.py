"""Give an account its declared grants, in which `_` is a letter. The server reads it as a wildcard in the name of a database."""

import re
from collections.abc import Sequence

from nornir_stack import DatabaseError, MySqlClient, read_rows
from nornir_stack.tasks.galera.setup.privileges import (
    ALL,
    OPTION,
    exact_grant,
    has_grant,
    parse_privileges,
    parse_shown_grant,
    raw_targets,
    split_privileges,
    unquote,
)

_WITH_OPTION = f" WITH {OPTION}"
_NO_ACCOUNT = 1141  # ER_NONEXISTING_GRANT
_WILDCARDS = {"%": ".*", "_": "."}


def list_databases(sql: MySqlClient) -> set[str]:
    """List the databases of the server."""
    rows = read_rows(sql, "SELECT SCHEMA_NAME FROM information_schema.SCHEMATA")
    return {str(row["SCHEMA_NAME"]) for row in rows}


def read_grants(sql: MySqlClient, user: str, host: str) -> list[str]:
    """Return the grants of an account, such as "SELECT ON `shop`.*". An account that does not exist has none."""
    try:
        rows = read_rows(sql, "SHOW GRANTS FOR %s@%s", user, host)
    except DatabaseError as error:
        if error.code == _NO_ACCOUNT:
            return []
        raise
    lines = [str(value) for row in rows for value in row.values()]
    grants = [parse_shown_grant(line) for line in lines if not line.startswith("SET DEFAULT ROLE")]
    return _with_all_privileges(sql, grants)


def _with_all_privileges(sql: MySqlClient, grants: list[str]) -> list[str]:
    """Write ALL PRIVILEGES ON *.* as one grant. MySQL 8 prints each privilege instead, in two lines."""
    everywhere = [grant for grant in grants if " ON *.*" in grant]
    if len(everywhere) <= 1:
        return grants
    have = {what for what, _ in split_privileges(everywhere)}
    known = {str(row["Privilege"]).upper() for row in read_rows(sql, "SHOW PRIVILEGES")}
    if known - have - {"USAGE", "PROXY", OPTION}:
        return grants
    option = " WITH GRANT OPTION" if OPTION in have else ""
    return [f"{ALL} ON *.*{option}", *(grant for grant in grants if grant not in everywhere)]


def narrowing_blockers(sql: MySqlClient, user: str, host: str, grants: Sequence[str]) -> list[str]:
    """Name the databases that an account would lose, because it has them only through `_` as a wildcard."""
    present = read_grants(sql, user, host)
    wide = _wide_grants(present, grants)
    if not wide:
        return []
    remaining = raw_targets([*map(exact_grant, grants), *(grant for grant in present if grant not in wide)])
    kept = [target for target in remaining if target != "*.*"]
    blockers = []
    for database in sorted(list_databases(sql)):
        for target, raw in raw_targets(wide).items():
            if covers(target, database) and not any(covers(other, database) for other in kept):
                blockers.append(
                    f"The grant of {user}@{host} on {target} also covers the database {database}, because the server reads '_' as a"
                    f" wildcard. Declare a grant for {database} too. If the user must not have it, run"
                    f" \"REVOKE ALL ON {raw} FROM '{user}'@'{host}'\" and this command again."
                )
    return blockers


def covers(target: str, database: str) -> bool:
    r"""Return whether the target of a grant, such as `shop\_%.*`, covers a whole database."""
    if not target.endswith(".*"):
        return False
    tokens = re.findall(r"\\?.", target.removesuffix(".*"))
    pattern = "".join(_WILDCARDS.get(token) or re.escape(token[-1]) for token in tokens)
    return re.fullmatch(pattern, database) is not None


def sync_grants(sql: MySqlClient, user: str, host: str, grants: Sequence[str]) -> None:
    """Grant the declared privileges that an account does not have. Check `narrowing_blockers` first.

    A grant with `_` as a wildcard is replaced with all its privileges, because the server uses only the closest match for a database.
    """
    present = read_grants(sql, user, host)
    wide = _wide_grants(present, grants)
    have = split_privileges(present)
    for grant in map(exact_grant, (*wide, *grants)):
        if not has_grant(grant, have):
            privileges = grant.removesuffix(_WITH_OPTION)
            statement = f"GRANT {privileges.replace('%', '%%')} TO %s@%s{grant.removeprefix(privileges)}"
            sql.change(statement, user, host, description=f"grant {unquote(grant)} to {user}@{host}", idempotent=True)
            have |= parse_privileges(grant)
    for target, raw in raw_targets(wide).items():
        for privilege in ("ALL", OPTION) if (OPTION, target) in have else ("ALL",):
            statement = f"REVOKE {privilege} ON {raw.replace('%', '%%')} FROM %s@%s"
            sql.change(statement, user, host, description=f"revoke {privilege} on the wildcard {target} from {user}@{host}")


def _wide_grants(present: Sequence[str], declared: Sequence[str]) -> list[str]:
    """List the present grants that are for a declared database, but have `_` as a wildcard."""
    targets = raw_targets(map(exact_grant, declared)).keys()
    return [grant for grant in present if exact_grant(grant) != grant and raw_targets([exact_grant(grant)]).keys() <= targets]
