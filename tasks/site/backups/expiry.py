"""Delete old backups. A storage host does that itself, because the hosts of the cloud can only add to it.

Only signed seals decide what expires. restic's own rules would trust the times of snapshots that an intruder has added.
"""

import time
from collections import defaultdict
from collections.abc import Sequence
from datetime import UTC, datetime

from nornir.core.task import Task

from nornir_stack import CommandError, Node, RefusedError, Result, Run, bind, hosts, read_script
from nornir_stack.tasks import system
from nornir_stack.tasks.openstack.door import cloud_settings
from nornir_stack.tasks.site.backups.catalog import Backup, locate
from nornir_stack.tasks.site.backups.space import free_space
from nornir_stack.tasks.site.backups.store import Store, get_store, read_backups, read_from, run_restic
from nornir_stack.tasks.site.backups.store_access import protect_store
from nornir_stack.tasks.site.settings import BackupSettings
from nornir_stack.tasks.storage.door import DAY_SECONDS, LABEL_TIME

_PRUNE_FOLDER = read_script("prune.sh")
_PRUNE_BUCKET = 'restic unlock && restic forget --prune -- "$@"'
_WEEK_DAYS = 7


def expired_backups(backups: Sequence[Backup], settings: BackupSettings, *, origin: str, now: float) -> list[Backup]:
    """Choose the backups to delete. All rules count back from the newest sealed backup, and spare those of an earlier cloud.

    Parts after that backup stay, so that the next run does not send their data again.
    """
    tomorrow = now + DAY_SECONDS  # later times are from a wrong clock, or false
    times = {}
    for backup in backups:
        if backup.origin == origin and backup.is_complete and backup.seal and backup.seal.time < tomorrow:
            times[backup.label] = backup.seal.time
    if not times:
        return []
    kept = _kept_times(sorted(times.values()), settings)
    # A backup without a signed seal has only its label. It stays as long as any rule could keep it.
    days = max(settings.keep_days, settings.keep_weeks * _WEEK_DAYS)
    oldest_label = _label(max(kept) - days * DAY_SECONDS)

    expired = []
    for backup in backups:
        if not backup.seal and backup.label > _label(tomorrow):
            is_expired = True
        elif backup.origin != origin:
            is_expired = False
        elif not backup.is_complete:
            is_expired = backup.label < max(times)
        elif backup.seal:
            is_expired = backup.seal.time < tomorrow and backup.seal.time not in kept
        else:
            is_expired = backup.label < oldest_label
        if is_expired:
            expired.append(backup)
    return expired


def unfinished_backups(backups: Sequence[Backup], *, origin: str) -> list[Backup]:
    """Choose the backups that have never had a manifest. One of release 0.1.0 does not show whether it has lost it."""
    candidates = [backup for backup in backups if backup.origin == origin and backup.is_sealable]
    return [backup for backup in candidates if not backup.is_complete and not backup.has_lost_manifest]


def _kept_times(times: Sequence[int], settings: BackupSettings) -> set[int]:
    """Return those of the ascending times that are in the last days, or are the last one of a recent week."""
    recent = {moment for moment in times if moment >= times[-1] - settings.keep_days * DAY_SECONDS}
    last_of_week = {datetime.fromtimestamp(moment, UTC).isocalendar()[:2]: moment for moment in times}
    weekly = sorted(last_of_week.values(), reverse=True)[: settings.keep_weeks]
    return recent | set(weekly)


def _label(moment: float) -> str:
    return datetime.fromtimestamp(moment, UTC).strftime(LABEL_TIME)


def expire_backups(run: Run, store: Store, *, origin: str) -> None:
    """Delete the expired backups of this cloud, and what failed runs have left. A failure is a warning, so that a backup follows."""
    keeper = store.host or store.manager
    find = bind(find_expired, origin=origin)
    if store.host:
        run.stage("storage host", [install_restic, protect_store], hosts(keeper))
    snapshots = read_from(run, keeper, find, name="expired backups")
    if snapshots is None:
        run.warn([f"No backup expires in {store}. {keeper} needs restic 0.14 or later."])
    if not snapshots:
        return
    run.stage("expire", [bind(delete_snapshots, snapshots=snapshots)], hosts(keeper))
    if store.host:
        run.stage("protect", [protect_store], hosts(keeper))
    if not run.dry_run and read_from(run, keeper, find, name="remaining backups"):
        run.warn([f"Expired backups stay in {store}, because restic could not delete them. Run site.verify_backups."])


def install_restic(task: Task) -> None:
    """Install restic on a storage host, if its distribution has it."""
    try:
        system.packages(task, present=("restic",))
    except RefusedError as error:
        Node(task).explain([str(error)])


def find_expired(task: Task, *, origin: str) -> Result[list[str] | None]:
    """List the snapshots to delete. A storage host reads its own folder, because a client could hide seals. None: it cannot."""
    node, inventory = Node(task), task.nornir.inventory
    is_local = bool(get_store(inventory).host)
    try:
        contents = read_backups(node, is_local=is_local)
    except RefusedError as error:
        if not is_local:
            raise
        node.explain([str(error)])
        return node.result(None)
    snapshots: list[str] = []
    if contents and not contents.unreadable:
        settings = cloud_settings(inventory, BackupSettings)
        expired = expired_backups(contents.backups, settings, origin=origin, now=time.time())
        unfinished = [backup for backup in unfinished_backups(contents.backups, origin=origin) if backup not in expired]
        # They expire after the next complete backup, but they may have taken the room for it.
        if unfinished and is_local and free_space(task).value.is_full:
            expired += unfinished
        for backup in expired:
            snapshots += [*backup.parts.values(), *backup.strays]
    return node.result(snapshots)


def delete_snapshots(task: Task, *, snapshots: Sequence[str]) -> None:
    """Delete snapshots, and the data that no other one needs. A repository that fails keeps them."""
    node = Node(task)
    store = get_store(task.nornir.inventory)
    by_repository = defaultdict(list)
    for snapshot in snapshots:
        repository, name = locate(snapshot)
        by_repository[repository].append(name)
    for repository, names in by_repository.items():
        try:
            _prune(node, store, repository, names)
        except CommandError as error:
            node.explain([str(error)])


def _prune(node: Node, store: Store, repository: int, names: Sequence[str]) -> None:
    description = "delete expired backups"
    if store.bucket:
        run_restic(node, _PRUNE_BUCKET, *names, repository=repository, description=description)
    else:
        run_restic(node, _PRUNE_FOLDER, store.folder, *names, repository=repository, is_local=True, description=description)
