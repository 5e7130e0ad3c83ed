"""The state of a file on a host, and what it will be after a change."""

import hashlib
import os
import stat
from dataclasses import dataclass, field, replace

from nornir_stack.errors import UsageError
from nornir_stack.value_parsers import parse_mode

_COPY_NAME_BYTES = 230  # a name has at most 255, with the checksum and the ending of a temporary file
DIFF_BYTES = 1 << 20  # of a larger file, only the state is read, unless its content is asked for
LINK = "symbolic link"  # the kind in stat(1). Only a link that leads to nothing has it, since links are followed


@dataclass(frozen=True)
class FileState:
    """The state of a file.

    Attributes:
        path: Where the file is. For a link it is the target.
        kind: As in stat(1), such as `regular file` or `directory`.
        mode: Octal, without a leading zero, such as `644`.
        size: Bytes.
        content: None unless it is a regular file of at most DIFF_BYTES.
        link: The requested path is a link.
        store: The folder on the host for records and copies of files.
        written: The checksum of the content that this library wrote last, or '' if it never wrote the file.
        large: The checksum of a content that was not read, if it was asked for.
        source: In a dry run, the local file or the URL whose content the file would have.
        target: The text of a link that was not followed: one in a tree, or one that a dry run would have made.
    """

    path: str
    kind: str
    mode: str
    owner: str
    group: str
    size: int
    content: bytes | None
    link: bool = False
    store: str = ""
    written: str = ""
    large: str = ""
    uid: str = field(default="", compare=False, repr=False)
    gid: str = field(default="", compare=False, repr=False)
    source: str = field(default="", compare=False, repr=False)
    target: str = field(default="", compare=False, repr=False)

    @property
    def checksum(self) -> str:
        """The checksum of the content, or '' if there is none."""
        return checksum_of(self.content) if self.content else self.large

    @property
    def sha256(self) -> str:
        """As `checksum`, but an empty content has one too."""
        return self.large if self.content is None else checksum_of(self.content)

    @property
    def is_private(self) -> bool:
        """Whether only some users may read the file. It can then have secrets that this process does not know."""
        return not int(self.mode, 8) & stat.S_IROTH

    @property
    def is_foreign(self) -> bool:
        """Whether others wrote the content, or changed it since this library wrote it."""
        return self.checksum not in {"", self.written}

    @property
    def copy(self) -> str:
        """The path for a copy of this content. Equal contents have one copy."""
        folder, _, name = self.path.rpartition("/")
        short_name = os.fsdecode(os.fsencode(name)[:_COPY_NAME_BYTES])
        return f"{self.store}/replaced{folder}/{short_name}.{self.checksum[:12]}"


def checksum_of(content: bytes) -> str:
    """Return the SHA-256 checksum in hexadecimal."""
    return hashlib.sha256(content).hexdigest()


def require_absolute(path: str) -> None:
    """Raise UsageError for a relative path."""
    if not path.startswith("/"):
        raise UsageError(f"The path of a file on a host must be absolute: {path!r}")


def require_regular(host: str, path: str, now: FileState | None) -> FileState | None:
    """Return the state of a regular file, or None if there is none. Raise UsageError for another kind of file."""
    if now is None or now.kind == LINK:
        return None
    if not now.kind.startswith("regular"):
        raise UsageError(f"{host}: {path} is not a regular file but a {now.kind}.")
    return now


def mode_bits(path: str, mode: str) -> int:
    """Parse an octal mode. Raise UsageError for another text."""
    try:
        return parse_mode(mode)
    except ValueError as error:
        raise UsageError(f"{path}: {error}") from None


def has_other_attributes(now: FileState, *, mode: str, owner: str) -> bool:
    """Return whether the mode (octal) or the owner (`USER` or `USER:GROUP`) differs. Empty values match everything."""
    user, _, group = owner.partition(":")
    is_owned = user in {"", now.owner, now.uid} and group in {"", now.group, now.gid}
    return not is_owned or bool(mode and mode_bits(now.path, mode) != int(now.mode, 8))


def after_write(now: FileState | None, path: str, content: bytes, *, mode: str, owner: str) -> FileState:
    """Return the state of a file after a write, for a dry run."""
    now = now or FileState(path, "regular file", "644", "root", "root", 0, b"")
    now = replace(now, kind="regular file", size=len(content), content=content, written=checksum_of(content), source="")
    return with_attributes(now, mode=mode, owner=owner)


def after_transfer(now: FileState | None, path: str, *, source: str, size: int, checksum: str) -> FileState:
    """Return the state of a file whose new content is not in memory."""
    now = now or FileState(path, "regular file", "644", "root", "root", 0, None)
    return replace(now, kind="regular file", size=size, content=None, written=checksum, large=checksum, source=source)


def new_directory(path: str, *, mode: str, owner: str) -> FileState:
    """Return the state of a new directory, for a dry run."""
    return with_attributes(FileState(path, "directory", "755", "root", "root", 0, None), mode=mode, owner=owner)


def with_attributes(now: FileState, *, mode: str, owner: str) -> FileState:
    """Return the state of a file after a change of its mode or owner. Empty values change nothing."""
    user, _, group = owner.partition(":")
    mode = f"{mode_bits(now.path, mode):o}" if mode else now.mode
    uid, gid = now.uid if user in {"", now.owner} else "", now.gid if group in {"", now.group} else ""
    return replace(now, mode=mode, owner=user or now.owner, group=group or now.group, uid=uid, gid=gid)
