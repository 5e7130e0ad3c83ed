"""A lock expires with a silent client, which then changes nothing more. The server is OpenSSH, behind a proxy that can go silent."""

from __future__ import annotations

import select
import signal
import socket
import subprocess
import sys
import threading
import time
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

import nornir_stack
from benchmarks.sshd import sshd
from nornir_stack import Chain, Node, Stage, hosts, sh
from nornir_stack.connections import acquire_lock, get_shell
from nornir_stack.connections.local import LocalTransport
from nornir_stack.connections.shell import locks
from nornir_stack.connections.shell.connection import ShellConnection
from nornir_stack.errors import ConnectionLostError
from nornir_stack.execution import locks as run_locks
from nornir_stack.lock_held_error import LockedError, LockLostError
from tests.unit.shells import until

if TYPE_CHECKING:
    from collections.abc import Iterator

    from nornir.core import Nornir
    from nornir.core.task import Task

pytestmark = pytest.mark.heavy
EXPIRY = 2.0


class Proxy:
    """Forwards connections to a port. After `go_silent`, those that are open pass nothing on, not even their end."""

    def __init__(self, target: int) -> None:
        self.target = target
        self._sockets = ExitStack()
        self._listener = self._sockets.enter_context(socket.create_server(("127.0.0.1", 0)))
        self._peers: dict[socket.socket, socket.socket] = {}
        self._is_closed = False
        self.port = self._listener.getsockname()[1]
        self._thread = threading.Thread(target=self._forward)
        self._thread.start()

    def go_silent(self) -> None:
        self._peers = {}

    def close(self) -> None:
        self._is_closed = True
        self._thread.join()
        self._sockets.close()

    def _forward(self) -> None:
        while not self._is_closed:
            for ready in select.select([self._listener, *self._peers], [], [], 0.05)[0]:
                if ready is self._listener:
                    near = self._sockets.enter_context(ready.accept()[0])
                    far = self._sockets.enter_context(socket.create_connection(("127.0.0.1", self.target)))
                    self._peers |= {near: far, far: near}
                elif peer := self._peers.get(ready):
                    self._pass_on(ready, peer)

    def _pass_on(self, source: socket.socket, sink: socket.socket) -> None:
        with suppress(OSError):
            if data := source.recv(1 << 16):
                sink.sendall(data)
                return
            sink.shutdown(socket.SHUT_WR)
        self._peers.pop(source, None)


@pytest.fixture
def proxy(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Proxy]:
    monkeypatch.setattr(locks, "EXPIRY_SECONDS", EXPIRY)
    monkeypatch.setattr(locks, "_WATCH_PAUSES", 10)
    monkeypatch.setattr("nornir_stack.connections.ssh._KEEPALIVE_SECONDS", 0.2)
    monkeypatch.setattr("nornir_stack.connections.ssh._KEEPALIVE_COUNT", 15)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    with sshd(tmp_path) as port, closing(Proxy(port)) as proxy:
        known = tmp_path / "known_hosts"
        known.write_text(known.read_text().replace(f":{port} ", f":{proxy.port} "))
        (tmp_path / "inventory").mkdir()
        (tmp_path / "inventory/hosts.yaml").write_text(
            f"one: {{hostname: 127.0.0.1, port: {proxy.port}, connection_options:"
            f" {{ssh: {{extras: {{known_hosts: {known}, client_keys: [{tmp_path}/client], sudo: false}}}}}}}}"
        )
        yield proxy


@pytest.fixture
def nr(proxy: Proxy, tmp_path: Path) -> Iterator[Nornir]:
    del proxy
    with nornir_stack.open(tmp_path / "inventory") as opened:
        yield opened


def lock_as_ann(nr: Nornir) -> ShellConnection:
    acquire_lock(nr.inventory.hosts["one"], nr.config, run_locks.HOST_LOCK, "ann")
    return get_shell(nr.inventory.hosts["one"], nr.config)


