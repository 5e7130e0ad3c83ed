"""The report of a run as text, for a terminal, a file or a mail."""

from __future__ import annotations

import io
import re
import time
from typing import TYPE_CHECKING

from rich.console import Console, Group
from rich.padding import Padding
from rich.table import Table
from rich.text import Text

from nornir_stack.redaction import MASK
from nornir_stack.reports.formatting import (
    count_hosts,
    count_statuses,
    escape_unencodable,
    format_duration,
    stage_status,
    status_style,
)
from nornir_stack.reports.headline import advice
from nornir_stack.reports.values import value_rows
from nornir_stack.results import Status, unreached_hosts

if TYPE_CHECKING:
    from collections.abc import Iterator

    from rich.console import RenderableType

    from nornir_stack.results import HostReport, Report, StageReport, TaskReport

_FILE_WIDTH = 4000  # columns
_SHORT_DIFF = 10  # lines. A longer diff is printed only for the first host that has it
_MASKED_LINES = re.compile(rf"^([-+ ]{re.escape(MASK)}\n)\1+", re.MULTILINE)
_DIFF_STYLES = (("+++", "bold"), ("---", "bold"), ("@@", "cyan"), ("+", "green"), ("-", "red"))


def print_report(report: Report, console: Console | None = None, *, diffs: bool = False) -> None:
    """Print a report: stages, changes, results, problems, and a summary.

    After a failure, one line says what is broken and what works, and the next line is the command that continues. They are where
    people look first: at the end in a terminal, and at the beginning of a file or mail.

    Args:
        report: The report.
        console: Where to print. By default, stdout.
        diffs: Also print the diffs of a real run. A dry run always has them.
    """
    console = console or Console(highlight=False, force_jupyter=False)
    content = render_report(report, console.encoding, diffs=diffs)
    first, command = advice(report)
    if console.is_terminal:
        with console.capture() as captured:
            console.print(content)
            if first:
                console.print(Text(f"\n{first}", style="bold"))
            if command:
                console.print(Text(f"  {command}"), soft_wrap=True)  # a line break would be copied, too
        text = captured.get()
    else:
        # do not wrap lines in files, mails and pipes
        wide = Console(
            file=io.StringIO(), width=_FILE_WIDTH, no_color=True, force_terminal=False, highlight=False, force_jupyter=False
        )
        with wide.capture() as captured:
            wide.print(content)
        opening = [first, *([f"  {command}"] if command else []), ""] if first else []
        text = "".join(f"{line.rstrip()}\n" for line in (*opening, *captured.get().splitlines()))
    console.file.write(escape_unencodable(text, console.encoding))


def report_text(report: Report) -> str:
    """Return the report as text without colors."""
    stream = io.StringIO()
    print_report(report, Console(file=stream, force_terminal=False, force_jupyter=False))
    return stream.getvalue().rstrip("\n")


def render_report(report: Report, encoding: str = "utf-8", *, diffs: bool = False) -> RenderableType:
    """Return the whole report as an object that rich can print or export. The most urgent part is next to the summary."""
    blocks: list[RenderableType] = []
    if report.stages:
        blocks.append(_stages(report, encoding))
    decisions, *others = sections(report)
    blocks += _section(*decisions)
    blocks += _changes(report, diffs=diffs or report.dry_run)
    blocks += _values(report)
    for title, lines in reversed(others):
        blocks += _section(title, lines)
    return Group(*blocks, "", summary_line(report))


def sections(report: Report) -> list[tuple[str, list[Text]]]:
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


