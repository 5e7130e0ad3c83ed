"""Find the value of a secret in lines, however they escape, quote, wrap or encode it."""

import html
import re
from base64 import b64encode
from bisect import bisect_right
from collections.abc import Iterable, Sequence
from itertools import accumulate
from urllib.parse import unquote

from nornir_stack.redaction import MIN_LENGTH, is_weak

_BACKSLASH_CODE = re.compile(r"(?:\\+(?:x[0-9a-fA-F]{2}|u[0-9a-fA-F]{4}|U000[0-9a-fA-F]{5}|[0-3][0-7]{2}))+")
# What quoting and wrapping add, and the characters in which the alphabets of Base64 differ.
_FILLER = re.compile(r"(?:\\+[nrt])|[\s\\'\"+/_=-]")
_DOUBLED = re.compile(r"(\W)\1+")  # as in $$ and %%
_LAYERS = 3  # such as a URL in JSON in XML


def find_spellings(lines: Sequence[str], values: Iterable[str]) -> set[int]:
    """Return the indexes of the lines that have one of the values, or a part of a wrapped one."""
    plain = [_unescape(line) for line in lines]
    bare = [_bare(line) for line in plain]
    ends, text = list(accumulate(map(len, bare))), "".join(bare)
    found: set[int] = set()
    for value in values:
        spellings = [_bare(form) for form in _encodings(value)]
        unescaped = _unescape(value)
        if is_weak(value) or len(_bare(unescaped)) < MIN_LENGTH:
            word = re.compile(rf"(?<![^\W_]){re.escape(unescaped)}(?![^\W_])")  # `test` is not in `latest`
            found.update(index for index, line in enumerate(plain) if word.search(line))
        else:
            spellings.append(_bare(unescaped))
        for spelling in spellings:
            for match in re.finditer(re.escape(spelling), text) if len(spelling) >= MIN_LENGTH else ():
                found.update(range(bisect_right(ends, match.start()), bisect_right(ends, match.end() - 1) + 1))
    return found


def _encodings(value: str) -> list[str]:
    """List a value in hexadecimal, and in Base64 at each of the three positions that it can have in a longer text."""
    data = value.encode("utf-8", "surrogateescape")
    forms = [data.hex(), data.hex().upper()]
    for offset in range(3):
        # A character has 6 bits. Those at both ends also depend on the neighbouring bytes.
        first, last = (offset * 8 + 5) // 6, (offset + len(data)) * 8 // 6
        forms.append(b64encode(bytes(offset) + data).decode()[first:last])
    return forms


def _unescape(text: str) -> str:
    for _ in range(_LAYERS):
        text = _BACKSLASH_CODE.sub(_decode, html.unescape(unquote(text)))
    return text


def _decode(codes: re.Match[str]) -> str:
    """Decode escapes that stand for characters, for halves of them as in JSON, or for the bytes of UTF-8."""
    text = re.sub(r"\\+", r"\\", codes[0]).encode().decode("unicode_escape")
    try:
        return text.encode("latin-1").decode()
    except UnicodeError:
        return text.encode("utf-16", "surrogatepass").decode("utf-16", "replace")


def _bare(text: str) -> str:
    return _DOUBLED.sub(r"\1", _FILLER.sub("", text))
