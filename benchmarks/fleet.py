"""Compare this library with other SSH clients on many hosts.

    python -m benchmarks.fleet [--hosts 100] [--parallel 20] [--repetitions 3] [--peers nornir_stack,ssh2,...] [--jobs 3,20,warm,...]

The hosts are loopback addresses, each with an sshd that the benchmark starts. Each peer is a program in `peers/`, in an environment of
its own below ~/.cache. The peers run in turn, so that other load on this machine affects them equally. The table has the median of
each figure, the minimum and the maximum in brackets, and the ratio to the best peer. A job that takes a peer more than ten seconds
runs only once. stderr has each run, with the processor time of the client and of the hosts.
"""

import argparse
import compileall
import filecmp
import json
import math
import os
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from itertools import product
from pathlib import Path
from typing import Any

from benchmarks.environments import PEERS, python_of
from benchmarks.sshd import loopback_addresses, sshd

HERE = Path(__file__).resolve().parent
COMMAND = "id -u"
JOBS: dict[str, tuple[str, dict[str, int]]] = {  # the title and the work
    "3": ("3 commands, s", {"cold": 3}),
    "20": ("20 commands, s", {"cold": 20}),
    "warm": ("20 warm commands, s", {"cold": 1, "warm": 20}),
    "small": ("1 kB file, s", {"size": 1000}),
    "large": ("10 MB file, s", {"size": 10_000_000}),
    "facts": ("facts, s", {"facts": 1}),
}
AGAIN, CPU, MEMORY = "second run of 1 kB, s", "CPU of 20 commands, s", "memory, MB"
# Only these peers collect facts, and change a file only if it differs.
MANAGERS = {"nornir_stack", "pyinfra", "ansible"}
SLOW_SECONDS = 10.0
Figures = dict[str, dict[str, list[float]]]  # by peer and title


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("ended"))  # so that sshd ends, too
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--hosts", type=int, default=100)
    parser.add_argument("--parallel", type=int, default=20, help="hosts at the same time")
    parser.add_argument("--repetitions", type=int, default=3)
    parser.add_argument("--peers", type=lambda text: text.split(","), default=list(PEERS), help=f"of {','.join(PEERS)}")
    parser.add_argument("--jobs", type=lambda text: text.split(","), default=list(JOBS), help=f"of {','.join(JOBS)}")
    print(table(compare(**vars(parser.parse_args()))))


def compare(*, hosts: int, parallel: int, repetitions: int, peers: list[str], jobs: list[str]) -> Figures:
    """Run the jobs with the peers. The arguments are those of the command line."""
    compileall.compile_dir(HERE.parent / "nornir_stack", quiet=1)  # as pip does for the others
    compileall.compile_dir(HERE.parent / "nornir_stack/tasks", quiet=1)
    pythons = {peer: python_of(peer) for peer in peers}
    addresses = loopback_addresses(hosts)
    figures: Figures = {peer: defaultdict(list) for peer in pythons}
    with tempfile.TemporaryDirectory() as name, sshd(Path(name), addresses) as port:
        login = {
            "port": port,
            "user": os.environ.get("USER", "root"),
            "key": f"{name}/client",
            "known_hosts": f"{name}/known_hosts",
        }
        work = {"hosts": addresses, "parallel": parallel, "command": COMMAND, "answer": str(os.getuid())}
        for _, (title, job), peer in product(range(repetitions), [JOBS[key] for key in jobs], pythons):
            if max(figures[peer][title], default=0.0) < SLOW_SECONDS and (peer in MANAGERS or "facts" not in job):
                measure(peer, pythons[peer], title, {**login, **work, **job}, figures[peer])
    return figures