def can_bob_lock() -> bool:
    """Take the lock for another run, and release it."""
    with closing(ShellConnection(LocalTransport())) as shell, suppress(LockedError):
        shell.lock(run_locks.HOST_LOCK, "bob")
        shell.unlock(run_locks.HOST_LOCK)
        return True
    return False


def has_expired() -> bool:
    return bool(list(Path(run_locks.HOST_LOCK).parent.glob("lock.expired.*")))


@pytest.mark.parametrize("sign", ["io", "status"])
def test_only_a_silent_client_loses_its_lock(nr: Nornir, proxy: Proxy, monkeypatch: pytest.MonkeyPatch, sign: str) -> None:
    """A living one may be idle, or wait for a long command. A login without root cannot read `io` of its sshd."""
    if sign == "status":
        monkeypatch.setattr(locks, "_WATCH", locks._WATCH.replace("$server/io", "$server/denied"))
    shell = lock_as_ann(nr)
    time.sleep(1.5 * EXPIRY)
    assert shell.run(sh('sleep "$1"', str(1.5 * EXPIRY)), timeout=30).ok
    assert not can_bob_lock()
    proxy.go_silent()
    assert not can_bob_lock()
    until(can_bob_lock, 20)
    until(lambda: not shell.alive)
    for _ in range(2):
        with pytest.raises(LockLostError, match="another run had the lock"):
            get_shell(nr.inventory.hosts["one"], nr.config)
    assert can_bob_lock()


def test_a_command_that_still_works_keeps_the_lock(nr: Nornir, proxy: Proxy, tmp_path: Path) -> None:
    """It may be an installation. When it only waits for the client to read its output, it ends."""
    shell = lock_as_ann(nr)
    script = sh('echo begun; until [ -e "$1" ]; do sleep 0.1; done; yes', str(tmp_path / "done"))
    with pytest.raises(ConnectionLostError):
        shell.run(script, timeout=30, receive=lambda *_: proxy.go_silent())
    until(has_expired, 20)
    assert not can_bob_lock()
    (tmp_path / "done").touch()
    until(can_bob_lock, 20)


def test_an_upload_that_was_cut_off_does_not_keep_the_lock(nr: Nornir, proxy: Proxy) -> None:
    shell = lock_as_ann(nr)
    pid = shell._session.pid
    threading.Thread(target=lambda: (until(Path(f"/proc/{pid}/task/{pid}/children").read_text), proxy.go_silent())).start()
    with pytest.raises(ConnectionLostError):
        shell.run(sh("cat >/dev/null", stdin=bytes(100 << 20)), timeout=30)
    until(can_bob_lock, 20)


def test_a_run_that_came_back_in_time_outlives_its_old_connection(nr: Nornir, proxy: Proxy) -> None:
    """A network change cuts a connection, and the host does not see its end."""
    old = lock_as_ann(nr)
    proxy.go_silent()
    old.close()
    shell = get_shell(nr.inventory.hosts["one"], nr.config)
    until(lambda: subprocess.run(["flock", "-n", run_locks.HOST_LOCK, "true"], check=False).returncode == 0, 20)
    assert shell.run(sh("true"), timeout=30).ok
    assert not can_bob_lock()
    assert not has_expired()


def test_a_local_shell_never_ends_the_login_of_the_operator(nr: Nornir, proxy: Proxy, tmp_path: Path) -> None:
    """The operator has logged in by SSH to the machine that runs the library, and types nothing."""
    shell = get_shell(nr.inventory.hosts["one"], nr.config)
    script = sh(
        'echo; sh -c \'exec 9>>"$1"; sh -c "$2" sh $$ 0.1 5; :\' sh "$1" "$2"; touch "$1.ended"', f"{tmp_path}/l", locks._WATCH
    )
    with pytest.raises(ConnectionLostError):
        shell.run(script, timeout=30, receive=lambda *_: proxy.go_silent())
    until((tmp_path / "l.ended").exists, 20)
    assert not list(tmp_path.glob("l.expired.*"))


