"""The files that HAProxy needs in addition to its configuration."""

from types import SimpleNamespace
from typing import Any
from unittest.mock import MagicMock, Mock

import pytest

from nornir_stack import RefusedError
from nornir_stack.tasks.loadbalancer.backend_states import ending_writer_sessions
from nornir_stack.tasks.loadbalancer.haproxy import TMPFILES, create_socket_folder, reload_or_restore
from nornir_stack.tasks.loadbalancer.haproxy_config import CONFIG

# `show sess` of HAProxy 2.6, without the ends of the lines.
SESSIONS = b"""0x55a53d323600: proto=tcpv4 src=10.0.0.31:42092 fe=reads be=reads srv=db1 ts=00 epoch=0 age=2s
0x55a53d44d7f0: proto=tcpv4 src=10.0.0.31:52060 fe=writes be=writes srv=db1 ts=00 epoch=0 age=2s
0x55a53d44dfa0: proto=unix_stream src=unix:1 fe=GLOBAL be=<NONE> srv=<none> ts=00 epoch=0 age=0s
"""


@pytest.mark.parametrize(
    ("socket", "written", "there", "made"),
    [
        ("/run/haproxy/admin.sock", True, False, True),
        ("/run/haproxy/admin.sock", False, False, True),  # an earlier run was interrupted before it created the folder
        ("/run/haproxy/admin.sock", False, True, False),
        ("/var/lib/haproxy/stats", True, True, False),
    ],
)
def test_the_folder_of_the_socket_is_there_after_a_boot(socket: str, written: bool, there: bool, made: bool) -> None:
    """Red Hat's package does not create the folder, and /run is empty after a boot. So systemd-tmpfiles creates it."""
    wrote: list[tuple[str, str]] = []
    sent: list[tuple[str, ...]] = []

    def write_file(path: str, text: str, **_: Any) -> bool:
        wrote.append((path, text))
        return written

    node: Any = SimpleNamespace(
        write_file=write_file, file_state=lambda *_, **__: there or None, change=lambda *argv, **_: sent.append(argv)
    )
    create_socket_folder(node, SimpleNamespace(stats_socket=socket))  # type: ignore[arg-type]
    assert wrote == ([(TMPFILES, "d /run/haproxy 0755 root root -\n")] if socket.startswith("/run/") else [])
    assert sent == ([("systemd-tmpfiles", "--create", TMPFILES)] if made else [])


def test_a_failed_reload_restores_the_file() -> None:
    """HAProxy continues with the old configuration if it cannot bind a port. Its next start needs the old file too.

    Source: https://github.com/haproxy/haproxy/issues/1883
    """
    node = Mock()
    reload_or_restore(node, Mock(), "haproxy.service", "new", before="old")
    node.write_file.assert_not_called()
    node.gate.change.side_effect = RefusedError("cannot bind socket (Address already in use)")
    with pytest.raises(RefusedError, match="cannot bind"):
        reload_or_restore(node, Mock(), "haproxy.service", "new", before="old")
    node.write_file.assert_called_once_with(CONFIG, "old")


def test_no_session_of_the_writer_stays_in_the_old_process() -> None:
    """The old process would not move these sessions to the next writer. They end after the reload, and other sessions stay.

    Source: https://github.com/haproxy/haproxy/issues/3330
    """
    node = MagicMock()
    link = node.connection.open_socket().__enter__()
    link.recv.side_effect = lambda _: (SESSIONS if link.sendall.call_args.args == (b"show sess\n",) else b"") + b"\n> "
    mine = Mock(listeners={"reads": Mock(mode="balanced"), "writes": Mock(mode="single-writer")})
    with ending_writer_sessions(node, mine):
        link.sendall.reset_mock()
    assert [call.args[0] for call in link.sendall.call_args_list] == [b"show sess\n", b"shutdown session 0x55a53d44d7f0\n"]
