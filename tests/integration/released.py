"""Run the commands of the released commit, so that tests get the data that it stores. This needs the history of the repository."""

from __future__ import annotations

import subprocess
import sys
from typing import TYPE_CHECKING

from tests import ROOT

if TYPE_CHECKING:
    from pathlib import Path

COMMIT = "0166e435"


class Release:
    """The package of a commit, by default the released one, in a new folder."""

    def __init__(self, folder: Path, commit: str = COMMIT) -> None:
        self.folder = folder
        folder.mkdir()
        export = ["git", "-c", f"safe.directory={ROOT}", "archive", commit, "nornir_stack", "tasks"]
        archive = subprocess.run(export, cwd=ROOT, stdout=subprocess.PIPE, check=True).stdout
        unpack = ["tar", "-x"]
        subprocess.run(unpack, cwd=folder, input=archive, check=True)

    def run(self, inventory: Path, *words: str) -> None:
        """Run a command, and assert that it succeeds. Python looks for the package in the current folder first."""
        command = [sys.executable, "-m", "nornir_stack.cli.main", "run", *words, "-i", str(inventory)]
        done = subprocess.run(command, cwd=self.folder, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
