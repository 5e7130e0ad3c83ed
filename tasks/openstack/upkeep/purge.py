"""Delete rows that OpenStack's services only marked as deleted."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from nornir.core.task import Task

from nornir_stack import MySqlClient, Node, RefusedError, Result, Run, Survey, UsageError, bind, hosts, sh
from nornir_stack.tasks.galera.door import quote_identifier
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD_DB
from nornir_stack.tasks.openstack.services.registry import SERVICES
from nornir_stack.tasks.openstack.services.service_definition import Purge
from nornir_stack.tasks.openstack.topology import CONTROLLER
from nornir_stack.text import did_you_mean

PURGE_HOSTS = CLOUD_DB | CONTROLLER
_PROGRAMS = 'for program; do command -v "$program" >/dev/null && echo "$program"; done; :'
_COLUMNS = (
    "SELECT TABLE_SCHEMA AS a, TABLE_NAME AS b FROM information_schema.COLUMNS"
    " WHERE COLUMN_NAME = 'deleted_at' AND TABLE_SCHEMA REGEXP %s ORDER BY 1, 2"
)
_DAY = "SELECT DATE_FORMAT(UTC_TIMESTAMP() - INTERVAL %s DAY, '%%Y-%%m-%%d') AS day"
_PURGE_SECONDS = 3600.0
PURGES = {name: service.purge for name, service in SERVICES.items() if service.purge}


@dataclass(frozen=True)
class DeletedRows:
    """Rows that were marked as deleted before `day` (UTC).

    Attributes:
        rows: Service, then `schema.table`, to the number of rows. Nova's include the rows that it archived.
        programs: The services' commands that this host has.
        counted: True if this host has a database server, so that the rows were counted.
    """

    day: str = ""
    rows: Mapping[str, Mapping[str, int]] = field(default_factory=dict)
    programs: tuple[str, ...] = ()
    counted: bool = False

    def total(self, service: str) -> int:
        return sum(self.rows.get(service, {}).values())


def purge_rows(run: Run, *, days: int, services: Sequence[str], rows: int, batches: int) -> None:
    """Run the steps of `maintenance.purge`, which describes the arguments."""
    if min(days, rows, batches) < 1:
        raise UsageError("maintenance.purge: days, rows and batches must be at least 1.")
    for name in services:
        if name not in PURGES:
            raise UsageError(f"maintenance.purge: unknown service {name!r}{did_you_mean(name, PURGES)}")
    wanted = services or list(PURGES)
    count = bind(count_deleted_rows, days=days)

    survey = run.read(count, PURGE_HOSTS, name="count", allow_missing=True)
    deleted = find_counts(survey)
    purge_hosts = choose_purge_hosts(survey, wanted)
    reasons = [describe_rows(name, deleted) for name in purge_hosts]
    run.explain(reasons or [f"There are no deleted rows from before {deleted.day}."])
    for name, host in purge_hosts.items():
        description = describe_rows(name, deleted)
        task = bind(run_purge, service=name, day=deleted.day, days=days, rows=rows, batches=batches, description=description)
        run.stage(name, [task], hosts(host))

    remaining = find_counts(run.read(count, PURGE_HOSTS, name="count again", allow_missing=True))
    run.warn([f"Rows remain. {describe_rows(name, remaining)}" for name in wanted if remaining.total(name)])


def count_deleted_rows(task: Task, *, days: int) -> Result[DeletedRows]:
    """Count the rows that were marked as deleted more than `days` ago. Only a host with the databases counts."""
    node = Node(task)
    inventory = task.nornir.inventory
    programs = tuple(node.read(sh(_PROGRAMS, *(one.program for one in PURGES.values()), label="find the purge commands")).lines)
    if node.name not in (CLOUD_DB.resolve(inventory) or CONTROLLER.resolve(inventory)):
        return node.result(DeletedRows(programs=programs))
    sql = MySqlClient(node)
    day = str(sql.read(_DAY, days)[0]["day"])
    found = {name: _count_rows(sql, one, day) for name, one in PURGES.items()}
    return node.result(DeletedRows(day, {name: those for name, those in found.items() if those}, programs, counted=True))


def _count_rows(sql: MySqlClient, one: Purge, day: str) -> dict[str, int]:
    tables = [(str(row["a"]), str(row["b"])) for row in sql.read(_COLUMNS, one.databases)]
    wanted = purgeable_tables(tables, one)
    if not wanted:
        return {}
    counts = {int(row["i"]): int(row["n"]) for row in sql.read(count_query(wanted), *([day] * len(wanted)))}
    return {f"{schema}.{table}": counts[i] for i, (schema, table) in enumerate(wanted) if counts[i]}


def purgeable_tables(tables: Iterable[tuple[str, str]], one: Purge) -> list[tuple[str, str]]:
    """List the tables, as schema and name, from which a service's commands delete. Nova only purges tables with a shadow table."""
    known = {each for each in tables if each[1] not in one.kept_tables}
    if one.shadow_prefix:
        known = {
            each
            for each in known
            if each[1].startswith(one.shadow_prefix) or (each[0], f"{one.shadow_prefix}{each[1]}") in known
        }
    return sorted(known)


