"""The end of a run in a few lines. The first one is the answer: what the user now has, or what is wrong."""

import re

lazy from rich.text import Text

from nornir_stack.reports.headline import Failure, answer_of, find_failures, incomplete_hosts, list_tasks, next_step
from nornir_stack.reports.symbols_and_colors import count_statuses, format_hosts
from nornir_stack.results.report_data import ReportData, StageReport, unreached_hosts
from nornir_stack.results.status import Status
from nornir_stack.text import advised_chain, format_count, format_duration, shorten_list
lazy from nornir_stack.reports.grouped_changes import group_changes
lazy from nornir_stack.reports.value_tables import answer_table, cell_style, final_values

_MOST_CAUSES = 4
_ADDRESS = re.compile(r"^\S+:\d+: ")  # with which the error of a connection begins
_MOST_ERROR_LINES = 10
_MOST_ROWS = 15
_MOST_SINGLE_FILES = 6
_REPLACED = re.compile(r"write (\S+), and keep the old file as (\S+/replaced)/")


def summary_lines(report: ReportData, *, destructive: bool = True) -> list[Text]:
    """Return the summary of a run. Warnings, refusals and destructive changes are complete, however long they are.

    Args:
        report: The report.
        destructive: False leaves out the destructive changes of a run that succeeded, for hosts that were empty before.
    """
    if not report.ok:
        return _failure_summary(report)
    answer = [line for sentence in answer_of(report) for line in sentence.splitlines()]
    destroyed = _destroyed(report) if destructive else []
    details = [*_values(report), *_remarks(report, answer), *destroyed, *_notes(report, "\n".join(answer))]
    if report.dry_run and report.changed:  # the plan above is the answer
        return [*details, summary_line(report)]
    if not answer and not report.hosts:
        details.append(Text("No host was selected. Check the roles in the inventory.", "yellow"))
    if not answer:
        return [summary_line(report), *details]
    count = Text(plain_summary_line(report), "dim")
    return [Text(answer[0], "bold green"), *map(_indented, answer[1:]), *details, count]


def summary_line(report: ReportData) -> Text:
    """Count the changes of a run: `galera.deploy: 12 changed on 3 hosts in 41.2 s`."""
    return Text.assemble(*_summary_parts(report))


def plain_summary_line(report: ReportData) -> str:
    """Return `summary_line` without colors. Every run stores it, so this does not need rich."""
    return "".join(text for text, _ in _summary_parts(report))


def _summary_parts(report: ReportData) -> list[tuple[str, str]]:
    """List the texts of the line, each with its style."""
    count = len(report.changed)
    verb = "changed"
    if report.dry_run:
        verb = "change pending" if count == 1 else "changes pending"
    where = f" on {format_count(len(_changed_hosts(report)), 'host')}" if count else ""
    failed = [status for status in report.hosts.values() if status.is_failure]
    parts = [(report.chain, "bold"), (": ", "")]
    if report.interrupted:
        parts.append(("interrupted, ", "bold red"))
    elif not report.ok:
        parts.append((f"failed ({count_statuses(failed, dry_run=report.dry_run)}), " if failed else "failed, ", "bold red"))
    parts.append((f"{count} {verb}{where}", "bold yellow" if count else "bold green" if report.ok else ""))
    if unknown := incomplete_hosts(report):
        parts.append((f", the rest is unknown on {format_count(len(unknown), 'host')}", "magenta"))
    return [*parts, (f" in {format_duration(report.duration)}", "")]


def _remarks(report: ReportData, answer: list[str]) -> list[Text]:
    """List the reasons that advise a command, and those of the outermost chain after its last change. No stage shows them."""
    if report.dry_run and report.changed:  # they may not hold after the changes
        return []
    remarks: list[str] = []
    is_after_changes = True
    for stage in reversed(report.stages):
        is_after_changes = is_after_changes and not stage.changed
        if stage.kind == "plan":
            is_last_word = is_after_changes and "/" not in stage.name
            remarks[:0] = [reason for reason in stage.decided if is_last_word or advised_chain(reason)]
            is_after_changes = is_after_changes and not report.answer  # the conclusion replaces what the chain thought earlier
    shown = "\n".join(answer)
    return [_indented(remark) for remark in dict.fromkeys(remarks) if remark not in shown]


# A failure


def _failure_summary(report: ReportData) -> list[Text]:
    first, *others = _causes(report)
    lines = [Text(first, "bold red"), *map(_indented, others)]
    unreached = unreached_hosts(report.stages)
    lines += [Text(line, "bold red") for line in report.unfinished if line not in unreached]
    lines += _destroyed(report)
    lines += _notes(report, "\n".join([first, *others]))
    lines += [Text(line) for line in (_skipped_steps(report), _progress(report)) if line]
    then, command = next_step(report)
    if command:
        lines += [Text(then, "bold"), Text(f"  {command}")]
    return lines


