"""Compare the start of commands with the import of Nornir.

    python -m benchmarks.start [ROUNDS]

No command connects to a host. They run in turn, so that other load on this machine affects them equally. The table has the medians, by
default of 15 rounds. On a busy machine, only the processor time has a meaning.
"""

import os
import resource
import statistics
import subprocess
import sys
import time
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parent.parent
NORNIR = "from nornir import InitNornir"
PYDANTIC = f"{NORNIR}; import pydantic; pydantic.create_model('Model', number=(int, 1))"
# What a run of `galera.status` does before its first connection.
PREPARE = """
from nornir_stack.cli.main import main
main()
import nornir_stack, nornir_stack.connections.ssh, nornir_stack.reports.terminal
nornir_stack.open("inventory")
"""
CLI = ("-m", "nornir_stack.cli.main")
PROGRAMS = {  # the arguments of Python
    "import of Nornir": ("-c", NORNIR),
    "Nornir and one model of pydantic": ("-c", PYDANTIC),
    "`--help`": (*CLI, "--help"),
    "`list`": (*CLI, "list"),
    "`list --all`": (*CLI, "list", "--all"),
    "`inventory check`, five hosts": (*CLI, "inventory", "check", "-i", "inventory"),
    "`galera.status`, before it connects": ("-c", PREPARE, "run", "galera.status", "--help"),
}


class Seconds(NamedTuple):
    wall: float
    processor: float


def compare(rounds: int) -> dict[str, Seconds]:
    """Return the median of each program, by its title."""
    for arguments in PROGRAMS.values():
        measure(arguments)  # writes the bytecode, as pip does when it installs a package
    runs: dict[str, list[Seconds]] = {title: [] for title in PROGRAMS}
    for _ in range(rounds):
        for title, arguments in PROGRAMS.items():
            runs[title].append(measure(arguments))
    return {title: median(seconds) for title, seconds in runs.items()}


def measure(arguments: tuple[str, ...]) -> Seconds:
    """Run Python once. Exit with its output if it fails."""
    environment = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
    started, used = time.perf_counter(), time_of_children()
    done = subprocess.run([sys.executable, *arguments], cwd=ROOT, env=environment, capture_output=True, text=True, check=False)
    if done.returncode:
        sys.exit(done.stdout + done.stderr)
    return Seconds(time.perf_counter() - started, time_of_children() - used)


def time_of_children() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def median(runs: list[Seconds]) -> Seconds:
    return Seconds(statistics.median(run.wall for run in runs), statistics.median(run.processor for run in runs))


def table(medians: dict[str, Seconds]) -> str:
    """Return the table in Markdown. The ratios are to the first row."""
    first = next(iter(medians.values()))
    lines = ["| | wall time, s | ratio | processor time, s | ratio |", "| --- " * 5 + "|"]
    for title, (wall, processor) in medians.items():
        lines.append(
            f"| {title} | {wall:.2f} | {wall / first.wall:.1f} | {processor:.2f} | {processor / first.processor:.1f} |"
        )
    return "\n".join(lines)


if __name__ == "__main__":
    print(table(compare(int(sys.argv[1]) if len(sys.argv) > 1 else 15)))
