"""The diff of a text file, without secrets.

The secrets of a new content are known. Those of an old content are not, so a diff does not show the lines of a private file.
"""

import difflib
import re
from collections.abc import Collection, Iterable, Iterator, Sequence

from nornir_stack.redaction.masking import MASK, SecretText, hide_secrets, redact_line, redact_lines
from nornir_stack.redaction.secret_encodings import is_weak
from nornir_stack.remote_files.states import LINK, FileState
from nornir_stack.secret import reveal

_CONTEXT = 3
_MARGIN = " \t#;/"  # indentation, and the signs of a comment
_SETTING = re.compile(r"(?P<start>\s*(?:export )?[\"']?(?P<key>[A-Za-z][\w.-]*)[\"']?(?P<sign>\s*[=:]\s*|\s+))(?P<value>.*)")
_SECTION = re.compile(r"\[[\w .:-]+\]")
_SWITCH_OR_SMALL_NUMBER = re.compile(r"true|false|yes|no|on|off|-?\d{1,3}(\.\d{1,2})?", re.IGNORECASE)
_PUBLIC_KEY = re.compile(r"(?<!\S)(?:ssh|ecdsa|sk)-\S+ AAAA.*")  # an operator must see whose login is removed
_WORD = re.compile(r"\w+")
_FIRST_WORD = re.compile(r"\s*['\"]?[^\s=:('\"]*")
_SEPARATOR = re.compile(r"[\s=:('\"]*")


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


def redacted_diff(path: str, old: str | None, new: str | None, *, is_private: bool = False) -> str:
    """Return a unified diff without secrets. A changed secret still shows as a changed line. None means: no file."""
    if old == new:
        return ""
    hunks = (_private_hunks if is_private else _public_hunks)(old or "", new or "")
    lines = list(hunks) or ["only the line endings differ" if old and new else "empty"]
    header = [f"--- {path if old is not None else '/dev/null'}", f"+++ {path if new is not None else '/dev/null'}"]
    return "\n".join([*header, *lines]) + "\n"


def _private_hunks(old: str, new: str) -> Iterator[str]:
    """Yield only the changed lines, with the section in place of a context."""
    before, after = old.splitlines(), new.splitlines()
    shown_before, shown_after = redact_lines(old), _redact_new(new)
    old_lines, sections = set(before), _sections(before)
    kept = {hide_secrets(shown) for line, shown in zip(after, shown_after, strict=True) if line in old_lines}
    for kind, i1, i2, j1, j2 in difflib.SequenceMatcher(None, before, after).get_opcodes():
        if kind != "equal":
            removed = [hide_secrets(line) for line in shown_before[i1:i2]]
            added = [hide_secrets(line) for line in shown_after[j1:j2]]
            yield f"@@ -{_range(i1, i2)} +{_range(j1, j2)} @@ {sections[i1]}".rstrip()
            yield from _signed(*_mask_private(removed, added, kept))


def _public_hunks(old: str, new: str) -> Iterator[str]:
    """Yield the changes of a file that all users can read. An old secret is found by the name of its key, and by its place.

    If a new line contains a secret, removed lines that begin with the same word are hidden after that word. If `new` is a
    SecretText, the lines that its secrets replace are hidden however they begin.
    """
    before, after = old.splitlines(), new.splitlines()
    shown_before, shown_after = redact_lines(old), _redact_new(new)
    traced = new.shown if isinstance(new, SecretText) else after
    places = _secret_prefixes(after, traced) if traced != after or hide_secrets(new) != new else frozenset()
    for group in difflib.SequenceMatcher(None, before, after).get_grouped_opcodes(_CONTEXT):
        yield f"@@ -{_range(group[0][1], group[-1][2])} +{_range(group[0][3], group[-1][4])} @@"
        for kind, i1, i2, j1, j2 in group:
            if kind == "equal":
                context = shown_before[i1:i2] if traced[j1:j2] == after[j1:j2] else shown_after[j1:j2]
                yield from (f" {line}" for line in context)
            else:
                removed = [_redact_removed(places, line) for line in shown_before[i1:i2]]
                yield from _signed(_redact_replaced(removed, after[j1:j2], traced[j1:j2]), shown_after[j1:j2])


