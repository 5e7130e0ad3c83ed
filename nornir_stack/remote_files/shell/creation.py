"""Create many files, folders and links by one command. It needs far fewer programs on the host than a command for each."""

import posixpath
import re
from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from shlex import quote
from typing import Literal

from nornir_stack.commands import Command
from nornir_stack.remote_files.comparison import FileChange
from nornir_stack.remote_files.shell import file_commands
from nornir_stack.remote_files.shell.batches import Step
from nornir_stack.remote_files.states import checksum_of
from nornir_stack.secret import reveal

# A shell keeps such a text unchanged in any locale. For a longer one, its parser takes more time than the start of a program.
_SHORT_TEXT = re.compile(rb"[ -~\t\r\n]{0,16384}")
_MANY_FILES = 3  # from this number on, create.sh starts fewer programs than write.sh


@dataclass(frozen=True)
class NewEntry:
    """`name` is the path below the top folder. A file has a `content`, and a link has a `target` but no `mode`."""

    kind: Literal["file", "folder", "link"]
    name: str
    mode: str = ""
    content: bytes = b""
    target: str = ""


def create_entries(top: str, entries: Sequence[NewEntry], *, owner: str, label: str, stage: str = "") -> Command:
    """Return the command that creates entries. Each folder must come before its content.

    Commands with the same `top` and `stage` must not run at the same time.
    """
    groups: dict[tuple[str, str], list[NewEntry]] = defaultdict(list)
    for entry in entries:
        groups[posixpath.dirname(entry.name), entry.mode].append(entry)
    words: list[str] = []
    texts: list[str] = []
    contents: list[bytes] = []
    for (folder, mode), members in groups.items():
        words += ["group", f"/{folder}" if folder else "", mode]
        for entry in members:
            name = posixpath.basename(entry.name)
            if entry.kind != "file":
                words += [entry.kind, name, entry.target, "-"]
            elif _SHORT_TEXT.fullmatch(entry.content):
                words += ["text", name, str(len(texts)), checksum_of(entry.content)]
                texts.append(f"text{len(texts)}={quote(entry.content.decode())}\n")
            else:
                words += ["file", name, str(len(entry.content)), checksum_of(entry.content)]
                contents.append(entry.content)
    return file_commands.create_command(
        top, words, owner=owner, stage=stage, texts="".join(texts).encode(), contents=contents, label=label
    )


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
            steps.append(Step(create_entries(folder, entries, owner=owner, label=label, stage=entries[0].name), paths))
            created.update(paths)
    return steps + [Step(change.command, [change.path]) for change in changes if change.path not in created]
