"""Give another system the Python that runs this program, because Debian's own is too old for nornir-stack."""

import shutil
import sys
from pathlib import Path

PYTHON = "/usr/local/bin/python3.15"


def copy_python(root: Path) -> None:
    """Copy this Python, without its packages, into the system at `root`. There its name is `PYTHON`."""
    base = Path(sys.base_prefix).resolve()
    unused = shutil.ignore_patterns("test", "site-packages", "share", "*.a")
    shutil.copytree(base, root / base.relative_to("/"), symlinks=True, ignore=unused)
    (root / PYTHON[1:]).symlink_to(Path(sys.executable).resolve())