def _signed(removed: Iterable[str], added: Iterable[str]) -> Iterator[str]:
    yield from (f"-{line}" for line in removed)
    yield from (f"+{line}" for line in added)


def _redact_new(text: str) -> list[str]:
    """Combine the masks of traced secrets with those that the names of keys give."""
    redacted = redact_lines(text)
    if not isinstance(text, SecretText):
        return redacted
    shown = []
    for line, by_origin, by_name in zip(text.splitlines(), text.shown, redacted, strict=True):
        is_hidden = by_origin == line or by_name.strip() == MASK
        shown.append(by_name if is_hidden else redact_line(by_origin))
    return shown


def _mask_private(removed: Sequence[str], added: Sequence[str], kept: Collection[str]) -> tuple[list[str], list[str]]:
    """Mask the removed lines of a private file, and the added lines that an edit has moved or made from them."""
    old_words = {word for word in _WORD.findall(" ".join(removed)) if not is_weak(word)}
    bare_lines = {line.lstrip(_MARGIN) for line in removed}
    keys = {setting["key"] for line in added if line not in kept and (setting := _SETTING.fullmatch(line))}
    shown = []
    for line in added:
        setting = _SETTING.fullmatch(line)
        words = _WORD.findall(setting["value"] if setting else line)
        is_old = line in kept or line.lstrip(_MARGIN) in bare_lines or old_words.intersection(words)
        shown.append(_mask_old(line, keys) if is_old else line)
    return [_mask_old(line, keys) for line in removed], shown


def _mask_old(line: str, new_keys: Collection[str]) -> str:
    """Keep only the key of a line, and a value such as `true` or `16`. A first word that is not certainly a key may be a password."""
    if not line.strip() or _SECTION.fullmatch(line):
        return line
    if key := _PUBLIC_KEY.search(line):
        return f"{MASK} {key[0]}" if key.start() else line
    setting = _SETTING.fullmatch(line)
    if not setting or not (setting["key"] in new_keys or setting["sign"].endswith(" = ")):
        return MASK
    return line if _SWITCH_OR_SMALL_NUMBER.fullmatch(setting["value"]) else setting["start"] + MASK


def _redact_replaced(removed: list[str], added: Sequence[str], traced: Sequence[str]) -> list[str]:
    """Hide the lines that lines with traced secrets replace, except those that begin like one of the added lines."""
    if added == traced:
        return removed
    known = {_first_word(line) for line in traced}
    return [line if not line.strip() or _first_word(line) in known else MASK for line in removed]


def _secret_prefixes(lines: Sequence[str], traced: Sequence[str]) -> frozenset[str]:
    """Return the first words of the lines with a secret, and '' if a line is only a secret (a key in PEM format)."""
    shown = zip(lines, map(hide_secrets, traced), strict=True)
    return frozenset(_first_word(masked) for line, masked in shown if masked != line)


def _first_word(line: str) -> str:
    return _FIRST_WORD.match(line.partition(MASK)[0])[0].strip()  # type: ignore[index]


def _redact_removed(places: Collection[str], line: str) -> str:
    """Redact a removed line if it begins with one of the words of `_secret_prefixes`."""
    if "" in places and line.strip():
        return MASK
    bare = line.lstrip()
    for word in places:
        if word and bare.startswith(word) and not (word[-1].isalnum() and re.match(r"[\w-]", bare[len(word) :])):
            begin = line[: len(line) - len(bare) + len(word)]
            return f"{begin}{_SEPARATOR.match(bare[len(word) :])[0]}{MASK}"  # type: ignore[index]
    return line


def _sections(lines: Iterable[str]) -> list[str]:
    """List the section of an ini file that is open before each line, and at the end."""
    sections = [""]
    for line in lines:
        sections.append(line if _SECTION.fullmatch(line) else sections[-1])
    return sections


def _range(start: int, end: int) -> str:
    """Format a range like diff(1): the first line, and the number of lines unless it is one."""
    return f"{start + 1 if end > start else start}" + ("" if end - start == 1 else f",{end - start}")
