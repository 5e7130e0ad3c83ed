"""A host's connections: what happens after failures, and the lock."""

from __future__ import annotations

import inspect
import os
import socket
import subprocess
import sys
from contextlib import suppress
from dataclasses import fields
from typing import TYPE_CHECKING, Any

import pytest
from nornir.core.inventory import ConnectionOptions

from nornir_stack.cli.options.parser import build
from nornir_stack.connections import acquire_lock, get_connection, get_shell, release_lock
from nornir_stack.connections.libvirt import LibvirtPlugin, get_libvirt
from nornir_stack.connections.local import LocalPlugin, LocalTransport
from nornir_stack.connections.mongodb import MongoPlugin
from nornir_stack.connections.mysql import MySqlPlugin
from nornir_stack.connections.openstack import OpenStackPlugin
from nornir_stack.connections.plugins import Plugin, register_connections
from nornir_stack.connections.shell.connection import ShellConnection
from nornir_stack.connections.ssh import SshPlugin
from nornir_stack.errors import ConnectError
from nornir_stack.inventory.connection_options import EXTRAS
from nornir_stack.lock_held_error import LockedError
from tests.unit.fleets import fleet
from tests.unit.shells import until

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from nornir.core import Nornir


@pytest.fixture
def nr() -> Iterator[Nornir]:
    """Return an inventory with the host db1, which is this machine."""
    register_connections()
    nr = fleet({"db": ["db1"]}, {"db1": {"connection": "local"}})
    yield nr
    nr.close_connections()


@pytest.fixture
def other() -> Iterator[ShellConnection]:
    opened = ShellConnection(LocalTransport())
    yield opened
    opened.close()


def test_a_slow_failure_is_repeated_without_a_new_attempt() -> None:
    """For a few seconds, the next callers get the same error."""
    register_connections()
    with socket.create_server(("127.0.0.1", 0)) as silent:  # accepts the connection but never sends SSH-2.0
        nr = fleet({"db": ["db1"]})
        host = nr.inventory.hosts["db1"]
        extras = {"connect_timeout": 2.2, "known_hosts": "/dev/null"}
        port = silent.getsockname()[1]
        host.connection_options["ssh"] = ConnectionOptions("127.0.0.1", port, "root", None, None, extras)
        with pytest.raises(ConnectError) as first:
            get_connection(host, "ssh", nr.config)
        with pytest.raises(ConnectError) as second:
            get_connection(host, "ssh", nr.config)
        assert second.value is first.value


def test_a_lost_connection_does_not_return_without_its_lock(nr: Nornir, other: ShellConnection, tmp_path: Path) -> None:
    """If another run has the lock now, each use tries to acquire it again and fails."""
    host, path = nr.inventory.hosts["db1"], str(tmp_path / "lock")
    acquire_lock(host, nr.config, path, "ann")
    get_shell(host, nr.config).close()
    until(lambda: _locked(other, path))
    for _ in range(2):
        with pytest.raises(LockedError, match=r"is locked by bob. .*lock show db1`"):
            get_shell(host, nr.config)
        assert "local" not in host.connections
    other.unlock(path)
    assert get_shell(host, nr.config).locks == {path: "ann"}


def test_a_closed_connection_returns_with_its_lock(nr: Nornir, tmp_path: Path) -> None:
    """A processor or a task can call Nornir's `close_connections` during a run.

    Source: https://github.com/nautobot/nautobot-app-golden-config/pull/350
    """
    host, path = nr.inventory.hosts["db1"], str(tmp_path / "lock")
    acquire_lock(host, nr.config, path, "ann")
    host.close_connections()
    assert get_shell(host, nr.config).locks == {path: "ann"}
    release_lock(host, path, "ann")
    host.close_connections()
    assert not host.connections


def test_a_lock_of_an_unreachable_host_is_acquired_with_the_connection(
    nr: Nornir, other: ShellConnection, tmp_path: Path
) -> None:
    """The host may come back during the run. The test makes it unreachable by a missing folder."""
    host, path = nr.inventory.hosts["db1"], str(tmp_path / "run" / "lock")
    acquire_lock(host, nr.config, path, "ann")
    with pytest.raises(ConnectError, match="cannot create the lock file"):
        get_shell(host, nr.config)
    (tmp_path / "run").mkdir()
    other.lock(path, "bob")
    with pytest.raises(LockedError, match="bob"):
        get_shell(host, nr.config)
    other.unlock(path)
    assert get_shell(host, nr.config).locks == {path: "ann"}


