"""Copy a file from a host to this machine. A large one travels in pieces."""

import hashlib
import os
from dataclasses import dataclass
from pathlib import Path
from typing import BinaryIO

from nornir_stack.command_limits import LONG_SECONDS
from nornir_stack.commands import read_script, sh
from nornir_stack.errors import NornirStackError, UsageError
from nornir_stack.file_tasks.argument_checks import file_path
from nornir_stack.file_tasks.upload import read_target
from nornir_stack.node import Node
from nornir_stack.node.transfer_progress import Counter
from nornir_stack.remote_files.shell import file_commands, pieces_and_batches
from nornir_stack.remote_files.states import FileState

_READ_PART = file_commands.PATH_FUNCTIONS + file_commands.CHECKSUM_FUNCTION + read_script("read_part.sh")


@dataclass(frozen=True)
class Fetched:
    """The copy of a host's file on this machine. `size` is in bytes, and `changed` says that the copy is new or differs."""

    file: str
    size: int
    changed: bool


def fetch_file(node: Node, path: str, folder: str) -> Fetched:
    """Do the work of `system.fetch`."""
    path = file_path(path)
    copy = Path(folder).expanduser().absolute() / node.name.replace("/", "_") / path.lstrip("/")
    now = read_target(node, path)
    if now is None and not node.gate.pending:
        hint = " system.fetch takes no patterns, so name one file." if set(path) & set("*?[") else ""
        raise UsageError(f"{node.name}: {path} does not exist.{hint}")

    def store() -> None:
        if now is not None:  # only a dry run comes here without the file, and that stores nothing
            _store(node, path, now, copy)

    try:
        if now is not None and copy.exists() and _checksum_of(copy) == now.sha256:
            return Fetched(str(copy), copy.stat().st_size, changed=False)
        diff = f"--- {node.name}:{path}\n+++ {copy}\n+a copy on this machine\n"
        node.host_files.change(f"fetch {path} to {copy}", store, diff=diff, path=str(copy))
    except OSError as error:
        raise UsageError(f"Cannot write {copy} on this machine: {error.strerror}.") from None
    return Fetched(str(copy), _size_of(now) if now else 0, changed=True)


def _size_of(now: FileState) -> int:
    """Return the size of a file. That of a file in /proc is known only after it was read."""
    return now.size if now.content is None else len(now.content)


def _checksum_of(path: Path) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def _store(node: Node, path: str, now: FileState, copy: Path) -> None:
    """Write the copy. It gets its name only when it is complete."""
    copy.parent.mkdir(parents=True, exist_ok=True)
    part = copy.with_name(f".nornir-stack.{hashlib.sha256(os.fsencode(copy.name)).hexdigest()[:16]}.part")
    with open(part, "ab", opener=lambda name, flags: os.open(name, flags | os.O_NOFOLLOW, 0o600)) as file:
        if now.content is not None:
            file.truncate(0)
            file.write(now.content)
        else:
            _receive(node, path, now, file, part)
        file.flush()
        os.fsync(file.fileno())
    part.replace(copy)


def _receive(node: Node, path: str, now: FileState, file: BinaryIO, part: Path) -> None:
    """Receive the bytes that a file had when its state was read. So a log that grows has an end."""
    arrived = file.tell()
    if arrived and (arrived > now.size or _checksum_of(part) != _checksum_on_host(node, path, arrived)):
        arrived = file.truncate(0)
    counter = Counter(arrived, now.size)
    while arrived < now.size:
        size = min(pieces_and_batches.PIECE_BYTES, now.size - arrived)
        command = sh(_READ_PART, path, str(arrived), str(size), label=f"read a piece of {path}", secret_output=True)
        piece = node.host_files.send(command).out
        if len(piece) != size:
            break
        arrived += file.write(piece)
        file.flush()
        counter.count(arrived)
    checksum = _checksum_of(part)
    if arrived != now.size or (checksum != now.sha256 and checksum != _checksum_on_host(node, path, now.size)):
        part.unlink()
        raise NornirStackError(f"{node.name}: {path} was rewritten while it was fetched. Try again, or fetch a copy of it.")


def _checksum_on_host(node: Node, path: str, size: int) -> str:
    command = sh(_READ_PART, path, "0", str(size), "sum", label=f"compute the checksum of {path}")
    return node.host_files.send(command, timeout=LONG_SECONDS).text.split()[0]
