"""Decide whose backups a restore uses, and which of them are the present history of that cluster. No host is contacted.

Each restore gives a cluster a new UUID. The backups with one UUID are a timeline, as in PostgreSQL and pgBackRest.
"""

from collections.abc import Collection
from dataclasses import replace

from nornir_stack import RefusedError, Survey, join_words
from nornir_stack.tasks.galera.backups.catalog import Backup, BackupStore, group_by_cluster


def choose_cluster(stores: Survey[BackupStore], label: str = "") -> Survey[BackupStore]:
    """Return the stores with the backups of one cluster as `backups`.

    That is the cluster of `label`, else this cluster. One without own backups, such as a test system, uses those of the only other one.

    Raises:
        RefusedError: The backups are from several other clusters.
    """
    own = [backup for store in stores.values() for backup in store.backups]
    others = group_by_cluster(dict.fromkeys(backup for store in stores.values() for backup in store.foreign))
    if label:
        others = [group for group in others if any(backup.label == label for backup in group)]
    elif _has_regular_backup(own):
        return stores
    else:
        others = [group for group in others if _has_regular_backup(group)]
    if len(others) > 1:
        newest = [max(group, key=_label_of) for group in others]
        choices = [f"backup={backup.label} for {join_words(backup.members)}" for backup in newest]
        raise RefusedError(f"The backups are from several other clusters with this name. Add {' or '.join(choices)}.")
    if not others:
        return stores
    chosen = {place: tuple(backup for backup in store.foreign if backup in others[0]) for place, store in stores.items()}
    return replace(stores, answers={place: replace(store, backups=chosen[place]) for place, store in stores.items()})


def _has_regular_backup(backups: Collection[Backup]) -> bool:
    return any(not backup.precedes_restore for backup in backups)


def _label_of(backup: Backup) -> str:
    return backup.label


def current_timeline(stores: Survey[BackupStore], present_uuids: Collection[str]) -> str:
    """Return the cluster UUID that `until=latest` follows, or '' without backups.

    Args:
        present_uuids: Those of the members now.

    Raises:
        RefusedError: The latest data was given up by a restore, the cluster was created again, or two timelines went on together.
    """
    rows = [(store, backup) for store in stores.values() for backup in store.backups]
    if not rows:
        return ""
    newest = max((backup for _, backup in rows), key=_label_of)
    if newest.precedes_restore and newest.uuid not in present_uuids:
        raise RefusedError(
            f"A restore began after {newest.label}, and no later backup can be read. So the latest data may be what that restore"
            f" replaced. Use until=TIME, or add backup={newest.label} if you want this data."
        )
    _require_first_origin([backup for _, backup in rows], newest)
    began = min(backup.finished for _, backup in rows if backup.uuid == newest.uuid)
    rivals = [
        backup
        for store, backup in rows
        if backup.uuid != newest.uuid and max(backup.finished, store.streamed_until(backup.label)) > began
    ]
    if rivals:
        rival = max(rivals, key=_label_of)
        raise RefusedError(
            f"Two clusters with the same addresses have stored data at the same time, with the UUIDs {newest.uuid} and {rival.uuid}."
            f" Add backup={newest.label} or backup={rival.label}."
        )
    return newest.uuid


def _require_first_origin(backups: Collection[Backup], newest: Backup) -> None:
    """Refuse if the cluster was deployed again. After a loss, its newest backup may be that of an empty cluster."""
    first = min((backup for backup in backups if backup.origin), key=_label_of, default=newest)
    if first.origin != newest.origin:
        earlier = max((backup for backup in backups if backup.origin == first.origin), key=_label_of)
        raise RefusedError(
            f"The cluster was created again after {earlier.label}. Add backup={earlier.label} for the data of the earlier cluster, or"
            f" backup={newest.label} for that of the new one."
        )


def timeline_problems(stores: Survey[BackupStore], running_uuids: Collection[str]) -> list[str]:
    """Return a problem if the running cluster has no backup, because it was restored or created again after the last one."""
    stored = {backup.uuid for store in stores.values() for backup in store.backups}
    return [
        f"No backup is from the present cluster ({uuid}), so its data is not protected. Run galera.backup."
        for uuid in sorted(set(running_uuids) - stored)
    ]
