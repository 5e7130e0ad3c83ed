"""Shells for tests: dash and bash as child processes, and a shell over SSH."""

from __future__ import annotations

import contextlib
import threading
import time
from pathlib import Path
from typing import TYPE_CHECKING

from nornir_stack.connections.local import LocalTransport
from nornir_stack.connections.shell.connection import ShellConnection
from nornir_stack.connections.ssh import SshPlugin
from nornir_stack.testing.ssh_server import USER, serving

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir_stack.connections.local import LocalProcess
    from nornir_stack.testing.ssh_server import SshServer

KINDS = ("dash", "bash", "ssh")


class BashWay(LocalTransport):
    """Starts bash as sh, as on Red Hat."""

    def start(self, line: str, received: Callable[[bytes, bool], None], ended: Callable[[], None]) -> LocalProcess:
        return super().start(line.replace("exec sh'", "exec bash --posix'"), received, ended)


def over_ssh(server: SshServer) -> ShellConnection:
    plugin = SshPlugin()
    plugin.open("127.0.0.1", USER, None, server.port, None, server.extras())
    return plugin.connection


@contextlib.contextmanager
def shell_by(kind: str, folder: Path) -> Iterator[ShellConnection]:
    """Open a shell of one of KINDS."""
    with contextlib.ExitStack() as stack:
        if kind == "ssh":
            shell = over_ssh(stack.enter_context(serving(folder)))
        else:
            shell = ShellConnection(BashWay() if kind == "bash" else LocalTransport())
        try:
            yield shell
        finally:
            shell.close()


def until(holds: Callable[[], object], within: float = 60.0) -> None:
    """Wait until a condition holds. Raise AssertionError after `within` seconds."""
    end = time.monotonic() + within
    while not holds():
        assert time.monotonic() < end, "it did not come about"
        threading.Event().wait(0.005)


def runs(pid: int) -> bool:
    """Return whether a process is running. A zombie is not running."""
    try:
        return Path(f"/proc/{pid}/stat").read_text("utf-8").rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False
