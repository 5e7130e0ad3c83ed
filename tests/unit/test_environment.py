"""scripts/environment."""

from __future__ import annotations

import shutil
import subprocess
from typing import TYPE_CHECKING

from tests import ROOT

if TYPE_CHECKING:
    from pathlib import Path

_SLOW_PIP = """#!/bin/sh
if [ "$2" = pip ]; then echo installed >>pip.log; sleep 1; fi
"""


def test_two_terminals_install_once(tmp_path: Path) -> None:
    """The second script waits for the first, and then finds nothing to do."""
    (tmp_path / "scripts").mkdir()
    for name in ("scripts/environment", "scripts/find-python", "setup.cfg", "setup.py", "pyproject.toml"):
        shutil.copy(ROOT / name, tmp_path / name)
    python = tmp_path / ".venv/bin/python"
    python.parent.mkdir(parents=True)
    python.write_text(_SLOW_PIP)
    python.chmod(0o755)
    started = [subprocess.Popen([tmp_path / "scripts/environment", "test"]) for _ in range(2)]
    assert [process.wait() for process in started] == [0, 0]
    assert (tmp_path / "pip.log").read_text() == "installed\n"


def test_an_old_python_is_refused_with_the_next_step(tmp_path):
    """Debian's own Python is too old."""
    (tmp_path / "python3").write_text("#!/bin/sh\nexit 1\n")
    (tmp_path / "python3").chmod(0o755)
    (tmp_path / "cat").symlink_to(shutil.which("cat"))
    done = subprocess.run(
        [ROOT / "scripts/find-python"], env={"PATH": str(tmp_path)}, capture_output=True, text=True, check=False
    )
    assert (done.returncode, done.stdout) == (2, "")
    assert "uv python install" in done.stderr
