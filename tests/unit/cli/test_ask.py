"""`run --ask` shows a dry run and asks."""

from __future__ import annotations

import os
import pty
import signal
import subprocess
import sys
from contextlib import suppress
from typing import TYPE_CHECKING

import pytest
from nornir.core.task import Task

from nornir_stack import Run, all_hosts, bind, chain, hosts
from nornir_stack.cli.main import main
from nornir_stack.node import Node
from tests import ROOT
from tests.unit.cli.test_cli import FORM, program

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_stack.results.task_result import Result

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


@chain(hosts=all_hosts)
def asking(run: Run, *, folder: str) -> None:
    """Write a note if the operator agrees."""
    if run.ask("Write a note?"):
        run.stage("note", [bind(write_note, folder=folder)], hosts("db1"))


def answer_chain(place: Path, answer: bytes | signal.Signals) -> int:
    """Run `asking` on a terminal, and answer its question. Return the exit code."""
    controller, worker = pty.openpty()
    words = program("run", f"{HERE}:asking", f"folder={place}")
    with subprocess.Popen(
        words, cwd=ROOT, stdin=worker, stdout=worker, stderr=worker, env={**os.environ, "TERM": "xterm"}
    ) as process:
        os.close(worker)
        shown = b""
        while b"Write a note? Type 'yes': " not in shown:
            shown += os.read(controller, 65536)
        if isinstance(answer, bytes):
            os.write(controller, answer)
        else:
            process.send_signal(answer)
        with suppress(OSError):  # the last writer is gone
            while os.read(controller, 65536):
                pass
    os.close(controller)
    return process.returncode


def test_a_chain_asks_only_on_a_terminal(place: Path) -> None:
    """Without one the answer is no. Ctrl-C at the question interrupts the run."""
    assert main(["run", f"{HERE}:asking", f"folder={place}"]) == 0
    assert (answer_chain(place, b"\n"), answer_chain(place, signal.SIGINT)) == (0, 130)
    assert not (place / "db1.conf").exists()
    assert answer_chain(place, b"yes\n") == 0
    assert (place / "db1.conf").exists()


# Like a signal just before the read, interrupt_main leaves the handler pending and does not end a system call.
EARLY_SIGNAL = """
import _thread, signal, sys, threading
from nornir_stack.cli.run.ask_operator import agrees
signal.signal(signal.SIGINT, lambda *_: sys.exit(130))
threading.Timer(0.5, _thread.interrupt_main).start()
agrees("Continue?")
"""


def test_ctrl_c_just_before_the_read_is_not_lost() -> None:
    with subprocess.Popen([sys.executable, "-c", EARLY_SIGNAL], cwd=ROOT, stdin=subprocess.PIPE) as process:
        assert process.wait(timeout=20) == 130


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


def write_three(task: Task, *, folder: str) -> Result[None]:
    """Write three files. A dry run ends after the first."""
    node = Node(task)
    node.change("touch", f"{folder}/first")
    node.read("true")
    node.change("touch", f"{folder}/second")
    node.change("touch", f"{folder}/third")
    return node.result()


@pytest.mark.parametrize(
    ("answers", "exit_code", "files"),
    [
        ([b"no\n"], 1, ["first"]),
        ([b"yes\n", b"\n"], 1, ["first", "second"]),
        ([b"all\n"], 0, ["first", "second", "third"]),
        ([signal.SIGINT], 130, ["first"]),
    ],
)
def test_a_change_that_was_not_shown_needs_another_answer(
    place: Path, answers: list[bytes | signal.Signals], exit_code: int, files: list[str]
) -> None:
    """The first "yes" covers only the plan."""
    folder = place / "notes"
    folder.mkdir()
    controller, worker = pty.openpty()
    words = program("run", f"{HERE}:write_three", f"folder={folder}", "--limit", "db1", "--ask")
    with subprocess.Popen(words, cwd=ROOT, stdin=worker, stdout=worker, stderr=worker) as process:
        os.close(worker)
        shown = b""
        for number, answer in enumerate([b"yes\n", *answers], 1):
            while shown.count(b"Type 'yes'") < number:
                shown += os.read(controller, 65536)
            if isinstance(answer, bytes):
                os.write(controller, answer)
            else:
                process.send_signal(answer)
        with suppress(OSError):  # the last writer is gone
            while os.read(controller, 65536):
                pass
    os.close(controller)
    assert b"More changes may follow" in shown
    assert f"touch {folder}/second".encode() in shown
    assert (process.returncode, sorted(path.name for path in folder.iterdir())) == (exit_code, files)
