"""Read and edit ini files. An edit keeps comments, order and everything else.

    edit_ini(text, {"DEFAULT": {"debug": ["true"], "verbose": []}})  # sets one key, removes another

There are two dialects:

- `oslo`: the parser of oslo.config, also right for simple files such as dnf.conf. A key can have several lines (MultiOpt). An
  indented line continues the value above, and a blank line ends it. Quotes around a value are removed. `$name` is another option.
- `paste`: ConfigParser, as PasteDeploy and Swift use it. Indented comments are comments, quotes stay, and `%(name)s` is a key.

For oslo.config, sections with the same name are one section, and `[Database]` and `[database]` are the same. ConfigParser refuses a
file that has a section or a key twice.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Literal

from nornir_stack.errors import UsageError

type Dialect = Literal["oslo", "paste"]

_LINE = re.compile(r"[^\r\n]*(?:\r\n|\r|\n)|[^\r\n]+")
_KEY = re.compile(r"[^\s=:\[#;](?:[^=:\r\n]*[^\s=:])?")
_SECTION = re.compile(r"[^\s\[\]](?:[^\[\]\r\n]*[^\s\[\]])?")
_PASTE_HEADER = re.compile(r"\[(.+)\]")  # ConfigParser's SECTCRE. It ignores spaces before, and everything after.
_INDENT = "    "
type _Values = dict[str, dict[str, tuple[str, ...]]]


@dataclass(frozen=True)
class Entry:
    """One assignment: the lines from `start` to before `end`. `prefix` is the text before the value on the first line."""

    section: str
    key: str
    value: str
    prefix: str
    start: int
    end: int


@dataclass
class _Scan:
    """The lines of a file with their line endings, its assignments, its section headers (name, line) and syntax problems."""

    lines: list[str]
    dialect: Dialect
    entries: list[Entry] = field(default_factory=list)
    headers: list[tuple[str, int]] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)


def parse_ini(text: str, *, dialect: Dialect = "oslo") -> dict[str, dict[str, tuple[str, ...]]]:
    """Return section to key to values, in the order of the file. The last value counts, unless the option is a list."""
    found: dict[str, dict[str, tuple[str, ...]]] = {}
    scan = _scan_text(text, dialect)
    for name, _ in scan.headers:
        found.setdefault(section_id(name, dialect), {})
    for entry in scan.entries:
        keys = found.setdefault(section_id(entry.section, dialect), {})
        keys[entry.key] = (*keys.get(entry.key, ()), entry.value)
    return found


def get_values(text: str, section: str, key: str, *, dialect: Dialect = "oslo") -> tuple[str, ...]:
    """Return all values of a key, without interpolation."""
    return parse_ini(text, dialect=dialect).get(section_id(section, dialect), {}).get(key, ())


def get_value(text: str, section: str, key: str, default: str = "", *, dialect: Dialect = "oslo") -> str:
    """Return the value of a key that programs use: the last one, or the default."""
    return (get_values(text, section, key, dialect=dialect) or (default,))[-1]


def syntax_problems(text: str, *, dialect: Dialect = "oslo") -> tuple[str, ...]:
    """List the lines that prevent programs from starting, as `line 7: ...`."""
    scan = _scan_text(text, dialect)
    return (*scan.problems, *(_find_duplicates(scan) if dialect == "paste" else ()))


def _find_duplicates(scan: _Scan) -> Iterator[str]:
    """Return the sections and keys that are there twice. Only Python 2 accepts them."""
    names = [(name, at) for name, at in scan.headers if name != "DEFAULT"]
    names += [(f"{entry.section}] {entry.key}", entry.start) for entry in scan.entries]
    first: dict[str, int] = {}
    for name, at in names:
        if first.setdefault(name, at) != at:
            title = name if "]" in name else f"{name}]"
            yield f"line {at + 1}: [{title} is already in line {first[name] + 1}"


def edit_ini(text: str, wanted: Mapping[str, Mapping[str, Sequence[str]]], *, dialect: Dialect = "oslo") -> str:
    """Set or remove keys, and change nothing else.

    A value is replaced in its place. A new line goes below the commented default of its key (`#key = x`), or else to the end of
    the section. A new section goes to the end of the file. Editing twice is the same as once.

    Args:
        text: The file.
        wanted: Section to key to all values of the key. An empty sequence removes the key.
        dialect: See the module.

    Raises:
        UsageError: A name or value would be read differently, or the edit would change another key.
    """
    lines = _scan_text(text, dialect).lines
    now = parse_ini(text, dialect=dialect)
    for section, keys in wanted.items():
        for key, several in keys.items():
            _check_names_and_values(section, key, several, dialect)
        present = now.setdefault(section_id(section, dialect), {})
        changes = {key: tuple(several) for key, several in keys.items() if present.get(key, ()) != tuple(several)}
        if changes:
            lines = _edit_section(lines, dialect, section, changes)
            present.update(changes)
    new = "".join(lines)
    if new != text:
        _check_only_wanted_changed(parse_ini(text, dialect=dialect), parse_ini(new, dialect=dialect), wanted, dialect)
    return new


def _check_only_wanted_changed(
    before: _Values, after: _Values, wanted: Mapping[str, Mapping[str, Sequence[str]]], dialect: Dialect
) -> None:
    """Check that no other key changed. A new line before an indented one would take that as its own continuation."""
    for section, keys in wanted.items():
        for key, several in keys.items():
            before.setdefault(section_id(section, dialect), {})[key] = tuple(several)
    there, here = ({(s, k): v for s, keys in one.items() for k, v in keys.items() if v} for one in (before, after))
    if there != here:
        odd = sorted(f"[{s}] {k}" for s, k in {*there, *here} if there.get((s, k)) != here.get((s, k)))
        raise UsageError(f"The edit would also change {', '.join(odd)}, because of indented lines. Correct the file by hand.")


# reading


def _split_lines(text: str) -> list[str]:
    return _LINE.findall(text)


def section_id(section: str, dialect: Dialect) -> str:
    return section if dialect == "paste" or section == "DEFAULT" else section.lower()


@lru_cache(maxsize=4)
def _scan_text(text: str, dialect: Dialect) -> _Scan:
    """Scan a file once for the many questions of a task. Callers share the result, and must not change it."""
    return _scan(_split_lines(text), dialect)


def _scan(lines: list[str], dialect: Dialect) -> _Scan:
    scan = _Scan(lines, dialect)
    section, at = "", 0
    while at < len(lines):
        line = lines[at].rstrip()
        if not line or line.startswith(("#", ";")) or (dialect == "paste" and line.lstrip().startswith(("#", ";"))):
            at += 1
        elif line.startswith("[") if dialect == "oslo" else _PASTE_HEADER.match(line.strip()):
            section = _scan_header(scan, line, at) or section
            at += 1
        elif dialect == "oslo" and line.startswith((" ", "\t")):
            scan.problems.append(f"line {at + 1}: the line is indented, but there is no value above to continue")
            at += 1
        else:
            at = _scan_assignment(scan, section, at)
    return scan


def _scan_header(scan: _Scan, line: str, at: int) -> str:
    found = _PASTE_HEADER.match(line.strip())
    name = found[1] if found else ""
    if not name or (scan.dialect == "oslo" and line != f"[{name}]"):
        scan.problems.append(f"line {at + 1}: expected [SECTION] and nothing after it")
        return ""
    scan.headers.append((name, at))
    return name


def _scan_assignment(scan: _Scan, section: str, at: int) -> int:
    """Add the assignment that begins at a line. Return the line after it."""
    line = scan.lines[at].rstrip()
    key, sign, value = _split_assignment(line)
    end = _end_of_value(scan, at)
    if not sign or not key.strip():
        scan.problems.append(f"line {at + 1}: expected a comment, [SECTION] or KEY = VALUE")
    elif not section:
        scan.problems.append(f"line {at + 1}: {key.strip()} is before the first section")
    else:
        prefix = line[: len(line) - len(value.lstrip())] if value.strip() else line
        more = [scan.lines[i].strip() for i in range(at + 1, end) if not _is_inner_comment(scan, i)]
        whole = "\n".join([_unquote(value.strip(), scan.dialect), *more])
        scan.entries.append(Entry(section, key.strip(), whole, prefix, at, end))
    return end


def _split_assignment(line: str) -> tuple[str, str, str]:
    """Split a line at the first `=` or `:` into key, sign and value."""
    found = re.search("[=:]", line)
    return (line[: found.start()], found.group(), line[found.end() :]) if found else (line, "", "")


def _unquote(value: str, dialect: Dialect) -> str:
    quoted = dialect == "oslo" and value[:1] in {"'", '"'} and value[:1] == value[-1:]
    return value[1:-1] if quoted else value


def _is_inner_comment(scan: _Scan, at: int) -> bool:
    """Return whether a line is a comment or blank line inside a value. Only ConfigParser allows those."""
    return scan.dialect == "paste" and (not scan.lines[at].strip() or scan.lines[at].lstrip().startswith(("#", ";")))


def _end_of_value(scan: _Scan, at: int) -> int:
    """Return the line after the assignment that begins at `at`. Lines that are indented further continue its value."""
    indent, end, i = _indent(scan.lines[at]), at + 1, at + 1
    while i < len(scan.lines):
        if _is_inner_comment(scan, i):
            i += 1
            continue
        line = scan.lines[i]
        goes_on = line.startswith((" ", "\t")) if scan.dialect == "oslo" else _indent(line) > indent
        if not line.strip() or not goes_on:
            break
        i += 1
        end = i
    return end


def _indent(line: str) -> int:
    return len(line) - len(line.lstrip())


# writing


def _check_names_and_values(section: str, key: str, several: Sequence[str], dialect: Dialect) -> None:
    if not _SECTION.fullmatch(section):
        raise UsageError(f"{section!r} is not a valid section name.")
    if not _KEY.fullmatch(key):
        raise UsageError(f"{key!r} in [{section}] is not a valid key.")
    if dialect == "paste" and len(several) > 1:
        raise UsageError(f"[{section}] {key} can have one value only. The program refuses a file that has a key twice.")
    for value in several:
        text = f"[{section}]\n{key} = {_format_value(value, dialect)}\n"
        scan = _scan(_split_lines(text), dialect)
        if scan.problems or [(e.key, e.value) for e in scan.entries] != [(key, value)]:
            # The value may be a secret, so the error does not show it.
            raise UsageError(f"The value of [{section}] {key} has blank lines or characters that an ini file cannot hold.")


def _format_value(value: str, dialect: Dialect, end: str = "\n") -> str:
    first, *more = value.split("\n")
    if dialect == "oslo" and (first != first.strip() or (first[:1] in {"'", '"'} and first[:1] == first[-1:])):
        first = f'"{first}"'
    return "".join([first, *(f"{end}{_INDENT}{line}" for line in more)])


def _edit_section(lines: list[str], dialect: Dialect, section: str, changes: Mapping[str, tuple[str, ...]]) -> list[str]:
    """Set the keys of one section. Each key needs a new scan, so leave out the other sections: nova.conf has 10,000 lines."""
    start, end = 0, len(lines)
    if spans := _section_spans(_scan(lines, dialect), section):
        header, end = spans[0][0] - 1, spans[-1][1]
        if _line_end([lines[header]]) == _line_end(lines):  # new lines end like the first one
            start = header
    part = lines[start:end]
    for key, several in changes.items():
        part = _set_values(part, dialect, section, key, several)
    return [*lines[:start], *part, *lines[end:]]


def _set_values(lines: list[str], dialect: Dialect, section: str, key: str, wanted: tuple[str, ...]) -> list[str]:
    scan = _scan(lines, dialect)
    same = section_id(section, dialect)
    found = [entry for entry in scan.entries if entry.key == key and section_id(entry.section, dialect) == same]
    if tuple(entry.value for entry in found) == wanted:
        return lines
    kept = found[-len(wanted) :] if wanted else []
    new = list(lines)
    if len(kept) < len(wanted):
        _insert_lines(scan, new, (section, key), wanted[len(kept) :], kept[-1] if kept else None)
    end = _line_end(lines)
    for entry, value in reversed([*zip(kept, wanted, strict=False)]):
        if entry.value != value:
            space = " " if entry.prefix.endswith((" =", " :")) else ""
            last = end if new[entry.end - 1].endswith(("\r", "\n")) else ""
            new[entry.start : entry.end] = [f"{entry.prefix}{space}{_format_value(value, dialect, end)}".rstrip() + last]
    for entry in reversed(found[: len(found) - len(kept)]):
        del new[entry.start : entry.end]
    return _split_lines("".join(new))


def _insert_lines(scan: _Scan, new: list[str], name: tuple[str, str], wanted: tuple[str, ...], after: Entry | None) -> None:
    """Insert lines below `after`, or below the commented default of the key, or at the end of the section or file."""
    end, (section, key) = _line_end(scan.lines), name
    spans = _section_spans(scan, section)
    if after:
        at, before = after.end, after.prefix.rstrip() + " " if after.prefix.endswith(("=", ":")) else after.prefix
    elif spans:
        at, before = _find_place(scan, spans, key)
    else:
        gap = [end] if new and new[-1].strip() else []
        new += [*gap, f"[{section}]{end}"]
        _terminate_line(new, len(scan.lines), end)
        at, before = len(new), f"{key} = "
    new[at:at] = [f"{before}{_format_value(value, scan.dialect, end)}".rstrip() + end for value in wanted]
    _terminate_line(new, at, end)


def _terminate_line(lines: list[str], at: int, end: str) -> None:
    """Add the line ending that the last line of a file may lack, before another line follows."""
    if at and not lines[at - 1].endswith(("\r", "\n")):
        lines[at - 1] += end


def _section_spans(scan: _Scan, section: str) -> list[tuple[int, int]]:
    """Return the lines of every section with this name: the first after the header, and the line after the last."""
    ends = [at for _, at in scan.headers[1:]] + [len(scan.lines)]
    same = section_id(section, scan.dialect)
    return [
        (at + 1, end) for (name, at), end in zip(scan.headers, ends, strict=False) if section_id(name, scan.dialect) == same
    ]


def _find_place(scan: _Scan, spans: list[tuple[int, int]], key: str) -> tuple[int, str]:
    """Return the line for a new assignment, and the text before its value."""
    example = re.compile(rf"[#;] ?{re.escape(key)}(\s*[=:]\s*)")
    for start, end in spans:
        for i in reversed(range(start, end)):
            found = example.match(scan.lines[i].rstrip("\r\n"))
            if found:
                sign = found.group(1)
                return _after_value(scan, i + 1), f"{key}{sign}" + (
                    " " if sign != sign.lstrip() and sign == sign.rstrip() else ""
                )
    start, end = spans[0]
    last = max((i + 1 for i in range(start, end) if scan.lines[i].strip()), default=start)
    return _after_value(scan, last), f"{key} = "


def _after_value(scan: _Scan, at: int) -> int:
    """Return the same line, or the line after the value that contains it."""
    return next((entry.end for entry in scan.entries if entry.start < at < entry.end), at)


def _line_end(lines: list[str]) -> str:
    return "\r\n" if lines and lines[0].endswith("\r\n") else "\n"
