"""The spellings of a secret: how programs escape, quote, wrap or encode it.

Outputs can be large, so they are searched for the listed spellings. The lines of a file are decoded, which also finds combinations.
"""

import html
import json
import re
from base64 import b64encode, urlsafe_b64encode
from bisect import bisect_right
from collections.abc import Iterable, Sequence
from itertools import accumulate
from urllib.parse import quote, quote_plus, unquote

MIN_LENGTH = 4  # shorter values would hide half of every text
_UNIQUE_LENGTH = 12  # a secret of this length is not in a file by chance
# Such as admin, Debian, db-node1, ROOT or 3306, but not a word with a year.
_ORDINARY_WORD = re.compile(r"([A-Z]?[a-z_.-]*|[A-Z_]*)(\d{0,3}(\.\d*)*)|[\d.]*")
# A search begins only at the first of many backslashes. Otherwise its time would grow with the square of their number.
_BACKSLASH_CODE = re.compile(r"(?<!\\)(?:\\++(?:x[0-9a-fA-F]{2}|u[0-9a-fA-F]{4}|U000[0-9a-fA-F]{5}|[0-3][0-7]{2}))+")
# What quoting and wrapping add, and the characters in which the alphabets of Base64 differ.
_FILLER = re.compile(r"(?<!\\)\\++[nrt]|[\s\\'\"+/_=-]")
_DOUBLED = re.compile(r"(\W)\1+")  # as in $$ and %%
_JINJA_JSON = str.maketrans({sign: f"\\u{ord(sign):04x}" for sign in "<>&'"})
_JINJA_XML = str.maketrans({'"': "&#34;", "'": "&#39;"})
_LAYERS = 3  # such as a URL in JSON in XML


def is_weak(value: str) -> bool:
    """Tell whether a secret can be in a text by chance, as an ordinary word or number."""
    return len(value) < _UNIQUE_LENGTH and bool(_ORDINARY_WORD.fullmatch(value))


def list_escapes(value: str) -> set[str]:
    """List the forms of a value in a URL, XML, a shell script, SQL, a unit, Base64, JSON and an error of Python."""
    data = value.encode("utf-8", "replace")
    in_json, in_xml = json.dumps(value)[1:-1], html.escape(value, quote=False)
    return {
        *(quote(data), quote(data, safe=""), quote_plus(data)),
        *(in_xml, in_xml.translate(_JINJA_XML), html.escape(value)),
        *(value.replace("'", quoted) for quoted in ("'\"'\"'", "'\\''", "''")),
        value.replace("%", "%%").replace("$", "$$"),
        *(b64encode(data).decode(), b64encode(data + b"\n").decode()),  # `echo` adds the line end
        *(in_json, in_json.translate(_JINJA_JSON), json.dumps(in_json)[1:-1], json.dumps(value, ensure_ascii=False)[1:-1]),
        *(repr(value)[1:-1], repr(data)[2:-1]),
    }


def find_spellings(lines: Sequence[str], values: Iterable[str]) -> set[int]:
    """Return the indexes of the lines that have one of the values, or a part of a wrapped one."""
    plain = [_unescape(line) for line in lines]
    bare = [_bare(line) for line in plain]
    ends, text = list(accumulate(map(len, bare))), "".join(bare)
    found: set[int] = set()
    for value in values:
        spellings = [_bare(form) for form in list_encodings(value)]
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


def list_encodings(value: str) -> list[str]:
    """List a value in hexadecimal, and in Base64 at each of the three positions that it can have in a longer text."""
    data = value.encode("utf-8", "replace")
    forms = [data.hex(), data.hex().upper()]
    for offset in range(3):
        # A character has 6 bits. Those at both ends also depend on the neighbouring bytes.
        first, last = (offset * 8 + 5) // 6, (offset + len(data)) * 8 // 6
        forms += [encode(bytes(offset) + data).decode()[first:last] for encode in (b64encode, urlsafe_b64encode)]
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
