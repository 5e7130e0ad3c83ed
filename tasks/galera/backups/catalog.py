"""Read the backups in a folder.

A backup is a folder with a `manifest.json`. It gets this file after its verification, in one step. The name of an unfinished backup
begins with a dot.
"""

import hashlib
import itertools
import json
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, field, fields, replace
from typing import Any, Literal

from nornir.core.inventory import Inventory

from nornir_stack import LaterFormatError, Node, Survey, UsageError, read_script, settings_of, sh
from nornir_stack.stored_formats import StoredFormat
from nornir_stack.tasks.galera.backups.stream_marks import Stream, parse_streams
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.settings import Galera
from nornir_stack.text import parse_lists

MANIFEST, DATA, LOGS, STREAM = "manifest.json", "data", "binlogs", "stream"
UNFINISHED = ".unfinished-"
BUCKET = "bucket"
"""The place of copies in S3-compatible storage, next to the hosts."""
PLAIN_BUCKET = "bucket (unencrypted)"
"""The place of copies from the time before the inventory had a password."""
BUCKETS = frozenset({BUCKET, PLAIN_BUCKET})
FULL: Literal["full"] = "full"
INCREMENTAL: Literal["incremental"] = "incremental"
_FORMAT = StoredFormat("the manifest", version=3)
_FIRST_FORMAT = 2  # of release 0.1.0. It has no checksum of itself
_LATER_FIELDS = {"is_streamed": False, "events": None}
_ALIVE_SECONDS = 60  # a member reports every ten seconds
PRINT_BACKUPS = read_script("print_backups.sh")
READ_STORE = PRINT_BACKUPS + read_script("read_store.sh")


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
        unpacked_size: Size of the data after unpacking.
        packed_size: The part of `size` that is the compressed data.
        password_id: Identifies the password that encrypts the backup, or ''.
        members: The addresses of the declared members. They tell clusters with the same name apart.
        origin: Equal in all backups of a cluster, even after a restore. See origin.py.
        precedes_restore: The backup has the data that a restore was about to replace.
        is_streamed: The members copy their binary logs to a store after this backup.
        events: The scheduled events that were enabled on any member. See events.py. None if an old manifest does not tell.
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
    is_streamed: bool = False
    events: tuple[str, ...] | None = None

    def as_json(self) -> str:
        """Return the text of the manifest."""
        data = {"format": _FORMAT.version, **asdict(self)}
        return json.dumps({**data, "manifest_checksum": _hash_manifest(data)}, indent=2) + "\n"


def outline_backup(label: str, base: str, finished: int, member: str = "") -> Backup:
    """Return what the rules of expiry need of a backup whose manifest does not exist yet, or cannot be read."""
    return Backup(
        label=label,
        cluster="",
        kind=INCREMENTAL if base else FULL,
        base=base,
        member=member,
        server="",
        uuid="",
        seqno=0,
        gtid="",
        binlog="",
        offset=0,
        from_lsn=0,
        to_lsn=0,
        server_start="",
        started=finished,
        finished=finished,
        size=0,
        logs=(),
        checksum="",
    )


@dataclass(frozen=True)
class LockedCopy:
    """A copy in the bucket that has another password. All but its `folder` and its `label` is from a note: see locked_copies.py."""

    folder: str
    label: str
    base: str = ""
    finished: int = 0
    owners: tuple[str, ...] = ()


def _hash_manifest(data: Mapping[str, Any]) -> str:
    return hashlib.sha256(json.dumps(data, sort_keys=True).encode()).hexdigest()


