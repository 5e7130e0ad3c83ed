"""The commands that read, write and remove a file of a host. `Node` runs them."""

import re
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import replace

from nornir_stack.commands import Command, Output, read_script, sh
from nornir_stack.errors import RefusedError
from nornir_stack.paths import HOST_FOLDER
from nornir_stack.remote_files.states import DIFF_BYTES, FileState, checksum_of, require_absolute
from nornir_stack.stored_formats import StoredFormat


def _read_code(*names: str) -> str:
    """Read scripts without their comments. They travel with each command, and bash reads them byte by byte."""
    return re.sub(r"(?m)^ *(#.*)?\n", "", read_script(*names))


_SET_ATTRIBUTES = _read_code("paths.sh", "set_attributes.sh")
_MAKE_DIRECTORY = _read_code("paths.sh", "make_directory.sh")
_READ_STATE = _read_code("paths.sh", "store.sh", "checksum.sh", "read_state.sh")
_RECORD_FORMAT = StoredFormat("the record of its checksum")
_SET_FORMAT = f"format={shlex.quote(_RECORD_FORMAT.format_text('', as_comment=True))}\n"
_WRITE = _SET_FORMAT + "transferred=\n" + _read_code("paths.sh", "store.sh", "write.sh")
_INSTALL = _SET_FORMAT + _read_code("paths.sh", "store.sh", "stage.sh", "checksum.sh", "check_transfer.sh", "write.sh")
_CREATE = _SET_FORMAT + _read_code("paths.sh", "store.sh", "stage.sh", "create.sh")
_READ_FUNCTIONS = f"{_read_code('paths.sh', 'store.sh', 'checksum.sh')}read_state() {{\n{_read_code('read_state.sh')}}}\n"
_ATTEMPT = _SET_FORMAT + _READ_FUNCTIONS + _read_code("attempt.sh")
_COMPARE = _READ_FUNCTIONS + _read_code("compare.sh")
_REMOVE = _read_code("paths.sh", "store.sh", "remove.sh")
PATH_FUNCTIONS = _read_code("paths.sh")
CHECKSUM_FUNCTION = _read_code("checksum.sh")
STAGE_FUNCTIONS = _read_code("paths.sh", "stage.sh")
RECEIVE_PIECE = STAGE_FUNCTIONS + _read_code("receive_piece.sh")
_REFUSED = 77  # the exit code of paths.sh


def read_command(path: str, limit: int | None = None, *, checksum: bool = False, any_link: bool = False) -> Command:
    """Return the command that reads the state and the content of a file, for `parse_state`.

    Args:
        path: Absolute.
        limit: Do not read the content of a larger file, in bytes.
        checksum: Read the checksum of a larger file instead.
        any_link: If the path is a link that another user controls, read the state of the link, and do not refuse.
    """
    require_absolute(path)
    words = ("" if limit is None else str(limit), "yes" if checksum else "", "yes" if any_link else "")
    return replace(sh(_READ_STATE, path, HOST_FOLDER, *words, label=f"read {path}"), max_output=None)


def compare_command(contents: Mapping[str, bytes], limit: int, mark: str) -> Command:
    """Return the command that reads those files that do not have these contents, for `parse_comparison`."""
    words = [mark, HOST_FOLDER, str(limit)]
    for path, content in contents.items():
        require_absolute(path)
        words += [path, checksum_of(content)]
    label = f"read {next(iter(contents))}, and {len(contents) - 1} more"
    return replace(sh(_COMPARE, *words, label=label, secret_output=True), max_output=None)


def parse_comparison(out: bytes, contents: Mapping[str, bytes], limit: int, mark: str) -> list[FileState | None]:
    """Parse the output of `compare_command`. The state of a file with the desired content has no record."""
    *answers, summary = out.split(mark.encode())
    lines = iter(summary.split(b"\n"))
    states = []
    for answer, content in zip(answers, contents.values(), strict=True):
        states.append(parse_state(next(lines) + b"\n" + content) if answer == b"=" else parse_state(answer, limit))
    return states


def check_output(host: str, output: Output) -> Output:
    """Return the output of a command of this module. Raise RefusedError for a link that another user controls, or CommandError."""
    if output.exit_code == _REFUSED:
        raise RefusedError(f"{host}: {output.stderr.strip()}")
    return output.check()


