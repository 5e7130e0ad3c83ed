"""A real shell for the scripts that run on hosts. Short scripts replace the programs that would change this machine."""

from __future__ import annotations

import os
import subprocess
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pathlib import Path


class Shell:
    """Runs scripts in a folder. The replaced programs log their arguments and succeed, unless a test gives them a script."""

    def __init__(self, folder: Path, *programs: str) -> None:
        self.folder = folder
        for name in ("bin", "run"):
            (folder / name).mkdir()
        self.write({"log": ""})
        for name in programs:
            self.replace(name, "")

    def replace(self, program: str, script: str) -> None:
        path = self.folder / "bin" / program
        path.write_text(f'#!/bin/sh\necho "{program} $*" >>"$LOG"\n{script}\n')
        path.chmod(0o755)

    def write(self, files: dict[str, str]) -> None:
        for name, text in files.items():
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / name).write_text(text)

    def read(self, folder: str) -> dict[str, str]:
        top = self.folder / folder
        return {str(path.relative_to(top)): path.read_text() for path in top.rglob("*") if path.is_file()}

    def move(self, script: str, *paths: str) -> str:
        """Return a script that has these absolute paths below the folder."""
        for path in paths:
            assert path in script
            script = script.replace(path, f"{self.folder}{path}")
        return script

    def run(self, script: str, *values: str) -> subprocess.CompletedProcess[str]:
        """Run a script. A value that begins with / is a path below the folder."""
        words = [f"{self.folder}{value}" if value.startswith("/") else value for value in values]
        environment = {"PATH": f"{self.folder}/bin:{os.environ['PATH']}", "LOG": f"{self.folder}/log"}
        command = ["sh", "-c", script, "sh", *words]
        return subprocess.run(command, cwd=self.folder, env=environment, input="", capture_output=True, text=True, check=False)

    def calls(self, text: str) -> list[str]:
        """Return the calls of replaced programs that contain a text."""
        lines = (self.folder / "log").read_text().replace(str(self.folder), "").splitlines()
        return [line for line in lines if text in line]