def count_query(tables: Sequence[tuple[str, str]]) -> str:
    """Create one statement that counts in all tables. It needs the day once for each table."""
    return " UNION ALL ".join(
        f"SELECT {i} AS i, COUNT(*) AS n FROM {quote_identifier(schema)}.{quote_identifier(table)} WHERE deleted_at < %s"  # noqa: S608  quoted
        for i, (schema, table) in enumerate(tables)
    )


def choose_purge_hosts(survey: Survey[DeletedRows], services: Sequence[str]) -> dict[str, str]:
    """Return the services that have rows to purge, each with the host that runs its command.

    Raises:
        RefusedError: No host counted the rows, or no host has the command of a service.
    """
    deleted = find_counts(survey)
    purge_hosts = {}
    for name in services:
        total = deleted.total(name)
        if not total:
            continue
        program = PURGES[name].program
        able = [host for host, answer in survey.items() if program in answer.programs]
        if not able:
            raise RefusedError(
                f"{name}: {total} deleted rows remain, but no controller that answers has the command {program}."
                " Start the controller that has it, or name only other services with services=."
            )
        purge_hosts[name] = able[0]
    return purge_hosts


def find_counts(seen: Survey[DeletedRows]) -> DeletedRows:
    """Return the answer of the first host that counted the rows. Raise RefusedError if no host did."""
    for one in seen.values():
        if one.counted:
            return one
    why = "; ".join(f"{host}: {text}" for host, text in seen.missing.items())
    raise RefusedError(f"No database server answers: {why or 'the inventory has none'}. Run maintenance.check_health.")


def describe_rows(name: str, now: DeletedRows) -> str:
    """Describe the rows of a service: `nova: 1200 rows deleted before 2026-08-30: nova.instances 800, ...`."""
    tables = sorted(now.rows[name].items(), key=lambda item: -item[1])
    return f"{name}: {now.total(name)} rows deleted before {now.day}: " + ", ".join(f"{table} {n}" for table, n in tables)


def run_purge(task: Task, *, service: str, day: str, days: int, rows: int, batches: int, description: str = "") -> Result[int]:
    """Run the purge commands of a service, and return how many commands ran.

    Args:
        day: Delete rows that were marked before this day, `days` ago.
        description: The rows, for the report.
    """
    if service not in PURGES:
        raise UsageError(f"maintenance.purge: unknown service {service!r}{did_you_mean(service, PURGES)}")
    node = Node(task)
    runs = 0
    for each in PURGES[service].commands:
        words = [word.format(day=day, days=days, rows=rows) for word in each.argv]
        for number in range(batches if each.repeat_codes else 1):
            done: Any = node.change(
                *("runuser", "-u", service, "--", *words),
                exit_codes=(*each.exit_codes, *each.repeat_codes),
                timeout=_PURGE_SECONDS,
                diff="" if number or runs else f"-{description or service}\n",
                idempotent=True,
            )
            runs += 1
            if node.dry_run or done.exit_code not in each.repeat_codes:
                break
    return node.result(runs)
