"""What a store contains. No host is contacted.

A backup consists of several snapshots of restic, its parts, which have the same label among their tags. Its manifest lists the
parts, so it is stored after them. A seal follows, by which a lost manifest differs from a backup that was interrupted.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from itertools import groupby

from nornir_stack import RefusedError
from nornir_stack.stored_formats import StoredFormat
from nornir_stack.text import format_size, shorten_list

MANIFEST, SEAL, DATABASES = "manifest", "seal", "databases"
FILES, SYSTEM, DISK = "files:", "system:", "disk:"  # followed by a host, or by the pool and the name of a disk
_FORMAT = StoredFormat("the backup")  # in its manifest, and in a tag of each part


@dataclass(frozen=True, kw_only=True)
class Identity:
    """Which backup this is.

    Attributes:
        label: The time of its beginning, such as 20261124T013000Z.
        origin: Equal in all backups of a cloud, even after a restore. A cloud that is deployed again gets another one.
        timeline: The UUID of the database cluster, which each restore changes.
    """

    label: str
    origin: str
    timeline: str

    def tags(self, part: str) -> str:
        """Return the tags of a part, as restic takes them."""
        return f"label={self.label},origin={self.origin},timeline={self.timeline},format={_FORMAT.version},part={part}"


@dataclass(frozen=True, kw_only=True)
class Backup(Identity):
    """A backup in the store.

    Attributes:
        parts: The name of each part, and the ID of its snapshot.
        size: Bytes of all data.
        added: Bytes by which the store grew.
        is_sealable: False for a backup of release 0.1.0, which has neither a seal nor a format among its tags.
    """

    parts: Mapping[str, str]
    size: int
    added: int
    is_sealable: bool

    @property
    def is_complete(self) -> bool:
        return MANIFEST in self.parts

    @property
    def has_lost_manifest(self) -> bool:
        return SEAL in self.parts and not self.is_complete

    @property
    def disks(self) -> dict[str, str]:
        """Each disk as POOL/NAME, and the ID of its snapshot."""
        return {name.removeprefix(DISK): snapshot for name, snapshot in self.parts.items() if name.startswith(DISK)}


@dataclass(frozen=True)
class StoreContents:
    """All backups in a store, oldest first, and the IDs of the snapshots that restic cannot read."""

    backups: tuple[Backup, ...] = ()
    unreadable: tuple[str, ...] = ()

    @property
    def complete(self) -> list[Backup]:
        """The backups that have a manifest."""
        return [backup for backup in self.backups if backup.is_complete]


@dataclass(frozen=True, kw_only=True)
class Manifest:
    """What a restore must know before it changes a host.

    Attributes:
        parts: The names of the other parts.
        database_backup: The label of the backup of Galera.
        controller: Its name.
        compute_ids: The UUID under which Nova knows each compute node.
        mounts: The mount points in the saved folders of each host.
        instances: The UUID of each instance, and its compute node.
    """

    parts: Sequence[str] = ()
    database_backup: str
    controller: str
    compute_ids: Mapping[str, str]
    mounts: Mapping[str, Sequence[str]]
    instances: Mapping[str, str]

    def as_json(self) -> str:
        return _FORMAT.format_json(asdict(self), indent=2)


def parse_manifest(text: str, *, where: str = "manifest.json") -> Manifest:
    """Parse a manifest. Raise LaterFormatError if a later release wrote it."""
    return Manifest(**_FORMAT.parse_json(text, where=where))


def parse_backups(text: str) -> tuple[Backup, ...]:
    """Parse the output of `restic snapshots --json`, oldest backup first. Snapshots of others are left out.

    Raises:
        LaterFormatError: A later release has stored a backup.
    """
    by_identity: dict[Identity, list[tuple[str, str, dict[str, int]]]] = {}
    sealable = set()
    for snapshot in json.loads(text):
        tags = dict(tag.partition("=")[::2] for tag in snapshot.get("tags", ()))
        if "label" in tags and tags.get("format", "").isdecimal():
            _FORMAT.check_version(int(tags["format"]), where=tags["label"])
            sealable.add(tags["label"])
        if {"label", "origin", "timeline", "part"} <= set(tags):
            identity = Identity(label=tags["label"], origin=tags["origin"], timeline=tags["timeline"])
            by_identity.setdefault(identity, []).append((tags["part"], snapshot["id"], snapshot["summary"]))
    backups = [
        Backup(
            **asdict(identity),
            parts={name: snapshot for name, snapshot, _ in parts},
            size=sum(summary["total_bytes_processed"] for _, _, summary in parts),
            added=sum(summary["data_added_packed"] for _, _, summary in parts),
            is_sealable=identity.label in sealable,
        )
        for identity, parts in by_identity.items()
    ]
    return tuple(sorted(backups, key=lambda backup: backup.label))


def choose_backup(backups: Sequence[Backup], label: str) -> Backup:
    """Return the complete backup with this label, or without one the newest.

    Raises:
        RefusedError: There is no such backup, or the newest one may be from another cloud.
    """
    complete = [backup for backup in backups if backup.is_complete]
    if label:
        by_label = {backup.label: backup for backup in complete}
        if label not in by_label:
            raise RefusedError(f"There is no backup {label}. The newest ones: {shorten_list(reversed(by_label))}.")
        return by_label[label]

    newest_of_origin = {backup.origin: backup.label for backup in complete}
    if len(newest_of_origin) > 1:
        choices = " or ".join(f"backup={label}" for label in newest_of_origin.values())
        raise RefusedError(f"The cloud was deployed again, so its newest backup may be that of an empty cloud. Add {choices}.")
    periods = [timeline for timeline, _ in groupby(backup.timeline for backup in complete)]
    if len(periods) > len(set(periods)):
        newest_of_timeline = {backup.timeline: backup.label for backup in complete}
        choices = " or ".join(f"backup={label}" for label in newest_of_timeline.values())
        raise RefusedError(f"The cloud and a restored copy of it have both stored backups here. Add {choices}.")
    return complete[-1]


def abandoned_parts(backups: Sequence[Backup], origin: str) -> list[str]:
    """List the snapshots of a cloud that belong to no complete backup: the run failed, or the backup has expired.

    Those after the newest complete backup stay, so that the next run does not send their data again.
    """
    own = [backup for backup in backups if backup.origin == origin]
    newest = max((backup.label for backup in own if backup.is_complete), default="")
    abandoned = [backup for backup in own if not backup.is_complete and backup.label < newest]
    return [snapshot for backup in abandoned for snapshot in backup.parts.values()]


def describe_backup(backup: Backup) -> str:
    """Describe a backup in one line."""
    disks = f"{len(backup.disks)} disk{'' if len(backup.disks) == 1 else 's'}"
    return f"{backup.label}: {disks}, {format_size(backup.size)} of data, {format_size(backup.added)} new in the store"
