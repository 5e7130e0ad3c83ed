"""Hide secrets, and escape control characters, in everything that people or files receive."""

from __future__ import annotations

import difflib
import html
import json
import re
import threading
from base64 import b64encode
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Self
from urllib.parse import quote, quote_plus

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Sequence

MASK = "********"
MIN_LENGTH = 4  # shorter values would hide half of every text
_UNIQUE_LENGTH = 12  # a secret of this length is not in a file by chance
# Such as admin, Debian, db-node1, ROOT or 3306, but not a word with a year.
_ORDINARY_WORD = re.compile(r"([A-Z]?[a-z_.-]*|[A-Z_]*)(\d{0,3}(\.\d*)*)|[\d.]*")
_LEADING_KEYWORD = r"(?i:pass(word|wd|phrase)?|secret|token)[ \t=:'\"]+"  # as in Redis's `requirepass WORD`
_CONTEXT = 3
_FEW_SECRETS = 200  # up to here, a search for each one is faster than the index
_revealed: set[str] = set()
# Texts that outputs hide, but that do not make a file secret: a line of a secret can be "-----END CERTIFICATE-----".
_parts: set[str] = set()
# A host's output could otherwise rewrite a terminal (ECMA-48), or show a line in another order than programs read it (Unicode's
# bidirectional controls, CVE-2021-42574). Tabs and line ends stay.
_CONTROL = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]|\r(?!\n)")
_ASSIGNMENT = re.compile(r"(?P<before>\s*(?:[#;]\s*)?(?P<key>[^=:\s#;][^=:]*+)[=:]\s*)(?P<value>.*)")
# HAProxy and keepalived: the password is the last word of a line
_PASSWORD_DIRECTIVE = re.compile(
    r"(?P<before>\s*(?:#\s*)?(?:stats\s+auth\s+[^:\s]+:|user\s+\S+\s+(?:insecure-)?password\s+|auth_pass\s+)).+"
)
_SECRET_KEY = re.compile(
    r"pass(word|wd|phrase)?$|(^|_)pw$|secret|token|(^|_)(key|p?sk)$|(^|_)hmac|credential|hash_path_(prefix|suffix)"
    r"|auth_encryption|sst_auth",
    re.IGNORECASE,
)
# Never a secret, whatever the key: a number, a switch, a path, another option, nothing
_HARMLESS_VALUE = re.compile(r"-?\d+(\.\d+)?|true|false|yes|no|on|off|none|<[^>]*>|/[\w./-]*|\$\{?\w+\}?|", re.IGNORECASE)
PRIVATE_KEY_MARKER = re.compile("-----(?P<edge>BEGIN|END) [A-Z ]*PRIVATE KEY( BLOCK)?-----")  # RFC 7468 and 9580
_FIRST_WORD = re.compile(r"\s*['\"]?[^\s=:('\"]*")
_SEPARATOR = re.compile(r"[\s=:('\"]*")
# the password in scheme://user:password@host; there may be several in one value (transport_url)
_URL_PASSWORD = re.compile(r"(://[^:/@\s]*:)\S+(@)")
# In any text, such as an error: not a port before a path with an @, and not the PASSWORD of an example.
_URL_LOGIN = re.compile(r"(://[^:/@\s\[]*:)(?!\d+[/,?]|PASSWORD@)\S{1,256}?@(?![^\s/,]{0,256}@)")
_QUOTED_LOGIN = re.compile(r"('[\w.-]+:)[^\s/']{1,256}(@[\w.:-]+')")  # 'user:password@host', as errors quote a wrong value


class SecretText(str):  # noqa: SLOT000  a subclass of str cannot have slots
    """A text into which a secret went. `secret.trace_secrets` and `user_texts.trace_reveals` create it.

    Attributes:
        shown: Its lines, with a mask in the place of all that depends on a secret.
        is_private: False if it is only possible that a secret went into it. Then it does not change the mode of a file.
    """

    shown: Sequence[str]
    is_private = True


def remember_secret(value: str) -> None:
    """Hide a value in all texts from now on, until the process ends."""
    _revealed.add(value)


