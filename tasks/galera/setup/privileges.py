"""Compare grants of the inventory with those of a server."""

import re
from collections.abc import Iterable, Sequence

ALL, OPTION = "ALL PRIVILEGES", "GRANT OPTION"
_GRANT = re.compile(r"(.*?) ON (.*?)( WITH GRANT OPTION)?", re.IGNORECASE)
_WHOLE_DATABASE = re.compile(r" ON (\S+)\.\*", re.IGNORECASE)
_WILDCARD = re.compile(r"(?<!\\)_")
# Some privileges have several names. All servers accept these (MariaDB's manual, GRANT).
_USUAL_NAMES = {
    "ALL": ALL,
    "BINLOG MONITOR": "REPLICATION CLIENT",
    "REPLICA MONITOR": "SLAVE MONITOR",
    "REPLICATION REPLICA": "REPLICATION SLAVE",
    "REPLICATION REPLICA ADMIN": "REPLICATION SLAVE ADMIN",
    "DELETE VERSIONING ROWS": "DELETE HISTORY",
}


def parse_shown_grant(line: str) -> str:
    """Remove the user from a line of SHOW GRANTS: `SELECT ON shop.* WITH GRANT OPTION`."""
    return re.sub(r"^GRANT (.*?) TO .*?( WITH GRANT OPTION)?$", r"\1\2", line)


def unquote(text: str) -> str:
    """Remove the quotes of names. With the `sql_mode` ANSI_QUOTES the server prints double quotes instead of backticks."""
    return re.sub('[`"]', "", text)


def exact_grant(grant: str) -> str:
    r"""Escape each `_` in the database of a grant. With the name of a table, the server has no wildcards anyway.

    >>> print(exact_grant("SELECT ON my_shop.*"))
    SELECT ON `my\_shop`.*
    """
    match = _WHOLE_DATABASE.search(grant)
    if not match or not _WILDCARD.search(match[1]):
        return grant
    name = _WILDCARD.sub(r"\\_", unquote(match[1]))
    return f"{grant[: match.start(1)]}`{name}`{grant[match.end(1) :]}"


def declared_privileges(grants: Iterable[str]) -> frozenset[tuple[str, str]]:
    """Split grants of the inventory into privileges, as the server has them after a deployment."""
    return split_privileges(map(exact_grant, grants))


def has_grant(grant: str, have: frozenset[tuple[str, str]]) -> bool:
    """Return whether the privileges of a user include a declared grant."""
    return all(one in have or ((ALL, one[1]) in have and one[0] != OPTION) for one in parse_privileges(exact_grant(grant)))


def undeclared_grants(declared: Sequence[str], have: frozenset[tuple[str, str]]) -> list[str]:
    """List the privileges of a user that the inventory does not declare, such as `DELETE ON shop.*`."""
    wanted = declared_privileges(declared)
    return sorted(
        f"{what} ON {target}" if target else f"the role {what}"
        for what, target in have - wanted
        if what != "USAGE" and ((ALL, target) not in wanted or what == OPTION)
    )


def parse_privileges(grant: str) -> frozenset[tuple[str, str]]:
    """Split a grant into pairs of a privilege and its target, in one spelling for SHOW GRANTS and the inventory.

    >>> parse_privileges("ALL PRIVILEGES ON `shop`.*") == parse_privileges("all on shop.*")
    True
    >>> sorted(parse_privileges("SELECT (id, name) ON shop.users"))
    [('SELECT (id)', 'shop.users'), ('SELECT (name)', 'shop.users')]
    """
    plain = re.sub(r"\s+", " ", unquote(grant)).strip()
    found = _GRANT.fullmatch(plain)
    if not found:  # a role
        return frozenset({(plain, "")})
    what, target, option = found.groups()
    words = {
        f"{name.strip().upper()}{column and f' ({column.strip()})'}"
        for name, columns in re.findall(r"([^,(]+)(?:\(([^)]*)\))?", what)
        for column in columns.split(",")  # one by one, so that a declaration can lose a column
    } | ({OPTION} if option else set())
    return frozenset((_USUAL_NAMES.get(word, word), target) for word in words if word)


def split_privileges(grants: Iterable[str]) -> frozenset[tuple[str, str]]:
    """Split grants into pairs of a privilege and its target, without USAGE."""
    return frozenset(one for grant in grants for one in parse_privileges(grant) if one[0] != "USAGE")


def raw_targets(grants: Iterable[str]) -> dict[str, str]:
    """Map the targets of pairs to those of SHOW GRANTS, where names have backticks and escaped wildcards."""
    found = [match for match in map(_GRANT.fullmatch, grants) if match]
    return {target: match[2] for match in found for _, target in parse_privileges(match[0])}
