"""The report of a run as text, for a terminal, a file or a mail."""

import io
from collections.abc import Iterator

from rich.console import Console, Group, RenderableType
from rich.padding import Padding
from rich.table import Table
from rich.text import Text

from nornir_stack.reports.grouped_changes import plan_lines
from nornir_stack.reports.headline import advice
from nornir_stack.reports.stage_tree import tree_lines
from nornir_stack.reports.summary import summary_line, summary_lines
from nornir_stack.reports.symbols_and_colors import color_diff, count_hosts, escape_unencodable, stage_status, status_style
from nornir_stack.reports.value_tables import value_rows
from nornir_stack.results.report_data import HostReport, ReportData, StageReport, TaskReport, unreached_hosts
from nornir_stack.results.status import Status
from nornir_stack.text import format_duration, format_time

_FILE_WIDTH = 4000  # columns
_SHORT_DIFF = 10  # lines. A longer diff is printed only for the first host that has it


def write_report(report: ReportData, console: Console | None, *, verbose: bool, stages: bool = True) -> None:
    """Print a report, as `print_report` describes."""
    console = console or Console(highlight=False, force_jupyter=False)
    target = console
    if not console.is_terminal:  # do not wrap lines in files, mails and pipes
        target = Console(
            file=io.StringIO(), width=_FILE_WIDTH, no_color=True, force_terminal=False, highlight=False, force_jupyter=False
        )
    with target.capture() as captured:
        if verbose:
            _print_all(report, target, console.encoding)
        else:
            _print_briefly(report, target, console.encoding, stages=stages)
    text = "".join(f"{line.rstrip()}\n" for line in captured.get().splitlines())
    console.file.write(escape_unencodable(text, console.encoding))


def _print_briefly(report: ReportData, console: Console, encoding: str, *, stages: bool) -> None:
    lines = plan_lines(report) if report.dry_run else tree_lines(report, encoding)
    if lines and (stages or report.dry_run):
        console.print(*lines, sep="\n", end="\n\n", soft_wrap=True)
    elif lines and console.is_terminal:  # below the progress
        console.print()
    # The terminal wraps long lines itself. A line break of ours would be copied with a command.
    console.print(*summary_lines(report), sep="\n", soft_wrap=True)


def _print_all(report: ReportData, console: Console, encoding: str) -> None:
    console.print(render_report(report, encoding))
    first, command = advice(report)
    if first:
        console.print(Text(f"\n{first}", style="bold"))
    if command:
        console.print(Text(f"  {command}"), soft_wrap=True)


def report_text(report: ReportData, *, verbose: bool = False) -> str:
    """Return the report as text without colors."""
    stream = io.StringIO()
    write_report(report, Console(file=stream, force_terminal=False, force_jupyter=False), verbose=verbose)
    return stream.getvalue().rstrip("\n")


def render_report(report: ReportData, encoding: str) -> RenderableType:
    """Return the whole report as an object that rich can print or export. The most urgent part is next to the summary."""
    blocks: list[RenderableType] = []
    if report.stages:
        blocks.append(_stages(report, encoding))
    decisions, *others = sections(report)
    blocks += _section(*decisions)
    blocks += _changes(report)
    blocks += _values(report)
    for title, lines in reversed(others):
        blocks += _section(title, lines)
    return Group(*blocks, "", summary_line(report))


def sections(report: ReportData) -> list[tuple[str, list[Text]]]:
    """Return the parts of a report that are lists: titles and lines, the most urgent ones first. A list may be empty."""
    warnings = [*(line for stage in report.stages for line in stage.warnings), *report.warnings]
    return [
        ("Decisions", [Text.assemble((stage.name, "bold"), f": {line}") for stage in report.stages for line in stage.decided]),
        ("Failed", _failures(report)),
        ("Unfinished", _unfinished(report)),
        ("Warnings", [Text(line, style="yellow") for line in warnings]),
        ("Unknown in a dry run", [line for stage in report.stages for line in _unknown(stage)]),
        ("Assumptions", [Text(f"{stage.name}: {line}") for stage in report.stages for line in stage.assumptions]),
        ("Skipped", _skipped(report)),
    ]


def count_changes(stage: StageReport) -> int:
    """Count the changes of a stage. In a dry run, count the pending ones."""
    return sum(len(task.changes) or 1 for host in stage.hosts for task in host.tasks if task.changed)


def _stages(report: ReportData, encoding: str) -> Table:
    table = Table(box=None, padding=(0, 2, 0, 0), header_style="bold dim")
    table.add_column("stage", overflow="fold")
    table.add_column("status", overflow="fold")
    table.add_column("hosts", overflow="fold")
    table.add_column("pending" if report.dry_run else "changed", justify="right")
    table.add_column("time", justify="right", no_wrap=True)
    for stage in report.stages:
        changes = count_changes(stage)
        hosts = [host.status for host in stage.hosts]
        symbol, word, style = stage_status(stage.status, hosts, encoding, dry_run=report.dry_run)
        status = Text(f"{symbol} {word}", style=style)
        counts = count_hosts(stage.status, hosts, dry_run=report.dry_run) or "none"
        spent = format_duration(stage.duration) if stage.duration else ""
        table.add_row(Text(stage.name), status, Text(counts), str(changes) if changes else "", spent)
    return table


