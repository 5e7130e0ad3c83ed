"""Files of this machine that go to hosts. Each is read once for all hosts to get its checksum."""

import hashlib
import os
import stat
import time
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cached_property

from nornir_stack.caching import shared_cache
from nornir_stack.errors import UsageError
from nornir_stack.redaction.masking import contains_secret
from nornir_stack.remote_files.states import DIFF_BYTES

_COPIED_RIGHTS = 0o755  # the umask of this machine must not let others write on a host
_SETTLED_SECONDS = 2.0  # the coarsest clock of a file system. A younger file can change again and keep its times


@dataclass(frozen=True)
class LocalFile:
    """A regular file. It is read when `checksum` or `has_secret` is first needed. `version` changes with the content."""

    path: str
    size: int
    rights: int
    version: tuple[int, int, int]
    is_young: bool

    @property
    def checksum(self) -> str:
        return self._summary[0]

    @property
    def has_secret(self) -> bool:
        """False for a large file."""
        return self._summary[1]

    @cached_property
    def _summary(self) -> tuple[str, bool]:
        summarize = _summarize if self.is_young and self.size <= DIFF_BYTES else _summarize_once
        try:
            return summarize(self.path, self.size, self.version)
        except OSError as error:
            raise unreadable(error) from None

    def read(self) -> bytes:
        """Return the whole content. Raise UsageError if it is no longer the one with this checksum."""
        content = self.read_piece(0, self.size)
        if hashlib.sha256(content).hexdigest() != self.checksum:
            raise self._changed()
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
            raise self._changed()
        return piece

    def _changed(self) -> UsageError:
        return UsageError(f"{self.path} changed while it was sent. Try again when it is complete.")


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
    """Read the size and the rights of a file. The path is absolute."""
    try:
        status = os.stat(path)  # noqa: PTH116  as above
    except OSError as error:
        raise unreadable(error) from None
    if stat.S_ISDIR(status.st_mode):
        raise UsageError(f"{path} is a folder. Copy it with system.tree.")
    if not stat.S_ISREG(status.st_mode):
        raise UsageError(f"{path} is not a regular file, so it cannot be copied.")
    version = (status.st_ino, status.st_mtime_ns, status.st_ctime_ns)
    is_young = time.time() - status.st_ctime < _SETTLED_SECONDS
    return LocalFile(path, status.st_size, copied_rights(status), version, is_young)


def _summarize(path: str, size: int, _version: object) -> tuple[str, bool]:
    """Return the checksum of a file, and whether it has a secret."""
    with open(path, "rb", buffering=0) as file:  # noqa: PTH123  as above
        if size > DIFF_BYTES:
            return hashlib.file_digest(file, "sha256").hexdigest(), False
        content = file.readall()
    return hashlib.sha256(content).hexdigest(), contains_secret(content.decode("utf-8", "replace"))


_summarize_once = shared_cache(size=100_000)(_summarize)
