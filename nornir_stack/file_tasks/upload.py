"""Copy a file from this machine to a host. A large one travels in pieces, so that neither end has it in memory."""

import posixpath
from functools import partial
from pathlib import Path

from nornir_stack.command_limits import LONG_SECONDS
from nornir_stack.file_tasks.argument_checks import check_attributes, file_path
from nornir_stack.file_tasks.local_files import LocalFile, examining, local_file
from nornir_stack.node import Node
from nornir_stack.node.large_writes import install, send_pieces
from nornir_stack.node.login_checks import guard_logins
from nornir_stack.remote_files.comparison import plan_write
from nornir_stack.remote_files.states import DIFF_BYTES, FileState, after_transfer, require_regular


def upload_file(node: Node, source: str, path: str, *, mode: str, owner: str) -> bool:
    """Do the work of `system.upload`."""
    path = file_path(path)
    check_attributes(path, mode=mode, owner=owner)
    file = local_file(str(Path(source).expanduser().absolute()))
    with examining([file]):
        now = read_target(node, path)
    if now is None and not mode:
        mode = safe_mode(file.rights, has_secret=file.has_secret, owner=owner)
    with guard_logins(node, [path]):
        if file.size > DIFF_BYTES:
            create_parent(node, path, now)
            return send_large_file(node, file, path, now, mode=mode, owner=owner)
        change = plan_write(path, now, file.read(), mode=mode, owner=owner)
        create_parent(node, path, now)
        return node.host_files.apply(change)


def safe_mode(rights: int, *, has_secret: bool, owner: str) -> str:
    """Return the mode of a copy. Only the owner may read a secret, and a group that `owner` names."""
    if has_secret:
        rights &= 0o750 if ":" in owner else 0o700
    return f"{rights:04o}"


def read_target(node: Node, path: str) -> FileState | None:
    """Read the state and the checksum of a regular file of any size."""
    now = node.host_files.state(path, ignore_pending=True, checksum=True, timeout=LONG_SECONDS)
    return require_regular(node.name, path, now)


def create_parent(node: Node, path: str, now: FileState | None) -> None:
    """Create the folder of a file that does not exist yet."""
    if now is None:
        node.make_directory(posixpath.dirname(path), ignore_pending=True)


def send_large_file(node: Node, file: LocalFile, path: str, now: FileState | None, *, mode: str, owner: str) -> bool:
    """Send a file in pieces, unless the host has it. Return whether anything changed."""
    then = after_transfer(now, path, source=file.path, size=file.size, checksum=file.checksum)
    transfer = partial(send_pieces, node.host_files, path, then, file.read_piece)
    return install(node.host_files, path, now, then, transfer, mode=mode, owner=owner)
