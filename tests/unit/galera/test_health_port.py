"""The health port of a member may already belong to another program."""

import socket
import subprocess
from ipaddress import ip_address

import pytest

from nornir_stack.tasks.galera.health_endpoint import _LISTENERS, known_clients, other_listeners
from tests.unit.loadbalancer.test_haproxy_config import TWO, inventory


@pytest.mark.parametrize(("bound", "conflicts"), [("0.0.0.0", True), ("127.0.0.1", True), ("127.0.0.2", False)])  # noqa: S104
def test_a_program_on_the_health_port_is_named(bound: str, conflicts: bool) -> None:
    """Many clusters have `clustercheck` by xinetd on 9200. Elasticsearch on another address is not a conflict."""
    with socket.create_server((bound, 0)) as server:
        port = server.getsockname()[1]
        argv = ["sh", "-c", _LISTENERS, "sh", str(port)]
        done = subprocess.run(argv, capture_output=True, text=True, check=True)
    found = other_listeners(done.stdout.splitlines(), ip_address("127.0.0.1"))
    assert [one.partition(" already")[2] for one in found] == [f" listens on port {port}"] * conflicts


def test_a_socket_of_systemd() -> None:
    """systemd listens on all addresses, so it also occupies the port of a member with an IPv6 address."""
    line = 'LISTEN 0      4096               *:9200            *:*    users:(("systemd",pid=1,fd=41))'
    assert other_listeners([line], ip_address("fd00::1")) == ["systemd already listens on port 9200"]


@pytest.mark.parametrize(
    ("cidr", "clients"),
    [("10.0.0.0/24", ["10.0.0.1", "10.0.0.9", "10.0.0.20"]), ("10.0.0.0/29", []), ("192.168.1.0/24", [])],
)
def test_who_asks_the_health_endpoint(cidr: str, clients: list[str]) -> None:
    """Only load balancers and the member itself may ask, or any host if a load balancer is outside the member's network."""
    known = inventory(TWO)
    known.defaults.data["networks"] = {"data": {"cidr": cidr}}
    assert known_clients(known.hosts["db1"], known) == clients