def _causes(report: ReportData) -> list[str]:
    """Say why a run failed. Hosts that failed for the same reason share a line."""
    groups: dict[tuple[str, str, Status], list[Failure]] = {}
    for failure in find_failures(report):
        if not (report.interrupted and failure.status in {Status.CANCELLED, Status.NOT_REACHED}):
            groups.setdefault((failure.stage, failure.reason, failure.status), []).append(failure)
    causes = list(groups.values())
    lines = report.error.splitlines()
    for failures in causes[:_MOST_CAUSES]:
        lines += _cause(report, failures)
    if others := [failure.host or failure.stage for failures in causes[_MOST_CAUSES:] for failure in failures]:
        lines.append(f"Also failed: {format_hosts(others)}. -v shows why.")

    lines += _left_out(report, causes)

    if report.interrupted:
        return [f"{report.chain} was interrupted.", *lines]
    if report.answer:
        return [report.answer, *lines]
    first, *rest = lines or ["no reason was given"]
    return [f"{report.chain} failed: {first}", *rest]


def _cause(report: ReportData, failures: list[Failure]) -> list[str]:
    failure = failures[0]
    if not failure.host:
        stage = report.stage(failure.stage)
        return [*"\n".join(stage.problems).splitlines(), *_position(stage)]
    first, *rest = failure.reason.splitlines() or ["no error message"]
    if len(rest) > _MOST_ERROR_LINES and "confirm=" not in failure.reason:  # a token confirms all that was shown
        rest = [f"... {len(rest) - _MOST_ERROR_LINES} more lines. -v shows them.", *rest[-_MOST_ERROR_LINES:]]
    where = format_hosts([each.host for each in failures])
    if failure.status is not Status.FAILED:
        where += f" {failure.status}"
    if len(report.stages) > 1:
        where += f" in '{failure.stage.replace('/', ' > ')}'"
    return [f"{where}: {first}", *rest]


def _position(stage: StageReport) -> list[str]:
    """Say where a check has stopped a stage between two batches. The last host before it may have caused the problem."""
    done = [host.host for host in stage.hosts if host.status in {Status.OK, Status.CHANGED}]
    left = [host.host for host in stage.hosts if host.status is Status.NOT_REACHED]
    if stage.kind != "stage" or not done or not left:
        return []
    name = stage.name.replace("/", " > ")
    return [f"'{name}' ran on {format_hosts(done)}, and stopped before {format_hosts(left)}."]


def _left_out(report: ReportData, causes: list[list[Failure]]) -> list[str]:
    """Name the hosts that a stage did not reach, because an earlier host failed."""
    lines = []
    for name in dict.fromkeys(failures[0].stage for failures in causes if failures[0].host):
        stage = report.stage(name)
        left = [host.host for host in stage.hosts if host.status is Status.NOT_REACHED]
        if left and stage.kind == "stage":
            lines.append(f"'{name.replace('/', ' > ')}' stopped before {format_hosts(left)}.")
    return lines


def _skipped_steps(report: ReportData) -> str:
    """Say what a failure has prevented. A chain that is a function has no list of its later steps."""
    if skipped := sum(stage.status is Status.NOT_REACHED for stage in report.stages):
        return f"Skipped {format_count(skipped, 'later step')}."
    is_nested = any("/" in failure.stage for failure in find_failures(report))
    return f"Skipped any later steps of {report.chain}." if is_nested else ""


def _progress(report: ReportData) -> str:
    """Say how far a run that failed has come."""
    if not report.changed:
        return "" if report.dry_run else "Nothing was changed."
    if report.dry_run:
        return f"Found {format_count(len(report.changed), 'change')} for {format_hosts(_changed_hosts(report))} until then."
    made, failed, undone = [], [], []  # a host for each change
    for host, task in list_tasks(report):
        made += [host] * task.lasting_changes
        failed += [host] * len(task.failed_changes)
        undone += [host] * len(task.undone_changes)
    sentences = []
    for form, hosts in (("Made {} on {}.", made), ("{} failed on {}.", failed), ("Undid {} on {}.", undone)):
        if hosts:
            sentences.append(form.format(format_count(len(hosts), "change"), format_hosts(list(dict.fromkeys(hosts)))))
    return " ".join(sentences)


# What every summary has


def _notes(report: ReportData, shown: str) -> list[Text]:
    """List what must not be overlooked. `shown` is the text above, which may name silent hosts already."""
    lines = _silent_hosts(report, shown)
    lines += _skipped_hosts(report)
    lines += _unknown_steps(report)
    warnings = [*(line for stage in report.stages for line in stage.warnings), *report.warnings]
    return lines + [Text(f"Warning: {line}", "yellow") for line in dict.fromkeys(warnings)]


