"""The archives of `maintenance.backup`: which exist, which are needed, and which expire.

An archive is named HOST-TIME-DIGEST.tar.gz. The digest is that of the packed content. So if nothing changed, the newest archive is
only confirmed, by the time of its file. Each run reads all stored archives, so that a damaged one does not count.
An archive on another host has its content in an encrypted file: see encryption.py.
"""

import re
import shlex
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Node, Result, read_script, settings_of, sh
from nornir_stack.stored_formats import StoredFormat
from nornir_stack.tasks.maintenance.archives.encryption import ENCRYPTED_FORMAT
from nornir_stack.tasks.maintenance.settings import Archive, Backup, Care
from nornir_stack.tasks.storage.door import LABEL_TIME, Retention
from nornir_stack.tasks.vm.door import ASK_LIBVIRT

DIGITS = 12
CONFIRM_SECONDS = 12 * 3600  # confirm an archive only once a night
ARCHIVE_NAME = re.compile(r"(?P<node>.+)-(?P<time>\d{8}T\d{6}Z)-(?P<digest>[0-9a-f]{12})\.tar\.gz", re.ASCII)
_PLAIN_FORMAT = StoredFormat("the archive")
CONTENT = f"format={shlex.quote(_PLAIN_FORMAT.format_text(''))}\n" + ASK_LIBVIRT + read_script("content.sh")
_INSPECT = read_script("inspect.sh")
READ_SECONDS = 3600.0
_STATUS = CONTENT + read_script("status.sh")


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
    secret_id: str = ""  # of the secret that encrypted it, once it was read


@dataclass(frozen=True)
class ArchiveContent:
    """The SHA-256 of an archive's tar stream, and the name of the secret that encrypted it. A plain archive has no such name."""

    digest: str
    secret_id: str


@dataclass(frozen=True)
class ArchiveStatus:
    """What a host would archive now, and the archives that it stores.

    Attributes:
        digest: That of the content. Empty without an archive in the inventory.
        left_out: The paths that the archive would lack, each with the reason.
        damaged: The stored archives that cannot be read. `archives` does not have them.
    """

    now: float
    time: str
    digest: str = ""
    archives: tuple[StoredArchive, ...] = ()
    settings: Archive | None = None
    storage_host: str = ""
    left_out: tuple[str, ...] = ()
    damaged: tuple[StoredArchive, ...] = ()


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
        timeout=READ_SECONDS,
    ).stdout
    return node.result(parse_archive_status(output, wanted, storage_host_of(node.name, wanted)))


def inspect_archives(task: Task) -> Result[ArchiveStatus]:
    """Read the archives on a host completely. Each gets the digest of its real content, since a name proves nothing.

    Raises:
        LaterFormatError: A later release wrote one.
    """
    node = Node(task)
    status = archive_status(task, packing=False).value
    paths = [archive.path for archive in status.archives]
    whole, damaged = [], []
    for archive, content in zip(status.archives, inspect_files(node, paths), strict=True):
        if content is None:
            damaged.append(archive)
        else:
            whole.append(replace(archive, digest=content.digest[:DIGITS], secret_id=content.secret_id))
    return node.result(replace(status, archives=tuple(whole), damaged=tuple(damaged)))


def inspect_files(node: Node, paths: Sequence[str]) -> list[ArchiveContent | None]:
    """Read archives completely. A damaged one gives None. Raise LaterFormatError if a later release wrote one."""
    lines = node.read(sh(_INSPECT, *paths, label="read the archives"), timeout=READ_SECONDS).lines if paths else []
    contents: list[ArchiveContent | None] = []
    for path, line in zip(paths, lines, strict=True):
        content, _, version = line.partition(" ")
        if content == "damaged":
            contents.append(None)
            continue
        ENCRYPTED_FORMAT.parse_text(version, where=path)
        digest, _, secret_id = content.partition(":")
        contents.append(ArchiveContent(digest, secret_id))
    return contents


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
    left_out = []
    for line in text.splitlines():
        word, _, rest = line.partition(" ")
        if word == "now":
            now, time = float(rest.split()[0]), rest.split()[1]
        elif word == "digest":
            digest = rest.split()[0][:DIGITS]
        elif word == "absent" and rest not in Archive().paths:
            left_out.append(f"{rest}, which does not exist")
        elif word == "mount" and _is_skipped_mount(rest, settings):
            left_out.append(f"{rest}, which is another file system")
        elif word == "kept":
            confirmed, size, mode, path = rest.split(" ", 3)
            if found := ARCHIVE_NAME.fullmatch(path.rpartition("/")[2]):
                made = (found["node"], found["time"], found["digest"])
                kept.append(StoredArchive(path, *made, float(confirmed), int(size), mode))
    archives = tuple(sorted(kept, key=lambda one: (one.time, one.confirmed)))
    return ArchiveStatus(now, time, digest, archives, settings, storage_host, left_out=tuple(left_out))


def _is_skipped_mount(mount: str, settings: Archive | None) -> bool:
    """Tell whether a mounted folder is below an archived path, and is not such a path itself. tar does not enter it."""
    paths = [f"/{path}" for path in tar_paths(settings)]
    return mount not in paths and any(mount.startswith(f"{path}/") for path in paths)


def archive_name(host: str, status: ArchiveStatus, stored: Iterable[StoredArchive]) -> str:
    """Return the name of an archive with the current content of a host.

    Names give the order. So its time is after that of the stored archives, even in the same second or after the clock was set back.
    """
    time = status.time
    latest = max((archive.time for archive in stored if archive.host == host), default="")
    if latest >= time:
        after = datetime.strptime(latest, LABEL_TIME).replace(tzinfo=UTC) + timedelta(seconds=1)
        time = after.strftime(LABEL_TIME)
    return f"{host}-{time}-{status.digest}.tar.gz"


def newest_archive(archives: Iterable[StoredArchive], host: str) -> StoredArchive | None:
    """Return the newest archive of a host."""
    return next((one for one in reversed(tuple(archives)) if one.host == host), None)


def expired_archives(archives: Sequence[StoredArchive], keep: Mapping[str, int], new: Iterable[str] = ()) -> list[str]:
    """List the archives that are too many, oldest first. Hosts in `new` get another archive in this run."""
    expired = []
    for host, count in keep.items():
        paths = [archive.path for archive in archives if archive.host == host]
        last = len(paths) if host in new else len(paths) - 1
        expired += [path for position, path in enumerate(paths) if not Retention(count).keeps(newer=last - position)]
    return expired
