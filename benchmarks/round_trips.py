"""Count the round trips of chains that have nothing to change, and measure their time.

    ./scripts/demo
    sudo .venv/bin/python -m benchmarks.round_trips [CHAIN ...]

The chains really run, on the hosts of `inventory/`. A round trip is a command or an SQL statement of a task. It is repeated if the same
stage or plan has sent it to the same host before. stderr lists those. Logins, locks and forwarded connections are not counted.
"""

from __future__ import annotations

import json
import logging
import statistics
import subprocess
import sys
from collections import Counter
from pathlib import Path
from typing import TYPE_CHECKING

import nornir_stack
from nornir_stack.cli.find_tasks import find
from nornir_stack.connections.command_log import LOGGER

if TYPE_CHECKING:
    from nornir_stack.results.events import Event

CHAINS = ("site.deploy_database", "galera.deploy", "loadbalancer.deploy", "web.deploy", "galera.status")
ROUNDS = 3


class Count(logging.Handler):
    """Counts the lines `HOST $ COMMAND` in the log of commands, by the part that runs on the host."""

    def __init__(self) -> None:
        super().__init__()
        self.parts: dict[str, str] = {}
        self.sent: Counter[tuple[str, str, str]] = Counter()

    def listen(self, event: Event) -> None:
        if event.kind == "part":
            self.parts |= dict.fromkeys(event.data["hosts"], event.path)

    def emit(self, record: logging.LogRecord) -> None:
        host, _, rest = record.getMessage().partition(" ")
        if rest.startswith("$ "):
            self.sent[host, self.parts.get(host, ""), rest[2:]] += 1


def count(chain: str) -> Counter[tuple[str, str, str]]:
    nr, counter = nornir_stack.open("inventory"), Count()
    LOGGER.setLevel(logging.DEBUG)
    LOGGER.handlers = [counter]
    report = find(chain).load()().run(nr, listeners=[counter.listen])
    nr.close_connections()
    if not report.ok or report.changed:
        sys.exit(f"{chain} failed or changed something. See `nornir-stack report`, and run the benchmark again.")
    return counter.sent


def seconds(chain: str) -> float:
    """Return the time in the report of a new process. It includes the logins."""
    command = [str(Path(sys.executable).with_name("nornir-stack")), "run", chain, "--output", "json"]
    return float(json.loads(subprocess.run(command, check=True, capture_output=True).stdout)["duration"])


def main(*chains: str) -> None:
    print("| second run of | round trips | on the busiest host | repeated | seconds |\n| --- | --- | --- | --- | --- |")
    for chain in chains or CHAINS:
        sent = count(chain)
        busiest = max(Counter(host for host, _, _ in sent.elements()).values())
        times = [seconds(chain) for _ in range(ROUNDS)]
        spread = f"{statistics.median(times):.2f} ({min(times):.2f}-{max(times):.2f})"
        # The log does not have the values of a statement, so two statements with %s may differ.
        repeated = [key for key, number in sent.items() if "%s" not in key[2] for _ in range(number - 1)]
        print(f"| `{chain}` | {sent.total()} | {busiest} | {len(repeated)} | {spread} |", flush=True)
        for host, part, command in repeated:
            print(f"repeated on {host} in {part}: {command.splitlines()[0]}", file=sys.stderr)


if __name__ == "__main__":
    main(*sys.argv[1:])
