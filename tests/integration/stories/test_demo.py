"""The demo, as README shows it."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

import pytest

from tests import ROOT
from tests.integration.shown_output import shown_blocks, unprinted_lines

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

DEMO = str(ROOT / "scripts/demo.py")
COMMAND = ("-m", "nornir_stack.cli.main")
CHANGES_PENDING = 3  # the exit code


def prepare_home(home: Path) -> dict[str, str]:
    """Copy the inventory of the demo, with another lab and network. Return the environment of a user with this home directory."""
    (home / "inventory").mkdir()
    for file in (ROOT / "inventory").glob("*.yaml"):
        (home / "inventory" / file.name).write_text(
            file.read_text().replace("demo", "trial").replace("10.77.20.", "10.77.250.")
        )
    return {name: value for name, value in os.environ.items() if name != "XDG_STATE_HOME"} | {"HOME": str(home)}


@pytest.fixture
def python() -> Iterator[Callable[..., str]]:
    """Return Python with a home directory, a lab and a network of its own, so that a demo of the user goes on."""
    with TemporaryDirectory(prefix="nornir-stack-demo-", dir="/var/tmp") as home:
        environment = prepare_home(Path(home))

        def run(*words: str, exit_code: int = 0) -> str:
            done = subprocess.run(
                [sys.executable, *words],
                cwd=home,
                env=environment,
                check=False,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
            )
            assert done.returncode == exit_code, done.stdout
            return done.stdout

        try:
            yield run
        finally:
            run(DEMO, "--down")


def count_changed_stages(report: str) -> int:
    stages = json.loads(report)["stages"]
    return sum(any(host["status"] == "changed" for host in stage["hosts"]) for stage in stages)


def test_the_demo(python: Callable[..., str]) -> None:
    """The first run prints what README shows, and the second one changes nothing. A status and a failure are short."""
    (block,) = shown_blocks()["scripts/demo"]
    first = python(DEMO)
    sys.stdout.write(first)
    assert unprinted_lines(block.replace("'demo'", "'trial'"), first) == []
    assert "/etc/hosts" not in first
    headings = re.findall(r"^[\d:]{8} +(\S+)$", first, re.MULTILINE)
    assert headings == ["galera.deploy", "loadbalancer.deploy", "web.deploy"]
    assert first.count(" + ") == count_changed_stages(python(*COMMAND, "report", "--json"))
    second = python(DEMO)
    assert "site.deploy_database: 0 changed" in second
    assert "nornir-stack check galera.status" in second
    status = python(*COMMAND, "check", "galera.status")
    assert status.splitlines()[1].startswith("Nothing blocks writes")  # after the line with the name of the run
    assert len(status.splitlines()) <= 25

    python(*COMMAND, "lab", "ssh", "web1", "mount -t tmpfs -o ro none /var/www")
    failure = python(*COMMAND, "run", "site.deploy_database", exit_code=1)
    assert failure.count("site.deploy_database failed: web1") == 1
    assert failure.endswith("  nornir-stack run site.deploy_database\n")
    assert len(failure.splitlines()) <= 25


def test_a_check_of_the_empty_hosts_is_short(python: Callable[..., str]) -> None:
    python(*COMMAND, "lab", "up")
    for chain in ("galera.deploy", "site.deploy_database"):
        plan = python(*COMMAND, "check", chain, exit_code=CHANGES_PENDING)
        assert len(plan.splitlines()) <= 60, plan
