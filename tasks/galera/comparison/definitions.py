"""Compare the schema and the accounts of members.

The queries leave out what each member has for itself: statistics, counters, times of creation, and the status of an event.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial

from nornir_stack.tasks.galera.comparison.readings import Groups, Servers


def is_user_database(column: str) -> str:
    """Return the condition that a database is not one of the server, or a folder such as `.sst` that looks like one."""
    return f"{column} NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema') AND LEFT({column}, 9) != '#mysql50#'"


@dataclass(frozen=True)
class _Part:
    """A part of the definitions. Its query selects the `name` of an object, and columns that must be equal."""

    label: str
    query: str
    only_mariadb: bool = False


def _in_schema(label: str, view: str, database: str, name: str, columns: str, *, only_mariadb: bool = False) -> _Part:
    query = f"SELECT CONCAT_WS('.', {database}, {name}) AS name, {columns} FROM information_schema.{view}"  # noqa: S608  constants
    return _Part(label, f"{query} WHERE {is_user_database(database)}", only_mariadb)


def _of_table(label: str, view: str, columns: str) -> _Part:
    return _in_schema(label, view, "TABLE_SCHEMA", "TABLE_NAME", columns)


def _of_account(label: str, table: str, columns: str, *, only_mariadb: bool = False) -> _Part:
    return _Part(label, f"SELECT CONCAT(User, '@', Host) AS name, {columns} FROM mysql.{table}", only_mariadb)  # noqa: S608


def _privileges(view: str, columns: str) -> _Part:
    name = "REPLACE(GRANTEE, CHAR(39), '') AS name"
    return _Part("privileges", f"SELECT {name}, PRIVILEGE_TYPE, IS_GRANTABLE{columns} FROM information_schema.{view}")  # noqa: S608


COLUMNS = "columns"
_PARTS = (
    _in_schema("database", "SCHEMATA", "SCHEMA_NAME", "NULL", "DEFAULT_COLLATION_NAME"),
    _of_table("table", "TABLES", "TABLE_TYPE, ENGINE, TABLE_COLLATION, CREATE_OPTIONS"),
    _of_table(
        COLUMNS,
        "COLUMNS",
        "COLUMN_NAME, ORDINAL_POSITION, COLUMN_TYPE, IS_NULLABLE, COLUMN_DEFAULT, COLLATION_NAME, EXTRA, GENERATION_EXPRESSION",
    ),
    _of_table("indexes", "STATISTICS", "INDEX_NAME, SEQ_IN_INDEX, COLUMN_NAME, NON_UNIQUE, SUB_PART, INDEX_TYPE"),
    _of_table("keys", "KEY_COLUMN_USAGE", "CONSTRAINT_NAME, COLUMN_NAME, REFERENCED_TABLE_NAME, REFERENCED_COLUMN_NAME"),
    _of_table("partitions", "PARTITIONS", "PARTITION_NAME, SUBPARTITION_NAME, PARTITION_EXPRESSION, PARTITION_DESCRIPTION"),
    _of_table("view", "VIEWS", "VIEW_DEFINITION, DEFINER, SECURITY_TYPE"),
    _in_schema(
        "keys", "REFERENTIAL_CONSTRAINTS", "CONSTRAINT_SCHEMA", "TABLE_NAME", "CONSTRAINT_NAME, UPDATE_RULE, DELETE_RULE"
    ),
    _in_schema("checks", "CHECK_CONSTRAINTS", "CONSTRAINT_SCHEMA", "TABLE_NAME", "CHECK_CLAUSE", only_mariadb=True),
    _in_schema(
        "triggers",
        "TRIGGERS",
        "TRIGGER_SCHEMA",
        "EVENT_OBJECT_TABLE",
        "TRIGGER_NAME, EVENT_MANIPULATION, ACTION_TIMING, ACTION_ORDER, ACTION_STATEMENT, DEFINER",
    ),
    _in_schema("routine", "ROUTINES", "ROUTINE_SCHEMA", "ROUTINE_NAME", "ROUTINE_DEFINITION, DEFINER, SECURITY_TYPE"),
    _in_schema("routine", "PARAMETERS", "SPECIFIC_SCHEMA", "SPECIFIC_NAME", "ORDINAL_POSITION, PARAMETER_NAME, DTD_IDENTIFIER"),
    # An event that runs once deletes itself only on the member where it ran.
    _Part(
        "event",
        "SELECT CONCAT_WS('.', EVENT_SCHEMA, EVENT_NAME) AS name, EVENT_DEFINITION, INTERVAL_VALUE, INTERVAL_FIELD, DEFINER"
        " FROM information_schema.EVENTS WHERE EVENT_TYPE = 'RECURRING' AND ENDS IS NULL",
    ),
    # Each member chooses its own salt for parsec.
    _of_account("account", "user", "plugin, IF(plugin = 'parsec', '', authentication_string) AS hash, ssl_type"),
    _of_account("account", "global_priv", "JSON_EXTRACT(Priv, '$.account_locked', '$.auth_or') AS more", only_mariadb=True),
    _of_account("roles", "roles_mapping", "Role, Admin_option", only_mariadb=True),
    _of_account("privileges", "procs_priv", "Db, Routine_name, Proc_priv"),
    _privileges("USER_PRIVILEGES", ""),
    _privileges("SCHEMA_PRIVILEGES", ", TABLE_SCHEMA"),
    _privileges("TABLE_PRIVILEGES", ", TABLE_SCHEMA, TABLE_NAME"),
    _privileges("COLUMN_PRIVILEGES", ", TABLE_SCHEMA, TABLE_NAME, COLUMN_NAME"),
)


def compare_definitions(servers: Servers, *, is_mariadb: bool) -> Iterator[tuple[str, str, Groups]]:
    """Yield the name of each object that differs, its part that differs, and the groups of members."""
    for part in _PARTS:
        if is_mariadb or not part.only_mariadb:
            for name, groups in servers.find_differences(partial(_read_part, servers, part)).items():
                yield name, part.label, groups


def _read_part(servers: Servers, part: _Part) -> dict[str, dict[str, tuple[str, ...]]]:
    reading = {}
    for member, rows in servers.read_all(part.query).items():
        objects: dict[str, list[str]] = {}
        for row in rows:
            objects.setdefault(row["name"], []).append(repr(row))
        reading[member] = {name: tuple(sorted(lines)) for name, lines in objects.items()}
    return reading
