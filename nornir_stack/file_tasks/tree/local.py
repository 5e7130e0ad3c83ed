"""A folder of this machine, as a host shall have it."""

import hashlib
import os
import posixpath
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from fnmatch import translate
from pathlib import Path

from nornir_stack.errors import UsageError
from nornir_stack.file_tasks.local_files import LocalFile, copied_rights, local_file, unreadable
from nornir_stack.redaction.masking import SecretText, contains_secret
from nornir_stack.secret import reveal

_TEMPLATE_SUFFIX = ".j2"
_OWN_FILES = ".nornir-stack.*"  # stages, temporary files and marks


class Exclusions:
    """Patterns of the shell. One with a slash is for the path in the tree, and one without for a name at any depth."""

    def __init__(self, patterns: Sequence[str]) -> None:
        self.names, self.paths = [_OWN_FILES], list[str]()
        for given in patterns:
            pattern = given.rstrip("/")
            if "/" in pattern:
                self.paths.append(pattern.removeprefix("./").lstrip("/"))
            else:
                self.names.append(pattern)
        self._name, self._path = _any_of(self.names), _any_of(self.paths)

    def match(self, path: str) -> bool:
        """Return whether a pattern names this entry itself."""
        return bool(self._name.match(path.rpartition("/")[2]) or self._path.match(path))

    def cover(self, path: str) -> bool:
        """Return whether a pattern names this entry or a folder above it."""
        while path and not self.match(path):
            path = posixpath.dirname(path)
        return bool(path)


def _any_of(patterns: Sequence[str]) -> re.Pattern[str]:
    return re.compile("|".join(map(translate, patterns)) or "(?!)")


@dataclass(frozen=True)
class Folder:
    rights: int


@dataclass(frozen=True)
class Link:
    target: str


@dataclass(frozen=True)
class Rendered:
    """The result of a template. It has the attributes of a LocalFile."""

    text: str  # not bytes, because a SecretText knows which parts to mask
    size: int
    checksum: str
    rights: int
    has_secret: bool

    def read(self) -> bytes:
        return reveal(self.text)


type Entry = Folder | Link | LocalFile | Rendered


@dataclass(frozen=True)
class LocalTree:
    """`entries` has the relative paths, with each folder before its content."""

    source: str
    entries: dict[str, Entry]
    exclusions: Exclusions


def scan_tree(source: str, exclude: Sequence[str], render: Callable[[str], str] | None) -> LocalTree:
    """Read a folder. Links in it are not followed, and its files are examined later.

    Args:
        source: The folder.
        exclude: As for `Exclusions`.
        render: Returns the result of the template at a path. With None, templates are ordinary files.
    """
    tree = LocalTree(str(Path(source).expanduser().absolute()), {}, Exclusions(exclude))
    if not source:
        raise UsageError("source is empty. For the current folder, write source=.")
    if Path(tree.source).is_file():
        raise UsageError(f"{source} is a file. Copy it with system.upload.")
    try:
        _add_folder(tree, "", render)
    except OSError as error:
        raise unreadable(error) from None
    return tree


def _add_folder(tree: LocalTree, prefix: str, render: Callable[[str], str] | None) -> None:
    with os.scandir(f"{tree.source}/{prefix}") as listing:
        items = sorted(listing, key=lambda item: item.name)
    for item in items:
        path = prefix + item.name
        if tree.exclusions.match(path):
            continue
        if "\n" in path:
            raise UsageError(f"{item.path!r} has a line end in its name. Rename it, or exclude it.")
        if item.is_symlink():
            tree.entries[path] = Link(str(os.readlink(item.path)))  # noqa: PTH115  Path would change the text
        elif item.is_dir():
            tree.entries[path] = Folder(copied_rights(item.stat()) | 0o700)
            _add_folder(tree, f"{path}/", render)
        elif render and Path(path).suffix == _TEMPLATE_SUFFIX:
            _add_template(tree, path, local_file(item.path), render)
        else:
            tree.entries[path] = LocalFile(item.path) if item.is_file() else local_file(item.path)  # which names the problem


def _add_template(tree: LocalTree, template: str, file: LocalFile, render: Callable[[str], str]) -> None:
    path = template.removesuffix(_TEMPLATE_SUFFIX)
    if tree.exclusions.match(path):
        return
    if path in tree.entries:
        raise UsageError(f"{tree.source} has both {path} and {template}. Remove one of them.")
    text = render(file.path)
    content = reveal(text)
    has_secret = isinstance(text, SecretText) or contains_secret(text)
    tree.entries[path] = Rendered(text, len(content), hashlib.sha256(content).hexdigest(), file.rights, has_secret)
