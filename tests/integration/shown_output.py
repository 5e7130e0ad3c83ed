"""The outputs that README and docs show are real: each line is one that the runs of a test printed, in this order.

A page names the test above the block: `<!-- output of tests/integration/test_x.py::test_y -->`. Figures, times and IDs may
differ. Lines may be left out, also where the block has the line `…`. To see what a test prints, set NORNIR_STACK_TEST_OUTPUT to a folder
and run it.
"""

from __future__ import annotations

import io
import re
from typing import TYPE_CHECKING

from rich.console import Console

from nornir_stack.errors import UsageError
from nornir_stack.execution.history import read_report
from nornir_stack.reports.report import print_report
from tests import ROOT

if TYPE_CHECKING:
    from collections.abc import Iterable

_BLOCK = re.compile(r"^<!-- output of (\S+) -->\n```text\n(.+?)^```$", re.MULTILINE | re.DOTALL)
_DURATION = re.compile(r"(\d+ (h|min) )*[\d.]+ s\b")
_FIGURE = re.compile(r"\b[0-9a-f]{8,}(-[0-9a-f]{4,})*\b|\d+")


def shown_blocks() -> dict[str, list[str]]:
    """Return the blocks of all pages by the test that they name."""
    found: dict[str, list[str]] = {}
    for page in (ROOT / "README.md", *sorted((ROOT / "docs").rglob("*.md"))):
        for test, block in _BLOCK.findall(page.read_text(encoding="utf-8")):
            found.setdefault(test, []).append(block)
    return found


def printed_by(runs: Iterable[str]) -> str:
    """Return what `nornir-stack report` prints of these runs, without and with -v. Runs that were killed have no report."""
    file = io.StringIO()
    for run in runs:
        try:
            report = read_report(run)
        except UsageError:
            continue
        for verbose in (False, True):
            print_report(report, Console(file=file, highlight=False), verbose=verbose)
        file.write("\n")
    return file.getvalue()


def unprinted_lines(block: str, printed: str) -> list[str]:
    """Return the lines of a block that were not printed, or not in this order."""
    text, at, missing = comparable(printed), 0, []
    for line in (line for line in block.splitlines() if line.strip() not in {"", "…"}):
        wanted = comparable(line)
        found = text.find(wanted, at)
        if found < 0:
            missing.append(line)
        else:
            at = found + len(wanted)
    return missing


def comparable(text: str) -> str:
    """Replace durations, figures and IDs, and join lines, which are wrapped at the width of a page."""
    return _FIGURE.sub("0", _DURATION.sub("0 s", " ".join(text.split())))