def hide_in_outputs(text: str) -> None:
    """Hide a text like a secret. Unlike a revealed secret, it does not make a file private."""
    _parts.add(text)


def contains_secret(text: str, *, escaped: bool = True) -> bool:
    """Tell whether the content of a file has a private key, or a secret that this process has revealed.

    A weak secret, such as `admin` or `node1`, can also be an ordinary word. So it counts only where a password is expected.
    With `escaped`, the usual escaped forms of a secret count too.
    """
    if PRIVATE_KEY_MARKER.search(text):
        return True
    found = _index.update().find(text)
    if escaped and any(_index.escaped.get(value) in _revealed for value in found):
        return True
    for value in _revealed.intersection(found):
        if not is_weak(value):
            return True
        if re.search(rf"{_LEADING_KEYWORD}{re.escape(value)}(?![\w.-])", text):
            return True
        if any(value not in redact_line(line) for line in text.splitlines() if value in line):
            return True
    return False


def is_weak(value: str) -> bool:
    """Tell whether a secret can be in a text by chance, as an ordinary word or number."""
    return len(value) < _UNIQUE_LENGTH and bool(_ORDINARY_WORD.fullmatch(value))


def find_secrets(data: bytes) -> tuple[set[str], set[str]]:
    """Return the revealed secrets that occur in pickled data, and the lines and escaped forms of secrets that do."""
    found = {value for value in _index.update().values if value.encode("utf-8", "surrogatepass") in data}
    return found & _revealed, found - _revealed


def remember_found(secrets: set[str], parts: set[str]) -> None:
    """Hide what `find_secrets` has found in another process."""
    _revealed.update(secrets)
    _parts.update(parts)


class _Index:
    """The secrets, their lines and their escaped forms. Each host may have its own, so a short text is not searched for all."""

    def __init__(self) -> None:
        self._lock = threading.RLock()  # a signal handler can redact a text too
        self._clear()

    def _clear(self) -> None:
        self._sources, self._count = (_revealed, _parts), 0
        self._known: set[str] = set()
        self._by_start: dict[str, set[str]] = {}
        self.values: list[str] = []
        self.escaped: dict[str, str] = {}  # the secret of each escaped form

    def update(self) -> Self:
        """Add the secrets that became known since the last call."""
        with self._lock:
            if self._sources[0] is not _revealed or self._sources[1] is not _parts:
                self._clear()
            count = len(_revealed) + len(_parts)
            if count != self._count:
                for secret in (_revealed - self._known) | (_parts - self._known):
                    self._add(secret)
                self._count = count
        return self

    def _add(self, secret: str) -> None:
        forms = set(_escaped(secret)) - {secret}
        self.escaped |= dict.fromkeys(forms, secret)
        for value in {secret, *secret.splitlines(), *forms}:
            if len(value) >= MIN_LENGTH:
                self._by_start.setdefault(value[:MIN_LENGTH], set()).add(value)
                self.values.append(value)
        self._known.add(secret)

    def find(self, text: str) -> list[str]:
        """List the values that a text has, the longest first."""
        candidates: Collection[str] = self.values
        if len(candidates) > _FEW_SECRETS:
            pieces = (text[at : at + MIN_LENGTH] for at in range(len(text)))
            starts = {piece for piece in pieces if piece in self._by_start}
            candidates = set().union(*map(self._by_start.__getitem__, starts))
        return sorted((value for value in candidates if value in text), key=lambda value: (-len(value), value))


_index = _Index()


def _escaped(value: str) -> tuple[str, ...]:
    """List the forms of a value in a URL, XML, a shell script, Base64, JSON and an error of Python."""
    data = value.encode("utf-8", "replace")
    quoted = (json.dumps(value), json.dumps(value, ensure_ascii=False), repr(value))
    in_url = (quote(data), quote(data, safe=""), quote_plus(data))
    in_xml = (html.escape(value), html.escape(value, quote=False))
    in_shell = (value.replace("'", "'\"'\"'"), value.replace("'", "'\\''"))
    in_base64 = (b64encode(data).decode(), b64encode(data + b"\n").decode())  # `echo` adds the line end
    return (*in_url, *in_xml, *in_shell, *in_base64, *(text[1:-1] for text in quoted))


