"""Compare the rows of a table between members, in chunks that follow its primary key."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from nornir_stack import MySqlClient, read_rows
from nornir_stack.tasks.galera.comparison.definitions import is_user_database
from nornir_stack.tasks.galera.comparison.readings import Groups, Servers
from nornir_stack.tasks.galera.setup.accounts import quote_identifier

# A schema change or a backup has to wait for the statement that reads a chunk. With this size it takes a fraction of a second.
_CHUNK_ROWS, _CHUNK_BYTES = 10_000, 8 << 20
_KEYLESS_CHUNKS = 20  # a table without a usable key is read in one statement, if it is not larger
# The order of these types in an index is not that of a comparison with their text.
_UNORDERED_TYPES = frozenset({"bit", "enum", "set", "float"})
_TABLES = f"""
SELECT TABLE_SCHEMA AS db, TABLE_NAME AS name, ENGINE AS engine, TABLE_ROWS AS row_count, AVG_ROW_LENGTH AS row_bytes
FROM information_schema.TABLES WHERE TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED') AND {is_user_database("TABLE_SCHEMA")}
ORDER BY DATA_LENGTH, db, name
"""  # noqa: S608  constants
_COLUMNS = """
SELECT COLUMN_NAME AS name, DATA_TYPE AS type, EXTRA AS extra FROM information_schema.COLUMNS
WHERE TABLE_SCHEMA = %s AND TABLE_NAME = %s ORDER BY ORDINAL_POSITION
"""
_KEY = """
SELECT COLUMN_NAME AS name, SUB_PART IS NULL AND COLLATION = 'A' AS is_whole FROM information_schema.STATISTICS
WHERE TABLE_SCHEMA = %s AND TABLE_NAME = %s AND INDEX_NAME = 'PRIMARY' ORDER BY SEQ_IN_INDEX
"""


@dataclass(frozen=True)
class Table:
    """A table with stored rows. The numbers are the server's estimates."""

    database: str
    name: str
    engine: str
    rows: int
    chunk_rows: int

    def __str__(self) -> str:
        return f"{self.database}.{self.name}"


@dataclass(frozen=True)
class Chunk:
    """The rows of a table between two keys.

    Attributes:
        source: The part of a statement from FROM on. Its placeholders take `values`.
        checksum: The expression for the checksum of one row.
        key: The quoted columns of the primary key. Empty if the table has no usable one.
    """

    source: str
    values: tuple[object, ...]
    checksum: str
    key: tuple[str, ...]
    is_last: bool


class NoKeyError(Exception):
    """A table is too large for one statement, and has no key by which it could be divided."""


def list_tables(sql: MySqlClient) -> list[Table]:
    """List the tables that keep their rows on the member's disk, the smallest first."""
    tables = []
    for row in read_rows(sql, _TABLES):
        if row["engine"] in {"InnoDB", "MyISAM", "Aria", None}:  # None: the server cannot open it
            chunk_rows = min(max(_CHUNK_BYTES // (row["row_bytes"] or 1), 1), _CHUNK_ROWS)
            tables.append(Table(row["db"], row["name"], row["engine"] or "InnoDB", row["row_count"] or 0, chunk_rows))
    return tables


def list_chunks(sql: MySqlClient, table: Table) -> Iterator[Chunk]:
    """Divide a table by the keys on one member. The first and the last chunk are open, so they cover the rows of others too.

    Raises:
        NoKeyError: The table cannot be divided.
    """
    columns = read_rows(sql, _COLUMNS, table.database, table.name)
    checksum, key = _row_checksum(columns), _read_key(sql, table, columns)
    name = f"{_quote(table.database)}.{_quote(table.name)}"
    if not key:
        if table.rows > _KEYLESS_CHUNKS * table.chunk_rows:
            raise NoKeyError
        yield Chunk(f"FROM {name} WHERE %s", (True,), checksum, key, is_last=True)
        return
    listed = ", ".join(key)
    above, lower = "%s", [True]
    while True:
        find_end = f"SELECT {listed} FROM {name} WHERE {above} ORDER BY {listed} LIMIT 1 OFFSET %s"  # noqa: S608  quoted
        ends = read_rows(sql, find_end, *lower, table.chunk_rows - 1)
        if not ends:
            yield Chunk(f"FROM {name} WHERE {above}", tuple(lower), checksum, key, is_last=True)
            return
        end = list(ends[0].values())
        below, upper = _compare_key(key, end, "<", "<=")
        yield Chunk(f"FROM {name} WHERE {above} AND {below}", (*lower, *upper), checksum, key, is_last=False)
        above, lower = _compare_key(key, end, ">", ">")


def compare_chunk(servers: Servers, chunk: Chunk) -> dict[tuple[object, ...], Groups]:
    """Return the keys of the rows that differ. Without a primary key, the checksum of a row is its key."""
    sums = servers.read_all(f"SELECT COUNT(*) AS n, SUM({chunk.checksum}) AS total {chunk.source}", *chunk.values)
    if len({repr(rows) for rows in sums.values()}) == 1:
        return {}
    return servers.find_differences(partial(_read_rows, servers, chunk))


def _read_rows(servers: Servers, chunk: Chunk) -> dict[str, dict[tuple[object, ...], object]]:
    if chunk.key:
        statement = f"SELECT {', '.join(chunk.key)}, {chunk.checksum} AS `row checksum` {chunk.source}"
    else:
        statement = f"SELECT {chunk.checksum} AS checksum, COUNT(*) AS copies {chunk.source} GROUP BY 1"
    reading: dict[str, dict[tuple[object, ...], object]] = {}
    for member, rows in servers.read_all(statement, *chunk.values).items():
        reading[member] = {}
        for row in rows:
            *key, value = row.values()
            reading[member][tuple(key)] = value
    return reading


def _row_checksum(columns: Sequence[dict[str, Any]]) -> str:
    """Return the expression. Each column gets a checksum first, because their character sets and sizes may not go together."""
    terms = ["''"]
    for column in columns:
        if "VIRTUAL" not in column["extra"]:
            value = _quote(column["name"])
            if column["type"] == "float":
                value += " + 0e0"  # the text of a FLOAT has only six digits
            terms.append(f"IFNULL(CRC32({value}), -1)")
    return f"CRC32(CONCAT_WS(',', {', '.join(terms)}))"


def _read_key(sql: MySqlClient, table: Table, columns: Sequence[dict[str, Any]]) -> tuple[str, ...]:
    """Return the columns of the primary key, if its index can find the rows between two values."""
    unordered = {column["name"] for column in columns if column["type"] in _UNORDERED_TYPES}
    parts = read_rows(sql, _KEY, table.database, table.name)
    if any(not part["is_whole"] or part["name"] in unordered for part in parts):
        return ()
    return tuple(_quote(part["name"]) for part in parts)


def _compare_key(key: Sequence[str], values: Sequence[Any], operator: str, last_operator: str) -> tuple[str, list[Any]]:
    """Return a condition and its values. MariaDB would use no index for `(a, b) > (1, 2)`."""
    if len(key) == 1:
        return f"{key[0]} {last_operator} %s", [values[0]]
    rest, rest_values = _compare_key(key[1:], values[1:], operator, last_operator)
    return f"({key[0]} {operator} %s OR {key[0]} = %s AND {rest})", [values[0], values[0], *rest_values]


def _quote(name: str) -> str:
    """Quote a name for a statement with placeholders."""
    return quote_identifier(name).replace("%", "%%")
