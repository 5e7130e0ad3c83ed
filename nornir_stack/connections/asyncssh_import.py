"""Import asyncssh without starting a C compiler.

asyncssh looks for optional libraries under several names. For each name that ldconfig does not know, `ctypes.util.find_library` runs
gcc and ld, which takes a third of the import. Neither has an option for this.
"""

import ctypes.util
import os
from collections.abc import Iterator
from contextlib import contextmanager

_SEARCHES = ("_findLib_gcc", "_findLib_ld")


@contextmanager
def _without_compiler() -> Iterator[None]:
    """Leave out these searches in the block, unless the user has libraries that only they can find."""
    module = vars(ctypes.util)
    searches = {name: module[name] for name in _SEARCHES if name in module}
    if not os.environ.get("LD_LIBRARY_PATH"):
        module.update(dict.fromkeys(searches, lambda _name: None))
    try:
        yield
    finally:
        module.update(searches)


with _without_compiler():
    import asyncssh

__all__ = ["asyncssh"]