def measure(peer: str, python: str, title: str, job: dict[str, Any], row: dict[str, list[float]]) -> None:
    """Run a job with a peer, and add its figures. A run that fails takes infinitely long."""
    with tempfile.TemporaryDirectory() as folder:
        source = Path(folder, "source")
        with source.open("wb") as file:  # in pieces: the memory of this process would count as the peer's
            for _ in range(job.get("size", 0) // 1000):
                file.write(os.urandom(1000))
        files = {"source": str(source) if "size" in job else "", "target": f"{folder}/copy-"}
        argument = json.dumps({"cold": 0, "warm": 0, "facts": 0, "folder": folder, **files, **job})
        environment = {"PATH": os.environ["PATH"], "HOME": folder, "PYTHONPATH": "" if PEERS[peer] else str(HERE.parent)}
        environment["PYTHONWARNINGS"] = "ignore:DSA is deprecated"  # at the import of asyncssh
        for name in (title, AGAIN) if title == JOBS["small"][0] and peer in MANAGERS else (title,):
            written = {path: path.stat().st_mtime_ns for path in Path(folder).glob("copy-*")}
            started, before = time.perf_counter(), time_of_hosts()
            process = subprocess.Popen(
                [python, HERE / f"peers/by_{peer}.py", argument], env=environment, stdout=subprocess.PIPE, text=True
            )
            output = process.stdout.read() if process.stdout else ""
            _, status, usage = os.wait4(process.pid, 0)
            seconds, client = time.perf_counter() - started, usage.ru_utime + usage.ru_stime
            process.returncode = os.waitstatus_to_exitcode(status)
            end_sessions(Path(folder))
            copies = sum(filecmp.cmp(path, source, shallow=False) for path in Path(folder).glob("copy-*"))
            again = sum(path.stat().st_mtime_ns != then for path, then in written.items())
            if process.returncode or again or (files["source"] and copies != len(job["hosts"])):
                print(
                    f"{peer} failed: {name}, exit code {process.returncode}, {copies} copies, {again} written again",
                    file=sys.stderr,
                )
                row[name].append(math.inf)
                return
            row[name].append(float(output) if job.get("warm") else seconds)
            if name == JOBS["20"][0]:
                row[CPU].append(client)
                row[MEMORY].append(usage.ru_maxrss / 1000)
            times = f"CPU of the client {client:.2f} s, of the hosts {time_of_hosts() - before:.2f} s"
            print(f"{peer}: {name} {row[name][-1]:.2f}, {times}", file=sys.stderr)


def end_sessions(folder: Path) -> None:
    """Close the connections that OpenSSH keeps, so that the next run logs in again. Give the sessions of the hosts time to end."""
    for socket in filter(Path.is_socket, folder.iterdir()):
        subprocess.run(["ssh", "-F", "none", "-S", socket, "-O", "exit", "any"], check=False, capture_output=True)
    time.sleep(0.3)


def time_of_hosts() -> float:
    """Return the processor time of all sshd, with their sessions that have ended. See proc_pid_stat(5)."""
    children = Path(f"/proc/self/task/{os.getpid()}/children").read_text().split()
    fields = [Path(f"/proc/{child}/stat").read_text().rpartition(")")[2].split() for child in children]
    return sum(int(ticks) for one in fields for ticks in one[11:15]) / os.sysconf("SC_CLK_TCK")


def table(figures: Figures) -> str:
    """Return the table in Markdown."""
    titles = [*(title for title, _ in JOBS.values()), AGAIN, CPU, MEMORY]
    medians = {title: [statistics.median(row[title]) for row in figures.values() if row[title]] for title in titles}
    best = {title: min(values) for title, values in medians.items() if values}
    lines = [f"| | {' | '.join(best)} |", "| --- " * (len(best) + 1) + "|"]
    for peer, row in figures.items():
        lines.append(f"| {peer} | {' | '.join(cell(row[title], best[title]) for title in best)} |")
    return "\n".join(lines)


def cell(values: list[float], best: float) -> str:
    if not values or math.inf in values:
        return "failed" if values else ""
    median = statistics.median(values)
    spread = f" ({min(values):.3g}-{max(values):.3g})" if len(values) > 1 else ""
    return f"{median:.3g}{spread} {median / best:.1f}x"


if __name__ == "__main__":
    main()
