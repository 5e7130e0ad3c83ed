"""The commands `run` and `check`: run a chain, or one task as a chain with one stage."""

from __future__ import annotations

import select
import signal
import sys
from contextlib import nullcontext, redirect_stdout
from textwrap import fill
from typing import TYPE_CHECKING
lazy import inspect

lazy from docstring_parser import DocstringStyle, parse
lazy from rich.console import Console

from nornir_stack.cli.arguments import arguments, parameters
from nornir_stack.cli.common import open_inventory, show_run
from nornir_stack.cli.formats import format_report
from nornir_stack.cli.output import check_writable, print_error, print_line, print_result, write_file
from nornir_stack.cli.registry import find, python_lines
from nornir_stack.errors import UsageError
from nornir_stack.execution.consent import Answer, Consent
from nornir_stack.inventory.declared_secrets import hide_declared_secrets
from nornir_stack.reports.report import Interrupted
lazy from nornir_stack.chains.chain import Chain
lazy from nornir_stack.cli.quiet import run_quietly
lazy from nornir_stack.execution.chain_parts import Stage, bind
lazy from nornir_stack.execution.executor import execute, selected_hosts
lazy from nornir_stack.reports.report import print_report
lazy from nornir_stack.results.status import Status
lazy from nornir_stack.selection.selectors import all_hosts, parse_selection

if TYPE_CHECKING:
    from argparse import Namespace
    from collections.abc import Callable

    from nornir.core import Nornir

    from nornir_stack.changes.log import Change
    from nornir_stack.cli.registry import Entry
    from nornir_stack.reports.report import Report

_WIDTH = 100
_YES = frozenset({"y", "yes"})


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
        consent = Consent(_ask_again) if args.ask else None
        try:
            if consent and (code := _ask(chain, args, nr, consent)) is not None:
                return code
            report = _run(chain, args, nr, consent, dry_run=args.dry_run)
        except Interrupted as interrupted:
            _print_report(interrupted.report, args)
            raise
        return _print_report(report, args)


def help_text(entry: Entry) -> str:
    """Format the docstring and the parameters of a chain or task."""
    function = entry.load()
    about = parse(inspect.getdoc(function) or "", style=DocstringStyle.GOOGLE)
    texts = {one.arg_name: one.description or "" for one in about.params}
    known = parameters(function)
    words = [f"{one.name}={one.type}" if one.required else f"[{one.name}={one.type}]" for one in known]
    lines = [fill(f"usage: nornir-stack run {entry.name} {' '.join(words)}", _WIDTH, subsequent_indent="    ")]
    lines += [f"\n{text}" for text in (about.short_description, about.long_description) if text]
    if known:
        lines.append("\nparameters:")
    for one in known:
        note = "required" if one.required else f"default: {one.shown_default}" if one.shown_default else ""
        lines.append(f"  {one.name}={one.type}" + (f" ({note})" if note else ""))
        if text := " ".join(texts.get(one.name, "").split()):
            lines.append(fill(text, _WIDTH, initial_indent="      ", subsequent_indent="      "))
    lines.append("\nin Python:")
    lines += [f"  {line}" for line in python_lines(entry)]
    return "\n".join([*lines, "\n`nornir-stack run --help` shows the options."])


def _general_help(args: Namespace) -> int:
    if not args.wants_help:
        raise UsageError(f"Name a chain or task: nornir-stack {args.command} NAME. `nornir-stack list` shows all names.")
    args.parser.print_help()
    return 0


def build_chain(entry: Entry, given: dict[str, object], limit: str | None, nr: Nornir) -> Chain:
    """Call the function of a chain, or make a chain of one task on the hosts of `limit`."""
    if entry.kind == "task":
        chosen = parse_selection(limit, nr.inventory) if limit else all_hosts
        return Chain(entry.name, Stage(entry.name.rpartition(":")[2], [bind(entry.load(), **given)], chosen))
    chain = entry.load()(**given)
    if not isinstance(chain, Chain):
        raise UsageError(f"{entry.target} returned {type(chain).__name__}, not a Chain")
    return chain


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
            ask=_agrees if _has_terminal() else None,
            consent=consent,
        )


def check_limit(chain: Chain, limit: str | None, nr: Nornir) -> None:
    """Raise UsageError if `--limit` excludes all hosts of the chain. A chain that decides can still choose others."""
    if limit and not chain.decides:
        wanted = selected_hosts(chain, nr)
        if not set(wanted) & set(parse_selection(limit, nr.inventory).resolve(nr.inventory)):
            hint = f" {chain.name} runs on {', '.join(wanted)}." if wanted else ""
            raise UsageError(f"--limit {limit} leaves no host.{hint}")


def _has_terminal() -> bool:
    return all(stream and stream.isatty() for stream in (sys.stdin, sys.stderr))


def _agrees(question: str) -> bool:
    """Ask on the terminal. Ctrl-C ends the wait, and then has its usual effect."""
    handler = signal.signal(signal.SIGINT, signal.default_int_handler)  # that of a run would continue to wait
    try:
        return _read_answer(f"{question} Type 'yes': ") in _YES
    except KeyboardInterrupt:
        signal.signal(signal.SIGINT, handler)
        signal.raise_signal(signal.SIGINT)
        return False
    finally:
        signal.signal(signal.SIGINT, handler)


def _ask_again(host: str, change: Change, is_interrupted: Callable[[], bool]) -> Answer:
    """Ask about a change that the dry run could not see."""
    lines = [f"The dry run did not show this change on {host}:", f"  {change.description}"]
    lines += [f"      {line}" for line in change.diff.splitlines()]
    lines.append("Type 'yes' to make it, or 'all' to make all further changes without a question: ")
    word = _read_answer("\n".join(lines), is_interrupted)
    if word == "all":
        return Answer.ALL
    return Answer.YES if word in _YES else Answer.NO


def _read_answer(prompt: str, is_interrupted: Callable[[], bool] = lambda: False) -> str:
    sys.stderr.write(f"\n{prompt}")
    sys.stderr.flush()
    while not select.select([sys.stdin], [], [], 0.1)[0]:  # a blocking read would miss a signal that came just before it
        if is_interrupted():
            return ""
    return sys.stdin.readline().strip().lower()


def _check_can_ask(args: Namespace) -> None:
    if args.dry_run:
        raise UsageError("--ask and --dry-run exclude each other. A dry run changes nothing, so it has no question.")
    if not _has_terminal():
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
    if _agrees("Make these changes?"):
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
