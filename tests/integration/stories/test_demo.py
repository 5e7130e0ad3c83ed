"""The demo, as README shows it."""

from __future__ import annotations

import os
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


def prepare_home(home: Path) -> dict[str, str]:
    """Copy the inventory of the demo, with another lab and network. Return the environment of a user with this home directory."""
    (home / "inventory").mkdir()
    for file in (ROOT / "inventory").glob("*.yaml"):
        (home / "inventory" / file.name).write_text(
            file.read_text().replace("demo", "trial").replace("10.77.20.", "10.77.250.")
        )
    return {name: value for name, value in os.environ.items() if name != "XDG_STATE_HOME"} | {"HOME": str(home)}


@pytest.fixture
def demo() -> Iterator[Callable[..., str]]:
    """Return the demo with a home directory, a lab and a network of its own, so that a demo of the user goes on."""
    with TemporaryDirectory(prefix="nornir-stack-demo-", dir="/var/tmp") as home:
        environment = prepare_home(Path(home))

        def run(*words: str) -> str:
            command = [sys.executable, str(ROOT / "scripts/demo.py"), *words]
            return subprocess.run(
                command,
                cwd=home,
                env=environment,
                check=True,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
            ).stdout

        try:
            yield run
        finally:
            run("--down")


def test_the_demo(demo: Callable[..., str]) -> None:
    """The first run prints what README shows, and the second one changes nothing."""
    (block,) = shown_blocks()["scripts/demo"]
    first = demo()
    assert unprinted_lines(block.replace("'demo'", "'trial'"), first) == []
    summary = first[first.rindex("Clients can connect") : first.index("The demo is running")]
    assert len(summary.splitlines()) <= 25
    second = demo()
    assert "site.deploy_database: 0 changed" in second
    assert "nornir-stack check galera.status" in second
