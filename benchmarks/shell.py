"""Measure a command over an open connection of nornir-stack, netmiko, paramiko, and OpenSSH with ControlMaster.

The benchmark starts an sshd on the loopback interface. It needs root and the package openssh-server. All clients run in turn,
so that other load on this machine affects them equally. The output has the medians in milliseconds, and their ratios.

    python -m benchmarks.shell [ROUNDS] [COMMANDS A ROUND]
"""

from __future__ import annotations

import contextlib
import os
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import TYPE_CHECKING

import paramiko  # type: ignore[import-untyped]
from netmiko import ConnectHandler

from benchmarks.sshd import sshd
from nornir_stack.commands import command
from nornir_stack.connections.ssh import SshPlugin

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

COMMAND = "id -u"
TARGET = 25.0


@contextlib.contextmanager
def plugin(folder: Path, port: int) -> Iterator[Callable[[], str]]:
    ours = SshPlugin()
    files = {"known_hosts": str(folder / "known_hosts"), "client_keys": [str(folder / "client")], "config": []}
    ours.open("127.0.0.1", "root", None, port, None, files)
    wanted = command(*COMMAND.split())
    yield lambda: ours.connection.run(wanted, timeout=10).text
    ours.close()


@contextlib.contextmanager
def by_netmiko(folder: Path, port: int) -> Iterator[Callable[[], str]]:
    link = ConnectHandler(
        device_type="linux",
        host="127.0.0.1",
        port=port,
        username="root",
        use_keys=True,
        key_file=str(folder / "client"),
    )
    yield lambda: str(link.send_command(COMMAND)).strip()
    link.disconnect()


@contextlib.contextmanager
def by_paramiko(folder: Path, port: int) -> Iterator[Callable[[], str]]:
    client = paramiko.SSHClient()
    client.load_host_keys(str(folder / "known_hosts"))
    client.connect("127.0.0.1", port, "root", key_filename=str(folder / "client"), look_for_keys=False, allow_agent=False)
    yield lambda: client.exec_command(COMMAND)[1].read().decode().strip()
    client.close()


@contextlib.contextmanager
def openssh(folder: Path, port: int) -> Iterator[Callable[[], str]]:
    options = [f"-oUserKnownHostsFile={folder}/known_hosts", f"-oControlPath={folder}/mux", f"-oIdentityFile={folder}/client"]
    base = ["ssh", "-F", "none", "-p", str(port), *options, "root@127.0.0.1"]
    subprocess.run([*base[:-1], "-fN", "-oControlMaster=yes", base[-1]], check=True)

    def ask() -> str:
        return subprocess.run([*base, COMMAND], check=True, capture_output=True, text=True).stdout.strip()

    yield ask
    subprocess.run([*base[:-1], "-O", "exit", base[-1]], check=True, capture_output=True)


WAYS = {
    "nornir-stack ssh": plugin,
    "OpenSSH, ControlMaster": openssh,
    "paramiko exec_command": by_paramiko,
    "netmiko send_command": by_netmiko,
}


def main(rounds: int = 10, commands: int = 5) -> int:
    """Return 0 if netmiko takes at least TARGET times as long as nornir-stack."""
    spent: dict[str, list[float]] = {name: [] for name in WAYS}
    with tempfile.TemporaryDirectory() as name, contextlib.ExitStack() as stack:
        folder = Path(name)
        port = stack.enter_context(sshd(folder))
        asks = {way: stack.enter_context(opened(folder, port)) for way, opened in WAYS.items()}
        for _ in range(rounds):
            for way, ask in asks.items():
                ask()  # warm up: the other clients ran in the meantime
                for _ in range(commands):
                    started = time.perf_counter()
                    answer = ask()
                    spent[way].append((time.perf_counter() - started) * 1000)
                    if answer != str(os.getuid()):
                        sys.exit(f"{way}: {answer!r}")
    medians = {way: statistics.median(times) for way, times in spent.items()}
    ours = medians["nornir-stack ssh"]
    for way, median in medians.items():
        print(f"{way:24} {median:8.2f} ms   {median / ours:6.1f} x")
    ratio = medians["netmiko send_command"] / ours
    print(f"netmiko / nornir-stack: {ratio:.1f} (target: at least {TARGET:g})")
    return 0 if ratio >= TARGET else 1


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
