"""Read a YAML file as plain data, with the line of every key and value, and with all of its errors.

This module reads the nodes of ruamel.yaml instead of its data, because ruamel.yaml stops at the first duplicate key.
`!secret env:NAME`, `!secret file:PATH` and `!secret cmd:COMMAND` become `Secret` objects.
"""

from __future__ import annotations

import re
from contextlib import suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, cast

from ruamel.yaml import YAML
from ruamel.yaml.error import MarkedYAMLError, YAMLError
from ruamel.yaml.nodes import MappingNode, ScalarNode, SequenceNode
from ruamel.yaml.resolver import VersionedResolver

from nornir_stack.errors import LaterFormatError, SecretError
from nornir_stack.secret import Secret
from nornir_stack.stored_formats import StoredFormat

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from pathlib import Path

    from ruamel.yaml.nodes import Node

    from nornir_stack.validation import DataPath

_MERGE = "tag:yaml.org,2002:merge"
_CORE = "tag:yaml.org,2002:"
_TEXT = "tag:yaml.org,2002:str"
# ruamel.yaml notices these errors only some lines after their cause. Their context begins at the cause.
_LATE_ERRORS = ("while scanning a simple key", "while scanning a quoted scalar", "while parsing a flow")
# YAML 1.2 reads 0660 as 660, and YAML 1.1 as 432. As text it reaches the host as written. Settings for numbers refuse it.
_LEADING_ZERO = re.compile(r"0[0-9]+")
_KEY = re.compile(r"[^#]*:(\s|$)")
_MAY_BE_SECRET = re.compile(r"pass|pw|secret|token|key|auth|credential|\S{40}", re.IGNORECASE)
INVENTORY_FORMAT = StoredFormat("the inventory")


@dataclass(frozen=True)
class Problem:
    """An error at a line of a file. Line 0 is the whole file. Its text is `inventory/hosts.yaml:14: db2: ...`.

    Attributes:
        key: The setting that has the problem, such as `galera.users`, if it is one.
    """

    file: str
    line: int
    text: str
    host: str = ""
    key: str = field(default="", compare=False)

    def __str__(self) -> str:
        where = f"{self.file}:{self.line}" if self.line else self.file
        return ": ".join(filter(None, (where, self.host, self.text)))


@dataclass
class Source:
    """A file as read. `lines` has the line of each key and list item by its path."""

    file: str
    data: dict[str, Any] = field(default_factory=dict)
    lines: dict[DataPath, int] = field(default_factory=dict)
    problems: list[Problem] = field(default_factory=list)
    warnings: list[Problem] = field(default_factory=list)
    unreadable: bool = False

    def line(self, path: DataPath) -> int:
        """Get the line of a path, or of its nearest parent."""
        while path and path not in self.lines:
            path = path[:-1]
        return self.lines.get(path, 0)

    def add_problem(self, path: DataPath, text: str, host: str = "", *, warning: bool = False) -> None:
        (self.warnings if warning else self.problems).append(Problem(self.file, self.line(path), text, host))


def read_source(path: Path, is_foreign: Callable[[DataPath], bool] = lambda _: False) -> Source:
    """Read a file. A missing file is empty. Errors of the file are reported in the result, not raised.

    Args:
        path: The file.
        is_foreign: Tells whether a value belongs to the user. It is then read as Nornir reads it: `100` as a key and `010` as a
            value are numbers, not text.
    """
    source = Source(str(path))
    if not path.exists() and not path.is_symlink():  # a link without a target is an error
        if (other := path.with_suffix(".yml")).exists():
            source.problems.append(Problem(str(other), 0, f"this file is not read. Rename it to {path.name}."))
        return source
    text = ""
    try:
        text = path.read_text(encoding="utf-8")
        INVENTORY_FORMAT.parse_text(text, where=path.name)
        root = _compose(text)
    except MarkedYAMLError as error:
        return _unreadable(source, *describe_yaml_error(error, text.splitlines()))
    except (OSError, ValueError, YAMLError, LaterFormatError) as error:  # ValueError: bytes that are not UTF-8
        return _unreadable(source, 0, f"cannot read the file: {error}")
    if root is None:
        return source
    if not isinstance(root, MappingNode):
        return _unreadable(source, root.start_mark.line + 1, "expected a mapping")
    source.data = _Reader(source, is_foreign).value(root, ())
    return source


class _Yaml12(VersionedResolver):
    """Knows the version of YAML. ruamel.yaml looks it up for each value, which takes as long as parsing."""

    processing_version = (1, 2)


def _compose(text: str) -> Node | None:
    """Parse a text with libyaml, which is ten times as fast as the parser in Python.

    The parser in Python reads the text again after an error, because its errors are more exact, and if the text has a directive
    for the version.
    """
    if "%YAML" not in text:
        fast = YAML(typ="safe")
        fast.Resolver = _Yaml12
        with suppress(YAMLError):
            return cast("Node | None", fast.compose(text))
    return cast("Node | None", YAML(typ="safe", pure=True).compose(text))


