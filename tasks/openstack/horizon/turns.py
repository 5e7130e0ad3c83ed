"""A middleware for Horizon: a user with more requests than a browser sends gets one answer after the other.

The controller runs this file as a part of Horizon's settings, with Debian's Python. HAProxy cannot do this, because only Apache
has the operator's certificate.
"""

import fcntl
import os
import zlib
from collections.abc import Callable
from pathlib import Path
from tempfile import NamedTemporaryFile, gettempdir
from typing import Any

_BROWSER_CONNECTIONS = 6
_QUEUES = 1024  # further users share them


def take_turns(get_response: Callable[[Any], Any]) -> Callable[[Any], Any]:
    """Return the middleware. Each request has a file in Apache's private /tmp, so that all processes can count them."""

    def respond(request: Any) -> Any:
        client = request.user.id or request.META["REMOTE_ADDR"]
        number = zlib.crc32(client.encode()) % _QUEUES
        queue = Path(gettempdir(), f"horizon-turns-{os.getuid()}", str(number))  # horizon.tune changes the user
        queue.mkdir(parents=True, exist_ok=True)
        with NamedTemporaryFile(dir=queue), queue.with_suffix(".lock").open("a") as turn:
            if len(list(queue.iterdir())) > _BROWSER_CONNECTIONS:
                fcntl.flock(turn, fcntl.LOCK_EX)
            return get_response(request)

    return respond
