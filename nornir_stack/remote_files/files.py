"""Files on a host: the commands that read and write them, their states, and diffs. `Node` runs the commands."""

from __future__ import annotations

import hashlib
import re
import shlex
import stat
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from nornir_stack.commands import Command, read_script, sh
from nornir_stack.errors import RefusedError, UsageError
from nornir_stack.paths import HOST_FOLDER
from nornir_stack.redaction import SecretText, contains_secret, redact_lines
from nornir_stack.remote_files.diffs import redacted_diff
from nornir_stack.secret import Secret, reveal
from nornir_stack.stored_formats import StoredFormat
from nornir_stack.values import parse_mode

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from nornir_stack.commands import Output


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
_ATTEMPT = (
    f"{_SET_FORMAT}{_read_code('paths.sh', 'store.sh', 'checksum.sh')}"
    f"read_state() {{\n{_read_code('read_state.sh')}}}\n{_read_code('attempt.sh')}"
)
_REMOVE = _read_code("paths.sh", "store.sh", "remove.sh")
PATH_FUNCTIONS = _read_code("paths.sh")
CHECKSUM_FUNCTION = _read_code("checksum.sh")
STAGE_FUNCTIONS = _read_code("paths.sh", "stage.sh")
RECEIVE_PIECE = STAGE_FUNCTIONS + _read_code("receive_piece.sh")
_OVERLAP_BYTES = 1 << 16  # more than the length of a secret
DIFF_BYTES = 1 << 20  # of a larger file, only the state is read, unless its content is asked for
_OTHERS = 0o007
_REFUSED = 77  # the exit code of paths.sh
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
        return _checksum(self.content) if self.content else self.large

    @property
    def sha256(self) -> str:
        """As `checksum`, but an empty content has one too."""
        return self.large if self.content is None else _checksum(self.content)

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
        return f"{self.store}/replaced{self.path}.{self.checksum[:12]}"


def _checksum(content: bytes) -> str:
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
    words = (path, mode, owner, copy, str(len(content)), _checksum(content), HOST_FOLDER)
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


def create_command(folder: str, owner: str, entries: Sequence[str], contents: bytes, label: str) -> Command:
    """Return the command that creates the entries of a tree. create.sh explains the arguments."""
    return sh(_CREATE, folder, owner, HOST_FOLDER, *entries, stdin=contents, label=label)


def choose_mode(
    path: str, content: str | bytes | Secret, now: FileState | None, *, mode: str, owner: str, has_reveal: bool = False
) -> str:
    """Return the mode for a write, so that other users cannot read a secret. '' keeps the default of `write_command`.

    `has_reveal` states that a revealed secret went into a content that is not a SecretText.

    Raises:
        UsageError: `mode` lets all users read the secret.
        RefusedError: Only root could read the file afterwards, but it may belong to a service that runs as another user.
    """
    if not _mode_bits(path, mode or (now.mode if now else "644")) & _OTHERS:
        return mode
    is_traced = has_reveal or (isinstance(content, SecretText) and content.is_private)
    is_secret = isinstance(content, Secret) or (is_traced and not mode)
    if not is_secret and not any(contains_secret(text, escaped=not mode) for text in split_windows(reveal(content))):
        return mode
    if mode:
        raise UsageError(f"{path} has a secret, and mode {mode} lets all users read it. Use 0600, or 0640 with a group.")
    if now is None:
        return "0640" if ":" in owner else "0600"
    if not owner and now.owner == now.group == "root":
        raise RefusedError(
            f"{path} would have a secret, but all users can read this file. Give it to the group of its program first:"
            f" chgrp GROUP {path}; chmod 0640 {path}"
        )
    return f"{int(now.mode, 8) & ~_OTHERS:04o}"


def split_windows(content: bytes) -> Iterator[str]:
    """Yield pieces that overlap, for a search. The text of a large content needs several times its memory."""
    for start in range(0, len(content), DIFF_BYTES):
        yield content[start : start + DIFF_BYTES + _OVERLAP_BYTES].decode("utf-8", "replace")


def _mode_bits(path: str, mode: str) -> int:
    try:
        return parse_mode(mode)
    except ValueError as error:
        raise UsageError(f"{path}: {error}") from None


def remove_command(path: str, now: FileState) -> Command:
    """Return the command that deletes a file, or a link but not its target. It keeps a copy of a foreign file."""
    copy = now.copy if now.is_foreign and not now.link else ""
    return sh(_REMOVE, path, copy, HOST_FOLDER, label=f"remove {path}{_naming(copy)}")


