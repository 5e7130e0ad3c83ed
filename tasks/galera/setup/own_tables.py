"""The tables of this library in the database. The comment of each has the version of its format, and 0.1.0 wrote none."""

import re

from nornir_stack import DatabaseError, MySqlClient, read_rows
from nornir_stack.stored_formats import StoredFormat

SCHEMA = "nornir_stack"
NO_TABLE = (1146, 1049)  # ER_NO_SUCH_TABLE, ER_BAD_DB_ERROR
_FORMAT = StoredFormat("the table", version=1)
_COMMENT = "SELECT TABLE_COMMENT AS comment FROM information_schema.TABLES WHERE TABLE_SCHEMA = %s AND TABLE_NAME = %s"


def create_table(sql: MySqlClient, table: str, columns: str) -> None:
    """Create a table such as `nornir_stack.probe`, unless it exists."""
    sql.change(f"CREATE SCHEMA IF NOT EXISTS {SCHEMA}", idempotent=True)
    statement = f"CREATE TABLE IF NOT EXISTS {table} ({columns}) COMMENT 'format {_FORMAT.version}'"
    sql.change(statement, description=f"create {table}", idempotent=True)


def require_known_format(sql: MySqlClient, table: str) -> None:
    """Raise LaterFormatError if a later release has created or changed a table."""
    for row in read_rows(sql, _COMMENT, *table.split(".")):
        if version := re.fullmatch(r"format (\d+)", row["comment"]):
            _FORMAT.check_version(int(version[1]), where=table)


def read_table(sql: MySqlClient, columns: str, table: str) -> list[dict[str, str]] | None:
    """Return the rows of a table, or None if it does not exist.

    Raises:
        LaterFormatError: The table has a later format.
    """
    require_known_format(sql, table)
    try:
        return read_rows(sql, f"SELECT {columns} FROM {table}")  # noqa: S608  constants
    except DatabaseError as error:
        if error.code in NO_TABLE:
            return None
        raise
