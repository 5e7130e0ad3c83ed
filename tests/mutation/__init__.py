"""The places that can destroy data, stop a service, bootstrap or cut a connection, and the tests of their checks.

Each YAML file of this folder lists the modules of one domain:

    dangerous:
      tasks/galera/backups/verify_and_delete.py:
        danger: Deletes expired backups.
        tests: [tests/unit/galera/test_backup_guards.py]
        rules: [is_expired]              # functions that only decide. Each of their conditions is mutated
        survivors:                       # mutants that no test can notice, as `python -m tests.mutation` prints them
          "expire: always: if expired": The command does nothing without arguments.
    harmless:
      tasks/web/server/table.py: Only creates a table that is missing.
"""

from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import Any

from ruamel.yaml import YAML


@dataclass(frozen=True)
class DangerousModule:
    """A module with safety checks.

    Attributes:
        path: From the top of the checkout.
        danger: What the module can destroy, stop or cut.
        tests: Files of `scripts/test` that run the module.
        rules: Functions, or `Class.method`, in which every decision is a safety rule.
        survivors: Label of a mutant to the reason why no test notices it.
    """

    path: str
    danger: str
    tests: list[str]
    rules: list[str] = field(default_factory=list)
    survivors: dict[str, str] = field(default_factory=dict)


@cache
def _read_section(name: str) -> dict[str, Any]:
    entries: dict[str, Any] = {}
    for file in sorted(Path(__file__).parent.glob("*.yaml")):
        entries |= YAML(typ="safe").load(file).get(name, {})
    return entries


def list_dangerous() -> list[DangerousModule]:
    return [DangerousModule(path, **entry) for path, entry in _read_section("dangerous").items()]


def list_harmless() -> list[str]:
    """List the modules that change hosts, but cannot destroy data, stop a service or cut a connection."""
    return list(_read_section("harmless"))