def lost_lines(now: FileState, content: bytes) -> list[str]:
    """List the lines of a file that a new content lacks, without comments and secrets.

    If not everybody may read the file, only count the lines.
    """
    kept = set(content.splitlines())
    lines = [line.strip() for line in (now.content or b"").splitlines() if line not in kept]
    lost = [line for line in lines if line and not line.startswith(b"#")]
    if lost and now.is_private:
        return [f"{len(lost)} lines that only some users may read"]
    return redact_lines(b"\n".join(lost).decode("utf-8", "replace"))


def _naming(copy: str) -> str:
    return f", and keep the old file as {copy}" if copy else ""


def attributes_command(path: str, *, mode: str, owner: str) -> Command:
    """Return the command that sets the mode and the owner of a file."""
    wanted = " ".join(filter(None, [mode and f"mode {mode}", owner and f"owner {owner}"]))
    return sh(_SET_ATTRIBUTES, path, mode, owner, label=f"set {path}: {wanted}")


def directory_command(path: str, *, mode: str, owner: str) -> Command:
    """Return the command that creates a directory and its parents."""
    return sh(_MAKE_DIRECTORY, path, mode, owner, label=f"create the directory {path}")


def has_other_attributes(now: FileState, *, mode: str, owner: str) -> bool:
    """Return whether the mode (octal) or the owner (`USER` or `USER:GROUP`) differs. Empty values match everything."""
    user, _, group = owner.partition(":")
    is_owned = user in {"", now.owner, now.uid} and group in {"", now.group, now.gid}
    return not is_owned or bool(mode and _mode_bits(now.path, mode) != int(now.mode, 8))


def edit_lines(text: str, edit: Callable[[list[str]], list[str]]) -> str:
    """Edit the lines of a text with a function. Only LF and CRLF end a line, and the text keeps its kind."""
    end = "\r\n" if text.endswith("\r\n") else "\n"
    lines = text.removesuffix(end).split(end) if text else []
    new = edit([*lines])
    return text if new == lines else "".join(f"{line}{end}" for line in new)


def unified_diff(path: str, old: bytes | None, new: bytes | str | None, *, is_private: bool = False) -> str:
    """Return a unified diff without secrets. None means: no file. Binary files have one line."""
    before, after = old or b"", reveal(new)
    if before == after and (old is None) == (new is None):
        return ""
    if b"\0" in before or b"\0" in after:
        return f"--- {path}\n+++ {path}\nbinary: {len(before)} bytes before, {len(after)} after\n"
    text = [
        side if side is None or isinstance(side, SecretText) else reveal(side).decode("utf-8", "replace") for side in (old, new)
    ]
    diff = redacted_diff(path, *text, is_private=is_private)
    return diff or f"--- {path}\n+++ {path}\nonly bytes that are not UTF-8 text differ\n"


def write_diff(path: str, now: FileState | None, content: bytes | str) -> str:
    """Return the diff of a file that is replaced. Of a large file only the size is known."""
    if now is not None and now.content is None:
        return f"--- {path}\n+++ {path}\n{now.size} bytes before, {len(reveal(content))} after\n"
    return unified_diff(path, now.content if now else None, content, is_private=bool(now and now.is_private))


def removal_diff(path: str, now: FileState) -> str:
    """Return the diff of a removed file or link. Private content is not shown: it may have old secrets."""
    if now.content is not None and not now.link and not now.is_private:
        return unified_diff(path, now.content, None)
    what = f"{now.size} bytes" if now.kind.startswith("regular") else now.kind
    if now.content is not None:
        what += " that only some users may read"
    if now.link:
        what = "a link" if now.kind == LINK else f"a link to {now.path}"
    return f"--- {path}\n+++ /dev/null\n-{what}\n"


def after_write(now: FileState | None, path: str, content: bytes, *, mode: str, owner: str) -> FileState:
    """Return the state of a file after a write, for a dry run."""
    now = now or FileState(path, "regular file", "644", "root", "root", 0, b"")
    now = replace(now, kind="regular file", size=len(content), content=content, written=_checksum(content), source="")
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
    mode = f"{_mode_bits(now.path, mode):o}" if mode else now.mode
    uid, gid = now.uid if user in {"", now.owner} else "", now.gid if group in {"", now.group} else ""
    return replace(now, mode=mode, owner=user or now.owner, group=group or now.group, uid=uid, gid=gid)
