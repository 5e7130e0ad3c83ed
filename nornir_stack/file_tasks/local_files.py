"""Files of this machine that go to hosts. Each is read once for all hosts to get its checksum."""

import hashlib
import os
import stat
import time
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import NamedTuple

from nornir_stack.caching import shared_cache
from nornir_stack.errors import UsageError
from nornir_stack.redaction.masking import contains_secret
from nornir_stack.remote_files.states import DIFF_BYTES

_COPIED_RIGHTS = 0o755  # the umask of this machine must not let others write on a host
_SETTLED_SECONDS = 2.0  # the coarsest clock of a file system. A younger file can change again and keep its times


class _Summary(NamedTuple):
    size: int
    rights: int
    checksum: str
    has_secret: bool


class LocalFile:
    """A regular file. It is examined when an attribute other than `path` is first needed."""

    __slots__ = ("_known", "path")  # a tree has many

    def __init__(self, path: str) -> None:
        self.path = path
        self._known: _Summary | None = None

    @property
    def size(self) -> int:
        return self._summary().size

    @property
    def rights(self) -> int:
        return self._summary().rights

    @property
    def checksum(self) -> str:
        return self._summary().checksum

    @property
    def has_secret(self) -> bool:
        """False for a large file."""
        return self._summary().has_secret

    def _summary(self) -> _Summary:
        if self._known is None:
            self._known = _examine(self.path)
        return self._known

    def read(self) -> bytes:
        """Return the whole content. Raise UsageError if it is no longer the one with this checksum."""
        content = self.read_piece(0, self.size)
        if hashlib.sha256(content).hexdigest() != self.checksum:
            raise _changed(self.path)
        return content

    def read_piece(self, offset: int, size: int) -> bytes:
        """Return at most `size` bytes."""
        size = min(size, self.size - offset)
        try:
            with open(self.path, "rb") as file:  # noqa: PTH123  Path is slow for the files of a large tree
                file.seek(offset)
                piece = file.read(size)
        except OSError as error:
            raise unreadable(error) from None
        if len(piece) != size:
            raise _changed(self.path)
        return piece


def _changed(path: str) -> UsageError:
    return UsageError(f"{path} changed while it was sent. Try again when it is complete.")


@contextmanager
def examining(files: Iterable[LocalFile]) -> Iterator[None]:
    """Compute the checksums of files while the block waits for the host. Raise UsageError after it if one cannot be read."""
    with ThreadPoolExecutor(1) as pool:
        checksums = pool.submit(lambda: [file.checksum for file in files])
        yield
        checksums.result()


def copied_rights(status: os.stat_result) -> int:
    """Return the mode that the copy of a file or folder gets."""
    return status.st_mode & _COPIED_RIGHTS


def unreadable(error: OSError) -> UsageError:
    """Return the error for a file of this machine that cannot be read."""
    return UsageError(f"Cannot read {error.filename} on this machine: {error.strerror}.")


def local_file(path: str) -> LocalFile:
    """Return the file at an absolute path. Raise UsageError if there is no regular one."""
    _read_status(path)
    return LocalFile(path)


def _read_status(path: str) -> os.stat_result:
    try:
        status = os.stat(path)  # noqa: PTH116  as above
    except OSError as error:
        raise unreadable(error) from None
    if stat.S_ISREG(status.st_mode):
        return status
    if stat.S_ISDIR(status.st_mode):
        raise UsageError(f"{path} is a folder. Copy it with system.tree.")
    raise UsageError(f"{path} is not a regular file, so it cannot be copied.")


def _examine(path: str) -> _Summary:
    status = _read_status(path)
    version = (status.st_ino, status.st_mtime_ns, status.st_ctime_ns)  # it changes with the content
    is_young = time.time() - status.st_ctime < _SETTLED_SECONDS
    summarize = _summarize if is_young and status.st_size <= DIFF_BYTES else _summarize_once
    try:
        checksum, has_secret = summarize(path, status.st_size, version)
    except OSError as error:
        raise unreadable(error) from None
    return _Summary(status.st_size, copied_rights(status), checksum, has_secret)


def _summarize(path: str, size: int, _version: object) -> tuple[str, bool]:
    """Return the checksum of a file, and whether it has a secret."""
    if size > DIFF_BYTES:
        with open(path, "rb", buffering=0) as file:  # noqa: PTH123  as above
            return hashlib.file_digest(file, "sha256").hexdigest(), False
    descriptor = os.open(path, os.O_RDONLY)  # a file object needs twice the system calls
    try:
        content = os.read(descriptor, size + 1)
    finally:
        os.close(descriptor)
    if len(content) != size:
        raise _changed(path)
    return hashlib.sha256(content).hexdigest(), contains_secret(content.decode("utf-8", "replace"))


_summarize_once = shared_cache(size=100_000)(_summarize)
