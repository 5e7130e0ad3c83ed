"""Test cases from YAML files: a new case is a new entry in a file of tests/cases."""

from typing import Any

import pytest
from ruamel.yaml import YAML

from tests import CASES_DIR


def cases(file: str) -> list[Any]:
    """Load the cases of a file. Their names are the IDs of the tests."""
    found = YAML(typ="safe", pure=True).load((CASES_DIR / file).read_text())
    return [pytest.param(case or {}, id=name) for name, case in found.items()]
