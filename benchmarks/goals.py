"""Measure each goal for speed next to what it is compared with, and print one table. See scripts/benchmark.

Each part is a function that measures one round. The table has the medians of the rounds, and stderr has the progress.
"""

from __future__ import annotations

import argparse
import math
import re
import signal
import statistics
import sys
import time
from collections import defaultdict
from contextlib import contextmanager, redirect_stdout
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, NamedTuple

from benchmarks import cloud, fleet, life, start
from benchmarks.life import run

if TYPE_CHECKING:
    from collections.abc import Iterator

DEMO_BASELINE = "7cb3763"
CLOUD_BASELINE = "1438edb3"  # the cloud with all features that Tempest tests
STATE_HOME = Path("~/.local/state").expanduser()  # as in the inventory of the demo
SECOND_RUN_SECONDS = 10.0


class Goal(NamedTuple):
    work: str
    peer: str
    ratio: float
    """The work may take so many times as long as the peer."""


class Seconds(NamedTuple):
    ours: float
    peer: float


Round = dict[Goal, Seconds]


def measure_start() -> Round:
    wall = {title: seconds.wall for title, seconds in start.compare(5).items()}
    goals = (Goal("`list`", "import of Nornir", 2), Goal("`inventory check`, five hosts", "import of Nornir", 3))
    return {goal: Seconds(wall[goal.work], wall[goal.peer]) for goal in goals}


def measure_fleet() -> Round:
    goals = {
        "3": Goal("100 hosts, 3 commands", "ssh2", 1.2),
        "20": Goal("100 hosts, 20 commands", "paramiko", 1.1),
        "small": Goal("100 hosts, a file of 1 kB", "ssh2", 1.5),
    }
    found = {}
    for job, goal in goals.items():
        figures = fleet.compare(hosts=100, parallel=20, repetitions=1, peers=["nornir_stack", goal.peer], jobs=[job])
        title, _ = fleet.JOBS[job]
        found[goal] = Seconds(figures["nornir_stack"][title][0], figures[goal.peer][title][0])
    return found


def measure_cluster() -> Round:
    goals = {
        "form": Goal("form a cluster of three", life.HAND, 0.9),
        "restart": Goal("rolling restart", life.HAND, 1.15),
        "recover": Goal("recovery", life.HAND, 1.15),
    }
    seconds = life.compare(1, peers=(life.HAND,), operations=("restart", "recover")).seconds
    return {goal: Seconds(seconds[name][life.OURS][0], seconds[name][life.HAND][0]) for name, goal in goals.items()}


def measure_demo() -> Round:
    goal = Goal("the first `scripts/demo`", f"commit {DEMO_BASELINE}", 0.7)
    return {goal: Seconds(time_demo("HEAD"), time_demo(DEMO_BASELINE))}


def measure_cloud() -> Round:
    first, second = time_cloud("HEAD")
    baseline, _ = time_cloud(CLOUD_BASELINE)
    return {
        Goal("the cloud, until an instance answers", f"commit {CLOUD_BASELINE}", 0.75): Seconds(first, baseline),
        Goal("the cloud, with nothing to change", "a fixed time", 1): Seconds(second, SECOND_RUN_SECONDS),
    }


@contextmanager
def checkout(commit: str) -> Iterator[Path]:
    """Yield a new clone at a commit."""
    with TemporaryDirectory(dir="/var/tmp") as folder:
        run("git", "clone", "--quiet", str(start.ROOT), folder)
        run("git", "-C", folder, "checkout", "--quiet", commit)
        yield Path(folder)


def time_demo(commit: str) -> float:
    """Return the seconds of a demo that finds no Python packages, no image and no mirror."""
    with checkout(commit) as folder:
        fresh = {"NORNIR_STACK_CACHE": f"{folder}-images", "PIP_NO_CACHE_DIR": "1", "XDG_STATE_HOME": str(STATE_HOME)}
        started = time.monotonic()
        try:
            run(f"{folder}/scripts/demo", **fresh)
            return time.monotonic() - started
        finally:
            # `scripts/demo --down` would also remove the demo of the cloud.
            run(sys.executable, *start.CLI, "lab", "down", "--cache", "-i", "inventory", **fresh)


def time_cloud(commit: str) -> tuple[float, float]:
    """Print the stages of a cloud, and return the seconds of its first and second run."""
    with checkout(commit) as folder:
        tables = run("env", f"--chdir={folder}", sys.executable, "-m", "benchmarks.cloud", "1")
    print(f"Commit {commit}\n{tables}")
    first, second = re.findall(rf"^\| {cloud.TOTAL} \| ([\d.]+) ", tables, re.MULTILINE)
    return float(first), float(second)


PARTS = {
    "start": measure_start,
    "fleet": measure_fleet,
    "cluster": measure_cluster,
    "demo": measure_demo,
    "cloud": measure_cloud,
}


def table(measured: dict[Goal, list[Seconds]]) -> str:
    """Return the table in Markdown. A run that failed has an infinite time."""
    lines = ["| work | time, s | compared with | its time, s | ratio | goal | result |", "| --- " * 7 + "|"]
    for goal, rounds in measured.items():
        ours = statistics.median(seconds.ours for seconds in rounds)
        peer = statistics.median(seconds.peer for seconds in rounds)
        result = "met" if ours <= goal.ratio * peer else "missed"
        if any(math.inf in seconds for seconds in rounds):
            result = "a run failed"
        lines.append(f"| {goal.work} | {ours:.3g} | {goal.peer} | {peer:.3g} | {ours / peer:.2f} | {goal.ratio} | {result} |")
    return "\n".join(lines)


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("ended"))  # so that the labs end, too
    parser = argparse.ArgumentParser(prog="scripts/benchmark", description="Measure the goals for speed, on an idle machine.")
    parser.add_argument("parts", nargs="*", default=list(PARTS), help=f"of {', '.join(PARTS)}. The default is all")
    parser.add_argument("--rounds", type=int, default=3)
    args = parser.parse_args()
    if unknown := [part for part in args.parts if part not in PARTS]:
        parser.error(f"There is no part '{unknown[0]}'. Choose from {', '.join(PARTS)}.")
    if "demo" in args.parts and (STATE_HOME / "nornir-stack/lab/demo").exists():
        parser.error("This benchmark would remove the hosts of your demo. Run scripts/demo --down first.")

    measured: dict[Goal, list[Seconds]] = defaultdict(list)
    try:
        with redirect_stdout(sys.stderr):
            for part in args.parts:
                for number in range(1, args.rounds + 1):
                    print(f"== {part}, round {number} of {args.rounds}")
                    for goal, seconds in PARTS[part]().items():
                        print(f"{goal.work}: {seconds.ours:.3g} s, against {seconds.peer:.3g} s for {goal.peer}")
                        measured[goal].append(seconds)
    finally:
        print(table(measured))  # a late failure must not cost the earlier figures


if __name__ == "__main__":
    main()
