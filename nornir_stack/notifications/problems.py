"""What is wrong according to the report of a scheduled job."""

from collections.abc import Sequence
from dataclasses import dataclass

from nornir_stack.redaction.masking import redact_fields
from nornir_stack.reports.report import Report
from nornir_stack.results.report_data import StageReport
from nornir_stack.results.status import Status
from nornir_stack.text import format_time

_NONE_ANSWERS = "None of these hosts answers. If the network of this computer is down, the service may well work."


@dataclass(frozen=True)
class Problems:
    """What is wrong in one part of a job. No lines mean that all is well.

    Attributes:
        lines: What is wrong.
        commands: What to do, as complete command lines.
        effect: What the problems mean, the severity first, if the chain says so.
        is_outage: A whole service is down.
        down: The hosts whose service is down.
        unreachable: The hosts that did not answer at all.
    """

    lines: tuple[str, ...] = ()
    commands: tuple[str, ...] = ()
    effect: str = ""
    is_outage: bool = False
    down: tuple[str, ...] = ()
    unreachable: tuple[str, ...] = ()

    def __post_init__(self) -> None:
        redact_fields(self, "lines", "commands", "effect")


@dataclass(frozen=True)
class Incident:
    """Problems that were reported.

    Attributes:
        since: In seconds since 1970.
        down: The hosts whose service is down.
        held: The parts of other jobs that failed during this outage, and sent no message.
    """

    since: float
    lines: tuple[str, ...]
    effect: str = ""
    is_outage: bool = False
    down: tuple[str, ...] = ()
    held: tuple[str, ...] = ()

    @property
    def started(self) -> str:
        """The local time when the problem was found."""
        return format_time(self.since)


def problems_of(report: Report, commands: Sequence[str]) -> Problems:
    """Return what is wrong according to a report. Only after a failure is its answer the effect of the problems."""
    effect = report.answer if report.failed else ""
    is_outage = report.failed and report.is_outage
    lines = report_lines(report)
    if is_outage and set(report.hosts.values()) - {Status.SKIPPED} == {Status.UNREACHABLE}:
        lines = (_NONE_ANSWERS, *lines)
    unreachable = tuple(host for host, status in report.hosts.items() if status is Status.UNREACHABLE)
    return Problems(lines, tuple(commands), effect, is_outage, report.down, unreachable)


def report_lines(report: Report) -> tuple[str, ...]:
    """List what is wrong according to a report: failures, warnings, and the pending changes of a dry run."""
    if not report.exit_code:
        return ()
    found = [report.error, *(line for stage in report.stages for line in _failures(stage))]
    found += [line for stage in report.stages for line in stage.warnings]
    found += _pending_changes(report) if report.dry_run else ()
    found = list(filter(None, found)) or [*report.unfinished, *_unknown_hosts(report)] or ["The run was interrupted."]
    return tuple(dict.fromkeys(" ".join(line.split()) for text in found for line in text.splitlines() if line.strip()))


def _failures(stage: StageReport) -> list[str]:
    """List the failures of a stage. The problem of a plan says what the hosts without an answer mean."""
    if stage.status is Status.NOT_REACHED or not (stage.status.is_failure or stage.failed_hosts):
        return []
    failed = [host for host in stage.hosts if host.status.is_failure and host.status is not Status.NOT_REACHED]
    if stage.problems and (stage.kind == "plan" or not failed):
        return list(stage.problems)
    return [f"{one.host}: {(one.error or one.reason or str(one.status)).removeprefix(f'{one.host}: ')}" for one in failed]


def _pending_changes(report: Report) -> list[str]:
    tasks = [(host.host, task) for stage in report.stages for host in stage.hosts for task in host.tasks if task.changed]
    lines = []
    for host, task in tasks:
        lines += [f"{host} would change: {change}" for change in task.changes or (task.task,)]
        if task.ends_early:
            lines.append(f"{host}: more changes may follow: {task.reason}")
    return lines


def _unknown_hosts(report: Report) -> list[str]:
    """List the hosts whose state a dry run does not know."""
    found = [(stage, host) for stage in report.stages for host in stage.hosts if host.status is Status.UNKNOWN]
    return [f"{host.host}: unknown in {stage.name}: {host.reason or 'no reason was given'}" for stage, host in found]
