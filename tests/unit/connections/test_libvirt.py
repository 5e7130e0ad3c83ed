"""The URI of a hypervisor."""

import socket
from concurrent.futures import ThreadPoolExecutor

import pytest

from nornir_stack import ConnectError, UsageError
from nornir_stack.connections.libvirt import LibvirtConnection, libvirt_uri


def test_uri_has_the_ssh_login() -> None:
    """The user, port and keys are those of the ssh connection."""
    login = {"hostname": "10.0.0.1", "username": "root", "port": 2222, "extras": {"client_keys": ["/k"], "known_hosts": "/h"}}
    assert libvirt_uri(login, local=False, program="/p") == (
        "qemu+ssh://root@10.0.0.1:2222/system?no_tty=1&command=%2Fp&keyfile=%2Fk"
    )
    assert libvirt_uri({"hostname": "fd00::1"}, local=False) == "qemu+ssh://[fd00::1]/system?no_tty=1"
    assert libvirt_uri({}, local=True) == "qemu:///system"
    blank = {"hostname": "hv1", "username": "a/b", "extras": {"client_keys": ["/my keys/k"]}}
    assert libvirt_uri(blank, local=False) == "qemu+ssh://a%2Fb@hv1/system?no_tty=1&keyfile=%2Fmy%20keys%2Fk"


def test_a_host_without_a_hostname_is_refused() -> None:
    """Otherwise ssh would look for a host with the name None."""
    with pytest.raises(UsageError, match="needs a hostname"):
        libvirt_uri({"hostname": None}, local=False)


def test_a_reset_connection_is_opened_once_more(tmp_path) -> None:
    """That is what an idle libvirtd does while it ends."""

    def reset_twice(server):
        for _ in range(2):
            with server.accept()[0] as client:
                client.recv(1)  # the rest of the request stays unread, so closing resets the connection

    with socket.socket(socket.AF_UNIX) as server, ThreadPoolExecutor(1) as pool:
        server.bind(str(tmp_path / "s"))
        server.listen()
        server.settimeout(30)
        served = pool.submit(reset_twice, server)
        with pytest.raises(ConnectError, match="Connection reset"):
            LibvirtConnection(f"qemu+unix:///system?socket={tmp_path}/s")
        served.result()
