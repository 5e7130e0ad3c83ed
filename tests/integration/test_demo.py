"""The demo, as README shows it."""

from __future__ import annotations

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
    assert unprinted_lines(block, demo()) == []
    assert "site.deploy_database: 0 changed" in demo()


@pytest.mark.campaign("minutes")
def test_the_tests_of_a_reader() -> None:
    """The tests of docs/write-your-own/test.md pass in a new project, also the one that boots the hosts of the demo."""
    page = (ROOT / "docs/write-your-own/test.md").read_text()
    conftest, *tests = re.findall(r"^```python\n(.*?)^```$", page, re.MULTILINE | re.DOTALL)
    with TemporaryDirectory(prefix="nornir-stack-reader-", dir="/var/tmp") as home:
        environment = prepare_home(Path(home))
        (Path(home) / "conftest.py").write_text(conftest)
        (Path(home) / "test_page.py").write_text("".join(tests))
        command = [sys.executable, "-m", "pytest", "-q"]
        done = subprocess.run(command, cwd=home, env=environment, check=False, capture_output=True, text=True)
    assert "3 passed" in done.stdout, done.stdout + done.stderr
