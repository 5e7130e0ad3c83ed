"""`galera.check_schema`: find tables, events and settings that Galera does not replicate reliably."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from nornir.core.task import Task

from nornir_stack import MySqlClient, Node, RefusedError, Result, Run, Survey, chain, hosts, join_words, read_rows
from nornir_stack.tasks.galera.compare_members import compare
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.observe import member_status, read_member
from nornir_stack.tasks.galera.setup.harmful_options import CHECKED_OPTIONS, describe_harm

_SYSTEM = "('mysql', 'sys', 'information_schema', 'performance_schema')"
_TABLES = f"""
SELECT t.TABLE_SCHEMA AS place, t.TABLE_NAME AS name, COALESCE(t.ENGINE, '') AS engine,
    t.TABLE_TYPE = 'SEQUENCE' OR EXISTS (
        SELECT 1 FROM information_schema.TABLE_CONSTRAINTS c WHERE c.TABLE_SCHEMA = t.TABLE_SCHEMA
            AND c.TABLE_NAME = t.TABLE_NAME AND c.CONSTRAINT_TYPE = 'PRIMARY KEY') AS keyed
FROM information_schema.TABLES t
WHERE t.TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED', 'SEQUENCE') AND t.TABLE_SCHEMA NOT IN {_SYSTEM}
"""  # noqa: S608  constants
_OTHER_ENGINES = f"""
SELECT TABLE_SCHEMA AS place, TABLE_NAME AS name FROM information_schema.TABLES
WHERE ENGINE NOT IN ('InnoDB', 'MEMORY') AND TABLE_SCHEMA NOT IN {_SYSTEM}
"""  # noqa: S608  constants
_EVENTS = f"""
SELECT EVENT_SCHEMA AS place, EVENT_NAME AS name FROM information_schema.EVENTS
WHERE STATUS = 'ENABLED' AND EVENT_SCHEMA NOT IN {_SYSTEM}
"""  # noqa: S608  constants
# After a crash, the unit starts a member with its recovered position as wsrep_start_position.
_SETTINGS = tuple(name for name in ("event_scheduler", *CHECKED_OPTIONS) if name != "wsrep_start_position")
_VARIABLES = f"SHOW GLOBAL VARIABLES WHERE Variable_name IN {_SETTINGS}"


@dataclass(frozen=True)
class Schema:
    """What matters for replication in a member's databases. Names are `database.table`.

    Attributes:
        other_engines: Tables that are not InnoDB, with their engine.
        events: Enabled events.
        settings: Server variables.
    """

    tables_without_key: tuple[str, ...]
    other_engines: tuple[tuple[str, str], ...]
    events: tuple[str, ...]
    settings: Mapping[str, str]


@chain("galera.check_schema", hosts=DB)
def check_schema(run: Run, *, ignore: Sequence[str] = ()) -> None:
    """Find tables, events and settings that Galera does not replicate reliably.

    The command fails with exit code 1 and a sentence for each problem. It also compares schema, accounts and small tables between
    the members. `galera.compare_members` compares all rows.

    Args:
        ignore: Known tables to accept, as database.table.
    """
    schemas = run.read(read_schema, DB, name="databases", allow_missing=True)
    problems = schema_problems(schemas, frozenset(ignore))
    comparison = compare(
        run, run.read(member_status, hosts(*schemas), name="members", allow_missing=True), ignore=ignore, quick=True
    )
    run.refuse([*problems, *comparison.describe_differences(), *comparison.errors])
    run.explain(["All tables use InnoDB and have a primary key."])


def read_schema(task: Task) -> Result[Schema]:
    """Read the tables, events and settings of this member. Raise RefusedError if its server does not serve clients."""
    node = Node(task)
    if not read_member(node).in_service:
        raise RefusedError(
            f"{node.name}: the member does not serve clients, so its tables cannot be checked.", run="galera.recover"
        )
    sql = MySqlClient(node)
    tables = sql.read(_TABLES)
    return node.result(
        Schema(
            tables_without_key=tuple(f"{row['place']}.{row['name']}" for row in tables if not row["keyed"]),
            other_engines=tuple(
                (f"{row['place']}.{row['name']}", str(row["engine"])) for row in tables if row["engine"] != "InnoDB"
            ),
            events=tuple(f"{row['place']}.{row['name']}" for row in sql.read(_EVENTS)),
            settings={name.lower(): value for name, value in sql.pairs(_VARIABLES).items()},
        )
    )


def list_local_tables(task: Task) -> Result[tuple[str, ...]]:
    """List the stored tables whose rows Galera does not replicate, such as those of MyISAM."""
    node = Node(task)
    rows = read_rows(MySqlClient(node), _OTHER_ENGINES)
    return node.result(tuple(sorted(f"{row['place']}.{row['name']}" for row in rows)))


def incomplete_backup_warnings(local_tables: Survey[tuple[str, ...]]) -> list[str]:
    """Warn that the backup of a member lacks the rows that other members have in these tables."""
    warnings = local_tables.missing_problems()
    for member, tables in local_tables.items():
        if not tables:
            continue
        names = tables[0] if len(tables) == 1 else f"{tables[0]} and {len(tables) - 1} more"
        warnings.append(
            f"Galera replicates only InnoDB, so the backup has only those rows of {names} that were written on {member}."
            " galera.check_schema lists the tables to convert."
        )
    return warnings


def schema_problems(survey: Survey[Schema], ignore: frozenset[str] = frozenset()) -> list[str]:
    """Return the problems (MariaDB manual, "MariaDB Galera Cluster - Known Limitations")."""
    problems = survey.missing_problems()
    without_key = sorted({name for _, one in survey.items() for name in one.tables_without_key} - ignore)
    engines = {name: engine for _, one in survey.items() for name, engine in one.other_engines if name not in ignore}
    problems += [
        f"{name} has no primary key: deletes may fail on other members, and the order of rows may differ. Add a primary key."
        for name in without_key
        if name not in engines
    ]
    problems += [
        f"{name} uses {engine}, but Galera replicates only InnoDB. Convert the table."
        for name, engine in sorted(engines.items())
    ]
    for name in sorted({name for _, one in survey.items() for name in one.events}):
        active = [host for host, one in survey.items() if name in one.events and one.settings.get("event_scheduler") == "ON"]
        if len(active) > 1:
            problems.append(
                f"The event {name} runs on {join_words(active)}, so it runs several times. Enable it on one member."
            )
    return problems + [f"{host}: {text}" for host, one in survey.items() for text in _setting_problems(one.settings)]


def _setting_problems(values: Mapping[str, str]) -> list[str]:
    harms = {name: describe_harm(name, value) for name, value in values.items()}
    return [f"{name} is '{values[name]}', but it {harm}" for name, harm in harms.items() if harm]
