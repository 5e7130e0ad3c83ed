"""Find uncommon words in code, messages and pages. scripts/lint runs this program."""

from __future__ import annotations

import io
import re
import sys
import tokenize
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

PROGRAM = Path(__file__).resolve()
ROOT = PROGRAM.parents[1]
# Words that readers of other languages stumble over, or that mean something else in this field.
AVOID = re.compile(
    r"\b(nobody|whoever|anew|lest|told|seen to|of its own|by now|to be had|for want of|no more|way in|strangers?|is no \w+"
    r"|said|beside|at once|books|cards?|also if|also after"
    r"|stands (?:at|on|in|for|under|over|there|here)|boot is due)\b",
    re.IGNORECASE,
)
ALLOWED = ("nobody:nogroup", "user nobody", "no more than", "is no longer", "there is no ")
PAGES = ("README.md", "CONTRIBUTING.md", "SECURITY.md")
SUFFIXES = {".py", ".sh", ".yaml", ".yml", ".j2", ".js", ".css", ".tsv"}
FOLDERS = ("nornir_stack", "tasks", "scripts", "inventory")


def files() -> Iterator[Path]:
    """List the pages and the code, without this program and without the link to tasks/."""
    for page in PAGES:
        yield ROOT / page
    yield from sorted((ROOT / "docs").rglob("*.md"))
    for folder in FOLDERS:
        for path in sorted((ROOT / folder).rglob("*")):
            is_linked = path.is_relative_to(ROOT / "nornir_stack/tasks")
            if path.suffix in SUFFIXES and path != PROGRAM and not is_linked:
                yield path


def prose(path: Path) -> Iterator[tuple[int, str]]:
    """List the numbered lines of a page, or of the strings and comments of a module, if the file has a word of the list."""
    text = path.read_text(encoding="utf-8")
    if not AVOID.search(text):  # most files, and tokenize is slow
        return
    if path.suffix != ".py":
        yield from enumerate(text.splitlines(), start=1)
        return
    for token in tokenize.generate_tokens(io.StringIO(text).readline):
        if tokenize.tok_name[token.type] in {"STRING", "COMMENT", "FSTRING_MIDDLE"}:
            yield from enumerate(token.string.splitlines(), start=token.start[0])


def problems() -> Iterator[str]:
    """Describe each line that has a word of the list."""
    for path in files():
        for number, line in prose(path):
            word = AVOID.search(line)
            if word and not any(phrase in line.lower() for phrase in ALLOWED):
                yield f"{path.relative_to(ROOT)}:{number}: '{word[0]}' is hard to read. Use a more common word."


if __name__ == "__main__":
    sys.exit("\n".join(problems()) or 0)
