"""Make a folder of a host equal to one of this machine.

One command reads the folder, and one creates many new entries. A file that is replaced or deleted takes the way of `write_file` or
`remove_file`, so the host keeps a copy of what others wrote.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from nornir_stack.command_limits import LONG_SECONDS
from nornir_stack.commands import read_script, sh
from nornir_stack.file_tasks.argument_checks import check_attributes, clean_path
from nornir_stack.file_tasks.link import new_link, replace_link
from nornir_stack.file_tasks.local_files import LocalFile, examining
from nornir_stack.file_tasks.tree.comparison import mode_of, new_mode, plan_tree
from nornir_stack.file_tasks.tree.local import Entry, Folder, Link, LocalTree, Rendered
from nornir_stack.file_tasks.tree.on_host import HostTree, read_tree
from nornir_stack.file_tasks.upload import read_target, send_large_file
from nornir_stack.node import Node
from nornir_stack.node.login_checks import guard_logins
from nornir_stack.remote_files.comparison import FileChange, plan_attributes, plan_directory, plan_removal, plan_write
from nornir_stack.remote_files.diffs import unified_diff
from nornir_stack.remote_files.shell import file_commands, pieces_and_batches
from nornir_stack.remote_files.shell.creation import NewEntry, create_entries
from nornir_stack.remote_files.states import (
    DIFF_BYTES,
    FileState,
    after_transfer,
    after_write,
    new_directory,
    require_regular,
    with_attributes,
)
from nornir_stack.text import format_size

_REMOVE_FOLDER = file_commands.PATH_FUNCTIONS + read_script("remove_folder.sh")


@dataclass(frozen=True)
class TreeChanges:
    """The paths in a tree that were created, updated and deleted. `.` is the folder itself."""

    created: tuple[str, ...]
    updated: tuple[str, ...]
    deleted: tuple[str, ...]

    @property
    def changed(self) -> bool:
        """Whether anything differed."""
        return bool(self.created or self.updated or self.deleted)


def write_tree(node: Node, wanted: LocalTree, path: str, *, delete: bool, owner: str) -> TreeChanges:
    """Do the work of `system.tree`."""
    path = clean_path(path)
    check_attributes(path, owner=owner)
    with examining(entry for entry in wanted.entries.values() if isinstance(entry, LocalFile)):
        now = read_tree(node, path, wanted, completely=delete)
    plan = plan_tree(node.name, wanted, now, delete=delete, owner=owner)
    writer = _Writer(node, wanted, now, path, owner)
    if not now.exists:
        node.host_files.apply(plan_directory(path, None, mode="", owner=owner))
    updated = plan.different
    if now.exists and owner and not now.entries and node.make_directory(path, owner=owner, ignore_pending=True):
        updated = ["."]  # for example, an earlier run has created the folder and failed because the user was missing
    with guard_logins(node, (f"{path}/{name}" for name in (*plan.new, *plan.different, *plan.surplus))):
        writer.remove(plan.in_the_way)
        writer.create(plan.new)
        writer.update(plan.different)
        writer.remove(plan.surplus)  # last, since the old files may still need them
    created = plan.new if now.exists else [".", *plan.new]
    return TreeChanges(tuple(created), tuple(updated), tuple(sorted(plan.in_the_way + plan.surplus)))


class _Writer:
    """Changes entries of one tree, which it knows by their relative paths."""

    def __init__(self, node: Node, wanted: LocalTree, now: HostTree, top: str, owner: str) -> None:
        self._node, self._files = node, node.host_files
        self._wanted, self._now = wanted.entries, now
        self._top, self._owner = top, owner

    def _path(self, name: str) -> str:
        return f"{self._top}/{name}"

    def _bytes_of(self, name: str) -> int:
        """Return how many bytes the old and the new content of an entry need in a batch."""
        listed, entry = self._now.entries.get(name), self._wanted.get(name)
        old = min(listed.size, DIFF_BYTES) if listed else 0
        return old + (entry.size if isinstance(entry, LocalFile | Rendered) else 0)

    def _split_large(self, names: Sequence[str], limit: int) -> tuple[list[str], dict[str, LocalFile]]:
        """Divide entries into those for batches, and the files that travel in pieces."""
        small, large = [], {}
        for name in names:
            entry = self._wanted[name]
            if isinstance(entry, LocalFile) and entry.size > limit:
                large[name] = entry
            else:
                small.append(name)
        return small, large

    def create(self, names: Sequence[str]) -> None:
        small, large = self._split_large(names, pieces_and_batches.PIECE_BYTES)
        for batch in pieces_and_batches.in_batches(small, self._bytes_of):
            self._create_batch(batch)
        for name, file in large.items():
            send_large_file(self._node, file, self._path(name), None, mode=mode_of(file, self._owner), owner=self._owner)

    def _create_batch(self, names: Sequence[str]) -> None:
        what = f"create {self._path(names[0])}" if len(names) == 1 else f"create {len(names)} entries in {self._top}"
        diff = "".join(self._creation_diff(name) for name in names)
        self._files.change(what, lambda: self._send_batch(names, what), diff=diff, path=f"{self._top}/")
        if self._node.dry_run:
            for name in names:
                place = self._files.behind_links(self._path(name), follow_last=False)
                self._files.overlay[place] = self._new_state(place, self._wanted[name])

    def _send_batch(self, names: Sequence[str], what: str) -> None:
        entries = [self._new_entry(name) for name in names]
        self._files.send_together(create_entries(self._top, entries, owner=self._owner, label=what))

    def _new_entry(self, name: str) -> NewEntry:
        entry = self._wanted[name]
        match entry:
            case Folder():
                return NewEntry("folder", name, mode_of(entry, self._owner))
            case Link(target):
                return NewEntry("link", name, target=target)
            case _:
                return NewEntry("file", name, mode_of(entry, self._owner), entry.read())

    def _creation_diff(self, name: str) -> str:
        path, entry = self._path(name), self._wanted[name]
        match entry:
            case Rendered():
                return unified_diff(path, None, entry.text)
            case Link(target):
                what = f"a link to {target}"
            case Folder():
                what = f"directory, mode {mode_of(entry, self._owner)}"
            case LocalFile():
                what = f"{format_size(entry.size)}, mode {mode_of(entry, self._owner)}, SHA-256 {entry.checksum[:12]}"
        return f"--- /dev/null\n+++ {path}\n+{what}\n"

    def _new_state(self, path: str, entry: Entry) -> FileState:
        match entry:
            case Rendered():
                state = after_write(None, path, entry.read(), mode="", owner="")
            case Link(target):
                state = new_link(path, target)
            case Folder():
                state = new_directory(path, mode="", owner="")
            case LocalFile():
                state = after_transfer(None, path, source=entry.path, size=entry.size, checksum=entry.checksum)
        return with_attributes(state, mode=mode_of(entry, self._owner), owner=self._owner)

    def update(self, names: Sequence[str]) -> None:
        small, large = self._split_large(names, DIFF_BYTES)
        for batch in pieces_and_batches.in_batches(small, self._bytes_of):
            self._update_batch(batch)
        for name, file in large.items():
            path = self._path(name)
            now = read_target(self._node, path)
            send_large_file(self._node, file, path, now, mode=mode_of(file, self._owner), owner=self._owner)

    def _update_batch(self, names: Sequence[str]) -> None:
        regular = [name for name in names if isinstance(self._wanted[name], LocalFile | Rendered)]
        states = self._read_states(regular)
        changes = []
        for name in names:
            path, entry, listed = self._path(name), self._wanted[name], self._now.state(name)
            match entry:
                case Link(target):
                    replace_link(self._node, path, listed.target, target, owner=self._owner)
                case Folder():
                    changes.append(plan_attributes(path, listed, mode=new_mode(listed, entry, self._owner), owner=self._owner))
                case _:
                    now = require_regular(self._node.name, path, states[name])
                    content = entry.text if isinstance(entry, Rendered) else entry.read()
                    changes.append(plan_write(path, now, content, mode=mode_of(entry, self._owner), owner=self._owner))
        self._files.apply(*changes)

    def _read_states(self, names: Sequence[str]) -> dict[str, FileState | None]:
        paths = [self._path(name) for name in names]
        states = self._files.states(paths, ignore_pending=True, checksum=True, timeout=LONG_SECONDS)
        return dict(zip(names, states, strict=True))

    def remove(self, names: Sequence[str]) -> None:
        for batch in pieces_and_batches.in_batches(names, self._bytes_of):
            listed = {name: self._now.state(name) for name in batch}
            states = self._read_states([name for name in batch if listed[name].kind.startswith("regular")])
            self._files.apply(*(self._plan_removal(name, states.get(name) or listed[name]) for name in batch))

    def _plan_removal(self, name: str, now: FileState) -> FileChange:
        path = self._path(name)
        if now.kind == "directory":
            command = sh(_REMOVE_FOLDER, path, label=f"remove the directory {path}")
            return FileChange(command, path, now, None, f"--- {path}\n+++ /dev/null\n-directory\n")
        return plan_removal(path, now)
