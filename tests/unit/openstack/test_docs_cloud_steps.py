"""docs/explanation/cloud-steps.md."""

from __future__ import annotations

import re

from nornir_stack.cli import registry
from tests import ROOT


def test_each_step_names_its_command_and_its_test() -> None:
    """The commands and tests exist."""
    page = (ROOT / "docs/explanation/cloud-steps.md").read_text()
    rows = re.findall(r"^\| .+ \| (`.+`) \| .+ \| (.+) \|$", page, re.MULTILINE)
    assert rows
    for commands, test in rows:
        for name in commands.split(", "):
            registry.find(name.strip("`"))
        file, function = test.strip("`").split("::")
        assert f"def {function}(" in (ROOT / "tests/integration" / file).read_text()
