"""Request a page, or try a port, through a host's connection. The host needs no HTTP client."""

import re
import ssl
from collections.abc import Mapping
from dataclasses import dataclass, field
from http.client import HTTPConnection, HTTPException

from nornir_stack.errors import ConnectError, ConnectReason
from nornir_stack.node import Node
from nornir_stack.text import format_endpoint

_TIMEOUT = 20.0
_BEGINNING = 1 << 16  # bytes
_SOURCE = re.compile(r"^.*?: (?=no answer at )")  # a connection names its host by the address of sshd


@dataclass(frozen=True)
class HttpAnswer:
    """What a server has answered.

    Attributes:
        status: 0 without an answer.
        reason: The text of the status line, or why there was no answer.
        headers: With names in lower case.
        body: Its beginning, unless the request was for the whole page.
    """

    status: int
    reason: str
    headers: Mapping[str, str] = field(default_factory=dict)
    body: bytes = b""


def probe_http(
    node: Node,
    peer: tuple[str, int],
    path: str,
    *,
    tls: ssl.SSLContext | None = None,
    accept: str = "*/*",
    whole: bool = False,
    headers: Mapping[str, str] | None = None,
) -> HttpAnswer:
    """Send a GET request from the host. Call this within `node.gate.read`. Raise ConnectError if it is lost, or may not ask."""
    shell = node.connection
    try:
        socket = shell.open_socket(peer)
    except ConnectError as error:
        if not shell.alive or error.reason is ConnectReason.FORBIDDEN:
            raise
        return HttpAnswer(0, _explain(error, peer))
    try:
        socket.settimeout(_TIMEOUT)
        if tls:
            socket = tls.wrap_socket(socket, server_hostname=peer[0])
        connection = HTTPConnection(*peer)
        connection.default_port = 443 if tls else 80  # the header Host leaves it out
        connection.sock = socket
        connection.request("GET", path, headers={"Connection": "close", "Accept": accept, **(headers or {})})
        with connection.getresponse() as response:  # it would keep the socket open
            received = {name.lower(): value for name, value in response.getheaders()}
            return HttpAnswer(response.status, response.reason, received, response.read(None if whole else _BEGINNING))
    except (HTTPException, OSError) as error:
        protocol = "HTTPS" if tls else "HTTP"
        return HttpAnswer(0, f"the server on {format_endpoint(*peer)} does not answer in {protocol}: {error!r:.200}")
    finally:
        socket.close()


def probe_port(node: Node, peer: tuple[str, int]) -> str:
    """Return why the host cannot connect to a port, or an empty text. Otherwise as `probe_http`."""
    shell = node.connection
    try:
        shell.open_socket(peer).close()
    except ConnectError as error:
        if not shell.alive or error.reason is ConnectReason.FORBIDDEN:
            raise
        return _explain(error, peer)
    return ""


def _explain(error: ConnectError, peer: tuple[str, int]) -> str:
    if error.reason is ConnectReason.CLOSED:
        return f"nothing listens on {format_endpoint(*peer)}"
    return _SOURCE.sub("", str(error))
