"""Compare the file tasks with pyinfra, Ansible with Mitogen, rsync and scp. It needs the packages openssh-server and rsync.

    python -m benchmarks.files [site] [loop] [tree] [folders] [large] [--rounds N] [--peers NAME ...]

The hosts are loopback addresses, so all of them share the processors and the disk of this machine. Run it as root, so that each
host has its own lock. A peer in Python is a program in `peers/`, and rsync and scp start directly. The time includes the start and
the logins, and the result is compared with the source. The programs take turns, and each figure is the median of the rounds.

`rsync` trusts sizes and times. So does `rsync-at-once`, which sends its whole list first, and is the fastest for a large tree on a
distant host. `rsync-checksum` compares the content, as this library does.
"""

import argparse
import compileall
import getpass
import json
import os
import shlex
import shutil
import signal
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, replace
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Any

from benchmarks.delay import delayed
from benchmarks.environments import python_of
from benchmarks.sshd import loopback_addresses, sshd

HERE = Path(__file__).resolve().parent
OURS = "nornir_stack"
PROGRAMS = {
    "rsync": ("rsync", "-a"),
    "rsync-at-once": ("rsync", "-a", "--no-inc-recursive"),
    "rsync-checksum": ("rsync", "-a", "--no-inc-recursive", "--checksum"),
    "scp": ("scp", "-q", "-r"),
}
PEERS = ("pyinfra", "mitogen", *PROGRAMS)
ROUND_TRIP = 0.03
TEMPLATE = "host = {{ address }}\nnumber = {{ number }}\n"


@dataclass(frozen=True)
class Job:
    """`goal` is the largest ratio of our time to that of the best peer."""

    title: str
    peers: tuple[str, ...]
    hosts: int
    goal: float | None = None
    round_trip: float = ROUND_TRIP


JOBS = {
    "site": Job("4 folders, 20 rendered files, a tree of 100", ("pyinfra", "mitogen"), hosts=10, goal=1 / 3),
    "loop": Job("the same, file by file", ("pyinfra", "mitogen"), hosts=10, goal=1 / 2),
    "tree": Job("10,000 files with one change", ("rsync", "rsync-at-once", "rsync-checksum"), hosts=1, goal=1.5),
    "folders": Job("400 folders get one new file each", ("rsync",), hosts=1),
    "large": Job("1 GB to three hosts", ("scp",), hosts=3, goal=1.3, round_trip=0),
}


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("ended"))  # so that sshd ends, too
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("jobs", nargs="*", choices=list(JOBS))
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--peers", nargs="+", choices=PEERS, default=PEERS, help="leave out the others")
    arguments = parser.parse_args()
    if not shutil.which("rsync"):
        sys.exit("There is no rsync. Install the package rsync.")
    for folder in ("nornir_stack", "nornir_stack/tasks"):
        compileall.compile_dir(HERE.parent / folder, quiet=1)  # as pip does for the others
    print("| job | time, s | memory, MB | peer | its time, s | ratio | goal |\n" + "| --- " * 7 + "|")
    for name in arguments.jobs or JOBS:
        peers = tuple(peer for peer in JOBS[name].peers if peer in arguments.peers)
        if peers:
            compare(name, replace(JOBS[name], peers=peers), arguments.rounds)


def compare(name: str, job: Job, rounds: int) -> None:
    """Print a row for each run and peer."""
    figures: dict[str, dict[str, list[tuple[float, float]]]] = defaultdict(lambda: defaultdict(list))
    with TemporaryDirectory(dir="/var/tmp") as temporary:
        folder = Path(temporary)
        write_source(name, folder / "source")
        with serving(folder, job) as login:
            for peer in (OURS, *job.peers) * rounds:
                for run, figure in measure(peer, name, folder, login).items():
                    figures[run][peer].append(figure)
    for run, by_peer in figures.items():
        seconds, memory = map(median, zip(*by_peer[OURS], strict=True))
        for peer in job.peers:
            theirs = median(duration for duration, _ in by_peer[peer])
            goal = f"{job.goal:.2f}" if job.goal else ""
            cells = f"{seconds:.2f} | {memory:.0f} | {peer} | {theirs:.2f} | {seconds / theirs:.2f} | {goal}"
            print(f"| {job.title}{run} | {cells} |", flush=True)


