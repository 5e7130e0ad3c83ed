"""The lock of a host, which keeps other runs away from it.

The lock is a flock on a file descriptor of the persistent shell. The file's only line names the owner. Commands inherit the
descriptor. If this machine crashes, a command that still runs therefore keeps the lock, and nothing has to be cleaned up later.

After a power cut of this machine, sshd would keep the shell for hours. So the host ends a connection that has the lock and is
silent. The heartbeat is the keepalive message of SSH.
"""

from collections.abc import Callable

from nornir_stack.commands import read_script
from nornir_stack.errors import ConnectError, UsageError
from nornir_stack.lock_held_error import LockedError, LockLostError
from nornir_stack.paths import ROLLBACK_FOLDER
lazy from nornir_stack.connections.shell.protocol import Reply

EXPIRY_SECONDS = 180.0  # of silence, until a host ends the connection that has its lock
_WATCH_PAUSES = 36  # so the host looks every five seconds
_LOCKED, _EXPIRED = 75, 76  # exit codes of acquire_lock.sh
_WATCH = read_script("watch_client.sh")
_ACQUIRE = read_script("acquire_lock.sh")
_RELEASE = read_script("release_lock.sh")
_BREAK = read_script("break_lock.sh")


class HostLock:
    """The lock file that a connection holds: one at most.

    Args:
        name: The host's name for errors.
        uid: The user ID of the shell.
        run: Runs a script with arguments in the shell itself.
    """

    def __init__(self, name: str, uid: int, run: Callable[..., Reply]) -> None:
        self._name, self._uid, self._run = name, uid, run
        self._is_lost = False
        self.path, self.owner = "", ""

    def acquire(self, path: str, owner: str) -> None:
        """Acquire the lock file `path` in the name of `owner`. Do nothing if this owner has it already.

        Raises:
            LockedError: Another owner has the lock.
        """
        if not path.startswith("/") or "\n" in owner:
            raise UsageError(f"Invalid lock: the path must be absolute and the owner one line, not {path!r} and {owner!r}.")
        if not self.owner:
            self._acquire(path, owner)
        elif (path, owner) != (self.path, self.owner):
            raise LockedError(f"{self._name}:{path}", self.owner)

    def release(self, path: str) -> None:
        """Release the lock, even if a process that a command left behind still has it open."""
        if self.owner and path == self.path:
            owner, self.path, self.owner, self._is_lost = self.owner, "", "", False
            self._run(_RELEASE, self._file(path), owner, ROLLBACK_FOLDER)

    def break_lock(self, path: str) -> str:
        """Break a stale lock of another run. Return its owner."""
        return self._run(_BREAK, self._file(path), self._folder(path)).out.decode("utf-8", "replace").strip()

    def mark_lost(self) -> None:
        """Note that the shell which had the lock is gone."""
        self._is_lost = bool(self.owner)

    def restore(self) -> None:
        """Acquire a lost lock again. Until this works, no command may run."""
        if self._is_lost:
            self._is_lost = False  # `_acquire` runs a script, which calls this method again
            try:
                self._acquire(self.path, self.owner)
            except BaseException:  # also on Ctrl-C: the lock is still lost
                self._is_lost = True
                raise

    def _acquire(self, path: str, owner: str) -> None:
        file = self._file(path)
        pause = f"{EXPIRY_SECONDS / _WATCH_PAUSES:g}"
        reply = self._run(_ACQUIRE, file, owner, self._folder(path), _WATCH, pause, str(_WATCH_PAUSES))
        if reply.exit_code == _EXPIRED:
            raise LockLostError(f"{self._name} heard nothing of it for {EXPIRY_SECONDS:g} s, and then another run had the lock")
        holder = reply.out.decode("utf-8", "replace").strip()
        if reply.exit_code == _LOCKED and holder != owner:
            raise LockedError(f"{self._name}:{path}", holder or "an unknown run")
        if reply.exit_code not in {0, _LOCKED}:
            reason = reply.err.decode("utf-8", "replace").strip()
            raise ConnectError(f"{self._name}: cannot create the lock file {file}: {reason}")
        # If our own name is in the locked file, a process that an earlier command left behind has the lock. Try again later.
        self.path, self.owner, self._is_lost = path, owner, reply.exit_code == _LOCKED

    def _file(self, path: str) -> str:
        """Return the file to lock."""
        return f"{folder}/lock" if (folder := self._folder(path)) else path

    def _folder(self, path: str) -> str:
        """Return the private folder of the lock, or '' for root. Other users may not have access to /run/lock."""
        if self._uid == 0 or not path.startswith("/run/lock/"):
            return ""
        return f"/tmp/{path.rpartition('/')[2]}-{self._uid}"  # noqa: S108  acquire_lock.sh checks its owner and mode
