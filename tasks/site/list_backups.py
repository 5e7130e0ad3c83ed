"""`site.list_backups` and `site.verify_backups`: what the store has, and whether it can be read."""

from __future__ import annotations

from nornir.core.task import Task

from nornir_stack import CommandError, Node, RefusedError, Result, Run, bind, chain, hosts
from nornir_stack.tasks.openstack.topology import CLOUD_CEPH
from nornir_stack.tasks.site.backups.catalog import MANIFEST, Backup, Manifest, describe_backup
from nornir_stack.tasks.site.backups.host_state import host_state
from nornir_stack.tasks.site.backups.store import SAVED_HOSTS, Store, backup_manifest, get_store, read_from, run_restic
from nornir_stack.tasks.site.backups.store_access import open_store

_FAILED_CHECK = "/var/lib/nornir-stack/failed-store-check"  # names the store


@chain("site.list_backups", hosts=SAVED_HOSTS)
def list_backups(run: Run) -> None:
    """List the backups of the cloud, oldest first.

    Only one machine and the store must answer. A new machine gets restic and its access to the store first.
    """
    store = _find_store(run)
    backups = read_complete_backups(run, store)
    run.explain([describe_backup(backup) for backup in backups])
    run.conclude(f"The newest backup in {store} is {backups[-1].label}.")


@chain("site.verify_backups", hosts=SAVED_HOSTS)
def verify_backups(run: Run) -> None:
    """Read and decrypt all data in the store, and check that the newest backup has all its parts.

    This transfers the whole store to one machine. The weekly job `restore` runs it.
    """
    store = _find_store(run)
    newest = read_complete_backups(run, store)[-1]
    read_manifest(run, store, newest)
    run.stage("read all data", [check_store], hosts(store.manager))
    run.conclude(f"All data in {store} can be read. The newest backup is {newest.label}.")


def _find_store(run: Run) -> Store:
    """Return the store, with a manager that answers."""
    return get_store(run.inventory, down=run.read(host_state, CLOUD_CEPH, name="machines").missing)


def read_complete_backups(run: Run, store: Store) -> list[Backup]:
    """Return the complete backups, oldest first. Refuse if there is none."""
    backups = [backup for backup in open_store(run, hosts(store.manager)) or () if backup.is_complete]
    if not backups:
        raise RefusedError(
            f"{store} has no backup. Check 'site_backup' in the inventory and the store's disk, or run site.backup."
        )
    return backups


def read_manifest(run: Run, store: Store, backup: Backup) -> Manifest:
    """Return the manifest of a backup. Refuse if the store has lost one of its parts."""
    manifest = read_from(run, store.manager, bind(backup_manifest, snapshot=backup.parts[MANIFEST]), name="manifest")
    if missing := [part for part in manifest.parts if part not in backup.parts]:
        raise RefusedError(f"The backup {backup.label} has lost {', '.join(missing)}. Use an earlier one, or take a new one.")
    return manifest


def check_store(task: Task) -> Result[None]:
    """Let restic read and check all data.

    Raises:
        RefusedError: The check has failed.
    """
    node = Node(task)
    try:
        run_restic(node, "restic unlock && restic check --read-data", description="read all data of the store")
    except CommandError as error:
        node.make_directory(_FAILED_CHECK.rpartition("/")[0])
        node.write_file(_FAILED_CHECK, str(get_store(task.nornir.inventory)))
        remedy = "If its data are damaged, move the store aside, and run site.backup to begin a new one."
        raise RefusedError(f"{node.name}: {error}\n{remedy}") from None
    if not node.dry_run:  # it has checked nothing
        node.remove_file(_FAILED_CHECK)
    return node.result()


def has_failed_check(task: Task) -> Result[bool]:
    """Show whether the last check of the store has failed. Later backups do not send damaged data again."""
    node = Node(task)
    return node.result(node.read_file(_FAILED_CHECK) == str(get_store(task.nornir.inventory)))