def describe_yaml_error(error: MarkedYAMLError, lines: Sequence[str]) -> tuple[int, str]:
    """Return the number of the faulty line, counted from 1, and a message that shows the line unless it may have a secret."""
    mark, what = error.problem_mark or error.context_mark, [error.context, error.problem]
    if error.context_mark and str(error.context).startswith(_LATE_ERRORS):
        mark = error.context_mark
    number = min(mark.line, len(lines) - 1) if mark else -1
    if mark and error.problem == "mapping values are not allowed here" and not _KEY.match(lines[number][: mark.column]):
        # Without its colon, a key continues in the next lines, up to the next colon.
        first = number
        while first and not _KEY.match(lines[first - 1]) and not lines[first - 1].lstrip().startswith(("#", "---")):
            first -= 1
        if keys := [at for at in range(first, number) if lines[at].strip()]:
            number, what = keys[0], ["could not find expected ':'"]
    shown = lines[number].strip() if number >= 0 else ""
    # A line without a key can continue the value above it.
    above = "" if _KEY.match(shown) else next((line for line in reversed(lines[: max(number, 0)]) if _KEY.match(line)), "")
    hint = f" in: {shown}" if shown and not _MAY_BE_SECRET.search(above + shown) else ""
    return number + 1, f"YAML: {', '.join(filter(None, what))}{hint}"


def _unreadable(source: Source, line: int, text: str) -> Source:
    source.unreadable = True
    source.problems.append(Problem(source.file, line, " ".join(text.split())))
    return source


class _Reader:
    """Convert nodes into plain data. Collect lines and errors."""

    def __init__(self, source: Source, is_foreign: Callable[[DataPath], bool]) -> None:
        self.source = source
        self.is_foreign = is_foreign
        self.constructor = YAML(typ="safe", pure=True).constructor
        self.open: list[int] = []  # the parent nodes: an alias can point to one of them

    def value(self, node: Node, path: DataPath) -> Any:
        self.source.lines.setdefault(path, node.start_mark.line + 1)
        if id(node) in self.open:
            self.add_problem(node, "an alias points to its own parent")
            return None
        self.open.append(id(node))
        try:
            return self._value(node, path)
        finally:
            self.open.pop()

    def _value(self, node: Node, path: DataPath) -> Any:
        tag = str(node.tag)
        if tag == "!secret":
            return self._secret(node)
        if not tag.startswith(_CORE):
            self.add_problem(node, f"unknown tag {tag}. Only !secret is allowed.")
            return None
        if isinstance(node, MappingNode):
            return self._mapping(node, path)
        if isinstance(node, SequenceNode):
            return [self.value(item, (*path, index)) for index, item in enumerate(node.value)]
        if tag == _TEXT or (_LEADING_ZERO.fullmatch(node.value) and not self.is_foreign(path)):
            return node.value
        return self._scalar(node)

    def _mapping(self, node: MappingNode, path: DataPath) -> dict[str, Any]:
        result: dict[str, Any] = {}
        merged: dict[str, Any] = {}
        for key_node, value_node in node.value:
            if key_node.tag == _MERGE:
                for part in self._merged(value_node, path):
                    merged = {**part, **merged}
                continue
            key = self._key(key_node, path)
            if key in result:
                first = self.source.lines[(*path, key)]
                self.add_problem(key_node, f"duplicate key {key!r}, first in line {first}")
                continue
            self.source.lines[(*path, key)] = key_node.start_mark.line + 1
            result[key] = self.value(value_node, (*path, key))
        return {**merged, **result}

    def _merged(self, node: Node, path: DataPath) -> Iterator[dict[str, Any]]:
        """Read the mappings of a merge key `<<:`. Their lines are those of the anchor."""
        for part in node.value if isinstance(node, SequenceNode) else [node]:
            value = self.value(part, path)
            if isinstance(value, dict):
                yield value
            else:
                self.add_problem(part, "'<<' needs a mapping or a list of mappings")

    def _key(self, node: Node, path: DataPath) -> Any:
        if not isinstance(node, ScalarNode):
            self.add_problem(node, "a key must be plain text")
            return "?"
        if str(node.tag) != _TEXT and self.is_foreign(path):
            return self._scalar(node)
        return str(node.value)

    def _scalar(self, node: Node) -> Any:
        try:
            return self.constructor.construct_object(node, deep=True)
        except ValueError, YAMLError:
            self.add_problem(node, f"{node.value!r} is not a valid {str(node.tag).removeprefix(_CORE)}")
            return None

    def _secret(self, node: Node) -> Secret | None:
        try:
            where = f"{self.source.file}:{node.start_mark.line + 1}"
            return Secret(str(node.value) if isinstance(node, ScalarNode) else "", where=where)
        except SecretError:
            # The value may be the secret itself, so the message does not repeat it.
            self.add_problem(node, "!secret: expected env:NAME, file:PATH or cmd:COMMAND")
            return None

    def add_problem(self, node: Node, text: str) -> None:
        self.source.problems.append(Problem(self.source.file, node.start_mark.line + 1, text))
