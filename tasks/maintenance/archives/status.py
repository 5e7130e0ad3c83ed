"""The archives of `maintenance.backup`: which exist, which are needed, and which expire.

An archive is named HOST-TIME-DIGEST.tar.gz. The digest is that of the packed content. So if nothing changed, the newest archive is
only confirmed, by the time of its file.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Node, Result, read_script, settings_of, sh
from nornir_stack.tasks.maintenance.settings import Archive, Backup, Care

DIGITS = 12
CONFIRM_SECONDS = 12 * 3600  # confirm an archive only once a night
_NAME = re.compile(r"(?P<node>.+)-(?P<time>\d{8}T\d{6}Z)-(?P<digest>[0-9a-f]{12})\.tar\.gz", re.ASCII)
CONTENT = read_script("content.sh")
_STATUS = CONTENT + read_script("status.sh")
_STATUS_SECONDS = 300.0


@dataclass(frozen=True)
class StoredArchive:
    """An archive on its storage host. `confirmed` is when its host last had the same content, in seconds since 1970."""

    path: str
    host: str
    time: str
    digest: str
    confirmed: float
    size: int
    mode: str


@dataclass(frozen=True)
class ArchiveStatus:
    """The digest of what a host would archive now, empty without an archive in the inventory, and the archives that it stores."""

    now: float
    time: str
    digest: str = ""
    archives: tuple[StoredArchive, ...] = ()
    settings: Archive | None = None
    storage_host: str = ""


def archive_status(task: Task, *, packing: bool = True) -> Result[ArchiveStatus]:
    """List the archives on a host, and compute the digest of the content that it would archive.

    Args:
        packing: False does not compute the digest, which is faster.
    """
    node = Node(task)
    wanted = settings_of(task.host, Care).archive
    folders = sorted({one.folder for one in archives_stored_on(task.nornir.inventory, node.name).values()})
    output = node.read(
        sh(
            _STATUS,
            "\n".join(folders or ["/nonexistent"]),
            *(tar_paths(wanted) if packing else ()),
            label="list the archives",
        ),
        timeout=_STATUS_SECONDS,
    ).stdout
    return node.result(parse_archive_status(output, wanted, storage_host_of(node.name, wanted)))


def tar_paths(settings: Archive | None) -> list[str]:
    """Return the paths for tar, relative to the root."""
    return [path.strip("/") for path in settings.paths] if settings else []


def storage_host_of(name: str, settings: Archive | None) -> str:
    """Return the host that stores the archives of a host. By default this is the host itself."""
    return (settings.storage_host if settings else None) or name


def archives_stored_on(inventory: Inventory, storage_host: str) -> dict[str, Archive]:
    """Return the hosts whose archives a host stores, with their settings."""
    found = {name: settings_of(host, Care).archive for name, host in inventory.hosts.items()}
    return {name: one for name, one in found.items() if one is not None and storage_host_of(name, one) == storage_host}


def expected_backups(inventory: Inventory, storage_host: str) -> dict[str, Backup]:
    """Return the archives that must be on a storage host, for `maintenance.check_health`."""
    return {
        f"of {name}": Backup(files=f"{one.folder}/{name}/*.tar.gz", days=one.days)
        for name, one in archives_stored_on(inventory, storage_host).items()
    }


def parse_archive_status(text: str, settings: Archive | None, storage_host: str) -> ArchiveStatus:
    """Parse the output of the script. Files with other names are ignored."""
    now, time, digest, kept = 0.0, "", "", []
    for line in text.splitlines():
        word, _, rest = line.partition(" ")
        if word == "now":
            now, time = float(rest.split()[0]), rest.split()[1]
        elif word == "digest":
            digest = rest.split()[0][:DIGITS]
        elif word == "kept":
            confirmed, size, mode, path = rest.split(" ", 3)
            if found := _NAME.fullmatch(path.rpartition("/")[2]):
                made = (found["node"], found["time"], found["digest"])
                kept.append(StoredArchive(path, *made, float(confirmed), int(size), mode))
    return ArchiveStatus(
        now, time, digest, tuple(sorted(kept, key=lambda one: (one.time, one.confirmed))), settings, storage_host
    )


def archive_name(host: str, status: ArchiveStatus) -> str:
    """Return the name of an archive with the current content of a host."""
    return f"{host}-{status.time}-{status.digest}.tar.gz"


def newest_archive(archives: Iterable[StoredArchive], host: str) -> StoredArchive | None:
    """Return the newest archive of a host."""
    return next((one for one in reversed(tuple(archives)) if one.host == host), None)


def expired_archives(archives: Sequence[StoredArchive], keep: Mapping[str, int], new: Iterable[str] = ()) -> list[str]:
    """List the archives that are too many, oldest first. Hosts in `new` get another archive in this run."""
    found = []
    for node, most in keep.items():
        mine = [one.path for one in archives if one.host == node]
        found += mine[: max(0, len(mine) - most + (node in new))]
    return found
