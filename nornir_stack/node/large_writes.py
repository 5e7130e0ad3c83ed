"""Replace a file of a host by a content that is too large for one command. It travels in pieces, and a later run continues."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial

from nornir_stack.command_limits import LONG_SECONDS
from nornir_stack.commands import sh
from nornir_stack.node.file_access import HostFiles
from nornir_stack.node.transfer_progress import Counter
from nornir_stack.remote_files.comparison import plan_attributes, require_text_mode
from nornir_stack.remote_files.secret_modes import choose_mode
from nornir_stack.remote_files.shell import file_commands, pieces_and_batches
from nornir_stack.remote_files.states import DIFF_BYTES, FileState, after_write, with_attributes
from nornir_stack.secret import Secret, require_no_placeholder, reveal


def write_large(
    host: HostFiles,
    path: str,
    content: str | bytes | Secret,
    *,
    mode: str,
    owner: str,
    backup: bool,
    ignore_pending: bool,
    has_reveal: bool,
) -> bool:
    """Do the work of `Node.write_file` for a large content, without copying it."""
    require_text_mode(path, mode)
    now = host.regular_file(path, ignore_pending=ignore_pending, limit=DIFF_BYTES)
    mode = choose_mode(path, content, now, mode=mode, owner=owner, has_reveal=has_reveal)
    wanted = reveal(content)
    require_no_placeholder(wanted)
    then = after_write(now, path, wanted, mode="", owner="")
    transfer = partial(send_pieces, host, path, then, lambda offset, size: wanted[offset : offset + size])
    return install(host, path, now, then, transfer, mode=mode, owner=owner, backup=backup)


def install(
    host: HostFiles,
    path: str,
    now: FileState | None,
    then: FileState,
    transfer: Callable[[], None],
    *,
    mode: str,
    owner: str,
    backup: bool = False,
) -> bool:
    """Let `transfer` bring a content into the stage of a file, and replace the file by it. Return whether anything changed."""
    checksum = then.sha256
    if now is not None and now.sha256 == checksum:
        return host.apply(plan_attributes(path, now, mode=mode, owner=owner))
    command = file_commands.install_command(path, then, mode=mode, owner=owner, now=now, backup=backup)

    def send() -> None:
        transfer()
        host.send(command, timeout=LONG_SECONDS)

    diff = f"--- /dev/null\n+++ {path}\n" if now is None else f"--- {path}\n+++ {path}\n-SHA-256 {now.sha256}\n"
    host.change(command.line, send, diff=f"{diff}+SHA-256 {checksum}\n", path=path)
    host.note(path, now, with_attributes(then, mode=mode, owner=owner))
    return True


def send_pieces(host: HostFiles, path: str, then: FileState, read_piece: Callable[[int, int], bytes]) -> None:
    """Send what the stage of a file lacks of the content `then`. `read_piece` takes an offset and a size."""

    def append(piece: bytes) -> int:
        receive = sh(file_commands.RECEIVE_PIECE, path, then.sha256, str(len(piece)), label=f"send a piece of {path}")
        return int(host.send(replace(receive, stdin=piece, is_piece=True)).text)

    arrived = append(b"")
    counter = Counter(arrived, then.size)
    while arrived < then.size:
        arrived = append(read_piece(arrived, pieces_and_batches.PIECE_BYTES))
        counter.count(arrived)
