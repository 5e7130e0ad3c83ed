"""Texts use common words. A word list finds uncommon ones in code, messages and pages."""

from __future__ import annotations

import io
import re
import tokenize
from typing import TYPE_CHECKING

import pytest

from tests import ROOT

if TYPE_CHECKING:
    from pathlib import Path

# Words that readers of other languages stumble over, or that mean something else in this field.
AVOID = re.compile(
    r"\b(nobody|whoever|anew|lest|told|seen to|of its own|by now|to be had|for want of|no more|way in|strangers?|is no \w+"
    r"|said|beside|at once|books|cards?"
    r"|stands (?:at|on|in|for|under|over|there|here)|boot is due)\b",
    re.IGNORECASE,
)
ALLOWED = ("nobody:nogroup", "user nobody", "no more than", "is no longer", "there is no ")
SUFFIXES = {".py", ".sh", ".yaml", ".yml", ".j2", ".js", ".css", ".tsv"}
FOLDERS = ("nornir_stack", "tasks", "scripts", "inventory")


def files() -> list[Path]:
    found = [path for folder in FOLDERS for path in (ROOT / folder).rglob("*") if path.suffix in SUFFIXES]
    return [
        ROOT / "README.md",
        ROOT / "CONTRIBUTING.md",
        ROOT / "SECURITY.md",
        *sorted((ROOT / "docs").rglob("*.md")),
        *sorted(path for path in found if path.relative_to(ROOT).parts[:2] != ("nornir_stack", "tasks")),
    ]


def texts(path: Path) -> list[tuple[int, str]]:
    """Return the numbered lines of a page, or of the strings and comments of a module, if the file has a word of the list."""
    text = path.read_text(encoding="utf-8")
    if not AVOID.search(text):  # most files, and tokenize is slow
        return []
    if path.suffix != ".py":
        return list(enumerate(text.splitlines(), start=1))
    tokens = tokenize.generate_tokens(io.StringIO(text).readline)
    parts = [one for one in tokens if one.type in {tokenize.STRING, tokenize.COMMENT}]
    return [(part.start[0] + number, line) for part in parts for number, line in enumerate(part.string.splitlines())]


@pytest.mark.parametrize("path", files(), ids=lambda path: str(path.relative_to(ROOT)))
def test_words(path: Path) -> None:
    """No text contains a word of the list."""
    found = [
        f"{number}: {line.strip()}"
        for number, line in texts(path)
        if AVOID.search(line) and not any(allowed in line.lower() for allowed in ALLOWED)
    ]
    assert found == []
