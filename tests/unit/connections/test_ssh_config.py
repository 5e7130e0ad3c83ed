"""Spellings of ssh_config that OpenSSH accepts, and asyncssh alone refuses."""

import pytest

from nornir_stack.connections.plugins import Login
from nornir_stack.connections.ssh import _client_options


@pytest.mark.parametrize(
    ("text", "port"),
    [
        ("ConnectTimeout none\nServerAliveInterval none\nPort 2201", 2201),
        ("Port ssh\nPort 2201", 22),
        ("Match host=oak\nPort 2201\nMatch host=elm !user=root\nPort 2202", 2202),
    ],
)
def test_the_port_is_read(tmp_path, text, port):
    (tmp_path / "config").write_text(text)
    (tmp_path / "known_hosts").touch()
    login = Login(hostname="elm", username="ann", password=None, port=None)
    options = _client_options(
        login, known_hosts=f"{tmp_path}/known_hosts", client_keys=None, config=[f"{tmp_path}/config"], use_agent=True
    )
    assert options.port == port
