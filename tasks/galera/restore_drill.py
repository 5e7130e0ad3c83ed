"""`galera.test_restore`: restore the newest backup to a private server, and compare its tables with what the backup recorded."""

from __future__ import annotations

from dataclasses import dataclass

from nornir.core.task import Task

from nornir_stack import Chain, Node, RefusedError, Result, Run, Survey, bind, chain, hosts, read_script
from nornir_stack.tasks.galera.backups.catalog import Backup
from nornir_stack.tasks.galera.backups.lineage import timeline_problems
from nornir_stack.tasks.galera.backups.observe import backup_hosts, choose_place
from nornir_stack.tasks.galera.backups.private_restore import (
    PrivateRestore,
    choose_private_restore,
    private_restore_stages,
    remove_staging,
)
from nornir_stack.tasks.galera.backups.restore_observe import read_restore_inputs
from nornir_stack.tasks.galera.backups.restore_plan import backup_places, first_replaceable, member_survey
from nornir_stack.tasks.galera.backups.restore_run import (
    PRIVATE_SERVER,
    UNIT,
    prepare_backups,
    staging_folder,
)
from nornir_stack.tasks.galera.backups.run import UNIT as BACKUP_UNIT
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.system.transient_unit import RUN_DIRECTORY, run_transient_unit

_QUERY = PRIVATE_SERVER + read_script("backups/query_tables.sh")
_RECORD = "tables/results.txt"
_LOG = f"{RUN_DIRECTORY}/{BACKUP_UNIT}/tables.log"


@dataclass(frozen=True)
class RestoredTables:
    """A backup whose restored tables are as recorded.

    Attributes:
        checksums: Number of tables with equal checksums.
    """

    backup: str
    tables: int
    rows: int
    checksums: int


def test_restore(*, folder: str = "", storage_host: str = "") -> Chain:  # noqa: PT028  a chain, not a test of pytest
    """Test that the newest backup can be restored. Fail if a table differs from what the backup recorded.

    A member without writes restores the backup next to its data, to a private server without network. The rows of all tables and the
    checksums of small ones must be those of the cluster at the time of the backup. Then the copy is deleted.

    Args:
        folder: Folder of the backups. The default is `schedule.backup_folder`, or else /var/backups/galera.
        storage_host: Host that stores the backups. The default is `schedule.backup_host`, or else all members.
            Backups in the bucket are always found.
    """

    @chain("galera.test_restore", hosts=backup_hosts(storage_host))
    def steps(run: Run, folder: str, storage_host: str) -> None:
        folder, storage_host = choose_place(run.inventory, folder, storage_host)
        survey = read_restore_inputs(run, folder=folder, storage_host=storage_host)
        plan = choose_private_restore(survey)
        members = member_survey(survey)
        first_replaceable(survey, list(members))  # as the real restore does
        run.warn(timeline_problems(backup_places(survey), [members[plan.member].position.uuid]))
        run.explain([f"Restore {plan.label} on {plan.place} to a private server on {plan.member}."])
        run.include(_query_and_compare(plan, folder=folder))
        run.conclude(f"The backup {plan.label} can be restored.")

    return steps(folder, storage_host)


@chain("test", hosts=DB)
def _query_and_compare(run: Run, plan: PrivateRestore, *, folder: str) -> None:
    """Query the tables in the staging folder. As a separate chain, it deletes nothing after Ctrl-C in the preflight."""
    member = hosts(plan.member)
    try:
        for stage in private_restore_stages(plan, folder=folder):
            run.include(stage)
        is_missing = run.read(bind(lacks_record, label=plan.label), member, name="record")
        run.warn(record_warnings(is_missing, backup=plan.backups[-1]))
        run.stage("query tables", [bind(query_tables, plan=plan)], member)
    finally:
        run.stage("compare and clean up", [bind(compare_tables, label=plan.label)], member, always=True)


def lacks_record(task: Task, *, label: str) -> Result[bool]:
    """Return whether the received backup has no record of the tables. A dry run receives no backup."""
    node = Node(task)
    backup = f"{staging_folder(node)}/from/{label}"
    return node.result(node.file_state(backup) is not None and node.file_state(f"{backup}/{_RECORD}") is None)


def record_warnings(survey: Survey[bool], *, backup: Backup) -> list[str]:
    """Warn if no table can be compared. Without binary logs a backup never has a record."""
    if not backup.logs or not any(missing for _, missing in survey.items()):
        return []
    text = (
        f"{backup.label} has no record of its tables, so their rows are not compared. {backup.member} has the reason in {_LOG}."
    )
    return [text]


def query_tables(task: Task, *, plan: PrivateRestore) -> Result[None]:
    """Restore the backup to a private server, and repeat the queries that the backup recorded."""
    node = Node(task)
    prepare_backups(node, plan.backups)
    last = plan.backups[-1]
    values = (staging_folder(node), last.label, last.binlog, str(last.offset))
    run_transient_unit(node, UNIT, _QUERY, *values, description=f"query the tables of {last.label} on a private server")
    return node.result()


def compare_tables(task: Task, *, label: str) -> Result[RestoredTables | None]:
    """Delete the staging folder, after a comparison of the tables in it with those that the backup recorded.

    Returns:
        The result, or None if an earlier step failed.

    Raises:
        RefusedError: Tables differ.
    """
    node = Node(task)
    stage = staging_folder(node)
    found = node.read_file(f"{stage}/found.txt")
    recorded = node.read_file(f"{stage}/from/{label}/{_RECORD}") or ""
    remove_staging(node)
    if found is None:
        return node.result(None)
    if problems := table_problems(recorded, found):
        raise RefusedError(f"{label} was restored, but differs from the cluster at that time: {' '.join(problems)}")
    return node.result(count_tables(label, found))


def table_problems(recorded: str, found: str) -> list[str]:
    """Return the differences between recorded and restored tables.

    Args:
        recorded: The position in the binary log, then for each table a line with its rows, and perhaps one with its checksum.
        found: The same without the position.
    """
    restored = dict(line.split("\t") for line in found.splitlines())
    expected = dict(line.split("\t") for line in recorded.splitlines() if not line.startswith("Binlog_snapshot_"))
    return [
        f"{name.replace('`', '')} has {restored.get(name, 'no')} instead of {value} rows."
        if name.startswith("`")
        else f"{name} has another checksum."
        for name, value in expected.items()
        if restored.get(name) != value
    ]


def count_tables(label: str, found: str) -> RestoredTables:
    """Count the tables, rows and checksums in the answers of a private server."""
    rows = [int(line.split("\t")[1]) for line in found.splitlines() if line.startswith("`")]
    return RestoredTables(label, len(rows), sum(rows), len(found.splitlines()) - len(rows))
