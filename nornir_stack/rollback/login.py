"""Change a file that decides who can log in, and restore it unless a new login works."""

from __future__ import annotations

from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING

from nornir_stack.commands import command, read_script, sh
from nornir_stack.connections import try_new_login
from nornir_stack.errors import ConnectError, NornirStackError, RollbackError, RolledBackError, UsageError
from nornir_stack.remote_files import files
from nornir_stack.rollback.scripts import steps_script

if TYPE_CHECKING:
    from collections.abc import Iterator

    from nornir_stack.commands import Output
    from nornir_stack.node import Node

UNDO_SECONDS = 60
_SEND_TIMEOUT = 20.0
_TIMER = read_script("login.sh")


@contextmanager
def checked_by_login(node: Node, path: str) -> Iterator[None]:
    """Restore a file after the block, unless a new login works. Use it for a file that each login reads, such as one of sudoers.

        with checked_by_login(node, path):
            node.write_file(path, text)

    The block and the login have a minute. Then the host restores the file by itself, even if the run was killed.

    Raises:
        RolledBackError: The file has its old content.
        RollbackError: The login failed, and the file may still have the new content.
    """
    if node.dry_run or node.host.get("connection") == "local":
        yield
        return
    folder = _start_timer(node, path)
    try:
        yield
    except Exception:
        with suppress(NornirStackError):  # then the timer does it
            _send(node, "undo", folder)
        raise
    try:
        try_new_login(node.host, node.task.nornir.config)
    except ConnectError as error:
        problem = f"{node.name}: no new login was possible after the change of {path}"
        if not _send(node, "undo", folder).ok:
            raise RollbackError(f"{problem}, and its restore failed. Look at the file now. {error}") from None
        raise RolledBackError(
            f"{problem}, so it was restored. Keep the key and the rights with which you log in. {error}"
        ) from None
    if not _send(node, "confirm", folder).ok:
        raise RolledBackError(
            f"{node.name}: the change of {path} took over {UNDO_SECONDS} s, so it was restored. Run this again."
        )


def _start_timer(node: Node, path: str) -> str:
    """Give the host the command that restores the file. Return its folder."""
    old = node.file_state(path)
    if old is None:
        restore = command("rm", "-f", "--", path)
    elif old.content is None:
        raise UsageError(f"{node.name}: cannot save {path}, because it is not a regular file of at most 1 MiB.")
    else:
        restore = files.write_command(path, old.content, mode=old.mode, owner=f"{old.uid}:{old.gid}")
    start = sh(_TIMER, "start", str(UNDO_SECONDS), stdin=steps_script([restore]), label=f"start the timer that restores {path}")
    return node.connection.run(start, timeout=_SEND_TIMEOUT).check().text


def _send(node: Node, verdict: str, folder: str) -> Output:
    """Use the old connection, which stays open whatever the file says."""
    return node.connection.run(sh(_TIMER, verdict, folder, label=f"{verdict} the change of the logins"), timeout=_SEND_TIMEOUT)
