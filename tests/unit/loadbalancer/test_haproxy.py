"""The files that HAProxy needs in addition to its configuration."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import pytest

from nornir_stack import RefusedError
from nornir_stack.tasks.loadbalancer.haproxy import TMPFILES, create_socket_folder, reload_or_restore
from nornir_stack.tasks.loadbalancer.haproxy_config import CONFIG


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
    """HAProxy continues with the old configuration if it cannot bind a port. Its next start needs the old file too."""
    node = Mock()
    reload_or_restore(node, Mock(), "haproxy.service", "new", before="old")
    node.write_file.assert_not_called()
    node.gate.change.side_effect = RefusedError("cannot bind socket (Address already in use)")
    with pytest.raises(RefusedError, match="cannot bind"):
        reload_or_restore(node, Mock(), "haproxy.service", "new", before="old")
    node.write_file.assert_called_once_with(CONFIG, "old")
