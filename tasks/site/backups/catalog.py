"""What a store contains. No host is contacted.

A backup consists of several snapshots of restic, its parts, which have the same label among their tags. Its manifest lists the
parts, so it is stored after them. A seal follows, by which a lost manifest differs from a backup that was interrupted.

A store has one repository of restic for each secret that the cloud has had, numbered from 1.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from itertools import groupby
from typing import Any

from nornir_stack import RefusedError
from nornir_stack.stored_formats import StoredFormat
from nornir_stack.tasks.site.backups.seals import Seal, parse_seal
from nornir_stack.text import format_size, shorten_list

MANIFEST, SEAL, DATABASES = "manifest", "seal", "databases"
FILES, SYSTEM, DISK = "files:", "system:", "disk:"  # followed by a host, or by the pool and the name of a disk
PACKED = "packed-"  # before FILES or SYSTEM: the snapshot has one archive, from a host without access to the store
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
        parts: The name of each part, and its snapshot as `locate` takes it.
        size: Bytes of all data.
        added: Bytes by which the store grew.
        is_sealable: False for a backup of release 0.1.0, which has neither a seal nor a format among its tags.
        seal: None unless it is signed.
        strays: Other snapshots with the tags of this backup.
    """

    parts: Mapping[str, str]
    size: int
    added: int
    is_sealable: bool
    repository: int = 1
    seal: Seal | None = None
    strays: tuple[str, ...] = ()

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
    """All backups in a store, oldest first.

    Attributes:
        unreadable: Why some snapshots or repositories cannot be read.
        is_begun: The present secret has its repository.
    """

    backups: tuple[Backup, ...] = ()
    unreadable: tuple[str, ...] = ()
    is_begun: bool = True

    @property
    def complete(self) -> list[Backup]:
        """The backups that have a manifest."""
        return [backup for backup in self.backups if backup.is_complete]

    @property
    def trusted(self) -> list[Backup]:
        """The complete backups that are sealed, or older than the first sealed one. A host alone can have added the others."""
        first = min((backup.label for backup in self.backups if backup.seal), default="")
        return [backup for backup in self.complete if backup.seal or not first or backup.label < first]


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


def locate(snapshot: str) -> tuple[int, str]:
    """Return the repository and the ID of a snapshot, which is written ID in the first repository, and otherwise ID@NUMBER."""
    name, _, repository = snapshot.partition("@")
    return int(repository or 1), name


def parse_backups(text: str, *, repository: int = 1, key: bytes = b"") -> tuple[Backup, ...]:
    """Parse the output of `restic snapshots --json`, oldest backup first. Snapshots of others are left out.

    Args:
        key: It has signed the seals in this repository.

    Raises:
        LaterFormatError: A later release has stored a backup.
    """
    by_identity: dict[Identity, list[dict[str, Any]]] = {}
    for snapshot in json.loads(text):
        tags = dict(tag.partition("=")[::2] for tag in snapshot.get("tags", ()))
        if "label" in tags and tags.get("format", "").isdecimal():
            _FORMAT.check_version(int(tags["format"]), where=tags["label"])
        if {"label", "origin", "timeline", "part"} <= set(tags):
            identity = Identity(label=tags["label"], origin=tags["origin"], timeline=tags["timeline"])
            by_identity.setdefault(identity, []).append({**snapshot, "tags": tags})
    backups = [_assemble(identity, snapshots, repository, key) for identity, snapshots in by_identity.items()]
    return tuple(sorted(backups, key=lambda backup: backup.label))


def _assemble(identity: Identity, snapshots: Sequence[dict[str, Any]], repository: int, key: bytes) -> Backup:
    """Build a backup from the snapshots that have its tags. Its first signed seal decides which of them count."""
    seals = []
    for snapshot in snapshots:
        if seal := parse_seal(snapshot["tags"], identity.tags(SEAL), key):
            seals.append((seal, snapshot["id"]))
    seal, seal_id = min(seals, key=lambda pair: pair[0].time, default=(None, ""))

    suffix = f"@{repository}" if repository > 1 else ""
    parts, strays, summaries = {}, [], []
    for snapshot in snapshots:
        part, name = snapshot["tags"]["part"], snapshot["id"]
        is_covered = seal is None or seal.covers(name) or (name, part) == (seal_id, SEAL)
        if is_covered and part not in parts:
            parts[part] = name + suffix
            summaries.append(snapshot.get("summary", {}))  # restic before 0.17, as on a storage host, does not show it
        else:
            strays.append(name + suffix)
    return Backup(
        **asdict(identity),
        parts=parts,
        size=sum(summary.get("total_bytes_processed", 0) for summary in summaries),
        added=sum(summary.get("data_added_packed", 0) for summary in summaries),
        is_sealable=any("format" in snapshot["tags"] for snapshot in snapshots),
        repository=repository,
        seal=seal,
        strays=tuple(strays),
    )


def choose_backup(backups: Sequence[Backup], label: str) -> Backup:
    """Return the complete backup with this label, or without one the newest.

    Raises:
        RefusedError: There is no such backup, or the newest one may be from another cloud.
    """
    contents = StoreContents(tuple(backups))
    complete = contents.trusted
    if label or not complete:
        by_label = {backup.label: backup for backup in (*contents.complete, *complete)}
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


def describe_backup(backup: Backup) -> str:
    """Describe a backup in one line."""
    disks = f"{len(backup.disks)} disk{'' if len(backup.disks) == 1 else 's'}"
    return f"{backup.label}: {disks}, {format_size(backup.size)} of data, {format_size(backup.added)} new in the store"
