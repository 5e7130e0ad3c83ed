"""Each mutant of a sample is killed, or explained in tests/unit/galera/mutation.md."""

from __future__ import annotations

import subprocess
import sys

import pytest

from tests.unit.galera.mutate import PAGE, RULES, explained, mutants

SAMPLE = 4


@pytest.mark.heavy
def test_a_sample_of_mutants(seed: int, *, campaign: bool) -> None:
    """A test fails if one place in the rules changes. With --campaign all mutants are tried."""
    words = ["--all"] if campaign else ["--seed", str(seed), "--sample", str(SAMPLE)]
    ran = subprocess.run(
        [sys.executable, "-m", "tests.unit.galera.mutate", *words], capture_output=True, text=True, check=False
    )
    assert ran.returncode == 0, ran.stdout + ran.stderr


def test_the_page_explains_only_existing_mutants() -> None:
    """Each row of the table is a mutant of the current rules."""
    known = {what for module in RULES for what, _, _ in mutants(module)}
    assert explained(PAGE.read_text()) - known == set()
