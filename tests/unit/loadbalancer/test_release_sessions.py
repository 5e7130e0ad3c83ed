"""A load balancer that has lost the virtual IP ends the connections of that address. The kernel and `ss` are real."""

import socket

import pytest

from nornir_stack.tasks.loadbalancer.haproxy_config import render_template
from tests.unit.own_network import own_network
from tests.unit.readers import read

pytestmark = pytest.mark.heavy
VIRTUAL, OWN = "192.0.2.10", "192.0.2.41"


def test_a_client_on_the_same_host_does_not_wait_forever(tmp_path):
    """Other connections stay, and so does the listener, for the time when the address returns."""
    values = {"public": False, "stats_socket": tmp_path / "socket", "unit": "haproxy", "virtual": VIRTUAL}
    script = "systemctl() { false; }\n" + render_template("haproxy-release-sessions", values)
    with own_network(), socket.create_server((VIRTUAL, 3306)), socket.create_server((OWN, 3306)) as member:
        with socket.create_connection((VIRTUAL, 3306), 5) as waiting, socket.create_connection((OWN, 3306), 5) as other:
            read("sh", "-c", script)
            with pytest.raises(ConnectionError):
                waiting.recv(1)
            with member.accept()[0] as accepted:
                accepted.sendall(b"!")
            assert other.recv(1) == b"!"
        socket.create_connection((VIRTUAL, 3306), 5).close()
