"""Create many files, folders and links by one command. It needs far fewer programs on the host than a command for each."""

import posixpath
import re
import shlex
import zlib
from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from typing import Literal

from nornir_stack.commands import Command
from nornir_stack.remote_files.comparison import FileChange
from nornir_stack.remote_files.shell import file_commands
from nornir_stack.remote_files.shell.batches import Step
from nornir_stack.remote_files.states import checksum_of
from nornir_stack.secret import reveal

# A shell keeps such a text unchanged in any locale. For a longer one, its parser takes more time than the start of a program.
_SHORT_TEXT = re.compile(rb"[ -~\t\r\n]{0,16384}")
_MANY_FILES = 3  # from this number on, create.sh starts less than half the programs of write.sh


@dataclass(frozen=True)
class NewEntry:
    """`name` is the path below the top folder. A file has a `content`, and a link has a `target` but no `mode`."""

    kind: Literal["file", "folder", "link"]
    name: str
    mode: str = ""
    content: bytes = b""
    target: str = ""


def create_entries(top: str, entries: Sequence[NewEntry], *, owner: str, label: str, stage: str = "") -> list[Command]:
    """Return the commands that create entries: one for each old folder that gets some. Each folder must come before its content.

    A new folder appears together with its content. Commands with the same folder and `stage` must not run at the same time.
    """
    old_folder_of: dict[str, str] = {}
    by_old_folder: dict[str, list[NewEntry]] = defaultdict(list)
    for entry in entries:
        parent = posixpath.dirname(entry.name)
        old_folder = old_folder_of.get(parent, parent)
        old_folder_of[entry.name] = old_folder
        below = entry.name.removeprefix(old_folder).lstrip("/")
        by_old_folder[old_folder].append(replace(entry, name=f"./{below}"))
    return [
        _create_in(top, folder, members, owner=owner, label=label, stage=stage) for folder, members in by_old_folder.items()
    ]


def _create_in(top: str, folder: str, entries: Sequence[NewEntry], *, owner: str, label: str, stage: str) -> Command:
    folders = [entry.name for entry in entries if entry.kind == "folder"]
    steps = [["make_record_folders", ".", *folders]]
    if folders:
        steps.append(["mkdir", "--", *folders])
    contents = []
    for entry in entries:
        if entry.kind == "link":
            steps.append(["ln", "-sT", "--", entry.target, entry.name])
        elif entry.kind == "file" and _SHORT_TEXT.fullmatch(entry.content):
            steps.append(["write_text", entry.name, checksum_of(entry.content), entry.content.decode()])
        elif entry.kind == "file":
            steps.append(["write_stdin", entry.name, checksum_of(entry.content), str(len(entry.content))])
            contents.append(entry.content)
    steps += _last_steps(entries, owner)
    script = "\n".join(map(shlex.join, steps))
    return file_commands.create_command(
        top,
        f"/{folder}" if folder else "",
        stage=zlib.crc32(reveal(stage)),
        steps=reveal(script),
        contents=contents,
        label=label,
    )


def _last_steps(entries: Sequence[NewEntry], owner: str) -> list[list[str]]:
    """Return the steps of create.sh after the contents are written. Each is for many entries."""
    steps = []
    names = [entry.name for entry in entries]
    if owner:  # first, since it removes the set-user-ID bit
        steps.append(["chown", "-h", "--", owner, *names])
    for mode in sorted({entry.mode for entry in entries if entry.mode}):
        steps.append(["chmod", "--", mode, *(entry.name for entry in entries if entry.mode == mode)])
    if files := [entry.name for entry in entries if entry.kind == "file"]:
        steps.append(["sync_files", *files])
    steps.append(["move", *(name for name in names if posixpath.dirname(name) == ".")])
    return steps


def join_creations(changes: Sequence[FileChange], *, missing: Collection[str], owner: str) -> list[Step]:
    """Return the commands for writes, but only one for many new files of a folder.

    Args:
        changes: The writes.
        missing: The paths at which nothing is, not even a link.
        owner: That of all writes.
    """
    new_files: dict[str, list[NewEntry]] = defaultdict(list)
    for change in changes:
        if change.then and change.path in missing and change.path == posixpath.normpath(change.path):
            folder, name = posixpath.split(change.path)
            new_files[folder].append(NewEntry("file", name, change.then.mode, reveal(change.command.stdin)))
    steps, created = [], set[str]()
    for folder, entries in new_files.items():
        if len(entries) >= _MANY_FILES:
            label = f"write {len(entries)} files in {folder}"
            paths = [posixpath.join(folder, entry.name) for entry in entries]
            [command] = create_entries(folder, entries, owner=owner, label=label, stage=entries[0].name)
            steps.append(Step(command, paths))
            created.update(paths)
    return steps + [Step(change.command, [change.path]) for change in changes if change.path not in created]
