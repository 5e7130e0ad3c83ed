"""The tests that docs/explanation/galera-tests.md names exist."""

from __future__ import annotations

import re

from tests import ROOT

_NAMED = re.compile(r"`(test_\w+)\.(test_\w+)`")


def test_the_tests_that_the_page_names_exist() -> None:
    """Each `test_module.test_function` on the page is a test on real hosts."""
    named = _NAMED.findall((ROOT / "docs/explanation/galera-tests.md").read_text())
    assert named
    files = {module: (ROOT / "tests" / "integration" / f"{module}.py").read_text() for module, _ in named}
    assert [f"{module}.{test}" for module, test in named if f"def {test}(" not in files[module]] == []
