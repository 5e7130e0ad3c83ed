"""Find what YAML accepts, but reads differently than its writer meant. No message repeats a value, which may be a password."""

import re
import unicodedata
from collections.abc import Iterator
from pathlib import Path

from nornir_stack.text import near_miss
from nornir_stack.value_parsers import is_invisible

_QUOTED_SECRET = re.compile(r"[\s\u201c\u201e\u2018\u201a\u00ab]*!?\s*secret\s+['\"]?(env|file|cmd):", re.IGNORECASE)
_TYPOGRAPHIC_QUOTES = re.compile("[\u201c\u201e\u2018\u201a\u00ab].*[\u201c\u201d\u2018\u2019\u00bb]")
_JOINER = re.compile(r"(?<=[^\x00-\x7f])[\u200c\u200d]")  # a part of emojis, and of words in Persian or Hindi
_SPACES_OF_SYNTAX = re.compile(r"^\s+|[:-]\s")
_YAML_SUFFIX = re.compile(r"(\.(ya?ml|txt))*$", re.IGNORECASE)
QUOTED_REFERENCE = 'this text would itself become the password. Write `!secret` before the quotes: !secret "env:NAME"'


def is_quoted_secret(text: str) -> bool:
    """Tell whether a text was meant as the reference of a secret."""
    return bool(_QUOTED_SECRET.match(text))


def describe_pasted(text: str, written: str) -> str:
    """Describe the characters of a web page or word processor at the ends of a text, or return ''.

    Args:
        text: The value.
        written: Its lines in the file. A character that they have as an escape is meant.
    """
    if text.isascii():
        return ""
    if invisible := _describe_invisible(text[0] + text[-1], written):
        return f"the text begins or ends with {invisible}"
    if _TYPOGRAPHIC_QUOTES.fullmatch(text) and f'"{text}"' not in written and f"'{text}'" not in written:
        return 'typographic quotes are a part of the text. Replace them by " or, if they are meant, put " around them'
    return ""


def describe_inner(text: str, written: str) -> str:
    """Describe an invisible character anywhere in a text, or return ''."""
    invisible = _describe_invisible(_JOINER.sub("", text), written)
    return f"the text has {invisible}" if invisible else ""


def _describe_invisible(characters: str, written: str) -> str:
    for character in filter(is_invisible, characters):
        if character in written:
            name, escape = unicodedata.name(character).lower(), character.encode("unicode_escape").decode()
            return f'an invisible {name}. Delete it. If it is meant, write "{escape}" in quotes'
    return ""


def describe_wrong_space(line: str) -> str:
    """Describe a character that looks like the spaces of YAML's syntax, but is none. Return '' if the line has none."""
    if "\t" in line[: len(line) - len(line.lstrip())] and line.strip():
        return "the line is indented with a tab. Use spaces."
    for space in _SPACES_OF_SYNTAX.findall(line):
        if character := next(filter(is_invisible, space), ""):
            return f"the line has a {unicodedata.name(character).lower()}. Replace it by a normal space."
    return ""


def similar_files(path: Path) -> Iterator[Path]:
    """Find the files that were probably meant to be `path`, such as `default.yaml` and `defaults.yaml.txt`."""
    try:
        others = sorted(path.parent.iterdir())
    except OSError:
        return
    for other in others:
        stem = _YAML_SUFFIX.sub("", other.name).strip().lower()
        is_copy = stem.startswith((path.stem, ".")) and stem not in {path.stem, f"{path.stem}s"}  # hosts2.yaml, hosts.yaml~
        if other.name != path.name and not is_copy and near_miss(stem, [path.stem]) and other.is_file():
            yield other
