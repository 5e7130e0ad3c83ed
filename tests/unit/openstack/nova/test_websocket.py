"""The first reply behind a WebSocket, from a real server in this process."""

from __future__ import annotations

import socket
import threading
from http import HTTPStatus
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import UsageError
from nornir_stack.tasks.openstack.nova.console.websocket import probe_websocket

if TYPE_CHECKING:
    from collections.abc import Iterator

REQUESTS: list[Any] = []


@pytest.fixture
def address() -> Iterator[str]:
    """Run a server that greets at /websockify, closes at /closed, and refuses other paths."""
    from websockets.sync.server import serve  # noqa: PLC0415  only these tests need the extra
    from websockets.typing import Subprotocol  # noqa: PLC0415

    def check(connection: Any, request: Any) -> Any:
        REQUESTS.append(request)
        known = request.path.startswith(("/websockify", "/closed"))
        return None if known else connection.respond(HTTPStatus.FORBIDDEN, "no\n")

    def answer(connection: Any) -> None:
        message = connection.recv()
        if connection.request.path != "/closed":
            connection.ping()
            connection.send(b"REDQ" + message)

    with serve(answer, "127.0.0.1", 0, process_request=check, subprotocols=[Subprotocol("binary")]) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        yield f"127.0.0.1:{server.socket.getsockname()[1]}"
        server.shutdown()
        thread.join()


def test_the_first_message_is_returned(address: str) -> None:
    """The server gets the path, the origin and the cookie of a browser."""
    reply = probe_websocket(f"http://{address}/websockify?token=t", b"hello", cookie="token=t")
    assert (reply.data, reply.problem) == (b"REDQhello", "")
    request = REQUESTS[-1]
    assert (request.path, request.headers["Origin"]) == ("/websockify?token=t", f"http://{address}")
    assert request.headers["Cookie"] == "token=t"


def test_a_server_that_closes_has_no_data(address: str) -> None:
    """The problem says so."""
    reply = probe_websocket(f"http://{address}/closed", b"hello")
    assert reply.data == b""
    assert "does not send anything" in reply.problem


def test_a_server_that_refuses_is_reported_with_its_status(address: str) -> None:
    """Nova's proxy answers 403 to a wrong origin."""
    assert "answers HTTP 403" in probe_websocket(f"http://{address}/x", b"").problem


def test_no_server() -> None:
    """A closed port is a problem of the server. A wrong URL is an error of the caller."""
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        port = free.getsockname()[1]
    assert "does not send anything" in probe_websocket(f"http://127.0.0.1:{port}/", b"").problem
    with pytest.raises(UsageError, match="is not the URL"):
        probe_websocket("10.0.0.11:6082", b"")
