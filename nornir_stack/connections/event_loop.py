"""The asyncio event loop of this process. It runs in a daemon thread, because notebooks have a loop in the main thread."""

import asyncio
import atexit
import os
import resource
import threading
from collections.abc import Coroutine
from concurrent.futures import TimeoutError as FutureTimeoutError
from contextlib import suppress
from typing import Any

_lock = threading.Lock()
_loops: dict[int, tuple[asyncio.AbstractEventLoop, threading.Thread]] = {}  # by PID: a forked child does not have the thread
_STOP_SECONDS = 5.0
_OPEN_FILES = 65536


class _Loop(asyncio.SelectorEventLoop):
    def __del__(self) -> None:
        """Do not close the loop. At its end, Python may have closed the loop's sockets first, and would print a traceback."""


def get_loop() -> asyncio.AbstractEventLoop:
    """Return the event loop. Start it on the first call."""
    with _lock:
        if os.getpid() not in _loops:
            _allow_more_sockets()
            loop = _Loop()
            thread = threading.Thread(target=loop.run_forever, name="nornir-stack loop", daemon=True)
            thread.start()
            _loops[os.getpid()] = loop, thread
        return _loops[os.getpid()][0]


def _allow_more_sockets() -> None:
    """Raise the limit of open files as far as allowed. It is often 1024, and each host needs a socket."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if 0 <= soft < _OPEN_FILES:
        with suppress(ValueError, OSError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (_OPEN_FILES if hard < 0 else min(hard, _OPEN_FILES), hard))


@atexit.register
def _stop_loop() -> None:
    """Stop the loop before Python ends. Python stops daemon threads anywhere, and in `cryptography` this causes a SIGABRT."""
    with _lock:
        loop, thread = _loops.pop(os.getpid(), (None, None))
    if loop and thread:
        # A keepalive may still wait for its answer. asyncio would report that task on stderr, and cron would mail it.
        loop.set_exception_handler(lambda _loop, _context: None)
        loop.call_soon_threadsafe(loop.stop)
        thread.join(_STOP_SECONDS)


def run_in_loop[T](coroutine: Coroutine[Any, Any, T], timeout: float | None = None) -> T:
    """Run a coroutine in the loop and return its result. After `timeout` seconds, cancel it and raise TimeoutError."""
    future = asyncio.run_coroutine_threadsafe(coroutine, get_loop())
    try:
        return future.result(timeout)
    except FutureTimeoutError:
        raise TimeoutError from None
    finally:
        future.cancel()
