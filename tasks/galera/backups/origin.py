"""The origin of a cluster's data: the cluster UUID at its first backup. It is in the data, so a restore keeps it.

A cluster that is deployed again on the same hosts gets another one. PostgreSQL calls this the system identifier.
"""

from nornir_stack import MySqlClient
from nornir_stack.tasks.galera.setup.accounts import PROBE_SCHEMA, read_first_value

_TABLE = f"{PROBE_SCHEMA}.origin"


def read_origin(sql: MySqlClient) -> str:
    """Return the origin, or '' before the first backup."""
    return "".join(read_first_value(sql, "uuid", _TABLE) or ())


def record_origin(sql: MySqlClient, origin: str) -> None:
    """Store the origin, unless the data has one."""
    if not read_origin(sql):
        sql.change(
            f"CREATE TABLE IF NOT EXISTS {_TABLE} (uuid CHAR(36) PRIMARY KEY)", description=f"create {_TABLE}", idempotent=True
        )
        sql.change(f"INSERT INTO {_TABLE} VALUES (%s)", origin, description="store the origin of the data")  # noqa: S608  a constant
