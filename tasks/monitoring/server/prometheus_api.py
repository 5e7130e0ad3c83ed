"""Ask a program of Prometheus for its state by HTTP, through the connection of its host."""

import re
from http.client import HTTPConnection, HTTPException

from nornir_stack import ConnectError, Node

_TIMEOUT = 20.0
_OK = 200


def read_page(node: Node, port: int, path: str) -> str | None:
    """Return a page of a server on this host, or None if it does not answer."""
    return node.gate.read(f"GET http://127.0.0.1:{port}{path}", lambda: _get(node, port, path))


def read_metric(page: str, name: str) -> float | None:
    r"""Return the value of a metric without labels.

    >>> read_metric("# HELP up Up.\nup 1.5e+03\n", "up")
    1500.0
    """
    found = re.search(rf"^{re.escape(name)} (\S+)$", page, re.MULTILINE)
    return float(found[1]) if found else None


def _get(node: Node, port: int, path: str) -> str | None:
    try:
        socket = node.connection.open_socket(("127.0.0.1", port))
    except ConnectError:
        if not node.connection.alive:
            raise
        return None
    with socket:
        socket.settimeout(_TIMEOUT)
        connection = HTTPConnection("127.0.0.1", port)
        connection.sock = socket
        try:
            connection.request("GET", path, headers={"Connection": "close"})
            with connection.getresponse() as response:
                return response.read().decode("utf-8", "replace") if response.status == _OK else None
        except HTTPException, OSError:
            return None
