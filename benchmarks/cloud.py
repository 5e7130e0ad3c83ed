"""Measure a cloud with two compute nodes, stage by stage: up to an instance that answers, and again with nothing to change.

    sudo .venv/bin/python -m benchmarks.cloud [ROUNDS]

It needs the packages that scripts/test installs.
Each round boots new hosts that have the packages, and removes them. The tables have the medians, by default of three rounds.

The processor time is that of this whole machine, so nothing else may run. A stage lasts until the next one begins. The work of a
background stage, or of a service that is still starting, therefore counts for the stages that follow.
"""

from __future__ import annotations

import os
import sys
import threading
import time
from collections import defaultdict
from contextlib import ExitStack
from functools import partial
from ipaddress import IPv4Network
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

import nornir_stack
from nornir_stack.lab import HostSpec, Lab, LabSpec
from nornir_stack.tasks.site import deploy_cloud
from tests.integration.tenant_cloud import Cloud, boot_cloud, wait_for_answer

if TYPE_CHECKING:
    from nornir_stack.results.events import Event

NETWORK = IPv4Network("10.77.253.0/24")
FLOATING_IP = 100  # in NETWORK
TOTAL = "in all"
SHOWN_SHARE = 0.01  # of the total. Shorter stages get no row


class Stopwatch:
    """A listener that divides the time of a run among its stages."""

    def __init__(self) -> None:
        self.wall: dict[str, float] = defaultdict(float)
        self.processor: dict[str, float] = defaultdict(float)
        self._stage = "start"
        self._began, self._used = time.monotonic(), read_processor_time()

    def __call__(self, event: Event) -> None:
        is_background = threading.current_thread() is not threading.main_thread()
        if event.kind == "part" and not is_background:
            self.begin(event.path)

    def begin(self, stage: str) -> None:
        self.stop()
        self._stage = stage

    def stop(self) -> None:
        now, used = time.monotonic(), read_processor_time()
        for row in (TOTAL, self._stage):
            self.wall[row] += now - self._began
            self.processor[row] += used - self._used
        self._began, self._used = now, used


def read_processor_time() -> float:
    """Return the seconds that all processors of this machine have worked. See proc_stat(5)."""
    user, nice, system, _idle, _iowait, irq, softirq = map(int, Path("/proc/stat").read_text().split()[1:8])
    ticks = user + nice + system + irq + softirq
    return ticks / os.sysconf("SC_CLK_TCK")


def measure(cloud: Cloud, *, may_change: bool) -> Stopwatch:
    """Run `site.deploy_cloud` with new connections. Exit with its report if it fails."""
    stopwatch = Stopwatch()
    with nornir_stack.open(cloud.folder) as nr:
        report = deploy_cloud().run(nr, listeners=[stopwatch])
    if report.failed or (report.changed and not may_change):
        sys.exit(str(report))
    stopwatch.begin("until the instance answers")
    wait_for_answer(cloud.address(FLOATING_IP), "hostname", "hello")
    stopwatch.stop()
    print(f"{len(report.changed)} changes in {stopwatch.wall[TOTAL]:.0f} s", file=sys.stderr)
    return stopwatch


def table(title: str, rounds: list[Stopwatch]) -> str:
    """Return a table in Markdown, with the stages in the order of the run."""
    total = median(run.wall[TOTAL] for run in rounds)
    lines = [f"| {title} | wall time, s | processor time, s | busy cores |", "| --- " * 4 + "|"]
    for stage in rounds[0].wall:
        wall = median(run.wall[stage] for run in rounds)
        processor = median(run.processor[stage] for run in rounds)
        if wall >= SHOWN_SHARE * total:
            lines.append(f"| {stage} | {wall:.1f} | {processor:.1f} | {processor / wall:.1f} |")
    return "\n".join(lines)


def boot(cleanup: ExitStack, *names: str, image: dict[str, str], nics: dict[str, dict[str, str]], disk_mib: int) -> Lab:
    """Boot the hosts that `boot_cloud` asks for."""
    hosts = []
    for number, name in enumerate(names, 11):
        hosts.append(
            HostSpec(name, f"{NETWORK[number]}/24", image=image[name], disk_mib=disk_mib, nics=tuple(nics[name].items()))
        )
    lab = Lab(LabSpec("speed", NETWORK, tuple(hosts)), partial(print, file=sys.stderr))
    cleanup.callback(lab.down)
    lab.up()
    return lab


def main(rounds: int) -> None:
    first, second = [], []
    for _ in range(rounds):
        with TemporaryDirectory(dir="/var/tmp") as scratch, ExitStack() as cleanup:
            os.environ["XDG_STATE_HOME"] = scratch
            cloud = boot_cloud(partial(boot, cleanup), Path(scratch))
            first.append(measure(cloud, may_change=True))
            second.append(measure(cloud, may_change=False))
    print(table("first run", first), table("second run", second), sep="\n\n")


if __name__ == "__main__":
    main(int(sys.argv[1]) if len(sys.argv) > 1 else 3)
