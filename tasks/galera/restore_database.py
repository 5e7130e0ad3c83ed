"""`galera.restore_database`: restore one database or table next to the present one."""

import re
import time

from nornir.core.task import Task

from nornir_stack import (
    BoundTask,
    Node,
    RefusedError,
    Result,
    Run,
    Survey,
    UsageError,
    bind,
    chain,
    hosts,
    read_script,
    read_text,
    sh,
)
from nornir_stack.tasks.galera.backups.choose_backup import describe_recovery
from nornir_stack.tasks.galera.backups.fetch import UNIT, fetch_stages, remove_staging, staging_folder
from nornir_stack.tasks.galera.backups.observe import choose_place, product_blockers
from nornir_stack.tasks.galera.backups.point_in_time import Target, future_problems, parse_target
from nornir_stack.tasks.galera.backups.private_restore import PrivateRestore, choose_private_restore
from nornir_stack.tasks.galera.backups.replay import PRIVATE_SERVER, prepare_to_target, read_progress
from nornir_stack.tasks.galera.backups.restore_observe import read_restore_inputs
from nornir_stack.tasks.galera.backups.restore_plan import least_space
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.storage.door import run_transient_unit

_COPY = PRIVATE_SERVER + read_script("backups/copy_tables.sh")
_NAME = re.compile(r"[A-Za-z0-9_$-]{1,64}")
UNFINISHED = "unfinished restore"
# The comment tells a second run that the database is complete.
_READ_COMMENT = r"""
mariadb --user=root -N -B -e "SELECT CONCAT('comment ', schema_comment) FROM information_schema.schemata WHERE schema_name = '$1'"
"""


@chain("galera.restore_database", hosts=DB)
def restore_database(
    run: Run,
    *,
    database: str,
    target: str,
    table: str = "",
    backup: str = "",
    until: str = "",
    folder: str = "",
    storage_host: str = "",
) -> None:
    """Restore one database or table into a new database, next to the present one.

    The cluster continues to serve. A member without writes restores the backup to a private server, and copies the tables and views
    from there, with their triggers and foreign keys. A whole database also gets its routines, and its events disabled. A second run
    changes nothing. Delete the new database when you do not need it any longer.

    Args:
        database: Name of the database in the backup.
        target: Name of the new database.
        table: Restore only this table.
        backup: Label of the backup. The default is the newest.
        until: Replay the binary logs up to a time, a position or `latest`, as `galera.restore` does.
        folder: Folder of the backups. The default is `schedule.backup_folder`, or else /var/backups/galera.
        storage_host: Host that stores the backups. The default is `schedule.backup_host`, or else all members.
            Backups in the bucket are always found.
    """
    for name in filter(None, (database, target, table)):
        if not _NAME.fullmatch(name):
            raise UsageError(f"{name!r} is not a plain name: up to 64 letters, digits, _, $ and -.")
    if target == database:
        raise UsageError(f"target: the copy needs another name than the present database, such as {database}_restored.")
    source = f"{database}.{table}" if table else database
    end = parse_target(str(until))

    run.refuse(product_blockers(run.inventory) or future_problems(end, now=int(time.time())))
    comments = run.read(bind(read_comment, database=target), DB, name="target", allow_missing=True)
    if comment := find_complete_copy(comments, target=target, source=source, label=backup, until=end):
        run.explain([f"The database {target} exists already. It has {comment}."])
        return

    folder, storage_host = choose_place(run.inventory, folder, storage_host)
    survey = read_restore_inputs(run, folder=folder, storage_host=storage_host)
    plan = choose_private_restore(survey, backup, end)
    copy = bind(
        copy_tables,
        plan=plan,
        database=database,
        table=table,
        target=target,
        comment=f"{source} from {plan.label}{_describe_until(end)}",
        least=least_space(survey, plan.member, plan.recovery),
    )
    run.explain(
        [f"Restore {source} from {describe_recovery(plan.recovery)}, into the new database {target}, by {plan.member}."]
    )
    reached = _copy_and_clean_up(run, plan, copy, folder=folder)
    result = f"The new database {target} has {source} from the backup {plan.label}, up to the transaction {reached}."
    run.conclude(result if table else f"{result} The copy includes routines and events, and its events are disabled.")


def _describe_until(end: Target) -> str:
    return f" until {end}" if end else ""


def _copy_and_clean_up(run: Run, plan: PrivateRestore, copy: BoundTask, *, folder: str) -> str:
    """Copy the tables through the staging folder. Return the last restored transaction."""
    member = hosts(plan.member)
    reached = ""

    @chain("copy", hosts=DB)
    def steps(run: Run) -> None:  # as a separate chain, it deletes nothing after Ctrl-C in the preflight
        nonlocal reached
        try:
            for stage in fetch_stages(plan.recovery, plan.member, folder=folder):
                run.include(stage)
            run.stage("copy tables", [copy], member)
            if progress := run.read(read_progress, member, name="restored data", allow_missing=True).get(plan.member):
                reached = progress.reached
                run.warn(progress.warnings)
            warnings = run.read(read_warnings, member, name="warnings", allow_missing=True)
            run.warn([f"{plan.member}: {line}" for line in warnings.get(plan.member, ())] + warnings.missing_problems())
        finally:
            run.stage("clean up", [remove_staging], member, always=True)

    run.include(steps())
    return reached


def read_comment(task: Task, *, database: str) -> Result[str | None]:
    """Return the comment of a database, or None if the database does not exist or the server does not answer."""
    node = Node(task)
    output = node.read(sh(_READ_COMMENT, database, label=f"look for the database {database}"), exit_codes=None).text
    return node.result(output.removeprefix("comment ").strip() if output.startswith("comment") else None)


def find_complete_copy(comments: Survey[str | None], *, target: str, source: str, label: str, until: Target) -> str:
    """Return the comment of the new database if it is the wanted copy, or '' if it is missing or the rest of an interrupted run.

    Raises:
        RefusedError: The database has other data.
    """
    comment = next((text for text in comments.values() if text is not None), UNFINISHED)
    if comment == UNFINISHED:
        return ""
    if re.fullmatch(rf"{re.escape(source)} from {re.escape(label) or '[^ ]+'}{re.escape(_describe_until(until))}", comment):
        return comment
    raise RefusedError(f"The database {target} exists already. Use another target=, or delete the database.")


def copy_tables(
    task: Task, *, plan: PrivateRestore, database: str, table: str, target: str, comment: str, least: tuple[str, int]
) -> None:
    """Restore a backup to a private server on this member, and copy a database or table into a new database of the cluster.

    Args:
        least: The member with the least free disk space, and its bytes. The copy must fit there.
    """
    node = Node(task)
    prepare_to_target(node, plan.recovery)
    fullest, free = least
    values = (staging_folder(node), database, table, target, comment, fullest, str(free >> 20))
    run_transient_unit(node, UNIT, _COPY, *values, description=f"copy {comment} into {target}", diff=f"+database {target}\n")


def read_warnings(task: Task) -> Result[tuple[str, ...]]:
    """Return a sentence for each routine, event, view or table that the copy does not have on all members."""
    node = Node(task)
    text = read_text(node, f"{staging_folder(node)}/warnings.txt")
    return node.result(tuple(text.splitlines()))
