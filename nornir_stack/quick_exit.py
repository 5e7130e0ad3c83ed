"""End the program without taking all imported code apart.

At its end, Python searches all objects for cycles three times, and frees every class and function. That is a fifth of a short run.
Its only use is to call finalizers, for example to flush a file that is still open.
"""

import gc
import sys
from collections import Counter
from contextlib import suppress

# Their finalizers only close a socket, which the kernel does too, or log that something is still open.
_HARMLESS = frozenset(
    {
        "_asyncio.Future",
        "asyncio.selector_events._SelectorSocketTransport",
        "asyncio.unix_events._ThreadedChildWatcher",
        "nornir_stack.connections.event_loop._Loop",
        "socket.socket",
    }
)


def skip_last_collections() -> None:
    """Hide all objects from the garbage collector, unless one has a finalizer with work to do. Call this at exit."""
    with suppress(TypeError, AttributeError):  # an odd class or stream of the program. Python then ends as usual
        if not _list_finalizers():
            gc.freeze()


def _list_finalizers() -> list[str]:
    """Name the classes of the objects that need their finalizer."""
    counts = Counter(map(type, gc.get_objects()))
    for stream in (sys.__stdin__, sys.__stdout__, sys.__stderr__):  # Python flushes these in any case
        layer: object = stream
        while layer is not None:
            counts[type(layer)] -= 1
            layer = getattr(layer, "buffer", None) or getattr(layer, "raw", None)
    names = []
    for kind, count in counts.items():
        if count > 0 and any("__del__" in vars(base) for base in kind.__mro__):
            names.append(f"{kind.__module__}.{kind.__qualname__}")
    return [name for name in names if name not in _HARMLESS]
