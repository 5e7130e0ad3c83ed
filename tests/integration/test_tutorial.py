"""The tutorial and the commands of other pages, as a new user types them."""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

import pytest

from tests import ROOT
from tests.integration.shown_output import shown_blocks, unprinted_lines
from tests.integration.stories.test_demo import prepare_home
from tests.unit.shown_commands import typed_commands

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

PAGE = "docs/tutorial/index.md"
INSTALLED = "/opt/nornir-stack"
_AS_CRON = """cd; env -i HOME="$HOME" PATH=/usr/bin:/bin sh -c "$(cut -d ' ' -f 7- /etc/cron.d/cluster)" """
_STOP_WHEN_STARTED = """>log 2>&1 &
while kill -0 $! && ! grep -s 'is running at' log; do sleep 0.2; done
kill -9 $!"""
_BLOCK = re.compile(r"^```(?:sh|python)\n.*?^```$", re.MULTILINE | re.DOTALL)
_PYTHON = re.compile(r"^```python\n(.*?)^```$", re.MULTILINE | re.DOTALL)
# Paths and names of runs, as the pages have them.
_AS_SHOWN = {
    r"\S+/bin/nornir-stack": "/usr/local/bin/nornir-stack",
    r"\S+/cloud/inventory": "/srv/cloud/inventory",
    r"-[0-9a-f]{4}(?=-dry|@)": "-f0a1",
}


def notebook(code: str) -> str:
    """Return a notebook with one cell."""
    cell: dict[str, object] = {
        "cell_type": "code",
        "execution_count": None,
        "id": "cell",
        "metadata": {},
        "outputs": [],
        "source": code,
    }
    return json.dumps({"cells": [cell], "metadata": {}, "nbformat": 4, "nbformat_minor": 5})


def copy_checkout(home: str) -> Path:
    """Copy the files that git tracks to a home directory, and return their folder."""
    checkout = Path(home) / "checkout"
    files = subprocess.run(["git", "ls-files"], cwd=ROOT, check=True, capture_output=True, text=True).stdout.splitlines()
    for name in filter(lambda name: (ROOT / name).exists(), files):
        (checkout / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, checkout / name, follow_symlinks=False)
    return checkout


def new_user_environment(home: str) -> dict[str, str]:
    unwanted = {"XDG_STATE_HOME", "PYTHONPATH", "VIRTUAL_ENV", "PIP_CONSTRAINT"}
    environment = {name: value for name, value in os.environ.items() if name not in unwanted}
    return environment | {"HOME": home, "PATH": f"{home}/bin:{os.environ['PATH']}"}


@pytest.fixture
def shell() -> Iterator[Callable[[str], str]]:
    """Return a shell in a copy of the checkout, with a home directory, a lab and a network of its own."""
    with TemporaryDirectory(prefix="nornir-stack-tutorial-", dir="/var/tmp") as home:
        checkout = copy_checkout(home)
        for file in (checkout / "inventory").glob("*.yaml"):
            file.write_text(file.read_text().replace("demo", "tutorial").replace("10.77.20.", "10.77.251."))
        installer = checkout / "scripts/install"
        installer.write_text(
            installer.read_text().replace(INSTALLED, f"{home}/nornir-stack").replace("/usr/local/bin", f"{home}/bin")
        )
        (Path(home) / "bin").mkdir()
        environment = new_user_environment(home)

        def run(script: str) -> str:
            script = script.replace(INSTALLED, f"{home}/nornir-stack").replace("/etc/cron.d", home)
            script = script.replace("/etc/bash_completion.d/", f"{home}/completion-")
            command = ["sh", "-ec", f"[ ! -e ~/nornir-stack ] || . ~/nornir-stack/bin/activate\n{script}"]
            done = subprocess.run(
                command, cwd=checkout, env=environment, check=False, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
            )
            assert done.returncode == 0, f"{script}\n{done.stdout}"
            return done.stdout

        try:
            yield run
        finally:
            run("nornir-stack lab down")


def test_tutorial(shell: Callable[[str], str]) -> None:
    """Each command and each cell of the page works, and prints what the page shows."""
    printed = ""
    for block in _BLOCK.findall((ROOT / PAGE).read_text()):
        language, _, code = block.strip("`").partition("\n")
        printed += shell(
            code if language == "sh" else f"cat >cell.ipynb <<'END'\n{notebook(code)}\nEND\njupyter execute cell.ipynb"
        )
        if ">/etc/cron.d/cluster" in code:
            assert shell(_AS_CRON) == ""
    (start,) = re.findall(r"`(\S+/jupyter lab.*?)`", (ROOT / PAGE).read_text())
    assert "is running at" in shell(f"{start} {_STOP_WHEN_STARTED}")
    shown = "".join(shown_blocks()[PAGE])
    assert unprinted_lines(shown, printed) == []


def save_snippets() -> str:
    """Return commands that save the Python snippets of all pages, and the two modules of "Write your own"."""
    pages = [page for page in (ROOT / "README.md", *(ROOT / "docs").rglob("*.md")) if "nornir_stack.open(" in page.read_text()]
    files = {
        f"snippets/{page.parent.name}-{page.stem}-{number}.py": code
        for page in pages
        for number, code in enumerate(_PYTHON.findall(page.read_text()))
        if "nornir_stack.open(" in code
    }
    for name in ("task", "chain"):
        snippets = _PYTHON.findall((ROOT / f"docs/write-your-own/{name}.md").read_text())
        files[f"cloud/my{name}s.py"] = "".join(code for code in snippets if "def " in code)
    return "mkdir ~/snippets ~/cloud\n" + "".join(f"cat >~/{name} <<'END'\n{code}END\n" for name, code in files.items())


def test_commands_of_the_other_pages(shell: Callable[[str], str]) -> None:
    """Each command of tests/cases/docs/typed.txt has its exit code, and the outputs are those on the pages."""
    shell(save_snippets())
    lines = [
        f"echo {shlex.quote(f'$ {command}')}\n{command}\ncode=$?; [ $code = {code} ] || echo FAILED: exit code $code"
        for command, code in typed_commands()
    ]
    printed = shell("\n".join(["set +e; exec </dev/null", f"PATH={Path(sys.executable).parent}:$PATH", *lines]))
    sys.stdout.write(printed)
    assert [part for part in printed.split("\n$ ") if "FAILED: " in part.partition("\n")[2]] == []
    for pattern, shown in _AS_SHOWN.items():
        printed = re.sub(pattern, shown, printed)
    blocks = shown_blocks()["tests/cases/docs/typed.txt"]
    assert [line for block in blocks for line in unprinted_lines(block, printed)] == []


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
