"""Run a chain or task as a scheduled job: print nothing if all is well, and report each problem once."""

import hashlib
import shlex
import sys
from argparse import Namespace
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import NamedTuple

from nornir_stack import exit_codes
from nornir_stack.cli.find_tasks import entries, find
from nornir_stack.cli.open_inventory import open_inventory
from nornir_stack.cli.output import exit_code
from nornir_stack.cli.parameters import arguments
from nornir_stack.cli.run.named_chain import build_chain, check_limit
from nornir_stack.errors import InventoryError
from nornir_stack.execution.host_tasks import format_error
from nornir_stack.inventory.declared_secrets import hide_declared_secrets
from nornir_stack.inventory.schedule_settings import ScheduleData, schedule_settings
from nornir_stack.notifications.incident_files import job_lock
from nornir_stack.notifications.problems import Problems, problems_of, report_lines
from nornir_stack.notifications.when_to_send import alert, deliver
from nornir_stack.reports.headline import find_failures
from nornir_stack.reports.report import Interrupted, Report
from nornir_stack.results.status import Status
from nornir_stack.text import advised_chain
lazy from nornir_stack.inventory import load


class Outcome(NamedTuple):
    """The problems of a chain, the exit code of its run, and whether a host did not answer it."""

    problems: Problems
    exit_code: int
    missed_a_host: bool = False

    @property
    def has_failed(self) -> bool:
        """Whether work was not done. Warnings and pending changes are results, unless a host is missing from them."""
        return self.missed_a_host if self.exit_code == exit_codes.WARNINGS else self.exit_code != 0


def run_quietly(args: Namespace) -> int:
    """Run the chain of `run --quiet` or `check --quiet`. Each command line is a separate job."""
    key = [args.command, str(Path(args.inventory).resolve()), args.name, *args.words, args.limit or ""]
    job = f"{args.name}-{hashlib.sha256(repr(key).encode()).hexdigest()[:6]}".replace("/", "-")
    with job_lock(job):
        found = run_once(args, job)
        alert(job, {args.name: found.problems}, partial(deliver, _settings(args.inventory)))
    return found.exit_code


def _settings(folder: str) -> ScheduleData:
    return schedule_settings(load(folder).inventory)


def run_once(args: Namespace, job: str, *, solution: str = "") -> Outcome:
    """Run the chain of a parsed command line without any output.

    Args:
        args: The options of `run` or `check`.
        job: The job that gets the record of the run.
        solution: A chain that solves the usual problems. By default, the remedy of the first failure. If changes are pending,
            this is the chain itself.
    """
    try:
        entry = find(args.name)
        given = arguments(entry.load(), args.words, name=entry.name)
        with open_inventory(args.inventory, args.forks, quiet=True) as nr:
            chain = build_chain(entry, given, args.limit, nr)
            check_limit(chain, args.limit, nr)
            hide_declared_secrets(nr.inventory, run_commands=True)
            report = chain.run(nr, dry_run=args.dry_run, limit=args.limit, wait=args.wait, timeout=args.timeout, job=job)
    except Interrupted as interrupted:
        return Outcome(_problems(interrupted.report, args, solution), interrupted.report.exit_code)
    except Exception as error:  # noqa: BLE001  a bug in a chain must not hide the problems that other chains find
        text = f"The inventory has errors:\n{error}" if isinstance(error, InventoryError) else format_error(error)
        return Outcome(Problems(tuple(text.splitlines()), (command_line(args.command, args.name, args),)), exit_code(error))
    return Outcome(_problems(report, args, solution), report.exit_code, Status.UNREACHABLE in report.hosts.values())


def _problems(report: Report, args: Namespace, solution: str) -> Problems:
    lines = report_lines(report)
    if not lines:
        return Problems()
    if report.ok:  # only warnings or pending changes. The usual solution is for a failure
        solution = " ".join([args.name, *map(shlex.quote, args.words)]) if report.dry_run and report.changed else ""
    solution = solution or next((failure.remedy for failure in find_failures(report)), "")
    commands = [command_line("run", f"{chain} --ask", args) for chain in ([solution] if solution else _advised_chains(lines))]
    return problems_of(report, (*commands, f"{shlex.quote(program_path())} report {report.run}"))


def _advised_chains(lines: Sequence[str]) -> list[str]:
    """Find the installed chains that messages advise."""
    advised = set(map(advised_chain, lines))
    return [entry.name for entry in entries() if entry.name in advised]


def command_line(command: str, rest: str, args: Namespace) -> str:
    """Return a command line that works in any folder."""
    return f"{shlex.quote(program_path())} {command} {rest} --inventory {shlex.quote(str(Path(args.inventory).resolve()))}"


def program_path() -> str:
    """Return the path of `nornir-stack`. Cron and other users often do not have it in their PATH."""
    started, beside = Path(sys.argv[0]), Path(sys.executable).with_name("nornir-stack")
    found = started.absolute() if started.name == "nornir-stack" else beside
    return str(found) if found.exists() else "nornir-stack"
