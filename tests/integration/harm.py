"""Damage, truncate or remove a stored file."""

from __future__ import annotations

import random
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pathlib import Path

HARMS = ("damage", "truncate", "remove")
_HEADER = 10  # bytes. Most of gzip's header has no meaning


def harm_file(path: Path, harm: str, seed: int) -> None:
    """Invert eight bytes of a file, cut it, or delete it. The seed chooses the place."""
    content = bytearray(path.read_bytes())
    place = random.Random(seed).randrange(_HEADER, len(content) - 8)  # noqa: S311  not a secret
    if harm == "remove":
        path.unlink()
    elif harm == "truncate":
        path.write_bytes(content[:place])
    else:
        content[place : place + 8] = bytes(byte ^ 0xFF for byte in content[place : place + 8])
        path.write_bytes(content)
