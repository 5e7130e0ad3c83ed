"""A folder of a host, read in one command."""

import posixpath
from dataclasses import dataclass, field, replace
from functools import cache
from typing import NamedTuple, Self

from nornir_stack.command_limits import LONG_SECONDS
from nornir_stack.commands import read_script, sh
from nornir_stack.file_tasks.local_files import LocalFile
from nornir_stack.file_tasks.tree.local import Exclusions, LocalTree, Rendered
from nornir_stack.node import Node
from nornir_stack.remote_files.shell import file_commands
from nornir_stack.remote_files.states import LINK, FileState
from nornir_stack.secret import reveal

_LIST = file_commands.PATH_FUNCTIONS + read_script("list_tree.sh")
_KINDS = {"f": "regular file", "d": "directory", "l": LINK}  # by %y of find(1)


class HostEntry(NamedTuple):
    """`alike` has the kind, the mode and the owner. Entries share it, since a FileState for each would take long in a large tree."""

    alike: FileState
    size: int
    sha256: str
    target: str

    @classmethod
    def of(cls, state: FileState) -> Self:
        return cls(state, state.size, state.sha256, state.target)


@dataclass
class HostTree:
    """The entries of a folder by their relative paths.

    Attributes:
        top: The path of the folder without links.
        mounted: The entries that are on another file system than the folder.
    """

    top: str
    exists: bool = False
    entries: dict[str, HostEntry] = field(default_factory=dict)
    mounted: set[str] = field(default_factory=set)

    def state(self, name: str) -> FileState:
        """Return all that is known about an entry."""
        entry = self.entries[name]
        return replace(
            entry.alike, path=posixpath.join(self.top, name), size=entry.size, large=entry.sha256, target=entry.target
        )


def read_tree(node: Node, path: str, wanted: LocalTree, *, completely: bool) -> HostTree:
    """Read a folder with the checksums of the wanted files. In a dry run, earlier changes are included.

    Args:
        node: The host.
        path: The folder.
        wanted: What it shall have.
        completely: Also list what is deeper than all wanted entries.
    """
    place = node.host_files.behind_links(path)
    depth = max((name.count("/") + 1 for name in wanted.entries), default=1)
    limits = [] if completely else ["-maxdepth", str(depth)]
    names = "".join(f"./{name}\n" for name, entry in wanted.entries.items() if isinstance(entry, LocalFile | Rendered))
    stdin = reveal(names)
    words = [str(len(stdin)), *limits, *_find_tests(wanted.exclusions)]
    command = sh(_LIST, place, *words, stdin=stdin, label=f"list {path}", secret_output=True)
    output = node.host_files.read(replace(command, is_piece=True), timeout=LONG_SECONDS)
    tree = _parse(output.stdout) if output.out else HostTree(place)
    _add_pending(tree, place, node.host_files.overlay)
    return tree


def _find_tests(exclusions: Exclusions) -> list[str]:
    """Return a test for excluded entries. It only saves time, so it leaves out patterns that find(1) may read differently."""
    tests = [("-name", pattern) for pattern in exclusions.names]
    tests += [("-path", f"./{pattern}") for pattern in exclusions.paths]
    words = ["!", "-path", ".", "(", "-false"]
    for test, pattern in tests:
        if pattern.isascii() and not set(pattern) & set("[?\\"):
            words += ["-o", test, pattern]
    return [*words, ")"]


def _parse(text: str) -> HostTree:
    fields = iter(text.split("\0"))
    tree = HostTree(next(fields), exists=True)
    (top, *_), *listing = zip(iter(fields.__next__, ""), fields, fields, fields, strict=False)
    checksums = {}
    for line in fields:
        checksum, _, name = line.partition("  ./")
        checksums[name] = checksum
    _, _, top_owner, _, top_group, _, top_device = top.split("|")

    @cache
    def parse_attributes(attributes: str) -> tuple[FileState, str]:
        letter, mode, owner, uid, group, gid, device = attributes.split("|")
        kind = _KINDS.get(letter, "special file")
        return FileState("", kind, mode, owner or top_owner, group or top_group, 0, None, uid=uid, gid=gid), device

    for attributes, size, name, target in listing:
        alike, device = parse_attributes(attributes)
        tree.entries[name] = HostEntry(alike, int(size), checksums.get(name, ""), target)
        if device != top_device:
            tree.mounted.add(name)
    return tree


def _add_pending(tree: HostTree, place: str, overlay: dict[str, FileState | None]) -> None:
    for path, state in overlay.items():
        for top in (place, tree.top):
            if path == top or path.startswith(f"{top}/"):
                tree.exists = tree.exists or state is not None
                _add_pending_entry(tree, path[len(top) + 1 :], state)


def _add_pending_entry(tree: HostTree, name: str, state: FileState | None) -> None:
    if state is None:
        tree.entries.pop(name, None)
    elif name and (state.target or not state.link):  # a write through a link leaves the link as it is
        tree.entries[name] = HostEntry.of(state)
