"""A client of the database notices that its load balancer has died in silence."""

import subprocess
import sys

import pytest

from nornir_stack.tasks.openstack.mariadb.keepalive import KEEPALIVE

# In repair mode a socket closes without a packet. Then the kernel does not know the connection, like the next owner of a virtual IP.
SILENT_DEATH = """
import socket, threading, pymysql
TCP_REPAIR = 19
server = socket.create_server(("127.0.0.1", 3306))

def die():
    with server.accept()[0] as connection:
        connection.setsockopt(socket.IPPROTO_TCP, TCP_REPAIR, 1)

threading.Thread(target=die).start()
pymysql.connect(host="127.0.0.1", read_timeout=30)
"""
# The socket probes each second, so 15 seconds stand for an isolation of 150. The number of probes is that of the kernel.
ISOLATION = """
import socket, subprocess, time
server = socket.create_server(("127.0.0.1", 3306))
client = socket.create_connection(server.getsockname())
client.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
client.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 1)
client.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 1)
subprocess.run(["ip", "address", "flush", "dev", "lo"], check=True)
time.sleep(15)
subprocess.run(["ip", "address", "add", "127.0.0.1/8", "dev", "lo"], check=True)
client.sendall(b"SELECT 1")
"""


def run_with_keepalive(program: str) -> str:
    """Run Python in a new network namespace with these settings, and return its errors."""
    settings = [f"echo {value} >/proc/sys/{key.replace('.', '/')}" for key, value in KEEPALIVE.items()]
    script = "\n".join(["ip link set lo up", *settings, 'exec "$@"'])
    command = ["unshare", "--net", "sh", "-ec", script, "sh", sys.executable, "-c", program]
    return subprocess.run(command, capture_output=True, text=True, check=False).stderr


@pytest.mark.heavy
def test_a_waiting_client_is_reset() -> None:
    assert "Connection reset by peer" in run_with_keepalive(SILENT_DEATH)


@pytest.mark.heavy
def test_an_idle_connection_outlasts_an_isolation() -> None:
    """The first write to a connection that has timed out would hang the whole service."""
    assert run_with_keepalive(ISOLATION) == ""
