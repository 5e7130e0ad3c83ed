"""Which server the connection `mongodb` asks."""

import socket

import pytest
from nornir.core.configuration import Config
from nornir.core.inventory import ConnectionOptions, Host

from nornir_stack.connections.mongodb import get_mongodb
from nornir_stack.connections.plugins import register_connections
from nornir_stack.errors import ConnectError, UsageError


def connect(host: Host) -> None:
    """Connect to a port on which nothing listens, so that the error names the server."""
    register_connections()
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        get_mongodb(host, Config(), port=closed.getsockname()[1], connect_timeout=0.05)


def test_a_host_without_a_hostname_is_refused() -> None:
    """Otherwise a task would change the MongoDB of the operator's computer."""
    with pytest.raises(UsageError, match="needs a hostname"):
        connect(Host("db1"))


@pytest.mark.parametrize(("extras", "server"), [({}, "localhost"), ({"server": "127.0.0.2"}, "127.0.0.2")])
def test_this_machine_needs_no_hostname(extras: dict[str, str], server: str) -> None:
    host = Host("db1", data={"connection": "local"}, connection_options={"mongodb": ConnectionOptions(extras=extras)})
    with pytest.raises(ConnectError, match=f"mongodb {server}:"):
        connect(host)
