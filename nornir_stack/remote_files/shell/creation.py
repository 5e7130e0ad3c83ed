"""Create many files, folders and links by one command. It needs far fewer programs on the host than a command for each."""

import posixpath
import re
import shlex
import zlib
from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from itertools import batched
from typing import Literal

from nornir_stack.commands import Command
from nornir_stack.remote_files.comparison import FileChange
from nornir_stack.remote_files.shell import file_commands
from nornir_stack.remote_files.shell.pieces_and_batches import Step
from nornir_stack.remote_files.states import checksum_of
from nornir_stack.secret import reveal
from nornir_stack.text import shorten_list

# A shell keeps such a text unchanged in any locale. For a longer one, its parser takes more time than the start of a program.
_SHORT_TEXT = re.compile(rb"[ -~\t\r\n]{0,16384}")
_MANY_FILES = 3  # from this number on, create.sh starts less than half the programs of write.sh
_MAX_FOLDERS = 25  # of one command. create.sh keeps a process for each


@dataclass(frozen=True)
class NewEntry:
    """`name` is the path below the top folder. A file has a `content`, and a link has a `target` but no `mode`."""

    kind: Literal["file", "folder", "link"]
    name: str
    mode: str = ""
    content: bytes = b""
    target: str = ""


@dataclass(frozen=True)
class _OldFolder:
    """A folder that gets entries, whose names begin with `./`. `below` is its path in `top`: '', or one that begins with a slash."""

    top: str
    below: str
    stage: int
    entries: Sequence[NewEntry]


def create_entries(top: str, entries: Sequence[NewEntry], *, owner: str, label: str) -> list[Command]:
    """Return the commands that create entries. Each folder must come before its content.

    A new folder appears together with its content. Commands for the same old folder must not run at the same time.
    """
    old_folder_of: dict[str, str] = {}
    by_old_folder: dict[str, list[NewEntry]] = defaultdict(list)
    for entry in entries:
        parent = posixpath.dirname(entry.name)
        old_folder = old_folder_of.get(parent, parent)
        old_folder_of[entry.name] = old_folder
        below = entry.name.removeprefix(old_folder).lstrip("/")
        by_old_folder[old_folder].append(replace(entry, name=f"./{below}"))
    folders = [
        _OldFolder(top, f"/{name}" if name else "", _stage_for(name), members) for name, members in by_old_folder.items()
    ]
    return [_create_in(group, owner=owner, label=label) for group in batched(folders, _MAX_FOLDERS, strict=False)]


def _stage_for(path: str) -> int:
    """Return the number of a stage. Two paths of one folder need different ones, and the next run has to find what this one leaves."""
    return zlib.crc32(reveal(path))


def _create_in(folders: Sequence[_OldFolder], *, owner: str, label: str) -> Command:
    staged, records = [], []
    writes, moves, contents = [], [], []
    for number, folder in enumerate(folders, 1):
        use = f'use "$folder{number}" "$place{number}" "$content{number}"'
        writes.append(use)
        records.append(f'"$folder{number}"')
        for entry in folder.entries:
            name = shlex.quote(entry.name)
            staged.append((entry, f'"$content{number}"/{name}'))
            if entry.kind == "folder":
                records.append(f'"$folder{number}"/{name}')
            elif entry.kind == "link":
                writes.append(shlex.join(["ln", "-sT", "--", entry.target, entry.name]))
            elif _SHORT_TEXT.fullmatch(entry.content):
                writes.append(shlex.join(["write_text", entry.name, checksum_of(entry.content), entry.content.decode()]))
            else:
                writes.append(shlex.join(["write_stdin", entry.name, checksum_of(entry.content), str(len(entry.content))]))
                contents.append(entry.content)
        moves += [use, shlex.join(["move", *(entry.name for entry in folder.entries if posixpath.dirname(entry.name) == ".")])]
    steps = [
        *_step_for_all("make_record_folders", records),
        *_step_for_all("mkdir --", [path for entry, path in staged if entry.kind == "folder"]),
        *writes,
        *_finishing_steps(staged, owner),
        *moves,
    ]
    places = [(folder.top, folder.below, folder.stage) for folder in folders]
    return file_commands.create_command(places, steps=reveal("\n".join(steps)), contents=contents, label=label)


def _finishing_steps(staged: Sequence[tuple[NewEntry, str]], owner: str) -> list[str]:
    """Return the steps of create.sh after the contents are written. `staged` has each entry with its quoted path in the stage."""
    steps = []
    if owner:  # first, since it removes the set-user-ID bit
        steps += _step_for_all(f"chown -h -- {shlex.quote(owner)}", [path for _, path in staged])
    for mode in sorted({entry.mode for entry, _ in staged if entry.mode}):
        steps += _step_for_all(f"chmod -- {shlex.quote(mode)}", [path for entry, path in staged if entry.mode == mode])
    return steps + _step_for_all("sync_files", [path for entry, path in staged if entry.kind == "file"])


def _step_for_all(call: str, quoted_paths: Sequence[str]) -> list[str]:
    """Return one step for all paths, or none without a path."""
    return [" ".join([call, *quoted_paths])] if quoted_paths else []


def join_creations(changes: Sequence[FileChange], *, missing: Collection[str], owner: str) -> list[Step]:
    """Return the commands for writes, but only one for the folders that get many new files.

    Args:
        changes: The writes.
        missing: The paths at which nothing is, not even a link.
        owner: That of all writes.
    """
    new_files: dict[str, list[NewEntry]] = defaultdict(list)
    for change in changes:
        if change.then and change.path in missing and change.path == posixpath.normpath(change.path):
            folder, name = posixpath.split(change.path)
            new_files[folder].append(NewEntry("file", f"./{name}", change.then.mode, reveal(change.command.stdin)))
    folders = []
    for folder, entries in new_files.items():
        if len(entries) >= _MANY_FILES:
            folders.append(_OldFolder(folder, "", _stage_for(f"{folder}/{entries[0].name}"), entries))
    steps, created = [], set[str]()
    for group in batched(folders, _MAX_FOLDERS, strict=False):
        paths = []
        for member in group:
            paths += [posixpath.join(member.top, posixpath.basename(entry.name)) for entry in member.entries]
        label = f"write {len(paths)} files in {shorten_list([member.top for member in group])}"
        steps.append(Step(_create_in(group, owner=owner, label=label), paths))
        created.update(paths)
    return steps + [Step(change.command, [change.path]) for change in changes if change.path not in created]
