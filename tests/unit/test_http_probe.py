"""The request that all probes of HTTP share."""

import socket
from unittest.mock import Mock

import pytest

from nornir_stack import ConnectError, ConnectReason, probe_http, probe_port

PEER = ("api", 80)


def ask(sent, *, closes=True, **options):
    client, server = socket.socketpair()
    node = Mock()
    node.connection.open_socket.return_value = client
    with server:
        server.sendall(sent)
        if closes:
            server.shutdown(socket.SHUT_WR)
        answer = probe_http(node, PEER, "/", **options)
    assert client.fileno() == -1
    return answer


def test_the_answer_has_the_text_of_the_status_line():
    answer = ask(b"HTTP/1.0 503 the member is Joined\r\nX-Trans-Id: tx1\r\n\r\nbody")
    assert (answer.status, answer.reason) == (503, "the member is Joined")
    assert (answer.headers, answer.body) == ({"x-trans-id": "tx1"}, b"body")


@pytest.mark.parametrize("sent", [b"", b"\xff\x00 nonsense"])
def test_what_is_not_http_is_no_answer(sent):
    answer = ask(sent)
    assert answer.status == 0
    assert answer.reason.startswith("the server on api:80 does not answer in HTTP")


def test_an_answer_that_stalls_is_no_answer(monkeypatch):
    monkeypatch.setattr("nornir_stack.http_probe._TIMEOUT", 0.05)
    assert ask(b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhalf", closes=False).status == 0


def test_a_long_page_is_read_only_on_request():
    sent = b"HTTP/1.0 200 OK\r\n\r\n" + bytes(70_000)
    assert len(ask(sent).body) < 70_000
    assert len(ask(sent, whole=True).body) == 70_000


@pytest.mark.parametrize("probe", [probe_port, lambda node, peer: probe_http(node, peer, "/").reason])
def test_a_lost_host_is_not_a_closed_port(probe):
    node = Mock()
    node.connection.open_socket.side_effect = ConnectError("h1: no answer at api:80", ConnectReason.CLOSED)
    assert probe(node, PEER) == "nothing listens on api:80"
    node.connection.alive = False
    with pytest.raises(ConnectError):
        probe(node, PEER)
