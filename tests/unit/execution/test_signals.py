"""A script that is interrupted ends with one line, not with a traceback."""

from __future__ import annotations

import os
import subprocess
import sys
from typing import TYPE_CHECKING

import pytest

from tests import ROOT

if TYPE_CHECKING:
    from pathlib import Path


SCRIPT = """
import os, signal, sys, threading
from nornir_stack import Chain, Interrupted, Result, Stage, all_hosts, survey
from tests.unit.fleets import fleet

def interrupt(task):
    os.kill(os.getpid(), signal.SIGINT)
    if sys.argv[1] != "chain":  # a chain waits for running steps
        threading.Event().wait(60)
    return Result(task.host, None)

nr = fleet({"db": ["db1"]})
if sys.argv[1] == "chain":
    Chain("c", Stage("s", [interrupt], all_hosts)).run(nr, dry_run=True)
elif sys.argv[1] == "survey":
    survey(nr, interrupt, all_hosts)
elif sys.argv[1] == "caught":
    try:
        survey(nr, interrupt, all_hosts)
    except Interrupted as interrupted:
        print(*interrupted.report.hosts, file=sys.stderr)
    raise ValueError("a bug")
"""


@pytest.mark.parametrize(
    ("kind", "code", "first", "last"),
    [
        ("chain", 130, "The run was interrupted. `nornir-stack report ", "` shows what it did."),
        ("survey", 130, "The survey was interrupted. 0 of 1 hosts had answered.", ""),
        ("caught", 1, "db1\nTraceback ", "\nValueError: a bug"),  # other errors keep their traceback
    ],
)
def test_one_press_ends_a_script(kind: str, code: int, first: str, last: str, tmp_path: Path) -> None:
    """The exit code is that of Ctrl-C. A script can also catch the exception."""
    environment = {**os.environ, "XDG_STATE_HOME": str(tmp_path), "PYTHONPATH": os.pathsep.join([str(ROOT), *sys.path])}
    words = [sys.executable, "-c", SCRIPT, kind]
    done = subprocess.run(words, env=environment, capture_output=True, text=True, check=False, timeout=50)
    error = done.stderr.strip()
    assert (done.returncode, done.stdout, error[: len(first)]) == (code, "", first)
    assert error.endswith(last)
    assert error.count("\n") == 0 or kind == "caught"
