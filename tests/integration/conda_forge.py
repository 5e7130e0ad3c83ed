"""Programs that Debian does not have come from conda-forge. This needs `micromamba` in the PATH."""

from __future__ import annotations

import subprocess
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pathlib import Path


def install_from_conda_forge(folder: Path, *packages: str) -> Path:
    """Install packages below `folder`, and return the folder that has their `bin`."""
    environment = folder / "env"
    subprocess.run(["micromamba", "create", "-y", "-q", "-p", environment, "-c", "conda-forge", *packages], check=True)
    return environment