@pytest.mark.parametrize("reachable", [True, False])
def test_a_released_lock_is_not_acquired_again(nr: Nornir, other: ShellConnection, tmp_path: Path, *, reachable: bool) -> None:
    """A lock belongs to one run. If the connection is lost, a later run acquires only its own lock."""
    host, folder = nr.inventory.hosts["db1"], tmp_path / "run"
    path = str(folder / "lock")
    if reachable:
        folder.mkdir()
    acquire_lock(host, nr.config, path, "ann for run 1")
    if reachable:
        get_shell(host, nr.config).close()
        until(lambda: _locked(other, path))
        other.unlock(path)
    release_lock(host, path, "ann for run 1")
    folder.mkdir(exist_ok=True)
    acquire_lock(host, nr.config, path, "ann for run 2")
    assert get_shell(host, nr.config).locks == {path: "ann for run 2"}
    release_lock(host, path, "ann for run 1")
    with pytest.raises(LockedError, match="ann for run 2"):
        other.lock(path, "bob")


def test_a_lock_that_cannot_be_released_ends_with_its_connection(
    nr: Nornir, other: ShellConnection, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The end of a run leaves nothing locked, even if the host does not answer."""
    host, path = nr.inventory.hosts["db1"], str(tmp_path / "lock")
    acquire_lock(host, nr.config, path, "ann")
    with monkeypatch.context() as hung:
        hung.setattr("nornir_stack.connections.shell.locks._RELEASE", "while :; do :; done")
        for name in ("OPEN_SECONDS", "_END_SECONDS", "_LAST_OUTPUT_SECONDS"):
            hung.setattr(f"nornir_stack.connections.shell.connection.{name}", 0.1)
        release_lock(host, path, "ann")
    assert not host.connections["local"].connection.alive
    until(lambda: _locked(other, path))


def _locked(shell: ShellConnection, path: str) -> bool:
    with suppress(LockedError):
        shell.lock(path, "bob")
    return bool(shell.locks)


def test_a_lock_error_names_the_commands_for_locks() -> None:
    """The commands in the message work. The lock of an inventory has none."""
    told = str(LockedError("db1", "bob for run 1", host="db1"))
    words = [each.split() for each in told.split("`")[1::2]]
    assert words == [["nornir-stack", "lock", "show", "db1"], ["nornir-stack", "lock", "break", "db1"]]
    assert [build().parse_args(each[1:]).host for each in words] == ["db1", "db1"]
    assert str(LockedError("this inventory", "bob")) == "this inventory is locked by bob."


@pytest.mark.parametrize("known", [{}, {"known_hosts": "/k"}])
def test_ctrl_c_does_not_end_libvirts_ssh(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, known: dict[str, str]) -> None:
    """ssh runs in another process group, so a VM can finish its migration. ssh checks the host key."""
    ssh = tmp_path / "ssh"
    ssh.write_text(f'#!/bin/sh\ncut -d" " -f5 /proc/$$/stat >{tmp_path}/group\necho "$@" >{tmp_path}/words\n')
    ssh.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    register_connections()
    nr = fleet({"hypervisor": ["hv1"]})
    nr.inventory.hosts["hv1"].connection_options["ssh"] = ConnectionOptions(extras=known)
    with pytest.raises(ConnectError):
        get_libvirt(nr.inventory.hosts["hv1"], nr.config)
    assert int((tmp_path / "group").read_text()) != os.getpgid(0)
    assert "-o StrictHostKeyChecking=yes" in (tmp_path / "words").read_text()


@pytest.mark.parametrize("plugin", [SshPlugin, LocalPlugin, LibvirtPlugin, MySqlPlugin, MongoPlugin, OpenStackPlugin])
def test_the_inventory_knows_the_options_of_each_plugin(plugin: type[Plugin[Any]]) -> None:
    """The inventory accepts exactly the options that the plugin has."""
    internal = {"self", "login", "open_shell", "names", "learned_keys", "use_agent"}
    options = set(inspect.signature(plugin.connect).parameters) - internal
    assert {field.name for field in fields(EXTRAS[plugin.name])} == options


def test_the_event_loop_ends_before_python() -> None:
    """Otherwise Python may abort at the end with "FATAL: exception not rethrown"."""
    program = """
import atexit, threading
atexit.register(lambda: print([each.name for each in threading.enumerate()]))
from nornir_stack.connections.event_loop import get_loop
get_loop()
"""
    ran = subprocess.run([sys.executable, "-c", program], check=True, capture_output=True, text=True)
    assert ran.stdout == "['MainThread']\n"


def test_a_task_that_still_waits_at_the_end_prints_nothing() -> None:
    program = """
import asyncio
from nornir_stack.connections.event_loop import run_in_loop

async def wait_in_the_background():
    asyncio.ensure_future(asyncio.sleep(60))

run_in_loop(wait_in_the_background())
"""
    ran = subprocess.run([sys.executable, "-c", program], check=True, capture_output=True, text=True)
    assert ran.stderr == ""


def test_freeing_the_event_loop_prints_nothing() -> None:
    """At its end, Python frees objects in any order: the loop's sockets may be closed before the loop."""
    program = """
import atexit, gc
loops = []

def free():
    loops.pop()._ssock.close()
    gc.collect()

atexit.register(free)
from nornir_stack.connections.event_loop import get_loop
loops.append(get_loop())
"""
    ran = subprocess.run([sys.executable, "-c", program], check=True, capture_output=True, text=True)
    assert ran.stderr == ""
