"""Try TCP connections. This file also runs alone on hosts, so it uses only Python's own library."""

from __future__ import annotations

import json
import socket
import sys
from concurrent.futures import ThreadPoolExecutor
from functools import partial

_SECONDS, _AT_ONCE = 3.0, 100


def try_all(targets: list[tuple[str, int]], source: str = "", device: str = "") -> list[tuple[str, int, str]]:
    """Return the address, the port and the own address of each connection that succeeds. Nothing is sent over it."""
    with ThreadPoolExecutor(_AT_ONCE) as pool:
        return list(filter(None, pool.map(partial(_try_one, source=source, device=device), targets)))


def _try_one(target: tuple[str, int], *, source: str, device: str) -> tuple[str, int, str] | None:
    address, port = target
    with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET) as probe:
        probe.settimeout(_SECONDS)
        # If these fail, nothing was tested, which must not look like a closed port.
        if device:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, device.encode())
        if source:
            probe.bind((source, 0))
        try:
            probe.connect((address, port))
        except OSError:
            return None
        return address, port, probe.getsockname()[0]


if __name__ == "__main__":
    json.dump(try_all(**json.loads(sys.argv[1])), sys.stdout)
