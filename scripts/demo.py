"""Boot the lab, deploy a database cluster with load balancer and web page, and print the report. See scripts/demo."""

from __future__ import annotations

import os
import subprocess
import sys
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from rich.console import Console

import nornir_stack
from nornir_stack.errors import NornirStackError
from nornir_stack.lab import lab_of_inventory
from nornir_stack.lab.keys import write_keys
from nornir_stack.reports.progress import show_progress
from nornir_stack.reports.report import Interrupted, print_report
from nornir_stack.reports.summary import summary_lines
from nornir_stack.tasks.site import deploy_database

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir.core import Nornir

    from nornir_stack import Chain, Report
    from nornir_stack.results.events import Event, Listener

INVENTORY = "inventory"
AS_ROOT = Path(__file__).with_name("as-root")
NEXT_STEPS = """
The demo is running. To work with it, stay in this folder:

  . .venv/bin/activate                 # makes the command nornir-stack available in this shell
  nornir-stack check galera.status     # shows the state of the cluster
  nornir-stack lab ssh db1             # opens a shell on a host
  nornir-stack list                    # lists the common commands

To cut the power of a host:  {sudo}.venv/bin/nornir-stack lab kill db2
To remove the demo:          ./scripts/demo --down"""


def run_lab_command(verb: str, inventory: str) -> int:
    """Run `nornir-stack lab VERB` as root, and return its exit code."""
    command = [str(AS_ROOT), sys.executable, "-m", "nornir_stack.cli.main", "lab", verb, "-i", inventory]
    return subprocess.run(command, check=False).returncode


def boot_lab(nr: Nornir, inventory: str) -> int:
    """Boot the lab of an inventory, and return the exit code."""
    write_keys(lab_of_inventory(nr.inventory))  # before root does, so that this user can read them
    return run_lab_command("up", inventory)


def show_run(chain: Chain, nr: Nornir) -> Report:
    """Run a chain, and print its steps and its result. `nornir-stack report` has the rest."""
    with show_progress() as listener:
        report = chain.run(nr, listeners=[partial(show_event, listener)])
    # The hosts are new, so the files that the run has replaced are only Debian's defaults.
    lines = summary_lines(report, destructive=False)
    Console(highlight=False).print("", *lines, sep="\n", soft_wrap=True)
    return report


def show_event(listener: Listener, event: Event) -> None:
    """Pass on an event, unless it is a decision. Only the outermost chains get a heading, which background stages would repeat."""
    if event.kind != "decided":
        heading, slash, step = event.path.partition("/")
        listener(replace(event, path=heading + slash + step.replace("/", " > ")))


def main(words: list[str]) -> int:
    """Run the demo and return its exit code."""
    if words == ["--down"]:
        return run_lab_command("down", INVENTORY)
    nr = nornir_stack.open(INVENTORY)
    if exit_code := boot_lab(nr, INVENTORY):
        return exit_code
    with nr:
        report = show_run(deploy_database(), nr)
    if report.ok:
        print(NEXT_STEPS.format(sudo="sudo -E " if os.geteuid() else ""))
    return report.exit_code


def run_demo(demo: Callable[[list[str]], int]) -> int | str:
    """Call the main function of a demo. Return its exit code, or the message of its error."""
    try:
        return demo(sys.argv[1:])
    except Interrupted as interrupted:
        print_report(interrupted.report, stages=False)
        return 130
    except NornirStackError as error:
        return f"demo: {error}"


if __name__ == "__main__":
    sys.exit(run_demo(main))
