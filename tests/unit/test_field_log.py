"""tests/field/README.md: the log of situations from public reports."""

from __future__ import annotations

import re

import pytest

from tests import ROOT

SECTIONS = (ROOT / "tests/field/README.md").read_text().split("\n## ")[1:]
RESULTS = {section.partition("\n")[0]: re.findall(r"(?m)^\| \d+ \|.* \| (.+) \|$", section) for section in SECTIONS}


@pytest.mark.parametrize("group", RESULTS)
def test_each_failure_has_a_rule_and_a_test(group: str) -> None:
    """The named tests exist."""
    for result in (one for one in RESULTS[group] if one.startswith("failed")):
        tests = re.findall(r"`(tests/[\w/.]+)(?:::(\w+))?", result)
        assert re.search("Rules?: ", result), result
        assert tests, result
        assert all(name in (ROOT / file).read_text() for file, name in tests), result