@dataclass(frozen=True)
class BackupStore:
    """The backups in a folder of a host, oldest first.

    Attributes:
        backups: Those of this cluster. All rules apply only to them.
        foreign: Those of other clusters with the same name, such as the source of a test system.
        unreadable: Why the whole store could not be read.
        damaged: By label, why a backup is not among the others although it was stored.
        now: The host's clock, in seconds since 1970.
        bucket: The copies in S3-compatible storage, as this host sees them. None if the inventory declares no bucket.
        plain_copies: Only in a bucket with a password: its older copies without one.
        locked: Only in a bucket: its copies with other passwords.
        streams: The binary logs that continue the backups.
        needs_rclone: The host cannot list the bucket, because rclone is missing.
    """

    backups: tuple[Backup, ...] = ()
    unfinished: tuple[str, ...] = ()
    unreadable: tuple[str, ...] = ()
    free_bytes: int = 0
    now: int = 0
    bucket: BackupStore | None = None
    plain_copies: BackupStore | None = None
    streams: tuple[Stream, ...] = ()
    damaged: Mapping[str, str] = field(default_factory=dict)
    foreign: tuple[Backup, ...] = ()
    needs_rclone: bool = False
    locked: tuple[LockedCopy, ...] = ()

    def list_streams(self, label: str) -> list[Stream]:
        """List the streams that continue a backup."""
        return [stream for stream in self.streams if stream.label == label]

    def streamed_until(self, label: str) -> int:
        """Return how far any member has copied its binary logs after a backup, or 0."""
        return max((stream.time for stream in self.list_streams(label)), default=0)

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
    store = parse_store(node.read(sh(READ_STORE, folder, label=f"list the backups in {folder}")).stdout)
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


def parse_store(text: str, *, is_bucket: bool = False) -> BackupStore:
    """Parse the output of read_store.sh or list_bucket.sh."""
    values = parse_lists(text)
    streams = parse_streams(values["mark"], values["parts"])
    backups, damaged = [], {}
    for line in sorted(values["manifest"]):
        label, _, manifest = line.partition(" ")
        try:
            backups.append(parse_manifest(manifest, label))
        except (ValueError, LaterFormatError) as error:
            damaged[label] = str(error).removesuffix(".")
    newest = max([*damaged, *(backup.label for backup in backups)], default="")
    for previous, label in map(str.split, values["successor"]):
        if label > newest:
            damaged[label] = f"the backup {label} is missing, which {previous}/followed-by.{label} names"
    for label in values["bare"]:
        # An upload ends with the manifest, and the streams begin after that.
        if not is_bucket or any(stream.label == label for stream in streams):
            damaged[label] = f"{label}/{MANIFEST} is missing"
    blocks, block_size = map(int, (values["free"] or ["0 0"])[0].split())
    return BackupStore(
        backups=tuple(backups),
        unfinished=tuple(values["unfinished"]),
        free_bytes=blocks * block_size,
        now=int(values["now"][0]),
        streams=streams,
        damaged=damaged,
    )


def parse_manifest(text: str, label: str) -> Backup:
    """Create the backup with this label from its manifest. Raise ValueError if that is damaged, or LaterFormatError."""
    name = f"{label}/{MANIFEST}"
    try:
        data = dict(json.loads(text))
        _FORMAT.check_version(data["format"], where=name)
        checksum = data.pop("manifest_checksum", None)
        is_intact = checksum == _hash_manifest(data) or (checksum is None and data["format"] == _FIRST_FORMAT)
        data = {**_LATER_FIELDS, **data}
        values: dict[str, Any] = {}
        for attribute in fields(Backup):
            value = data[attribute.name]
            values[attribute.name] = tuple(value) if isinstance(value, list) else value
    except ValueError, KeyError, TypeError:
        is_intact = False
    if not is_intact or values["label"] != label:
        raise ValueError(f"{name} is damaged")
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
    bucket = max(seen, key=lambda one: (not one.needs_rclone, not one.unreadable, len(one.backups) + len(one.foreign)))
    buckets = {BUCKET: bucket}
    if bucket.plain_copies:
        buckets[PLAIN_BUCKET] = bucket.plain_copies
    return Survey({**dict(stores.items()), **buckets}, stores.missing, (*stores.hosts, *buckets))


def unread_store_problems(stores: Survey[BackupStore]) -> list[str]:
    """Return a sentence for each place that could not be asked. It may have any backup."""
    problems = [f"{problem.removesuffix('.')}." for problem in stores.missing_problems()]
    for store in stores.values():
        problems += [f"{problem.removesuffix('.')}." for problem in store.unreadable]
    return problems


def newest_backup(survey: Survey[BackupStore]) -> tuple[str, Backup] | None:
    """Return the newest restorable backup and its place."""
    usable = [(host, one) for host, store in survey.items() for one in store.backups if restore_chain(one, store.backups)]
    return max(usable, key=lambda row: row[1].label, default=None)
