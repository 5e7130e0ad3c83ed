"""Copies in the bucket that have another password. No host is contacted.

Their manifests cannot be read, and another cluster with this name may own them. So each backup leaves an unencrypted note of the
cluster's copies next to them, by which they can expire after a change of the password. It names the cluster only by hashes.
"""

import hashlib
import re
from collections.abc import Collection, Iterable
from dataclasses import replace

from nornir_stack.tasks.galera.backups.catalog import BackupStore, LockedCopy, outline_backup
from nornir_stack.text import parse_lists

_COPY = re.compile(r"(?P<folder>[^/]+)/(?P<label>\d{8}T\d{6}Z-(?:full|incremental))/manifest\.json\.bin")
_NOTE = re.compile(r"(?P<folder>[^/]+)/1 (?P<label>\S+) (?P<base>\S+) (?P<finished>\d+) (?P<owners>[0-9a-f ]+)")
_NO_BASE = "-"


def owner_ids(origin: str, addresses: Iterable[str]) -> tuple[str, ...]:
    """Return a hash for each member. As with manifests, the copies of a cluster have its origin and one of its addresses."""
    return tuple(sorted(hashlib.sha256(f"{origin} {address}".encode()).hexdigest()[:16] for address in addresses))


def format_notes(bucket: BackupStore, origin: str, owners: Collection[str]) -> tuple[str, ...]:
    """Return a line for each copy with this origin. The first word is the format."""
    own = [copy for copy in bucket.backups if copy.origin in {"", origin}]
    return tuple(f"1 {copy.label} {copy.base or _NO_BASE} {copy.finished} {' '.join(owners)}" for copy in own)


def parse_locked(text: str) -> tuple[LockedCopy, ...]:
    """Parse the output of list_locked.sh. A note that cannot be read counts as none."""
    values = parse_lists(text)
    copies = {}
    for line in values["file"]:
        if found := _COPY.fullmatch(line):
            copies[found["folder"], found["label"]] = LockedCopy(found["folder"], found["label"])
    for line in values["note"]:
        note = _NOTE.fullmatch(line)
        if note and (copy := copies.get((note["folder"], note["label"]))):
            base = "" if note["base"] == _NO_BASE else note["base"]
            owners = (*copy.owners, *note["owners"].split())
            copies[copy.folder, copy.label] = replace(copy, base=base, finished=int(note["finished"]), owners=owners)
    return tuple(copies[key] for key in sorted(copies))


def own_locked_stores(bucket: BackupStore, owners: Collection[str]) -> dict[str, BackupStore]:
    """Return the cluster's own copies with other passwords by their folder, as far as the rules of expiry need them."""
    stores: dict[str, BackupStore] = {}
    for copy in bucket.locked:
        store = stores.get(copy.folder, BackupStore(now=bucket.now))
        if set(copy.owners).isdisjoint(owners):  # it may still be the base of an own copy
            store = replace(store, damaged={**store.damaged, copy.label: "no note of this cluster names it"})
        else:
            store = replace(store, backups=(*store.backups, outline_backup(copy.label, copy.base, copy.finished)))
        stores[copy.folder] = store
    return stores


def describe_locked(copy: LockedCopy) -> str:
    """Return a line for the list of the backups."""
    text = f"bucket {copy.label}: in the folder {copy.folder}, not restorable with the declared galera.backup_password."
    if copy.owners:
        return text
    return f"{text} Its cluster is unknown, so it expires only after one more backup with its password."
