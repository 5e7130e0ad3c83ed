"""Compute a value once for all hosts."""

import threading
from collections.abc import Callable, Hashable
from functools import lru_cache, wraps


def shared_cache[T](*, size: int) -> Callable[[Callable[..., T]], Callable[..., T]]:
    """Keep the last `size` results of a function, by its arguments. A thread waits while another one computes.

    With `lru_cache` alone, all hosts of a stage would miss the cache at the same moment, and each would compute the value.
    """

    def decorate(function: Callable[..., T]) -> Callable[..., T]:
        cached, lock = lru_cache(maxsize=size)(function), threading.Lock()

        @wraps(function)
        def call(*arguments: Hashable) -> T:
            with lock:
                return cached(*arguments)

        return call

    return decorate