def _section(title: str, lines: list[Text]) -> Iterator[RenderableType]:
    if lines:
        yield Text(f"\n{title}", style="bold")
        for line in lines:
            yield Padding(line, (0, 0, 0, 2))


def _failures(report: ReportData) -> list[Text]:
    lines = [Text(report.error, style="red")] if report.error else []
    seen: set[tuple[str, str]] = set()  # a host can be unreachable in each stage, always for the same reason
    for stage in report.stages:
        if stage.status is Status.NOT_REACHED:
            continue
        failed = [host for host in stage.hosts if host.status.is_failure and host.status is not Status.NOT_REACHED]
        lines += [_failure(stage, host) for host in failed if (host.host, host.error or host.reason) not in seen]
        seen |= {(host.host, host.error or host.reason) for host in failed}
        shown = "\n".join(line.plain for line in lines)
        lines += [
            Text.assemble((stage.name, "bold"), f": {problem}")
            for problem in stage.problems
            if not (failed and _is_shown(problem, shown))
        ]
    return lines


def _failure(stage: StageReport, host: HostReport) -> Text:
    task = next((task for task in host.tasks if task.status.is_failure), None)
    where = _place(stage.name, task.task) if task else stage.name
    line = Text.assemble((host.host, "bold"), " ", (str(host.status), status_style(host.status)), f" in {where}: ")
    line.append((host.error or host.reason or "no error message").removeprefix(f"{host.host}: "))
    if task and len(task.attempts) > 1:
        line.append(f" (after {len(task.attempts)} attempts)", "dim")
    return line


def _place(stage: str, task: str) -> str:
    """Name a stage and its task, or only the stage if that has the task's name.

    >>> _place("prepare", "hosts_file"), _place("system.firewall", "firewall"), _place("vms/create", "create")
    ('prepare, hosts_file', 'system.firewall', 'vms/create')
    """
    return stage if stage == task or stage.endswith((f"/{task}", f".{task}")) else f"{stage}, {task}"


def _is_shown(problem: str, shown: str) -> bool:
    """Check whether a stage's problem, such as `db2 failed: ...`, only repeats the error of a host."""
    name = problem.partition(" ")[0]
    return problem.partition(": ")[2].removeprefix(f"{name}: ") in shown


def _unfinished(report: ReportData) -> list[Text]:
    hosts = unreached_hosts(report.stages)
    return [*(Text(line, style="bold red") for line in report.unfinished if line not in hosts), *map(Text, hosts)]


def _skipped(report: ReportData) -> list[Text]:
    reasons: dict[str, dict[str, None]] = {}
    for stage in report.stages:
        for host in stage.hosts:
            if host.status is Status.SKIPPED and host.reason:
                reasons.setdefault(host.reason, {})[host.host] = None
    return [Text.assemble((", ".join(hosts), "bold"), f": {reason}") for reason, hosts in reasons.items()]


def _unknown(stage: StageReport) -> list[Text]:
    reasons: dict[str, list[str]] = {}
    for host in stage.hosts:
        if host.is_incomplete:
            reasons.setdefault(host.why_incomplete, []).append(host.host)
    return [Text.assemble((", ".join(hosts), "bold"), f" in {stage.name}: {reason}") for reason, hosts in reasons.items()]


def _changes(report: ReportData) -> Iterator[RenderableType]:
    done = [(s, h, t) for s in report.stages for h in s.hosts for t in h.tasks if t.changed]
    if done:
        yield Text("\nWould change" if report.dry_run else "\nChanged", style="bold")
    first_hosts: dict[tuple[str, str, str], str] = {}
    for stage, host, task in done:
        yield from _change(stage, host, task)
        if task.diff:
            first = first_hosts.setdefault((stage.name, task.task, task.diff), host.host)
            is_repeated = first != host.host and task.diff.count("\n") > _SHORT_DIFF
            yield Padding(color_diff(f"The same diff as on {first}." if is_repeated else task.diff), (0, 0, 0, 6))


def _change(stage: StageReport, host: HostReport, task: TaskReport) -> Iterator[RenderableType]:
    for description in task.changes or ("(no description)",):
        line = Text.assemble((host.host, "bold"), f" {_place(stage.name, task.task)}: ", (description, "yellow"))
        yield Padding(line, (0, 0, 0, 2))


def _values(report: ReportData) -> Iterator[RenderableType]:
    rows = value_rows(report)
    if not rows:
        return
    yield Text("\nResults", style="bold")
    table = Table.grid(padding=(0, 2, 0, 0))
    shown = ""
    for field, text, hosts in rows:
        table.add_row(Text("" if field == shown else f"  {field}", style="dim"), Text(hosts, style="bold"), Text(text))
        shown = field
    yield table


def format_start_time(report: ReportData) -> str:
    """Return the local time when a run started."""
    return format_time(report.started, with_seconds=True)
