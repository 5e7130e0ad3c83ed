"""Measure the engine on large inventories, and on hosts of which half do not answer.

    python -m benchmarks.scale [HOSTS]

The hosts that answer are loopback addresses, each with its own sshd. The others drop each attempt to connect, as a host
behind a firewall does. They cost the whole time limit of a login, 10 s. HOSTS is the sum of both, by default 1000.
"""

from __future__ import annotations

import multiprocessing
import os
import resource
import sys
import tempfile
import time
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from nornir.core.task import Task

import nornir_stack
from benchmarks.sshd import loopback_addresses, silent_port, sshd
from nornir_stack import Chain, Node, Result, Stage, all_hosts, survey

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir.core import Nornir

LARGE = 10_000
ENGINE_HOSTS = 2000


def main(count: int = 1000) -> None:
    print("| | |\n| --- | --- |", flush=True)
    for measure in (open_inventory, engine, partial(dead_hosts, count=count)):
        # A new process for each figure of memory.
        process = multiprocessing.get_context("spawn").Process(target=print_rows, args=(measure,))
        process.start()
        process.join()
        if process.exitcode:
            sys.exit(1)


def print_rows(measure: Callable[[Path], Iterator[tuple[str, str]]]) -> None:
    with tempfile.TemporaryDirectory() as folder:
        os.environ["XDG_STATE_HOME"] = folder
        for title, figure in measure(Path(folder)):
            print(f"| {title} | {figure} |", flush=True)


def inventory(folder: Path, hosts: list[str], defaults: str = "{}") -> Nornir:
    """Write an inventory with these entries of hosts, and open it."""
    (folder / "hosts.yaml").write_text("".join(f"h{number}: {entry}\n" for number, entry in enumerate(hosts)))
    (folder / "defaults.yaml").write_text(defaults)
    return nornir_stack.open(folder)


def memory() -> str:
    return f"{resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1000:.0f} MB"


def processor_time(function: Callable[[], object]) -> float:
    started = time.process_time()
    function()
    return time.process_time() - started


def open_inventory(folder: Path) -> Iterator[tuple[str, str]]:
    inventory(folder, ["{hostname: 127.0.0.1}"])  # for the imports
    hosts = [f"{{hostname: {address}}}" for address in loopback_addresses(LARGE)]
    yield f"open {LARGE:,} hosts", f"{processor_time(lambda: inventory(folder, hosts)):.2f} s of CPU, {memory()}"


def nothing(task: Task) -> Result[None]:
    return Result(task.host, None)


def engine(folder: Path) -> Iterator[tuple[str, str]]:
    nr = inventory(folder, ["{data: {connection: netmiko}}"] * ENGINE_HOSTS)  # such a host has no lock
    chain = Chain("nothing", Stage("nothing", [nothing], all_hosts))
    for title, run in (("survey", lambda: survey(nr, nothing, all_hosts)), ("chain with its history", lambda: chain.run(nr))):
        seconds = min(processor_time(run) for _ in range(3))
        yield f"the engine in a {title}", f"{seconds / ENGINE_HOSTS * 1000:.2f} ms of CPU for each host"


def answer(task: Task) -> Result[float]:
    node = Node(task)
    node.read("id", "-u")
    return node.result(time.monotonic())


def dead_hosts(folder: Path, count: int) -> Iterator[tuple[str, str]]:
    addresses = loopback_addresses(count // 2)
    with sshd(folder, addresses) as port, silent_port() as silent:
        logins = [login for address in addresses for login in (("127.0.0.1", silent), (address, port))]
        options = {"known_hosts": f"{folder}/known_hosts", "client_keys": [f"{folder}/client"], "config": [], "sudo": False}
        defaults = f"{{connection_options: {{ssh: {{extras: {options}}}}}}}"
        nr = inventory(folder, [f"{{hostname: {address}, port: {number}}}" for address, number in logins], defaults)
        started = time.monotonic()
        found = survey(nr, answer, all_hosts)
        seconds = time.monotonic() - started
        nr.close_connections()
    title = f"{count:,} hosts, every second one dead"
    yield f"{title}: the last answer", f"{max(found.values()) - started:.1f} s"
    yield f"{title}: the end", f"{seconds:.1f} s, {memory()}, {len(found)} answers, {len(found.missing)} reported as missing"


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
