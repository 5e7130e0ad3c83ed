"""`run --ask` shows a dry run and asks."""

from __future__ import annotations

import os
import pty
import subprocess
from typing import TYPE_CHECKING

from nornir.core.task import Task  # noqa: TC002  task functions are inspected

from nornir_stack.cli.main import main
from nornir_stack.node import Node
from tests import ROOT
from tests.unit.cli.test_cli import FORM, program

if TYPE_CHECKING:
    from pathlib import Path

    import pytest

    from nornir_stack.results import Result

HERE = "tests.unit.cli.test_ask"


def write_note(task: Task, *, folder: str) -> Result[None]:
    """Write a note."""
    node = Node(task)
    note = f"{folder}/{node.name}.conf"
    if not node.read("test", "-e", note, exit_codes=(0, 1)).ok:
        node.change("touch", note)
    return node.result()


def asked(place: Path, answer: str) -> tuple[int, str]:
    """Run `write_note` with --ask on a terminal. Return the exit code and stdout."""
    controller, worker = pty.openpty()
    words = program("run", f"{HERE}:write_note", f"folder={place}", "--limit", "db1", "--ask")
    process = subprocess.Popen(words, cwd=ROOT, stdin=worker, stdout=subprocess.PIPE, stderr=worker, text=True)
    os.close(worker)
    shown = b""
    while b"Type 'yes': " not in shown and process.poll() is None:
        shown += os.read(controller, 65536)
    if process.poll() is None:
        assert not (place / "db1.conf").exists()
        assert b"1 change pending" in shown
        os.write(controller, f"{answer}\n".encode())
    while True:
        try:
            os.read(controller, 65536)
        except OSError:  # the last writer is gone
            break
    out = process.communicate(timeout=30)[0]
    os.close(controller)
    return process.returncode, out


def test_ask_changes_only_after_a_yes(place: Path) -> None:
    """The question is on stderr, so stdout has only the report of the real run. Without changes there is no question."""
    assert asked(place, "no") == (3, "")
    assert not (place / "db1.conf").exists()
    code, out = asked(place, "yes")
    assert (code, "1 changed on 1 host" in out, (place / "db1.conf").exists()) == (0, True, True)


def test_ask_needs_a_terminal(capsys: pytest.CaptureFixture[str]) -> None:
    """Under cron nobody answers. A dry run has nothing to ask."""
    assert main(["run", FORM, "--ask"]) == 2
    assert "--ask needs a terminal" in capsys.readouterr().err
    assert main(["run", FORM, "--ask", "--dry-run"]) == 2
    assert "exclude each other" in capsys.readouterr().err
