"""Compare threads on this machine with a Dask worker in the site, with and without latency. Needs root and the extra `dask`.

    python -m benchmarks.far_site

The site is a network namespace with the hosts, a scheduler and a worker. A process delays each IP packet between this namespace and that
of the controller. The table has seconds: the median, and the minimum and the maximum in brackets.
"""

from __future__ import annotations

import asyncio
import ctypes
import fcntl
import json
import multiprocessing
import os
import statistics
import struct
import subprocess
import tempfile
import time
from collections import defaultdict
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING

import nornir_stack
from benchmarks.sshd import sshd
from nornir_stack import Chain, Node, Stage, all_hosts, bind, hosts, survey
from tests.dask_cluster import DaskCluster

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir.core import Nornir
    from nornir.core.task import Task

    from nornir_stack import Result

HOSTS, REPETITIONS = 10, 5
ROUND_TRIPS = (0.05, 0.0)
CONTROLLER, BASTION = "192.0.2.1", "192.0.2.2"
ADDRESSES = [f"192.0.2.{10 + number}" for number in range(HOSTS)]
_CLONE_NEWNET = 0x40000000  # sched.h
_TUNSETIFF, _TUN_WITHOUT_HEADER = 0x400454CA, 0x1001  # if_tun.h


def enter_new_network(*addresses: str) -> int:
    """Move this process to a new network namespace. Return the file descriptor of its only link."""
    if ctypes.CDLL(None).unshare(_CLONE_NEWNET):
        raise SystemExit("Cannot create a network namespace. Run the benchmark as root.")
    link = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(link, _TUNSETIFF, struct.pack("16sH22x", b"wan", _TUN_WITHOUT_HEADER))
    lines = ["link set lo up", "link set wan up", *(f"address add {address}/24 dev wan" for address in addresses)]
    subprocess.run(["ip", "-batch", "-"], input="\n".join(lines), text=True, check=True)
    return link


def relay(one: int, other: int, delay: float) -> None:
    """Copy packets in both directions, with a delay. Not every kernel has netem."""
    loop = asyncio.new_event_loop()
    for ends in ((one, other), (other, one)):
        loop.add_reader(ends[0], lambda source, sink: loop.call_later(delay, os.write, sink, os.read(source, 2048)), *ends)
    loop.run_forever()


def read(task: Task, *, commands: int) -> Result[list[str]]:
    node = Node(task)
    return node.result([node.read("id", "-u").text for _ in range(commands)])


def write(task: Task) -> Result[list[bool]]:
    node = Node(task)
    return node.result([node.write_file(f"/var/lib/file{number}", str(time.time())) for number in range(10)])


JOBS: dict[str, Callable[[Nornir], bool]] = {
    "connect, 1 command": lambda nr: not survey(nr, bind(read, commands=1), all_hosts).missing,
    "1 command": lambda nr: not survey(nr, bind(read, commands=1), all_hosts).missing,
    "20 commands": lambda nr: not survey(nr, bind(read, commands=20), all_hosts).missing,
    # One host, because all hosts are the same machine and have the same lock.
    "a chain writes 10 files on one host": lambda nr: Chain("c", Stage("s", [write], hosts("host0"))).run(nr).ok,
}


def measure(folder: Path, port: int, dask: dict[str, str]) -> dict[tuple[str, str], list[float]]:
    """Return the seconds by job and runner. The runners take turns. The first round imports the modules, and does not count."""
    extras = {"known_hosts": f"{folder}/known_hosts", "client_keys": [f"{folder}/client"], "config": []}
    login = {"port": port, "username": "root", "connection_options": {"ssh": {"extras": extras}}}
    (folder / "hosts.yaml").write_text(json.dumps({f"host{n}": {"hostname": one} for n, one in enumerate(ADDRESSES)}))
    seconds = defaultdict(list)
    for runner, data in [("threads", {}), ("dask", {"site": "far", "dask": dask})] * (REPETITIONS + 1):
        (folder / "defaults.yaml").write_text(json.dumps({**login, "data": data}))
        with nornir_stack.open(folder) as nr:
            for name, job in JOBS.items():
                started = time.perf_counter()
                if not job(nr):
                    raise SystemExit(f"'{name}' failed with {runner}.")
                seconds[name, runner].append(time.perf_counter() - started)
    return {key: values[1:] for key, values in seconds.items()}


def main() -> None:
    site = enter_new_network(BASTION, *ADDRESSES)
    with (
        tempfile.TemporaryDirectory() as folder,
        sshd(Path(folder), ADDRESSES) as port,
        closing(DaskCluster(Path(folder), address=BASTION)) as cluster,
    ):
        os.environ["XDG_STATE_HOME"] = folder
        cluster.start(far=1)
        here = enter_new_network(CONTROLLER)
        print(f"| round trip | job on {HOSTS} hosts | threads | Dask | threads / Dask |\n| --- | --- | --- | --- | --- |")
        for round_trip in ROUND_TRIPS:
            line = multiprocessing.get_context("fork").Process(target=relay, args=(site, here, round_trip / 2), daemon=True)
            line.start()
            seconds = measure(Path(folder), port, cluster.settings)
            line.kill()
            for name in JOBS:
                threads, dask = seconds[name, "threads"], seconds[name, "dask"]
                cells = " | ".join(
                    f"{statistics.median(one):.2f} ({min(one):.2f} to {max(one):.2f})" for one in (threads, dask)
                )
                ratio = statistics.median(threads) / statistics.median(dask)
                print(f"| {round_trip * 1000:.0f} ms | {name} | {cells} | {ratio:.1f} |")


if __name__ == "__main__":
    main()