def escape_controls(text: str) -> str:
    """Escape control characters, so that a text from a host cannot act on a terminal."""
    return _CONTROL.sub(lambda found: found[0].encode("unicode_escape").decode(), text)


def redact(text: str) -> str:
    """Hide every secret that this process has revealed and the passwords of URLs, and escape control characters.

    Task authors do not need this. Errors, changes, events and reports redact their texts when they are created, and
    `results.to_plain_data` redacts values before they are shown or written.
    """
    text = _hide_secrets(text)
    if "@" in text:
        text = _URL_LOGIN.sub(rf"\1{MASK}@", text)
        text = _QUOTED_LOGIN.sub(rf"\1{MASK}\2", text)
    return escape_controls(text)


def _hide_secrets(text: str) -> str:
    """Hide revealed secrets. Each line of a secret with several lines is hidden."""
    for value in _index.update().find(text):
        text = text.replace(value, MASK)
    return text


def redacted_end(text: str, length: int) -> str:
    """Return the last characters of a text. It is redacted before the cut, since the end of a secret is a secret, too."""
    return redact(text).strip()[-length:]


def redact_data(data: Any) -> Any:
    """Hide secrets in all strings of lists, tuples and mappings."""
    if isinstance(data, str):
        return redact(data)
    if isinstance(data, Mapping):
        return {redact(str(key)): redact_data(value) for key, value in data.items()}
    return type(data)(redact_data(value) for value in data) if type(data) in {list, tuple} else data


def redact_fields(record: object, *names: str) -> None:
    """Hide secrets in fields of a frozen dataclass, from its `__post_init__`."""
    for name in names:
        if value := getattr(record, name):
            object.__setattr__(record, name, redact_data(value))


def redact_line(line: str) -> str:
    """Hide passwords, keys and tokens in a line of a configuration file, also in a comment.

    >>> hidden("connection = mysql+pymysql://nova:s3cret@db/nova")
    'connection = mysql+pymysql://nova:********@db/nova'
    >>> hidden("admin_password: s3cret"), hidden("key_file = /etc/ssl/private/nova.pem")
    ('admin_password: ********', 'key_file = /etc/ssl/private/nova.pem')
    """
    found = _ASSIGNMENT.fullmatch(line)
    if not (found and _is_secret(found["key"], found["value"])):
        found = _PASSWORD_DIRECTIVE.fullmatch(line)
    if found:
        return f"{found['before']}{MASK}"
    return _URL_PASSWORD.sub(rf"\1{MASK}\2", line) if "@" in line else line


def _is_secret(key: str, value: str) -> bool:
    return is_secret_key(key.rstrip().strip("'\"")) and not is_harmless_value(value)


def is_secret_key(key: object) -> bool:
    """Return whether the name of a key suggests that its value is a secret."""
    return bool(_SECRET_KEY.search(str(key)))


def is_harmless_value(value: str) -> bool:
    """Return whether a value is not a secret, even if the name of its key suggests one."""
    return bool(_HARMLESS_VALUE.fullmatch(value.strip().rstrip(",")))


def redact_lines(text: str) -> list[str]:
    """Redact all lines of a file, also a private key. A secret includes the lines after it that are indented further."""
    return list(map(LineRedactor().redact, text.splitlines()))


class LineRedactor:
    """Does the work of `redact_lines` for lines that arrive one by one."""

    def __init__(self) -> None:
        self._secret_indent: int | None = None
        self._in_key = False

    def redact(self, line: str) -> str:
        """Redact the next line."""
        if markers := list(PRIVATE_KEY_MARKER.finditer(line)):
            shown = _redact_key_line(line, markers[0], in_key=self._in_key)
            self._in_key = markers[-1]["edge"] == "BEGIN"
            return shown
        if self._in_key:
            return MASK
        indent = len(line) - len(line.lstrip())
        if self._secret_indent is not None and indent > self._secret_indent and line.strip():
            return f"{line[:indent]}{MASK}"
        shown = redact_line(line)
        self._secret_indent = indent if shown.endswith(MASK) else None
        return shown


