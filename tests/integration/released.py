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

    def run(self, inventory: Path, *words: str, hosts_line: str = "") -> None:
        """Run a command, and assert that it succeeds. Python looks for the package in the current folder first.

        Only this command sees `hosts_line` in /etc/hosts.
        """
        command = [sys.executable, "-m", "nornir_stack.cli.main", "run", *words, "-i", str(inventory)]
        if hosts_line:
            (self.folder / "hosts").write_text(f"127.0.0.1 localhost\n{hosts_line}\n")
            command = ["unshare", "--mount", "sh", "-c", 'mount --bind hosts /etc/hosts && exec "$@"', "sh", *command]
        done = subprocess.run(command, cwd=self.folder, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
