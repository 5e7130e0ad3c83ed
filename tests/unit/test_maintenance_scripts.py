"""The programs in scripts/maintenance/ run as they are."""

from __future__ import annotations

import os
import subprocess
import sys
from typing import TYPE_CHECKING

import pytest

from tests import ROOT

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.parametrize("program", sorted((ROOT / "scripts" / "maintenance").glob("*.py")), ids=lambda path: path.stem)
def test_maintenance_programs(program: Path, tmp_path: Path) -> None:
    """The second run finds the same as the first one, so it prints nothing."""
    (tmp_path / "inventory").mkdir()
    (tmp_path / "inventory" / "hosts.yaml").write_text("here: {data: {connection: local}}\n")
    environment = {**os.environ, "XDG_STATE_HOME": str(tmp_path), "PYTHONPATH": os.pathsep.join([str(ROOT), *sys.path])}

    def run() -> subprocess.CompletedProcess[str]:
        words = [sys.executable, str(program), "inventory"]
        return subprocess.run(words, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)

    first, second = run(), run()
    assert first.stderr == second.stderr == second.stdout == ""
    assert bool(first.stdout) == bool(first.returncode)
    assert second.returncode == first.returncode