def _redact_key_line(line: str, marker: re.Match[str], *, in_key: bool) -> str:
    """Redact a line with the beginning or end of a private key. JSON and environment files have the whole key in one line."""
    if line.strip() == marker[0]:
        return line
    if in_key or marker["edge"] == "END":
        return MASK
    return redact_line(line[: marker.start()] + MASK)


def redacted_diff(path: str, old: str | None, new: str | None) -> str:
    """Return a unified diff without secrets. A changed secret still shows as a changed line. None means: no file.

    The new secrets are known, but the old ones are not. An old secret is found by the name of its key, and by its place:
    if a new line contains a secret, removed lines that begin with the same word are hidden after that word. If `new` is a
    SecretText, the lines that its secrets replace are hidden however they begin.
    """
    if old == new:
        return ""
    before, after = (old or "").splitlines(), (new or "").splitlines()
    shown_before, shown_after = redact_lines(old or ""), redact_lines(new or "")
    traced = new.shown if isinstance(new, SecretText) else after
    if traced != after:
        shown_after = _redact_traced(after, traced, shown_after)
    places = _secret_prefixes(after, traced) if traced != after or _hide_secrets(new or "") != new else frozenset()
    lines = [f"--- {path if old is not None else '/dev/null'}", f"+++ {path if new is not None else '/dev/null'}"]
    for group in difflib.SequenceMatcher(None, before, after).get_grouped_opcodes(_CONTEXT):
        lines.append(f"@@ -{_range(group[0][1], group[-1][2])} +{_range(group[0][3], group[-1][4])} @@")
        for kind, i1, i2, j1, j2 in group:
            gone = shown_before[i1:i2]
            if kind == "equal":
                gone = gone if traced[j1:j2] == after[j1:j2] else shown_after[j1:j2]
            else:
                gone = [_redact_removed(places, line) for line in gone]
                gone = _redact_replaced(gone, after[j1:j2], traced[j1:j2])
            lines += _hunk(kind, gone, shown_after[j1:j2])
    if len(lines) == 2:  # noqa: PLR2004  the two header lines
        lines.append("only the line endings differ" if old and new else "empty")
    return "\n".join(lines) + "\n"


def _redact_traced(lines: Sequence[str], traced: Sequence[str], redacted: Sequence[str]) -> list[str]:
    """Combine the masks of traced secrets with those that the names of keys give."""
    shown = []
    for line, by_origin, by_name in zip(lines, traced, redacted, strict=True):
        is_hidden = by_origin == line or by_name.strip() == MASK
        shown.append(by_name if is_hidden else redact_line(by_origin))
    return shown


def _redact_replaced(removed: list[str], added: Sequence[str], traced: Sequence[str]) -> list[str]:
    """Hide the lines that lines with traced secrets replace, except those that begin like one of the added lines."""
    if added == traced:
        return removed
    known = {_first_word(line) for line in traced}
    return [line if not line.strip() or _first_word(line) in known else MASK for line in removed]


def _secret_prefixes(lines: Sequence[str], traced: Sequence[str]) -> frozenset[str]:
    """Return the first words of the lines with a secret, and '' if a line is only a secret (a key in PEM format)."""
    shown = zip(lines, map(_hide_secrets, traced), strict=True)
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


def _hunk(kind: str, before: list[str], after: list[str]) -> Iterator[str]:
    if kind == "equal":
        yield from (f" {line}" for line in before)
        return
    yield from (f"-{line}" for line in before)
    yield from (f"+{line}" for line in after)


def _range(start: int, end: int) -> str:
    """Format a range like diff(1): the first line, and the number of lines unless it is one."""
    return f"{start + 1 if end > start else start}" + ("" if end - start == 1 else f",{end - start}")
