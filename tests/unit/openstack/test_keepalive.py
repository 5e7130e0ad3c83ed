"""A client of the database notices that its load balancer has died in silence."""

from __future__ import annotations

import subprocess
import sys

import pytest

from nornir_stack.tasks.openstack.deployment.keepalive import KEEPALIVE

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


@pytest.mark.heavy
def test_a_waiting_client_is_reset() -> None:
    settings = [f"echo {value} >/proc/sys/{key.replace('.', '/')}" for key, value in KEEPALIVE.items()]
    script = "\n".join(["ip link set lo up", *settings, 'exec "$@"'])
    command = ["unshare", "--net", "sh", "-ec", script, "sh", sys.executable, "-c", SILENT_DEATH]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert "Connection reset by peer" in done.stderr
