"""`site.list_backups` and `site.verify_backups`: read the store."""

from collections.abc import Sequence

from nornir.core.task import Task

from nornir_stack import CommandError, Node, RefusedError, Result, Run, bind, chain, hosts, read_text
from nornir_stack.stored_formats import StoredFormat
from nornir_stack.tasks.site.backups.catalog import StoreContents, describe_backup
from nornir_stack.tasks.site.backups.host_state import host_state
from nornir_stack.tasks.site.backups.integrity import (
    backup_problems,
    interruption_warnings,
    loss_problems,
    manifest_problems,
    refuse_with_alternative,
)
from nornir_stack.tasks.site.backups.store import SAVED_HOSTS, Store, get_store, read_from, run_restic
from nornir_stack.tasks.site.backups.store_access import open_store

DAMAGE_REMEDY = "If the data of the store are damaged, move the store aside, and run site.backup to begin a new one."
FAILED_CHECK = "/var/lib/nornir-stack/failed-store-check"  # names the store
_FORMAT = StoredFormat("the note of a failed check")


@chain("site.list_backups", hosts=SAVED_HOSTS)
def list_backups(run: Run) -> None:
    """List the backups of the cloud, oldest first. Fail if one has lost a part.

    Only one machine and the store must answer. A new machine gets restic and its access to the store first.
    """
    store, contents, problems = _inspect_store(run)
    for backup in contents.complete:
        lost = backup_problems(run, store, backup, unneeded=backup.parts)
        problems += lost
        if not lost:
            run.explain([describe_backup(backup)])
    run.refuse(problems, run="site.verify_backups")
    run.warn(interruption_warnings(contents))
    run.conclude(f"The newest backup in {store} is {contents.complete[-1].label}.")


@chain("site.verify_backups", hosts=SAVED_HOSTS)
def verify_backups(run: Run) -> None:
    """Read and decrypt all data in the store, and check that each backup has all its parts.

    This transfers the whole store to one machine. After a failure, it names the newest backup that can still be restored. The weekly
    job `restore` runs it.
    """
    store, contents, problems = _inspect_store(run)
    for backup in contents.complete:
        problems += backup_problems(run, store, backup, unneeded=backup.parts)
    repositories = sorted({backup.repository for backup in contents.backups})
    run.stage("read all data", [bind(check_store, repositories=repositories)], hosts(store.manager))
    if not run.dry_run and (failure := read_from(run, store.manager, failed_check, name="result")):
        problems.append(f"{failure}\n{DAMAGE_REMEDY}")
    if problems:
        refuse_with_alternative(run, store, problems, contents.complete)
    run.warn(interruption_warnings(contents))
    run.conclude(f"All data in {store} can be read. The newest backup is {contents.complete[-1].label}.")


def _inspect_store(run: Run) -> tuple[Store, StoreContents, list[str]]:
    """Return the store, its backups, and the signs that it has lost some."""
    states = run.read(host_state, SAVED_HOSTS, name="hosts", allow_missing=True)
    store = get_store(run.inventory, down=states.missing)
    contents = read_contents(run, store)
    problems = [*loss_problems(store, contents, states), *manifest_problems(contents.backups)]
    return store, contents, list(dict.fromkeys(problems))


def read_contents(run: Run, store: Store) -> StoreContents:
    """Return what the store has. Refuse if it has no complete backup."""
    contents = open_store(run, hosts(store.manager))
    remedy = "Check 'site_backup' in the inventory and the store's disk, or run site.backup."
    if contents is None:
        raise RefusedError(f"{store} has no backup, or it has lost its file 'config'. {remedy}")
    if not contents.complete:
        run.refuse(loss_problems(store, contents, {}))
        raise RefusedError(f"{store} has no backup. {remedy}")
    return contents


def check_store(task: Task, *, repositories: Sequence[int]) -> Result[None]:
    """Let restic read and check all data. Note a failure on this host, because later backups do not send damaged data again."""
    node = Node(task)
    try:
        for repository in repositories:
            # Without a lock, so that a copy of the cloud writes nothing.
            run_restic(
                node, "restic --no-lock check --read-data", repository=repository, description="read all data of the store"
            )
    except CommandError as error:
        node.make_directory(FAILED_CHECK.rpartition("/")[0])
        node.write_file(FAILED_CHECK, _FORMAT.format_text(f"{get_store(task.nornir.inventory)}\n{error}"))
        return node.result()
    if not node.dry_run:  # it has checked nothing
        node.remove_file(FAILED_CHECK)
    return node.result()


def failed_check(task: Task) -> Result[str]:
    """Show the error of the last check of the store, or '' if it has passed."""
    node = Node(task)
    note = _FORMAT.parse_text(read_text(node, FAILED_CHECK), where=FAILED_CHECK)
    store, _, error = note.partition("\n")
    if store != str(get_store(task.nornir.inventory)):
        return node.result("")
    return node.result(error or f"The check of {store} has failed.")  # release 0.1.0 noted only the store