def summary_line(report: Report) -> Text:
    """Return the summary of a run: `galera.deploy: 12 changed on 3 hosts in 41.2 s`."""
    count = len(report.changed)
    hosts = len({host.host for stage in report.stages for host in stage.hosts if host.changed})
    verb = ("change pending" if count == 1 else "changes pending") if report.dry_run else "changed"
    where = f" on {_hosts(hosts)}" if count else ""
    failed = [status for status in report.hosts.values() if status.is_failure]
    line = Text.assemble((report.chain, "bold"), ": ")
    if report.interrupted:
        line.append("interrupted, ", "bold red")
    elif not report.ok:
        line.append(f"failed ({count_statuses(failed, dry_run=report.dry_run)}), " if failed else "failed, ", "bold red")
    line.append(f"{count} {verb}{where}", "bold yellow" if count else "bold green" if report.ok else "")
    if unknown := sum(1 for status in report.hosts.values() if status is Status.UNKNOWN):
        line.append(f", the rest is unknown on {_hosts(unknown)}", "magenta")
    return line.append(f" in {format_duration(report.duration)}")


def _hosts(count: int) -> str:
    return f"{count} host" if count == 1 else f"{count} hosts"


def _stages(report: Report, encoding: str) -> Table:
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
        table.add_row(stage.name, status, counts, str(changes) if changes else "", spent)
    return table


def _section(title: str, lines: list[Text]) -> Iterator[RenderableType]:
    if lines:
        yield Text(f"\n{title}", style="bold")
        for line in lines:
            yield Padding(line, (0, 0, 0, 2))


def _failures(report: Report) -> list[Text]:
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


def _unfinished(report: Report) -> list[Text]:
    hosts = unreached_hosts(report.stages)
    return [*(Text(line, style="bold red") for line in report.unfinished if line not in hosts), *map(Text, hosts)]


def _skipped(report: Report) -> list[Text]:
    reasons: dict[str, dict[str, None]] = {}
    for stage in report.stages:
        for host in stage.hosts:
            if host.status is Status.SKIPPED and host.reason:
                reasons.setdefault(host.reason, {})[host.host] = None
    return [Text.assemble((", ".join(hosts), "bold"), f": {reason}") for reason, hosts in reasons.items()]


def _unknown(stage: StageReport) -> list[Text]:
    reasons: dict[str, list[str]] = {}
    for host in stage.hosts:
        if host.status is Status.UNKNOWN:
            reason = host.reason or next((task.reason for task in host.tasks if task.reason), "") or "no reason was given"
            reasons.setdefault(reason, []).append(host.host)
    return [Text.assemble((", ".join(hosts), "bold"), f" in {stage.name}: {reason}") for reason, hosts in reasons.items()]


def _changes(report: Report, *, diffs: bool) -> Iterator[RenderableType]:
    done = [(s, h, t) for s in report.stages for h in s.hosts for t in h.tasks if t.changed]
    if done:
        yield Text("\nWould change" if report.dry_run else "\nChanged", style="bold")
    first_hosts: dict[tuple[str, str, str], str] = {}
    for stage, host, task in done:
        yield from _change(stage, host, task)
        if diffs and task.diff:
            first = first_hosts.setdefault((stage.name, task.task, task.diff), host.host)
            is_repeated = first != host.host and task.diff.count("\n") > _SHORT_DIFF
            yield Padding(color_diff(f"The same diff as on {first}." if is_repeated else task.diff), (0, 0, 0, 6))


def _change(stage: StageReport, host: HostReport, task: TaskReport) -> Iterator[RenderableType]:
    for description in task.changes or ("(no description)",):
        line = Text.assemble((host.host, "bold"), f" {_place(stage.name, task.task)}: ", (description, "yellow"))
        yield Padding(line, (0, 0, 0, 2))


def color_diff(diff: str) -> Text:
    """Return a unified diff in colors. The masked lines of a key become one line."""
    text = Text()
    for line in _MASKED_LINES.sub(r"\1", diff).rstrip("\n").split("\n"):
        style = next((style for start, style in _DIFF_STYLES if line.startswith(start)), "dim")
        text.append(line + "\n", style)
    text.rstrip()
    return text


def _values(report: Report) -> Iterator[RenderableType]:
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


def format_start_time(report: Report) -> str:
    """Return the local time when a run started."""
    return time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(report.started))
