"""`galera.test_restore`: restore the newest backup and its binary logs to a private server, and compare its tables."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace

from nornir.core.task import Task

from nornir_stack import Chain, Node, RefusedError, Result, Run, Survey, bind, chain, hosts, parses_arguments, sh
from nornir_stack.tasks.galera.backups.catalog import Backup
from nornir_stack.tasks.galera.backups.choose_backup import describe_recovery
from nornir_stack.tasks.galera.backups.choose_cluster import timeline_problems
from nornir_stack.tasks.galera.backups.fetch import fetch_stages, remove_staging, source_folder, staging_folder
from nornir_stack.tasks.galera.backups.find_binlogs import binlog_number
from nornir_stack.tasks.galera.backups.log_index import Entry, Track
from nornir_stack.tasks.galera.backups.observe import backup_hosts, choose_place
from nornir_stack.tasks.galera.backups.private_restore import PrivateRestore, choose_drill
from nornir_stack.tasks.galera.backups.replay import (
    plan_to_target,
    prepare_backups,
    read_progress,
    read_tracks,
    replay_and_save,
    replay_entries,
)
from nornir_stack.tasks.galera.backups.restore_observe import read_restore_inputs
from nornir_stack.tasks.galera.backups.restore_plan import backup_places, first_replaceable, member_survey
from nornir_stack.tasks.galera.backups.take_backup import UNIT as BACKUP_UNIT
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.storage.door import BACKUP_RUN_DIRECTORY
from nornir_stack.text import shorten_list

_COUNT_LINES = '''awk -v end="$2" 'NF == 2 && $1 < end + 0 { count++ } END { print count + 0 }' "$1"'''
_RECORD = "tables/results.txt"
_QUERIES = "tables/queries.sql"
_QUOTED_NAME = re.compile(r"^SELECT '((?:[^'\\]|\\.)*)', COUNT", re.MULTILINE)
_LOG = f"{BACKUP_RUN_DIRECTORY}/{BACKUP_UNIT}/tables.log"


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


@parses_arguments
def test_restore(*, folder: str = "", storage_host: str = "") -> Chain:  # noqa: PT028  a chain, not a test of pytest
    """Test that the newest backup and the binary logs after it can be restored. Fail if a file is damaged, or a table differs.

    A member without writes restores the backup next to its data, to a private server without network. The rows of all tables and the
    checksums of small ones must be those of the cluster at the time of the backup. Then the server replays the binary logs, as a
    restore with `until=latest` does, and the copy is deleted.

    Args:
        folder: Folder of the backups. The default is `schedule.backup_folder`, or else /var/backups/galera.
        storage_host: Host that stores the backups. The default is `schedule.backup_host`, or else all members.
            Backups in the bucket are always found.
    """

    @chain("galera.test_restore", hosts=backup_hosts(storage_host))
    def steps(run: Run, folder: str, storage_host: str) -> None:
        folder, storage_host = choose_place(run.inventory, folder, storage_host)
        survey = read_restore_inputs(run, folder=folder, storage_host=storage_host)
        plan = choose_drill(survey)
        members = member_survey(survey)
        first_replaceable(survey, list(members))  # as the real restore does
        run.warn(timeline_problems(backup_places(survey), [members[plan.member].position.uuid]))
        run.explain([f"Restore {describe_recovery(plan.recovery)}, to a private server on {plan.member}."])
        run.include(_query_and_compare(plan, folder=folder))
        run.conclude(f"The backup {plan.label} can be restored{' with its binary logs' if plan.recovery.target else ''}.")

    return steps(folder, storage_host)


@chain("test", hosts=DB)
def _query_and_compare(run: Run, plan: PrivateRestore, *, folder: str) -> None:
    """Query the tables in the staging folder. As a separate chain, it deletes nothing after Ctrl-C in the preflight."""
    member = hosts(plan.member)
    try:
        for stage in fetch_stages(plan.recovery, plan.member, folder=folder):
            run.include(stage)
        is_missing = run.read(bind(lacks_record, label=plan.label), member, name="record", allow_missing=True)
        run.warn(record_warnings(is_missing, backup=plan.recovery.backup))
        run.stage("query tables", [bind(query_tables, plan=plan)], member)
        if progress := run.read(read_progress, member, name="restored data", allow_missing=True).get(plan.member):
            run.explain([f"The last restored transaction is {progress.reached}."])
            run.warn(progress.warnings)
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


def query_tables(task: Task, *, plan: PrivateRestore) -> None:
    """Restore the backup to a private server, repeat the queries that it recorded, and replay the binary logs after them.

    Raises:
        RefusedError: Binary logs are missing or damaged, even if those of another member would make up for them.
    """
    node = Node(task)
    recovery, backup = plan.recovery, plan.recovery.backup
    prepare_backups(node, recovery.backups)
    snapshot = _read_snapshot(node, backup) if recovery.sources else None
    tracks = read_tracks(node, recovery)
    replay = plan_to_target(recovery, tracks, backup.seqno)
    if replay.damage:
        raise RefusedError(f"{' '.join(replay.damage)} A restore would need the logs of another member. Run galera.backup.")
    if len({source.member for source in recovery.sources}) > 1:  # one stream is always a few seconds ahead of the others
        replay = replace(replay, doubt="")
    if snapshot and tracks:
        recorded, later = split_entries(replay.entries, tracks[0], _count_lines(node, *snapshot))
        replay_entries(node, recorded, f"query the tables of {backup.label} on a private server", record=backup.label)
        replay = replace(replay, entries=later)
    replay_and_save(node, recovery, replay)


def _read_snapshot(node: Node, backup: Backup) -> tuple[str, str] | None:
    """Return the binary log and the offset at which the backup recorded its tables, if it did."""
    record = None if node.dry_run else node.read_file(f"{staging_folder(node)}/from/{backup.label}/{_RECORD}")
    values = dict(line.split("\t") for line in (record or "").splitlines())
    if "Binlog_snapshot_file" not in values:
        return None
    return values["Binlog_snapshot_file"], values["Binlog_snapshot_position"]


def _count_lines(node: Node, log: str, offset: str) -> tuple[str, int]:
    """Return a log of the backup with the number of its transactions before an offset."""
    table = f"{staging_folder(node)}/from/{source_folder(0)}.index/{log}"
    count = sh(_COUNT_LINES, table, offset, label="find the recorded position in the binary logs")
    return log, int(node.read(count).text)


def split_entries(
    entries: Sequence[Entry], own: Track, snapshot: tuple[str, int]
) -> tuple[tuple[Entry, ...], tuple[Entry, ...]]:
    """Split the transactions into those before the record of the tables, and those after it.

    Args:
        own: The track of the backup's own logs.
        snapshot: One of these logs, and the number of its transactions before the record.
    """
    log, lines = snapshot
    position, statements = 0, 0
    for entry in own.entries[own.start :]:
        if (binlog_number(entry.log), entry.line) > (binlog_number(log), lines):
            break
        if not entry.seqno:
            statements += entry.count
        elif binlog_number(entry.log) < binlog_number(log):
            position, statements = entry.last, 0
        else:
            position, statements = min(entry.last, entry.seqno + lines - entry.line), 0
    count = max((number for number, entry in enumerate(entries, 1) if 0 < entry.seqno <= position), default=0)
    if count and entries[count - 1].last > position:
        divided = entries[count - 1]
        return (*entries[: count - 1], divided.up_to(position)), (divided.after(position), *entries[count:])
    return tuple(entries[: count + statements]), tuple(entries[count + statements :])


def compare_tables(task: Task, *, label: str) -> Result[RestoredTables | None]:
    """Delete the staging folder, after a comparison of the tables in it with those that the backup recorded.

    Returns:
        The result, or None if the backup has no record, or an earlier step failed.

    Raises:
        RefusedError: Tables differ, or cannot be read.
    """
    node = Node(task)
    stage = staging_folder(node)
    found = node.read_file(f"{stage}/found.txt")
    recorded = node.read_file(f"{stage}/from/{label}/{_RECORD}") or ""
    queries = node.read_file(f"{stage}/from/{label}/{_QUERIES}") or ""
    node.run_task(remove_staging)
    if found is None:
        return node.result(None)
    uncounted, unread = list_unanswered(queries, recorded), list_unanswered(queries, found)
    problems = table_problems(recorded, found) + [f"{name} cannot be read." for name in uncounted if name in unread]
    if problems:
        raise RefusedError(f"{label} was restored, but differs from the cluster at that time: {' '.join(problems)}")
    if uncounted:
        node.explain(
            [f"{label} had no time to count {shorten_list(uncounted)}. Their restored rows were counted, but not compared."]
        )
    return node.result(count_tables(label, found))


def list_unanswered(queries: str, answers: str) -> list[str]:
    """Return the tables for which the recorded queries have a count, and the answers of a server do not."""
    answered = {line.partition("\t")[0] for line in answers.splitlines()}
    tables = []
    for quoted in _QUOTED_NAME.findall(queries):
        printed = quoted.replace("\\'", "'").replace("\t", "\\t").replace("\n", "\\n")  # as by the client
        if printed not in answered:
            tables.append(printed.replace("`", ""))
    return tables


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