def write_source(name: str, source: Path) -> None:
    source.mkdir()
    if name == "large":
        with (source / "bundle").open("wb") as file:
            for _ in range(1000):
                file.write(os.urandom(1_000_000))
        return
    files, per_folder = {"tree": (10_000, 25), "folders": (400, 1)}.get(name, (100, 25))
    for number in range(files):
        path = source / f"part{number // per_folder}/file{number}"
        path.parent.mkdir(exist_ok=True)
        path.write_text("".join(f"line {line} of file {number}\n" for line in range(50)))


@contextmanager
def serving(folder: Path, job: Job) -> Iterator[dict[str, object]]:
    """Start the hosts, and yield what a peer needs for its logins."""
    addresses = loopback_addresses(job.hosts)
    with (
        sshd(folder, addresses) as far_port,
        delayed(addresses, far_port, job.round_trip) if job.round_trip else nullcontext(far_port) as port,
    ):
        known_hosts = folder / "known_hosts"
        known_hosts.write_text(known_hosts.read_text().replace(f"]:{far_port} ", f"]:{port} "))
        yield {
            "hosts": addresses,
            "port": port,
            "user": getpass.getuser(),
            "key": f"{folder}/client",
            "known_hosts": str(known_hosts),
        }


def measure(peer: str, name: str, folder: Path, login: dict[str, object]) -> dict[str, tuple[float, float]]:
    """Return the seconds and the megabytes of each run of a job."""
    addresses = loopback_addresses(JOBS[name].hosts)
    with TemporaryDirectory(dir=folder) as home:
        for address in addresses:
            Path(home, address).mkdir()
            if name == "tree":
                shutil.copytree(folder / "source", f"{home}/{address}/tree")
                Path(home, address, "tree/part7/file180").write_text("old")
            if name == "folders":
                shutil.copytree(folder / "source", f"{home}/{address}/tree", ignore=shutil.ignore_patterns("file*"))
        Path(home, "template.j2").write_text(TEMPLATE)
        os.sync()
        job = {**login, "name": name, "folder": home, "source": f"{folder}/source", "template": f"{home}/template.j2"}
        runs = (", first run", ", second run") if name in {"site", "loop"} else ("",)
        figures = {run: run_peer(peer, job, home) for run in runs}
        for address in addresses:
            subprocess.run(["diff", "-rq", folder / "source", f"{home}/{address}/tree"], check=True)
            if (
                name in {"site", "loop"}
                and Path(home, address, "etc3/19.conf").read_text() != f"host = {address}\nnumber = 19\n"
            ):
                sys.exit(f"{peer} has rendered a wrong file.")
        return figures


def commands_of(peer: str, job: dict[str, Any]) -> list[list[str]]:
    """Return the commands that do a job together."""
    if peer not in PROGRAMS:
        return [[python_of(peer), str(HERE / f"peers/files_by_{peer}.py"), json.dumps(job)]]
    options = ["-F", "none", "-i", job["key"], f"-oPort={job['port']}", f"-oUserKnownHostsFile={job['known_hosts']}"]
    words = [*options, job["source"]] if peer == "scp" else ["-e", shlex.join(["ssh", *options]), f"{job['source']}/"]
    return [[*PROGRAMS[peer], *words, f"{job['user']}@{host}:{job['folder']}/{host}/tree"] for host in job["hosts"]]


def run_peer(peer: str, job: dict[str, object], home: str) -> tuple[float, float]:
    commands = commands_of(peer, job)
    environment = {"PATH": os.environ["PATH"], "HOME": home, "PYTHONPATH": str(HERE.parent) if peer == OURS else ""}
    started = time.perf_counter()
    processes = [subprocess.Popen(command, env=environment) for command in commands]
    kilobytes = 0
    for process in processes:
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
        kilobytes += usage.ru_maxrss
    if any(process.returncode for process in processes):
        sys.exit(f"{peer} failed.")
    return time.perf_counter() - started, kilobytes / 1000


if __name__ == "__main__":
    main()
