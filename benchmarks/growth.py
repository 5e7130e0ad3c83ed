"""Show how time and memory grow from 1,000 to 10,000 hosts, and how long it takes to list 10,000 runs.

    python -m benchmarks.growth

Each host has its own secret, change and answer, and every tenth one fails. No host is contacted.
"""

import io
import multiprocessing
import os
import shutil
import tempfile
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from contextlib import redirect_stdout
from pathlib import Path

from nornir.core.task import Task

from benchmarks.scale import inventory, memory, processor_time
from nornir_stack import Chain, Node, RefusedError, Report, Result, Stage, all_hosts
from nornir_stack.cli.main import main as run_command
from nornir_stack.paths import state_folder
from nornir_stack.reports.html import render_page
from nornir_stack.reports.terminal import report_text

SIZES = (1000, 10_000)
RUNS = 10_000


def work(task: Task) -> Result[str]:
    node = Node(task)
    if node.name.endswith("0"):
        raise RefusedError(f"{node.name}: there is no disk for {node.name}")
    node.gate.change(f"name {node.name}", lambda: None, diff=f"+{node.name}\n")
    return node.result(node.name)


def time_command(*words: str) -> float:
    with redirect_stdout(io.StringIO()):
        return processor_time(lambda: run_command(list(words)))


def measure(count: int) -> dict[str, str]:
    with tempfile.TemporaryDirectory() as folder:
        os.environ["XDG_STATE_HOME"] = folder
        hosts = []
        for number in range(count):
            secret = Path(folder, f"secret{number}")
            secret.write_text(os.urandom(12).hex())
            hosts.append(f"{{hostname: h{number}, data: {{connection: netmiko, word: !secret 'file:{secret}'}}}}")
        nr = inventory(Path(folder), hosts)
        chain = Chain("work", Stage("work", [work], all_hosts))
        reports: list[Report] = []
        steps: dict[str, Callable[[], float]] = {
            "`inventory check`": lambda: time_command("inventory", "check", "-i", folder),
            "`inventory show`": lambda: time_command("inventory", "show", "-i", folder),
            "a dry run": lambda: processor_time(lambda: reports.append(chain.run(nr, dry_run=True))),
            "its report": lambda: processor_time(lambda: report_text(reports[0], verbose=False)),
            "its report with `-v`": lambda: processor_time(lambda: report_text(reports[0], verbose=True)),
            "its HTML page": lambda: processor_time(lambda: render_page(reports[0])),
        }
        figures = {title: f"{step():.2f} s" for title, step in steps.items()}
        return {**figures, "memory for all of them": memory()}


def list_runs() -> float:
    with tempfile.TemporaryDirectory() as folder:
        os.environ["XDG_STATE_HOME"] = folder
        nr = inventory(Path(folder), ["{data: {connection: netmiko}}"] * 10)
        run = state_folder() / "runs" / Chain("work", Stage("work", [work], all_hosts)).run(nr, dry_run=True).run
        for number in range(RUNS - 1):
            shutil.copytree(run, f"{run}{number}", copy_function=os.link)
        return time_command("report", "--list", "-i", folder)


def main() -> None:
    # A new process for each figure of memory.
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn"), max_tasks_per_child=1) as pool:
        small, large = pool.map(measure, SIZES)
        print(f"| processor time | {SIZES[0]:,} hosts | {SIZES[1]:,} hosts |\n| --- | --- | --- |")
        for title in small:
            print(f"| {title} | {small[title]} | {large[title]} |")
        print(f"\n`report --list` of {RUNS:,} runs: {pool.submit(list_runs).result():.2f} s")


if __name__ == "__main__":
    main()
