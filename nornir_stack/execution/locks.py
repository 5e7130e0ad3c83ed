"""Locks: one run at a time on a host, and one run of an inventory or group on this machine, for all its users."""

import errno
import fcntl
import getpass
import hashlib
import os
import socket
import stat
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import TextIO

from nornir.core.configuration import Config
from nornir.core.inventory import Host, Inventory

from nornir_stack.connections import acquire_lock, release_lock
from nornir_stack.errors import CancelledError, NornirStackError
from nornir_stack.lock_held_error import LockedError
from nornir_stack.selection.selectors import has_shell

# On tmpfs, so a reboot deletes it together with every holder.
HOST_LOCK = "/run/lock/nornir-stack"


def lock_owner(run: str, chain: str) -> str:
    """Describe a run in one line, for others who wait for its lock."""
    since = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    try:
        user = getpass.getuser()
    except KeyError, OSError:  # containers often run with an ID that has no name
        user = str(os.getuid())
    return f"{user}@{socket.gethostname()} pid {os.getpid()} since {since} for run {run} ({chain})"


def lock_host(host: Host, config: Config, who: str) -> str:
    """Lock a host. Return the owner of the lock if another run has it, and otherwise an empty string.

    A host without a shell, such as an API, has no lock. An unreachable host is locked as soon as it can be reached.
    """
    if has_shell(host):
        try:
            acquire_lock(host, config, HOST_LOCK, who)
        except LockedError as locked:
            return locked.holder
    return ""


def unlock_host(host: Host, who: str) -> None:
    """Release the lock of a host, if `who` has it. A new connection does not take it again."""
    if has_shell(host):
        release_lock(host, HOST_LOCK, who)


_PAUSE = 0.2
_OWNER_LENGTH = 500
_FOR_ALL = 0o666


@contextmanager
def inventory_lock(
    inventory: Inventory, who: str, wait: float, stopping: Callable[[], bool], *, group: str = ""
) -> Iterator[None]:
    """Hold the lock of an inventory (its hosts and their addresses), or of one of its groups. It ends with this process, whatever happens.

    Args:
        inventory: Two inventories with the same hosts share a lock.
        who: One line that describes the run.
        wait: Seconds to wait for another run, before LockedError is raised.
        stopping: Returns whether the run was interrupted. Then CancelledError is raised.
        group: The name of a group or cluster. Its lock is independent of that of the inventory.
    """
    hosts = sorted(f"{name} {host.hostname}" for name, host in inventory.hosts.items())
    lines = [*hosts, group] if group else hosts
    digest = hashlib.sha256("\n".join(lines).encode()).hexdigest()[:16]
    path = _lock_folder() / f"nornir-stack-{digest}"
    end = time.monotonic() + wait
    with _opened(path) as lock:
        while True:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                break
            except BlockingIOError:
                if stopping():
                    raise CancelledError("The run was interrupted while it waited for another run of this inventory.") from None
                if time.monotonic() > end:
                    lock.seek(0)
                    where = f"The group '{group}'" if group else "This inventory"
                    raise LockedError(where, lock.read(_OWNER_LENGTH).strip() or "another run") from None
                time.sleep(_PAUSE)
        with suppress(OSError):  # on a full disk the lock is still held, but its owner is unknown
            lock.truncate(0)
            os.write(lock.fileno(), who.encode())  # not buffered, so close() does not try again
        try:
            yield
        finally:
            with suppress(OSError):
                lock.truncate(0)


def _lock_folder() -> Path:
    """Return a folder that is the same for all users. Services often have their own /tmp, but not all systems open /run/lock to all."""
    if folder := os.environ.get("NORNIR_STACK_LOCKS"):
        return Path(folder)
    with suppress(OSError):
        if Path("/run/lock").stat().st_mode & stat.S_IWOTH:
            return Path("/run/lock")
    return Path("/tmp")  # noqa: S108  `_open_shared` distrusts what it finds there


def _opened(path: Path) -> TextIO:
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        return open(_open_shared(path), "a+", encoding="utf-8", errors="replace")
    except OSError as error:
        raise NornirStackError(
            f"Cannot create the lock of this inventory: {path}: {error.strerror}. Remove that file, or let all operators set"
            " NORNIR_STACK_LOCKS to another folder."
        ) from None


def _open_shared(path: Path) -> int:
    """Open a file that each user can lock. Another user may have put something else at its path."""
    flags = os.O_RDWR | os.O_APPEND | os.O_NOFOLLOW | os.O_NONBLOCK
    try:
        descriptor = os.open(path, flags | os.O_CREAT | os.O_EXCL)
    except FileExistsError:
        descriptor = os.open(path, flags)  # with O_CREAT, fs.protected_regular denies the file of another user
    else:
        os.fchmod(descriptor, _FOR_ALL)
    state = os.fstat(descriptor)
    if not stat.S_ISREG(state.st_mode) or state.st_nlink != 1:
        os.close(descriptor)
        raise OSError(errno.EINVAL, "Not a plain file")
    return descriptor
