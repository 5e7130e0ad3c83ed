"""Read the backups in a folder.

A backup is a folder with a `manifest.json`. It gets this file after its verification, in one step. The name of an unfinished backup
begins with a dot.
"""

from __future__ import annotations

import itertools
import json
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, field, fields, replace
from typing import Any, Literal

from nornir.core.inventory import Inventory

from nornir_stack import Node, Survey, UsageError, read_script, settings_of, sh
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.settings import Galera
from nornir_stack.text import parse_lists

FOLDER = "/var/backups/galera"
MANIFEST, DATA, LOGS, STREAM = "manifest.json", "data", "binlogs", "stream"
UNFINISHED = ".unfinished-"
BUCKET = "bucket"
"""The place of copies in S3-compatible storage, next to the hosts."""
FULL: Literal["full"] = "full"
INCREMENTAL: Literal["incremental"] = "incremental"
_FORMAT = 2  # 1 was not compressed
# Older manifests do not have these.
_LATER_FIELDS = {
    "unpacked_size": 0,
    "packed_size": 0,
    "password_id": "",
    "members": (),
    "origin": "",
    "precedes_restore": False,
}
_ALIVE_SECONDS = 60  # a member reports every ten seconds
_READ_STORE = read_script("read_store.sh")


@dataclass(frozen=True)
class Backup:
    """A verified backup. Times are seconds since 1970, and sizes are bytes.

    Attributes:
        base: Label of the backup that this increment continues, or ''.
        uuid: Cluster UUID. With `seqno` it is the backup's position in the cluster.
        gtid: The backup's position in the binary log of its member, as are `binlog` and `offset`.
        server_start: Identifies the run of the server that the backup is from. An increment must be from the same run, because an
            SST may replace all data at the start of a server.
        logs: Binary logs in the backup, oldest first. They begin at the last backup of the same member.
        checksum: SHA-256 of the list of all files' checksums.
        unpacked_size: Size of the data after unpacking, or 0 if the backup is not compressed.
        packed_size: The part of `size` that is the compressed data, or 0 if it is unknown.
        password_id: Identifies the password that encrypts the backup, or ''.
        members: The addresses of the declared members. They tell clusters with the same name apart.
        origin: Equal in all backups of a cluster, even after a restore. See origin.py.
        precedes_restore: The backup has the data that a restore was about to replace.
    """

    label: str
    cluster: str
    kind: Literal["full", "incremental"]
    base: str
    member: str
    server: str
    uuid: str
    seqno: int
    gtid: str
    binlog: str
    offset: int
    from_lsn: int
    to_lsn: int
    server_start: str
    started: int
    finished: int
    size: int
    logs: tuple[str, ...]
    checksum: str
    unpacked_size: int = 0
    packed_size: int = 0
    password_id: str = ""
    members: tuple[str, ...] = ()
    origin: str = ""
    precedes_restore: bool = False

    def as_json(self) -> str:
        """Return the text of the manifest."""
        return json.dumps({"format": _FORMAT, **asdict(self)}, indent=2) + "\n"


@dataclass(frozen=True)
class BackupStore:
    """The backups in a folder of a host, oldest first.

    Attributes:
        backups: Those of this cluster. All rules apply only to them.
        foreign: Those of other clusters with the same name, such as the source of a test system.
        unreadable: Problems with manifests.
        now: The host's clock, in seconds since 1970.
        bucket: The copies in S3-compatible storage, as this host sees them. None if the inventory declares no bucket.
        streamed: Backups that binary logs continue, with the time before which all commits are in these logs.
        standby_streams: The same times by backup and member, for the logs that other members have copied in place of the backup's.
        needs_rclone: The host cannot list the bucket, because rclone is missing.
    """

    backups: tuple[Backup, ...] = ()
    unfinished: tuple[str, ...] = ()
    unreadable: tuple[str, ...] = ()
    free_bytes: int = 0
    now: int = 0
    bucket: BackupStore | None = None
    streamed: Mapping[str, int] = field(default_factory=dict)
    standby_streams: Mapping[str, Mapping[str, int]] = field(default_factory=dict)
    foreign: tuple[Backup, ...] = ()
    needs_rclone: bool = False

    def streamed_until(self, label: str) -> int:
        """Return how far any member has copied its binary logs after a backup, or 0."""
        return max([self.streamed.get(label, 0), *self.standby_streams.get(label, {}).values()])

    def is_streaming(self, label: str) -> bool:
        """Return whether the cluster of a backup is alive: it still copies its binary logs."""
        return self.now - self.streamed_until(label) < _ALIVE_SECONDS


def cluster_folder(node: Node, folder: str) -> str:
    """Return the subfolder of the cluster. Several clusters may store backups on one host."""
    if not folder.startswith("/"):
        raise UsageError(f"folder: {folder!r} is not an absolute path")
    inventory = node.task.nornir.inventory
    declared = DB.resolve(inventory)
    host = node.name if node.name in declared else declared[0]
    return f"{folder.rstrip('/')}/{settings_of(inventory.hosts[host], Galera).cluster_name}"