@pytest.mark.parametrize("has_tried", [False, True])
def test_after_a_long_outage_a_run_does_not_change_an_api_either(nr: Nornir, proxy: Proxy, *, has_tried: bool) -> None:
    """Such a change does not pass the shell that has the lock. The task may have tried in vain to connect again."""
    sent = []

    def change_api(task: Task) -> None:
        shell = get_shell(task.host, nr.config)
        proxy.go_silent()
        until(can_bob_lock, 20)
        until(lambda: not shell.alive)
        if has_tried:
            with suppress(LockLostError):
                get_shell(task.host, nr.config)
        for _ in range(2):
            with suppress(LockLostError):
                Node(task).gate.change("delete an instance", lambda: sent.append("deleted"))
        sent.append("nothing")

    Chain("outage", Stage("change", [change_api], hosts("one"))).run(nr)
    assert sent == ["nothing"]


def test_a_run_that_loses_one_of_its_locks_changes_no_other_host(
    proxy: Proxy, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """What it has read of the lost host may have been the reason for that change. The other connection lives."""
    sent = []

    def lose_lock(task: Task) -> None:
        shell = get_shell(task.host, nr.config)
        proxy.go_silent()
        until(can_bob_lock, 20)
        until(lambda: not shell.alive)
        with suppress(LockLostError):
            get_shell(task.host, nr.config)

    def change(task: Task) -> None:
        Node(task).gate.change("restart", lambda: sent.append("restarted"))

    def lock_own_file(host, config, path, owner):
        acquire_lock(host, config, path if host.name == "one" else f"{path}-two", owner)

    monkeypatch.setattr(run_locks, "acquire_lock", lock_own_file)
    with closing(Proxy(proxy.target)) as other:
        known, inventory = tmp_path / "known_hosts", tmp_path / "inventory/hosts.yaml"
        known.write_text(f"{known.read_text()}\n{known.read_text().replace(f':{proxy.port} ', f':{other.port} ')}")
        one = inventory.read_text()
        inventory.write_text(f"{one}\n{one.replace('one:', 'two:').replace(f'port: {proxy.port}', f'port: {other.port}')}")
        with nornir_stack.open(inventory.parent) as nr:
            report = Chain("outage", Stage("lose", [lose_lock], hosts("one")), Stage("change", [change], hosts("two"))).run(nr)
    assert sent == []
    assert "This run has lost its locks" in report.stage("change").host("two").error


SLEEPER = """
import os, signal, sys
import nornir_stack
from nornir_stack import Chain, Node, Stage, all_hosts
from nornir_stack.connections.shell import locks
from nornir_stack.execution import lock_fence, locks as run_locks

inventory, run_locks.HOST_LOCK = sys.argv[1:]
locks.EXPIRY_SECONDS, locks._WATCH_PAUSES = 3, 10
lock_fence._TICK_SECONDS, lock_fence._MAX_STANDSTILL_SECONDS = 0.1, 2

def sleep_and_change(task):
    node = Node(task)
    node.gate.change("before", lambda: print("before", flush=True))
    signal.raise_signal(signal.SIGSTOP)
    node.gate.change("after", lambda: print("after", flush=True))

with nornir_stack.open(inventory) as nr:
    print(Chain("sleep", Stage("change", [sleep_and_change], all_hosts)).run(nr).stage("change").host("one").error)
"""


@pytest.mark.usefixtures("proxy")
def test_a_frozen_run_loses_its_lock_and_changes_nothing_when_it_wakes_up(tmp_path: Path) -> None:
    words = [sys.executable, "-c", SLEEPER, str(tmp_path / "inventory"), run_locks.HOST_LOCK]
    with subprocess.Popen(words, stdout=subprocess.PIPE, text=True) as sleeper:
        try:
            assert sleeper.stdout.readline() == "before\n"
            assert not can_bob_lock()
            until(can_bob_lock, 20)
        finally:
            sleeper.send_signal(signal.SIGCONT)
        assert "This run has lost its locks, and changes nothing more. It stood still" in sleeper.stdout.readline()