def parse_state(out: bytes, limit: int | None = None) -> FileState | None:
    """Parse the output of `read_command`. None means that the file does not exist."""
    if not out:
        return None
    head, _, content = out.partition(b"\n")
    kind, mode, owner, group, size, link, store, written, checksum, path = head.decode("utf-8", "surrogateescape").split("|", 9)
    written = _RECORD_FORMAT.parse_text(written.replace(";", "\n"), where=path)
    known = content if kind.startswith("regular") and (limit is None or int(size) <= limit) else None
    (owner, _, uid), (group, _, gid) = owner.partition(":"), group.partition(":")
    return FileState(path, kind, mode, owner, group, int(size), known, bool(link), store, written, checksum, uid, gid)


def describe_state(output: Output) -> list[str]:
    """Describe the output of `read_command` for the log of commands. The content can be a private key, so the log does not have it."""
    if not output.ok:
        return [output.summary()]
    now = parse_state(output.out)
    return [f"{now.kind}, mode {now.mode}, owner {now.owner}:{now.group}, {now.size} bytes" if now else "no such file"]


def write_command(
    path: str, content: bytes, *, mode: str = "", owner: str = "", now: FileState | None = None, backup: bool = False
) -> Command:
    """Return the command that replaces a file. By default mode and owner stay; a new file gets 0644 and root.

    Args:
        path: Absolute.
        content: The new content.
        mode: Octal.
        owner: `USER` or `USER:GROUP`.
        now: The current file. If it is foreign, the command keeps a copy, and the label of the command names the copy.
        backup: Keep a copy also of a file that this library wrote.
    """
    copy = now.copy if now and now.checksum and (backup or now.is_foreign) else ""
    words = (path, mode, owner, copy, str(len(content)), checksum_of(content), HOST_FOLDER)
    return sh(_WRITE, *words, stdin=content, label=f"write {path}{_naming(copy)}")


def attempt_command(path: str, change: Command) -> Command:
    """Return the command that reads a file, and runs a `write_command` or `directory_command` if attempt.sh allows it."""
    require_absolute(path)
    _, _, script, _, *values = change.argv
    label = f"{change.line}, if needed"
    rest = script.replace(PATH_FUNCTIONS, "")  # _ATTEMPT has them
    return sh(_ATTEMPT + rest, HOST_FOLDER, str(DIFF_BYTES), *values, stdin=change.stdin, label=label)


def install_command(path: str, content: FileState, *, mode: str, owner: str, now: FileState | None, backup: bool) -> Command:
    """Return the command that replaces a file as `write_command` does, by a transferred one with this size and checksum."""
    copy = now.copy if now and now.checksum and (backup or now.is_foreign) else ""
    words = (path, mode, owner, copy, str(content.size), content.checksum, HOST_FOLDER)
    return sh(_INSTALL, *words, label=f"write {path}{_naming(copy)}")


def create_command(folders: Sequence[tuple[str, str, int]], *, steps: bytes, contents: Sequence[bytes], label: str) -> Command:
    """Return the command that creates entries in folders. create.sh explains the arguments."""
    words = [HOST_FOLDER, str(len(steps))]
    for top, folder, stage in folders:
        words += [top, folder, str(stage)]
    return sh(_CREATE, *words, stdin=b"".join([steps, *contents]), label=label)


def remove_command(path: str, now: FileState) -> Command:
    """Return the command that deletes a file, or a link but not its target. It keeps a copy of a foreign file."""
    copy = now.copy if now.is_foreign and not now.link else ""
    return sh(_REMOVE, path, copy, HOST_FOLDER, label=f"remove {path}{_naming(copy)}")


def _naming(copy: str) -> str:
    return f", and keep the old file as {copy}" if copy else ""


def attributes_command(path: str, *, mode: str, owner: str) -> Command:
    """Return the command that sets the mode and the owner of a file."""
    wanted = " ".join(filter(None, [mode and f"mode {mode}", owner and f"owner {owner}"]))
    return sh(_SET_ATTRIBUTES, path, mode, owner, label=f"set {path}: {wanted}")


def directory_command(path: str, *, mode: str, owner: str) -> Command:
    """Return the command that creates a directory and its parents."""
    return sh(_MAKE_DIRECTORY, path, mode, owner, label=f"create the directory {path}")
