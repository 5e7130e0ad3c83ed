"""Read the commands that the pages show."""

import re

from tests import CASES_DIR

TYPED = CASES_DIR / "docs/typed.txt"


def join_continued_lines(page: str) -> str:
    return re.sub(r" \\\n *", " ", page)


def typed_commands() -> list[tuple[str, int]]:
    """Return the commands of typed.txt with their exit codes."""
    lines = [line.partition("  # exit ") for line in TYPED.read_text().splitlines() if line and not line.startswith("#")]
    return [(command, int(code or 0)) for command, _, code in lines]
