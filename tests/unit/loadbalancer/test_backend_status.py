"""loadbalancer.backend_status on a real HAProxy."""

from __future__ import annotations

import socket
import subprocess
from typing import TYPE_CHECKING

import pytest

from nornir_stack.changes.dry_run_gate import ChangeGate
from nornir_stack.tasks.loadbalancer.backend_states import backend_status

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core import Nornir

CONFIG = """\
global
    stats socket {socket}
defaults
    timeout connect 1m
    timeout check 1m
    timeout client 1m
    timeout server 1m
listen reads
    bind {socket}.reads
    option httpchk
    server db1 127.0.0.1:{port} check inter 2s fall 1
"""


def refuse(check: socket.socket) -> None:
    with check:
        check.recv(4096)
        check.sendall(b"HTTP/1.0 503 drained\r\n\r\n")


def answer_at_first_wait(check: socket.socket, monkeypatch: pytest.MonkeyPatch) -> None:
    real_wait = ChangeGate.wait

    def wait(gate: ChangeGate, seconds: float, what: str) -> None:
        monkeypatch.setattr(ChangeGate, "wait", real_wait)
        refuse(check)
        gate.wait(seconds, what)

    monkeypatch.setattr(ChangeGate, "wait", wait)


@pytest.mark.heavy
def test_the_reason_during_the_next_check(nr: Nornir, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """HAProxy erases the reason of a backend when its next check starts. The task waits for the answer to this check."""
    path = str(tmp_path / "stats")
    settings = {"virtual_address": "127.0.0.1", "stats_socket": path, "listeners": {"reads": {"port": 3306}}}
    nr.inventory.hosts["one"].data["loadbalancer"] = settings
    nr.inventory.hosts["one"].groups.clear()  # it is not a member
    with socket.create_server(("127.0.0.1", 0)) as member:
        member.settimeout(60)
        (tmp_path / "haproxy.cfg").write_text(CONFIG.format(socket=path, port=member.getsockname()[1]))
        with subprocess.Popen(["haproxy", "-q", "-db", "-f", tmp_path / "haproxy.cfg"]) as haproxy:
            try:
                refuse(member.accept()[0])
                with member.accept()[0] as running_check:
                    answer_at_first_wait(running_check, monkeypatch)
                    state = nr.run(backend_status, raise_on_error=True)["one"][0].result
            finally:
                haproxy.kill()
    assert [backend.check_result for backend in state.backends] == ["L7STS 503 drained"]
