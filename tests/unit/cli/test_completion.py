"""The Tab key completes hosts, roles, choices and folders."""

from __future__ import annotations

import os
import subprocess
import sys
from typing import TYPE_CHECKING

import pytest

from nornir_stack.cli.arguments import parameters
from nornir_stack.cli.completion import HOST_PARAMETERS
from nornir_stack.cli.registry import entries
from tests import ROOT

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.parametrize(
    ("line", "wanted"),
    [
        ("run galera.deploy --limit l", ["lb1"]),
        ("exec uptime --limit db1,-m", ["db1,-member"]),
        ("run galera.deploy lost=db1,db", ["db1,db1", "db1,db2", "db1,db3"]),
        ("run horizon.tune php=", ["keep", "fpm"]),
        ("run galera.recover backup_first=", ["yes", "no"]),
        ("lock break l", ["lb1"]),
        ("schedule run d", ["drift"]),
        ("lab ssh l", ["lb1"]),
        ("inventory show l", ["lb1"]),
        ("report --output j", ["json", "junit"]),
        ("inventory check -i nornir_stack/cl", ["nornir_stack/cli/"]),
    ],
)
def test_hosts_roles_choices_and_folders_complete(line: str, wanted: list[str], place: Path) -> None:
    """Each is offered where it fits."""
    typed = f"nornir-stack {line}"
    env = {
        **os.environ,
        "_ARGCOMPLETE": "1",
        "_ARGCOMPLETE_SHELL": "bash",
        "_ARGCOMPLETE_IFS": "\n",
        "_ARGCOMPLETE_COMP_WORDBREAKS": " \t\n\"'><=;|&(:",
        "_ARGCOMPLETE_STDOUT_FILENAME": str(place / "answers"),
        "COMP_LINE": typed,
        "COMP_POINT": str(len(typed)),
    }
    subprocess.run([sys.executable, "-m", "nornir_stack.cli.main"], cwd=ROOT, env=env, check=False, timeout=30)
    assert [answer.strip() for answer in (place / "answers").read_text().splitlines()] == wanted


def test_parameters_that_complete_hosts_exist() -> None:
    """A renamed parameter would lose its completion."""
    assert {one.name for entry in entries() for one in parameters(entry.load())} >= HOST_PARAMETERS
