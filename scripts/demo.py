"""Boot the lab, deploy a database cluster with load balancer and web page, and print the report. See scripts/demo."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import nornir_stack
from nornir_stack.errors import Interrupted, NornirStackError
from nornir_stack.lab import lab_of_inventory
from nornir_stack.lab.keys import write_keys
from nornir_stack.reports.progress import show_progress
from nornir_stack.reports.terminal import print_report
from nornir_stack.tasks.site import deploy_database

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


def run_lab_command(verb: str) -> int:
    """Run `nornir-stack lab VERB` as root, and return its exit code."""
    command = [str(AS_ROOT), sys.executable, "-m", "nornir_stack.cli.main", "lab", verb, "-i", INVENTORY]
    return subprocess.run(command, check=False).returncode


def main(words: list[str]) -> int:
    """Run the demo and return its exit code."""
    if words == ["--down"]:
        return run_lab_command("down")
    nr = nornir_stack.open(INVENTORY)
    write_keys(lab_of_inventory(nr.inventory))  # before root does, so that this user can read them
    if exit_code := run_lab_command("up"):
        return exit_code
    with nr, show_progress() as listener:
        report = deploy_database().run(nr, listeners=[listener])
    print_report(report, stages=False)
    if report.ok:
        print(NEXT_STEPS.format(sudo="sudo -E " if os.geteuid() else ""))
    return report.exit_code


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except Interrupted as interrupted:
        print_report(interrupted.report, stages=False)
        sys.exit(130)
    except NornirStackError as error:
        sys.exit(f"demo: {error}")
