"""Folders that the library uses, on this machine and on hosts."""

import os
from pathlib import Path

HOST_FOLDER = "/var/lib/nornir-stack"
ROLLBACK_FOLDER = f"{HOST_FOLDER}/rollback"


def state_folder() -> Path:
    """Return `$XDG_STATE_HOME/nornir-stack`, by default `~/.local/state/nornir-stack`."""
    base = os.environ.get("XDG_STATE_HOME") or "~/.local/state"
    return Path(base).expanduser() / "nornir-stack"
