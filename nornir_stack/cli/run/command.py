"""The commands `run` and `check`: run a chain, or one task as a chain with one stage."""

import sys
from argparse import Namespace
from contextlib import nullcontext, redirect_stdout

from nornir.core import Nornir
lazy from rich.console import Console

from nornir_stack.cli.find_tasks import find
from nornir_stack.cli.open_inventory import open_inventory, show_run
from nornir_stack.cli.output import check_writable, print_error, print_line, print_result, write_file
from nornir_stack.cli.parameters import arguments
from nornir_stack.cli.report_formats import format_report
from nornir_stack.cli.run.ask_operator import agrees, ask_again, has_terminal
from nornir_stack.cli.run.help_text import help_text
from nornir_stack.cli.run.named_chain import build_chain, check_limit
from nornir_stack.errors import UsageError
from nornir_stack.execution.consent import Consent
from nornir_stack.inventory.declared_secrets import hide_declared_secrets
from nornir_stack.reports.report import Interrupted, Report
lazy from nornir_stack.chains.chain import Chain
lazy from nornir_stack.cli.run.quiet import run_quietly
lazy from nornir_stack.execution.executor import execute
lazy from nornir_stack.reports.report import print_report
lazy from nornir_stack.results.status import Status


def command(args: Namespace) -> int:
    """Run it, print the report and return the report's exit code."""
    if not args.name:
        return _general_help(args)
    entry = find(args.name)
    if args.wants_help:
        print_line(help_text(entry))
        return 0
    if args.quiet:
        return run_quietly(args)
    # before the inventory is read, so that a wrong parameter is reported immediately
    given = arguments(entry.load(), args.words, name=entry.name)
    if args.json and args.json != "-":
        check_writable(args.json)
    if args.ask:
        _check_can_ask(args)
    with open_inventory(args.inventory, args.forks) as nr:
        chain = build_chain(entry, given, args.limit, nr)
        check_limit(chain, args.limit, nr)
        hide_declared_secrets(nr.inventory, run_commands=True)
        consent = Consent(ask_again) if args.ask else None
        try:
            if consent and (code := _ask(chain, args, nr, consent)) is not None:
                return code
            report = _run(chain, args, nr, consent, dry_run=args.dry_run)
        except Interrupted as interrupted:
            _print_report(interrupted.report, args)
            raise
        return _print_report(report, args)


def _general_help(args: Namespace) -> int:
    if not args.wants_help:
        raise UsageError(f"Name a chain or task: nornir-stack {args.command} NAME. `nornir-stack list` shows all names.")
    args.parser.print_help()
    return 0


def _run(chain: Chain, args: Namespace, nr: Nornir, consent: Consent | None, *, dry_run: bool) -> Report:
    has_data = args.json == "-" or args.output != "table"  # then a `print` in a task would spoil the report
    with redirect_stdout(sys.stderr) if has_data else nullcontext(), show_run(args.verbose) as listener:
        return execute(
            chain,
            nr,
            dry_run=dry_run,
            limit=args.limit,
            wait=args.wait,
            timeout=args.timeout,
            listeners=[listener],
            command=args.command_line,
            ask=agrees if has_terminal() else None,
            consent=consent,
        )


def _check_can_ask(args: Namespace) -> None:
    if args.dry_run:
        raise UsageError("--ask and --dry-run exclude each other. A dry run changes nothing, so it has no question.")
    if not has_terminal():
        raise UsageError(
            "--ask needs a terminal for its question. Without one, look at the changes with --dry-run, and run without --ask."
        )


def _ask(chain: Chain, args: Namespace, nr: Nornir, consent: Consent) -> int | None:
    """Show a dry run and ask. Return None to continue, or the exit code. Stdout stays free for the report of the real run."""
    report = _run(chain, args, nr, consent, dry_run=True)
    print_report(report, Console(stderr=True, highlight=False), verbose=bool(args.verbose))
    if not report.ok:
        print_error("The dry run failed, so nothing was changed. To leave out a host, use --limit=-HOST.")
        return report.exit_code
    if not report.changed and Status.UNKNOWN not in report.hosts.values():
        print_error("There is nothing to change.")
        return report.exit_code
    if agrees("Make these changes?"):
        return None
    print_error("Nothing was changed.")
    return report.exit_code


def _print_report(report: Report, args: Namespace) -> int:
    """Write and print the report. Return its exit code, or 1 instead of 0 if the report could not be written."""
    failed = False
    if args.json and args.json != "-":
        try:
            write_file(args.json, report.to_json() + "\n")
        except UsageError as error:
            print_error(f"{error}. `nornir-stack report {report.run} --json` prints the report.")
            failed = True

    def show() -> None:
        kind = "json" if args.json == "-" else args.output
        if kind == "table":
            print_report(report, verbose=bool(args.verbose), stages=False)
        else:
            sys.stdout.write(format_report(report, kind))

    is_printed = print_result(report.run, show)
    return report.exit_code or int(failed or not is_printed)
