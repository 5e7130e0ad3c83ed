"""Hide secrets, and escape control characters, in everything that people or files receive."""

import re
import threading
from collections.abc import Collection, Mapping, Sequence
from typing import Any, Self

from nornir_stack.redaction.secret_encodings import MIN_LENGTH, is_weak, list_encodings, list_escapes

MASK = "********"
_LEADING_KEYWORD = r"(?i:pass(word|wd|phrase)?|secret|token)[ \t=:'\"]+"  # as in Redis's `requirepass WORD`
_ENCODING_LENGTH = 6  # a shorter piece of Base64 is in other texts by chance
_FEW_SECRETS = 200  # up to here, a search for each one is faster than the index
# Most secrets are long words, and most of a log is not. From these sizes on, it pays to pick out the long words first.
_LARGE_TEXT, _SOME_SECRETS = 10_000, 50
_LONG_WORD = re.compile(r"(?<!\S)\S{16,}")
_revealed: set[str] = set()
# Texts that outputs hide, but that do not make a file secret: a line of a secret can be "-----END CERTIFICATE-----".
_parts: set[str] = set()
# Passwords that are also ordinary words, or very short. Outputs hide them only where a password is expected.
_words: set[str] = set()
_BEFORE_WORD = rf"{_LEADING_KEYWORD}|(?i:(?<![a-z])(?:pw|psk|key))['\"]?[ \t]*[=:][ \t'\"]*"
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


def hide_possible_word(password: str) -> None:
    """Do what `hide_in_outputs` does. But hide a password such as `admin` or `lab` only after a word such as `password=`."""
    if len(password) >= MIN_LENGTH and not is_weak(password):
        hide_in_outputs(password)
    elif password.strip():
        _words.add(password)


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
        self._short: set[str] = set()  # the values that are not one long word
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
        forms = list_escapes(secret) - {secret}
        self.escaped |= dict.fromkeys(forms, secret)
        encodings = [form for form in list_encodings(secret) if len(form) >= _ENCODING_LENGTH]
        for value in {secret, *secret.splitlines(), *forms, *encodings}:
            if len(value) >= MIN_LENGTH:
                self._by_start.setdefault(value[:MIN_LENGTH], set()).add(value)
                self.values.append(value)
                if not _LONG_WORD.fullmatch(value):
                    self._short.add(value)
        self._known.add(secret)

    def find(self, text: str) -> list[str]:
        """List the values that a text has, the longest first."""
        if len(text) > _LARGE_TEXT and len(self.values) > _SOME_SECRETS and len(self._short) <= _FEW_SECRETS:
            found = self._search(" ".join(_LONG_WORD.findall(text)))
            found.update(value for value in self._short.copy() if value in text)
        else:
            found = self._search(text)
        return sorted(found, key=lambda value: (-len(value), value))

    def _search(self, text: str) -> set[str]:
        candidates: Collection[str] = self.values
        if len(candidates) > _FEW_SECRETS:
            pieces = (text[at : at + MIN_LENGTH] for at in range(len(text)))
            starts = {piece for piece in pieces if piece in self._by_start}
            candidates = set().union(*map(self._by_start.__getitem__, starts))
        return {value for value in candidates if value in text}


_index = _Index()


def escape_controls(text: str) -> str:
    """Escape control characters, so that a text from a host cannot act on a terminal."""
    return _CONTROL.sub(lambda found: found[0].encode("unicode_escape").decode(), text)


def redact(text: str) -> str:
    """Hide every secret that this process has revealed and the passwords of URLs, and escape control characters.

    Task authors do not need this. Errors, changes, events and reports redact their texts when they are created, and
    `results.to_plain_data` redacts values before they are shown or written.
    """
    text = hide_secrets(text)
    if "@" in text:
        text = _URL_LOGIN.sub(rf"\1{MASK}@", text)
        text = _QUOTED_LOGIN.sub(rf"\1{MASK}\2", text)
    return escape_controls(text)


def hide_secrets(text: str) -> str:
    """Hide revealed secrets. Each line of a secret with several lines is hidden."""
    for value in _index.update().find(text):
        text = text.replace(value, MASK)
    for word in _words.copy():
        if word in text:
            text = re.sub(rf"({_BEFORE_WORD}){re.escape(word)}(?![\w*-])", rf"\1{MASK}", text)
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