def read_store(node: Node, folder: str) -> BackupStore:
    """Read the backups in a folder of this host."""
    folder = cluster_folder(node, folder)
    store = parse_store(node.read(sh(_READ_STORE, folder, label=f"list the backups in {folder}")).stdout)
    return separate_foreign(store, declared_addresses(node.task.nornir.inventory))


def declared_addresses(inventory: Inventory) -> tuple[str, ...]:
    """Return the addresses of all members."""
    return tuple(str(settings_of(inventory.hosts[name], Galera).address) for name in DB.resolve(inventory))


def group_by_cluster(backups: Iterable[Backup]) -> list[list[Backup]]:
    """Group backups by their cluster. A restore changes the UUID, and a move the addresses, so one of both must be common."""
    groups: list[list[Backup]] = []
    for backup in backups:
        related = [group for group in groups if any(_are_related(backup, other) for other in group)]
        groups = [group for group in groups if group not in related]
        groups.append([*itertools.chain(*related), backup])
    return groups


def _are_related(first: Backup, second: Backup) -> bool:
    return first.uuid == second.uuid or not set(first.members).isdisjoint(second.members)


def separate_foreign(store: BackupStore, addresses: Collection[str]) -> BackupStore:
    """Move the backups of other clusters to `foreign`. A backup that names no members counts as one of this cluster."""
    foreign: set[Backup] = set()
    for group in group_by_cluster(store.backups):
        if all(backup.members and set(backup.members).isdisjoint(addresses) for backup in group):
            foreign.update(group)
    return replace(
        store,
        backups=tuple(backup for backup in store.backups if backup not in foreign),
        foreign=tuple(backup for backup in store.backups if backup in foreign),
    )


def parse_standby_streams(lines: Iterable[str]) -> dict[str, dict[str, int]]:
    """Parse lines with a label, a member and a time."""
    streams: dict[str, dict[str, int]] = {}
    for label, member, time in map(str.split, lines):
        streams.setdefault(label, {})[member] = int(time)
    return streams


def parse_store(text: str) -> BackupStore:
    """Parse the output of read_store.sh."""
    values = parse_lists(text)
    found, unreadable = [], []
    for line in values["manifest"]:
        try:
            found.append(parse_manifest(json.loads(line)))
        except ValueError as error:
            unreadable.append(str(error))
    blocks, block_size = map(int, values["free"][0].split())
    return BackupStore(
        backups=tuple(sorted(found, key=lambda one: one.label)),
        unfinished=tuple(values["unfinished"]),
        unreadable=tuple(unreadable),
        free_bytes=blocks * block_size,
        now=int(values["now"][0]),
        streamed={label: int(time) for label, time in map(str.split, values["streamed"])},
        standby_streams=parse_standby_streams(values["standby"]),
    )


def parse_manifest(data: Mapping[str, Any]) -> Backup:
    """Create a backup from its manifest. Raise ValueError if the format is unknown."""
    data = {**_LATER_FIELDS, **data}
    names = {one.name for one in fields(Backup)}
    if data.get("format") not in {1, _FORMAT} or not names <= set(data):
        raise ValueError(f"the manifest of {data.get('label', 'a backup')} has an unknown format")
    values: dict[str, Any] = {name: data[name] for name in names} | {
        "logs": tuple(data["logs"]),
        "members": tuple(data["members"]),
    }
    return Backup(**values)


def restore_chain(backup: Backup, backups: Sequence[Backup]) -> tuple[Backup, ...] | None:
    """Return the backups that a restore needs: a full one, then its increments in order. Return None if one is missing."""
    by_label = {one.label: one for one in backups}
    found = [backup]
    while found[0].kind == INCREMENTAL:
        base = by_label.get(found[0].base)
        if base is None or base in found:
            return None
        found.insert(0, base)
    return tuple(found)


def add_bucket(stores: Survey[BackupStore]) -> Survey[BackupStore]:
    """Return the stores with the bucket as one more place. All hosts see the same bucket, but rclone may be missing on some."""
    seen = [one.bucket for _, one in stores.items() if one.bucket]
    if not seen:
        return stores
    bucket = max(seen, key=lambda one: (not one.needs_rclone, len(one.backups) + len(one.foreign)))
    return Survey({**dict(stores.items()), BUCKET: bucket}, stores.missing, (*stores.hosts, BUCKET))


def newest_backup(survey: Survey[BackupStore], label: str = "") -> tuple[str, Backup] | None:
    """Return the newest restorable backup and its place, or the one with this label."""
    usable = [
        (host, one)
        for host, store in survey.items()
        for one in store.backups
        if label in {"", one.label} and restore_chain(one, store.backups)
    ]
    return max(usable, key=lambda row: row[1].label, default=None)


def format_size(size: float) -> str:
    """Format bytes as GiB or MiB."""
    return f"{size / (1 << 30):.1f} GiB" if size >= 1 << 30 else f"{size / (1 << 20):.1f} MiB"
