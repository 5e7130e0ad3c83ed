"""Keep the garbage collector away from imported code and other objects that stay.

It would search each of them several times while they are created, which is a tenth of the start of a program.
"""

import gc
import sys
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def paused_garbage_collector() -> Iterator[None]:
    """Pause it during the block. If the block imports modules, only a full collection searches the objects that exist by then."""
    if not gc.isenabled():
        yield
        return
    modules = len(sys.modules)
    gc.disable()
    try:
        yield
    finally:
        # Not after each block, or a loop of them would never be collected. What the program has frozen must stay so.
        if len(sys.modules) > modules and not gc.get_freeze_count():
            gc.freeze()
            gc.unfreeze()  # into the oldest generation
        gc.enable()