def _destroyed(report: ReportData) -> list[Text]:
    """List the destructive changes. If many files were replaced, those of one host share a line."""
    if report.dry_run:  # its plan has them
        return []
    changes = [change for step in group_changes(report, diffs=False) for change in step.changes if change.is_destructive]
    is_long = len(changes) > _MOST_SINGLE_FILES
    lines = []
    replaced: dict[tuple[str, str], list[str]] = {}
    for change in changes:
        written = _REPLACED.match(change.shown[0])
        if written and is_long:
            replaced.setdefault((format_hosts(change.hosts), written[2]), []).append(written[1])
        else:
            lines.append(f"{format_hosts(change.hosts)}: {change.shown[0]}")
    for (hosts, folder), paths in replaced.items():
        lines.append(f"{hosts}: replaced {', '.join(dict.fromkeys(paths))}. The old content is in {folder}.")
    return [Text("Removed or replaced:", "bold"), *map(_indented, lines)] if lines else []


def _silent_hosts(report: ReportData, shown: str) -> list[Text]:
    """Name the hosts that did not answer their last read, although the chain went on."""
    last = {host.host: host for stage in report.stages if stage.kind == "plan" for host in stage.hosts}
    named = {word.strip(".,:;()") for word in shown.split()}
    named |= {failure.host for failure in find_failures(report)}
    silent = [host for host in last.values() if host.status.is_failure and host.status is not Status.NOT_REACHED]
    silent = [host for host in silent if host.host not in named]
    causes: dict[tuple[str, str], list[str]] = {}
    for host in silent:
        why = (host.error or host.reason).removeprefix(f"{host.host}: ")
        what = "Could not read" if host.status is Status.FAILED else "No answer from"
        causes.setdefault((what, _ADDRESS.sub("", why) if len(silent) > 1 else why), []).append(host.host)
    lines = [f"{what} {format_hosts(names)}: {why}" for (what, why), names in causes.items()][:_MOST_CAUSES]
    if others := [name for names in list(causes.values())[_MOST_CAUSES:] for name in names]:
        lines.append(f"Could not read {format_hosts(others)} either. -v shows why.")
    return [Text(line, "yellow") for line in lines]


def _skipped_hosts(report: ReportData) -> list[Text]:
    reasons: dict[str, dict[str, None]] = {}
    for stage in report.stages:
        for host in stage.hosts:
            if host.status is Status.SKIPPED and host.reason:
                reasons.setdefault(host.reason.removeprefix("skipped: "), {})[host.host] = None
    return [Text(f"Skipped {format_hosts(list(hosts))}: {reason}", "dim") for reason, hosts in reasons.items()]


def _unknown_steps(report: ReportData) -> list[Text]:
    """Name the steps of a dry run that depend on its changes. Their reasons describe the hosts without these changes."""
    names = []
    for stage in report.stages:
        if stage.status is Status.UNKNOWN or any(host.is_incomplete for host in stage.hosts):
            names.append(stage.name.rpartition("/")[2])
    if not names:
        return []
    return [
        Text(
            f"Only a real run can tell the rest of: {shorten_list(names)}. More changes may follow there. -v shows why.",
            "magenta",
        )
    ]


def _values(report: ReportData) -> list[Text]:
    """Return what the last stage has read as a small table. Hosts with the same values share a row."""
    table = answer_table(final_values(report))
    if not table.rows or (report.answer and table.columns != [""]):
        return []
    rows: dict[tuple[str, ...], list[str]] = {}
    for host, cells in table.rows.items():
        rows.setdefault(cells, []).append(host)
    shown = [(format_hosts(hosts), *cells) for cells, hosts in rows.items()][:_MOST_ROWS]
    header = [] if table.columns == [""] else [("", *table.columns)]
    widths = [max(map(len, column)) for column in zip(*header, *shown, strict=True)]

    lines = [_row(cells, widths, "dim") for cells in header]
    lines += [_row(cells, widths) for cells in shown]
    if len(rows) > _MOST_ROWS:
        lines.append(Text(f"  ... {len(rows) - _MOST_ROWS} more rows. -v shows all.", "dim"))
    elif table.has_more:
        lines.append(Text("  -v shows all fields.", "dim"))
    return lines


def _row(cells: tuple[str, ...], widths: list[int], style: str = "") -> Text:
    line = Text()
    for cell, width in zip(cells, widths, strict=True):
        line.append(f"  {cell:{width}}", style or cell_style(cell))
    line.rstrip()
    return line


def _indented(line: str) -> Text:
    return Text(f"  {line}")


def _changed_hosts(report: ReportData) -> list[str]:
    return list(dict.fromkeys(host.host for stage in report.stages for host in stage.hosts if host.changed))
