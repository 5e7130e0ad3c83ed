"""HTTP requests through a host's connection. The host needs no HTTP client."""

import ssl
from collections.abc import Mapping
from http.client import HTTPConnection

from nornir_stack import Node

_TIMEOUT = 20.0
_MAX_BYTES = 1 << 16


def request_page(
    node: Node, peer: tuple[str, int], path: str, *, tls: ssl.SSLContext | None, accept: str = "*/*"
) -> tuple[int, Mapping[str, str], bytes]:
    """Return the status, the headers and the beginning of the body. Call this within `node.gate.read`.

    Raises:
        ConnectError: Nothing listens.
        HTTPException: The answer is not HTTP.
        OSError: The connection or TLS failed.
    """
    socket = node.connection.open_socket(peer)
    try:
        socket.settimeout(_TIMEOUT)
        if tls:
            socket = tls.wrap_socket(socket, server_hostname=peer[0])
        connection = HTTPConnection(*peer)
        connection.default_port = 443 if tls else 80  # the header Host leaves it out
        connection.sock = socket
        connection.request("GET", path, headers={"Connection": "close", "Accept": accept})
        with connection.getresponse() as response:  # it would keep the socket open
            headers = {name.lower(): value for name, value in response.getheaders()}
            return response.status, headers, response.read(_MAX_BYTES)
    finally:
        socket.close()
