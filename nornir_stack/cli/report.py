"""The command `report`: show the reports of past runs."""

from argparse import Namespace
from pathlib import Path
lazy import sys

from nornir_stack.cli.output import PRIVATE, create_folder, print_line, write_changed_file, write_file
from nornir_stack.errors import UsageError
from nornir_stack.execution import history
from nornir_stack.paths import state_folder
from nornir_stack.text import did_you_mean
lazy from nornir_stack.cli.report_formats import format_report
lazy from nornir_stack.reports.history_pages import build_pages
lazy from nornir_stack.reports.html import render_page
lazy from nornir_stack.reports.progress import PlainProgress
lazy from nornir_stack.reports.report import print_report
lazy from nornir_stack.reports.summary import summary_line
lazy from nornir_stack.reports.terminal import format_start_time
lazy from nornir_stack.results.events import Event


def command(args: Namespace) -> int:
    """Show a report. The exit code is 0 even if the run failed, and 1 if it has no report."""
    known = list_known_runs(args.inventory, args.run)
    if args.list:
        if args.json or args.output != "table":
            raise UsageError("--list prints only a table. For other formats, name a run: nornir-stack report RUN --output json")
        summaries = history.read_summaries(known)
        for run in known:
            print_line(f"{run}  {summaries[run]}" if run in summaries else _line(run))
        return 0
    if args.site:
        return _write_pages(args.site, known)
    run = resolve_run(args.run, known)
    if not _has_report(run):
        return _show_events(run, args)
    report = history.read_report(run)
    kind = "json" if args.json else args.output
    if kind != "table":
        print_line(format_report(report, kind).rstrip())
    if args.html:
        write_file(args.html, render_page(report))
        if kind == "table":  # otherwise stdout has the data
            print_line(f"Wrote {args.html}.")
    if kind == "table" and not args.html:
        print_line(f"{run}, started {format_start_time(report)}\n")
        print_report(report, verbose=args.verbose)
    return 0


def list_known_runs(inventory: str, name: str | None) -> list[str]:
    """List the runs of the inventory. Without an inventory, or if `name` is a run of another one, list all runs."""
    known = history.list_runs(inventory if Path(inventory).exists() else "")
    is_known = name is None or any(name in run for run in known)
    return known if is_known else history.list_runs()


def _write_pages(folder: str, known: list[str]) -> int:
    """Write the history as pages. Files that are up to date are not written."""
    reported = [run for run in known if _has_report(run)]
    create_folder(folder)
    index = Path(folder, "index.html")
    mode = index.stat().st_mode & 0o666 if index.is_file() else PRIVATE  # the operator may have published the pages
    for path, text in build_pages(map(history.read_report, reported), [run for run in known if run not in reported]):
        write_changed_file(f"{folder}/{path}", text, mode=mode)
    print_line(f"Wrote {folder}/index.html.")
    return 0


def resolve_run(name: str | None, known: list[str]) -> str:
    """Find a run by its name or by a part that only one run has. `@JOB` is the last run of a scheduled job.

    None is the last run that a person started. Without any, it is the last run.
    """
    if not known:
        raise UsageError(f"No runs are recorded in {state_folder()}")
    if name is None:
        return next((run for run in reversed(known) if not history.job_of(run)), known[-1])
    if name.startswith("@") and (runs := [run for run in known if history.job_of(run) == name[1:]]):
        return runs[-1]
    fitting = [run for run in known if run == name] or [run for run in known if name in run]
    if len(fitting) == 1:
        return fitting[0]
    if fitting:
        raise UsageError(f"{len(fitting)} runs match '{name}'. The last one is {fitting[-1]}.")
    raise UsageError(f"Unknown run '{name}'{did_you_mean(name, known) or '.'} `nornir-stack report --list` shows all runs.")


def _has_report(run: str) -> bool:
    try:
        return (state_folder() / "runs" / run / "report.json").stat().st_size > 0  # empty after a power cut
    except FileNotFoundError, NotADirectoryError:
        return False
    except PermissionError:  # the run of another user: loading the report explains it
        return True


def _line(run: str) -> str:
    if not _has_report(run):
        return f"{run}  no report: still running, or killed"
    try:
        report = history.read_report(run)
    except UsageError as error:
        return f"{run}  {error}"

    return f"{run}  {summary_line(report).plain}"


def _show_events(run: str, args: Namespace) -> int:
    if args.json or args.html or args.output != "table":
        raise UsageError(f"Run {run} has no report: it is still running, or was killed. Its events are in {state_folder()}.")
    print_line(f"{run} has no report: it is still running, or was killed. Its events:\n")
    with PlainProgress(sys.stdout, verbose=True) as listener:
        for entry in history.read_events(run):
            listener(Event(**entry))
    return 1
