"""A command imports only what it needs, and ends without delay. benchmarks/start.py measures the effect."""

from __future__ import annotations

import subprocess
import sys
from typing import TYPE_CHECKING

import pytest

from nornir_stack.cli.registry import entries, summary
from tests import ROOT

if TYPE_CHECKING:
    from pathlib import Path

PRINT_MODULES = """
import atexit, sys
from nornir_stack.cli.main import main
atexit.register(lambda: print(*sys.modules))
sys.exit(main())
"""
CLIENTS = ["asyncssh", "netmiko", "openstack"]
FOR_RUNS = ["cryptography", "jinja2", "pymysql", "rich"]
ENGINE = ["nornir", "pydantic", "ruamel", "nornir_stack.chains", "nornir_stack.inventory"]
# The example inventory has no host that needs them.
OTHER_ROLES = ["nornir_stack.tasks.vm", "nornir_stack.tasks.monitoring", "nornir_stack.tasks.openstack.nova"]


def run_main(*words: str, folder: Path = ROOT) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-c", PRINT_MODULES, *words]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False, timeout=120)


@pytest.mark.parametrize(
    ("line", "code", "unused"),
    [
        ("--help", 0, [*CLIENTS, *FOR_RUNS, *ENGINE, "nornir_stack.tasks"]),
        ("list", 0, [*CLIENTS, *FOR_RUNS, *ENGINE, "nornir_stack.tasks.galera"]),
        ("inventory check -i inventory", 0, [*CLIENTS, *FOR_RUNS, *OTHER_ROLES, "nornir_stack.execution.runner"]),
        ("run galera.status -i inventory --limit nobody", 2, [*CLIENTS, *OTHER_ROLES]),  # ends before it connects
    ],
)
def test_a_command_does_not_import_what_it_does_not_use(line: str, code: int, unused: list[str]) -> None:
    done = run_main(*line.split())
    assert done.returncode == code, done.stderr
    imported = done.stdout.splitlines()[-1].split()
    assert "nornir_stack.cli.main" in imported
    assert [name for name in unused if name in imported] == []


def test_a_local_connection_does_not_import_an_ssh_client():
    code = "import sys, nornir_stack.connections.local; sys.exit('asyncssh' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", code], cwd=ROOT, check=False).returncode == 0


def test_the_source_has_the_summary_of_the_function() -> None:
    """`list` reads the source, and `list --all` imports it."""
    own = [entry for entry in entries() if entry.domain]
    assert [entry.read_summary() for entry in own] == [summary(entry.load()) for entry in own]
