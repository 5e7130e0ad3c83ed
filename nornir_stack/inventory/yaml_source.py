"""Read a YAML file as plain data, with the line of every key and value, and with all of its errors.

This module reads the nodes of ruamel.yaml instead of its data, because ruamel.yaml stops at the first duplicate key.
`!secret env:NAME`, `!secret file:PATH` and `!secret cmd:COMMAND` become `Secret` objects.
"""

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, cast

from ruamel.yaml import YAML
from ruamel.yaml.error import MarkedYAMLError, YAMLError
from ruamel.yaml.nodes import MappingNode, Node, ScalarNode, SequenceNode
from ruamel.yaml.resolver import VersionedResolver

from nornir_stack.errors import LaterFormatError, SecretError
from nornir_stack.inventory import maximum_sizes, yaml_pitfalls
from nornir_stack.inventory.yaml_numbers import register_written_numbers
from nornir_stack.redaction.masking import MASK, is_secret_key
from nornir_stack.secret import Secret
from nornir_stack.stored_formats import StoredFormat
from nornir_stack.text import format_size
from nornir_stack.validation import DataPath
from nornir_stack.value_parsers import as_written

_MERGE = "tag:yaml.org,2002:merge"
_CORE = "tag:yaml.org,2002:"
_NULL = "tag:yaml.org,2002:null"
_TEXT = "tag:yaml.org,2002:str"
# ruamel.yaml notices these errors only some lines after their cause. Their context begins at the cause.
_LATE_ERRORS = ("while scanning a simple key", "while scanning a quoted scalar", "while parsing a flow")
# YAML 1.2 reads 0660 as 660, and YAML 1.1 as 432. As text it reaches the host as written. Settings for numbers refuse it.
_LEADING_ZERO = re.compile(r"0[0-9]+")
# As a number, version 2.10 would be 2.1, and 10.000 would be 10. Settings for fractions take this text too.
_TRAILING_ZERO = re.compile(r"[0-9]+\.[0-9]+0")
# Numbers that may be meant as text: the commit 1234e5, the vendor 0x8086, the telephone +4930123, and in YAML 1.1 the ports 22:22.
_DOUBTFUL_NUMBER = re.compile(r"[0-9]+[eE][0-9]+|0[xob].+|\+[0-9]+|-0[0-9]+|[0-9]+:.+")
_DATE = "tag:yaml.org,2002:timestamp"
_NOT_TEXT = (f"{_CORE}int", f"{_CORE}float", f"{_CORE}bool", _DATE)
_LOGIN_TEXTS = ("username", "password", "platform")
_NO_SPACE = re.compile(r"[a-z_]+:[^:]")
_LOST_PASSWORD = re.compile(r"['\"]?\s*:\s+[#&]\S")
_QUOTED = re.compile(r"'.{2,}'|\".{2,}\"")
_USE_QUOTES = "If it is a password, put it in quotes."
_KEY = re.compile(r"[^#]*:(\s|$)")
_MAY_BE_SECRET = re.compile(r"pass|pw|secret|token|key|auth|credential|community|://\S*@|\S{40}", re.IGNORECASE)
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
    """A file as read. `lines` has the line of each key and list item by its path. Runs show the warnings in `near_misses` too."""

    file: str
    data: dict[str, Any] = field(default_factory=dict)
    lines: dict[DataPath, int] = field(default_factory=dict)
    problems: list[Problem] = field(default_factory=list)
    warnings: list[Problem] = field(default_factory=list)
    near_misses: list[Problem] = field(default_factory=list)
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
            value are numbers, not text. But they print as they are written.
    """
    source = Source(str(path))
    if not path.exists() and not path.is_symlink():  # a link without a target is an error
        if (other := path.with_suffix(".yml")).exists():
            source.problems.append(Problem(str(other), 0, f"this file is not read. Rename it to {path.name}."))
        return source
    text = ""
    try:
        text = _read_text(path)
        INVENTORY_FORMAT.parse_text(text, where=path.name)
        root = _compose(text)
    except (OSError, ValueError, YAMLError, LaterFormatError) as error:
        return _unreadable(source, *_describe_error(error, text))
    if root is None or root.tag == _NULL:  # only comments, or `---`
        return source
    if not isinstance(root, MappingNode):
        return _unreadable(source, root.start_mark.line + 1, "expected a mapping")
    source.data = _Reader(source, is_foreign, text).value(root, ())
    return source


def _describe_error(error: Exception, text: str) -> tuple[int, str]:
    match error:
        case maximum_sizes.LimitError():
            return error.problem_mark.line + 1, error.problem
        case UnicodeError():
            return 0, "the file is not UTF-8 text. Save it as UTF-8, not as UTF-16, Unicode or ANSI."
        case MarkedYAMLError():
            return describe_yaml_error(error, text.splitlines())
        case _:
            return 0, f"cannot read the file: {error}"


def _read_text(path: Path) -> str:
    with path.open(encoding="utf-8-sig") as file:
        text = file.read(maximum_sizes.MAX_FILE_BYTES + 1)
    if len(text) > maximum_sizes.MAX_FILE_BYTES:
        raise ValueError(
            f"it is larger than {format_size(maximum_sizes.MAX_FILE_BYTES)}. Keep large data in files of their own."
        )
    if "\0" in text:  # UTF-16 without a byte order mark
        raise UnicodeError
    return text


class _Yaml12(VersionedResolver):
    """Knows the version of YAML. ruamel.yaml looks it up for each value, which takes as long as parsing."""

    processing_version = (1, 2)


def _compose(text: str) -> Node | None:
    """Parse a text with libyaml, which is ten times as fast as the parser in Python.

    The parser in Python reads the text again after an error, because its errors are more exact, and if the text has a directive
    for the version.
    """
    if "%YAML" not in text:
        try:
            maximum_sizes.check_yaml(_fast_parser(), text)
            return cast("Node | None", _fast_parser().compose(text))
        except maximum_sizes.LimitError:
            raise
        except YAMLError:
            pass
    maximum_sizes.check_yaml(YAML(typ="safe", pure=True), text)
    parser = YAML(typ="safe", pure=True)
    parser.composer.warn_double_anchors = False  # they are valid, and the warning prints their lines, which may have a password
    return cast("Node | None", parser.compose(text))


def _fast_parser() -> YAML:
    parser = YAML(typ="safe")
    parser.Resolver = _Yaml12
    return parser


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
    text = ", ".join(filter(None, what))
    for near in range(max(number - 1, 0), number + 1):  # the parser often notices them one line later
        if cause := yaml_pitfalls.describe_wrong_space(lines[near]):
            return near + 1, f"YAML: {cause}"
    if _MAY_BE_SECRET.search(above + shown):
        # The parser quotes the name of an alias or a tag, as which it reads a password that begins with * or !.
        return number + 1, f"YAML: {_QUOTED.sub(MASK, text) if re.search('alias|tag', text) else text}"
    return number + 1, f"YAML: {text} in: {shown}" if shown else f"YAML: {text}"


def _unreadable(source: Source, line: int, text: str) -> Source:
    source.unreadable = True
    source.problems.append(Problem(source.file, line, " ".join(text.split())))
    return source


def _is_meant_as_text(node: Node, path: DataPath) -> bool:
    """Tell whether a value that YAML reads as a number, a switch or a date must stay as it is written."""
    if not node.value or node.tag not in _NOT_TEXT:
        return False
    is_login = path[-1] in _LOGIN_TEXTS and "data" not in path
    if is_login or path[1:-1] == ("groups",):
        return True
    return node.tag == _DATE or bool(_LEADING_ZERO.fullmatch(node.value) or _TRAILING_ZERO.fullmatch(node.value))


def _as_written(value: Any, node: Node) -> Any:
    """Make a number print as the file has it. `10_000` and `.inf` are only spellings of YAML, which no other program reads."""
    is_number = type(value) in {int, float} and "_" not in node.value and not node.value.lower().endswith(("inf", "nan"))
    return as_written(value, node.value) if is_number else value


class _Reader:
    """Convert nodes into plain data. Collect lines and errors."""

    def __init__(self, source: Source, is_foreign: Callable[[DataPath], bool], text: str) -> None:
        self.source = source
        self.text = text.split("\n")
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
            self.add_problem(node, f"a value that begins with ! is a tag, and only !secret is allowed. {_USE_QUOTES}")
            return None
        if isinstance(node, MappingNode):
            return self._mapping(node, path)
        if isinstance(node, SequenceNode):
            return [self.value(item, (*path, index)) for index, item in enumerate(node.value)]
        return self._leaf(node, path)

    def _leaf(self, node: Node, path: DataPath) -> Any:
        if node.tag == _TEXT:
            self._check_text(node, path)
            return node.value
        if _is_meant_as_text(node, path) and not self.is_foreign(path):
            return node.value
        value = self._scalar(node)
        written = _as_written(value, node)
        if written is not value and self.is_foreign(path):
            register_written_numbers()
            return written
        if value is not None and _DOUBTFUL_NUMBER.fullmatch(node.value) and not self.is_foreign(path):
            self.add_problem(node, "YAML reads this as a number. Write plain digits, or put text in quotes", warning=True)
        return value

    def _check_text(self, node: Node, path: DataPath) -> None:
        if yaml_pitfalls.is_quoted_secret(node.value):
            self.add_problem(node, yaml_pitfalls.QUOTED_REFERENCE)
        elif not node.value.isascii():
            written = "".join(self.text[node.start_mark.line : node.end_mark.line + 1])
            if problem := yaml_pitfalls.describe_pasted(node.value, written):
                # Hosts may have a password with exactly these bytes already.
                may_be_meant = self.is_foreign(path) or any(map(is_secret_key, path[-1:]))
                self.add_problem(node, problem, warning=may_be_meant)
            elif (problem := yaml_pitfalls.describe_inner(node.value, written)) and not self.is_foreign(path):
                self.add_problem(node, problem, warning=True)

    def _is_torn(self, node: MappingNode, number: int, path: DataPath) -> bool:
        """Report a key without a value, if it is the rest of the value before it, or if its value was lost."""
        key, value = node.value[number]
        if value.tag != _NULL or value.value or not isinstance(key, ScalarNode):
            return False
        rest_of_line = "".join(self.text[key.end_mark.line : key.end_mark.line + 1])[key.end_mark.column :]
        if is_secret_key(key.value) and _LOST_PASSWORD.match(rest_of_line):
            self.add_problem(key, f"YAML drops a value that begins with # or &. {_USE_QUOTES}", warning=True)
        if not node.flow_style or rest_of_line.lstrip().startswith(":"):
            return False
        key_before, value_before = node.value[number - 1]
        is_ours = not self.is_foreign((*path, key.value))
        follows_closely = number and value_before.end_mark.index + 1 == key.start_mark.index
        if follows_closely and value_before.value and (is_ours or is_secret_key(key_before.value)):
            self.add_problem(key, "between { and }, a comma ends the value. Put the value in quotes, and write 1,5 as 1.5")
            return True
        if is_ours and _NO_SPACE.match(key.value):
            self.add_problem(key, f"write a space after '{key.value.partition(':')[0]}:'")
            return True
        return False

    def _mapping(self, node: MappingNode, path: DataPath) -> dict[str, Any]:
        result: dict[str, Any] = {}
        merged: dict[str, Any] = {}
        for number, (key_node, value_node) in enumerate(node.value):
            if self._is_torn(node, number, path):
                continue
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
            register_written_numbers()
            return _as_written(self._scalar(node), node)
        self._check_text(node, path)
        return str(node.value)

    def _scalar(self, node: Node) -> Any:
        try:
            return self.constructor.construct_object(node, deep=True)
        except ValueError, LookupError, AttributeError, YAMLError:  # a tag such as !!bool accepts any text
            self.add_problem(node, "YAML reads this as a date, a number or a tag, but it is not a valid one. Put it in quotes.")
            return None

    def _secret(self, node: Node) -> Secret | None:
        try:
            where = f"{self.source.file}:{node.start_mark.line + 1}"
            return Secret(str(node.value) if isinstance(node, ScalarNode) else "", where=where)
        except SecretError:
            # The value may be the secret itself, so the message does not repeat it.
            self.add_problem(node, "!secret: expected env:NAME, file:PATH or cmd:COMMAND")
            return None

    def add_problem(self, node: Node, text: str, *, warning: bool = False) -> None:
        problems = self.source.near_misses if warning else self.source.problems
        problems.append(Problem(self.source.file, node.start_mark.line + 1, text))
