"""The entry points of all installed packages."""

import os
import sys
from functools import lru_cache
from importlib import metadata
from pathlib import Path
from typing import Any


def entry_points(*, group: str) -> list[metadata.EntryPoint]:
    """List the entry points of a group. The packages are read again only if a folder of `sys.path` has changed."""
    folders = tuple((name, Path(name).stat().st_mtime_ns) for name in sys.path if os.access(name, os.R_OK))
    return list(_select(folders, group))


@lru_cache(maxsize=8)
def _select(folders: tuple[tuple[str, int], ...], group: str) -> tuple[metadata.EntryPoint, ...]:
    """Search all entry points. With OpenStack's clients installed there are thousands."""
    return tuple(_read_packages(folders).select(group=group))


@lru_cache(maxsize=1)
def _read_packages(folders: tuple[tuple[str, int], ...]) -> Any:
    """Open a file of each installed package. The type of the result depends on the release of Python."""
    del folders  # the key of the cache
    return metadata.entry_points()
