"""A run in one line: what is broken, and what still works."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from nornir_stack.results.report_data import ReportData, TaskReport, unreached_hosts
from nornir_stack.results.status import Status
from nornir_stack.text import join_words, shorten_list

_INVENTORY = re.compile(r" (?:-i ?|--inventory[ =])(?:'[^']*'|\S+)")  # in a command line. Another command needs it, too
_LIMIT = re.compile(r" --limit[ =](?:'[^']*'|\S+)")
_GIVE_UP = "Start the host and repeat the command. Only if it stays down, continue without it:"
_ASKS_FOR_FENCE = re.compile(r"\badd fenced=(\S+)\.$")
_ASKS_FOR_TOKEN = re.compile(r"repeat the command with (confirm=\w+)")
_TOKEN = re.compile(r" confirm=\S*")
_ARGUMENT = re.compile(r" '?\w+=")
_MOST_HOSTS = 6
_MOST_LINES = 4


@dataclass(frozen=True)
class Failure:
    """A host that failed in a stage, or a stage whose check or decision failed. Then `host` is empty.

    `remedy` is the chain that solves it, if there is one.
    """

    stage: str
    host: str
    status: Status
    reason: str
    remedy: str = ""


def headline(report: ReportData) -> str:
    """Say in one line what is broken and why, what still works, and what was changed. It is for people who read nothing else."""
    if report.interrupted:
        first = [report.error or "The run was interrupted."]
    elif report.ok:
        first = [_all_fine(report)]
    else:
        first = _broken(report)
    unreached = unreached_hosts(report.stages)
    left = [line for line in report.unfinished if line not in unreached]  # such as `db1 is still drained`
    return " ".join(map(_sentence, filter(None, (*first, *left, _changed(report)))))


def short_summary(report: ReportData) -> str:
    """Say in a few words how a run ended, without reasons and names. It is for a manager, and fits on a phone."""
    if report.interrupted:
        return "The run was interrupted."
    total = sum(status is not Status.SKIPPED for status in report.hosts.values())
    hosts = "1 host" if total == 1 else f"{total} hosts"
    if not report.ok:
        failed = {failure.host for failure in find_failures(report) if failure.host}
        return f"Failed on {len(failed)} of {hosts}." if failed else "The run found a problem."
    if missing := sum(status.is_failure for status in report.hosts.values()):
        return f"No answer from {missing} of {hosts}."
    return f"OK. {_changed(report)}." if total else "No host was selected."


def advice(report: ReportData) -> tuple[str, str]:
    """Return the first lines of a run that failed or was interrupted: its headline, and the next command.

    The command runs the chain that solves the first failure, or else the same chain again. Both texts are empty if the run ended
    well. The command is empty if it is not known, as in a notebook.
    """
    if report.ok:
        return "", ""
    then, command = next_step(report)
    return f"{headline(report)} {then}" if command else headline(report), command


def next_step(report: ReportData) -> tuple[str, str]:
    """Return some words that introduce the next command after a failure, and the command. It is empty if it is not known."""
    if report.interrupted:
        return "To continue:", report.command
    if remedy := next((failure.remedy for failure in find_failures(report)), ""):
        solution = _remedy_command(report, remedy)
        if solution != report.command:  # this command was just refused
            gives_up = " lost=" in remedy
            return (_GIVE_UP if gives_up else "To solve this:"), solution
    for failure in find_failures(report):
        fence = _ASKS_FOR_FENCE.search(failure.reason)
        if fence and report.command:
            return "Only when you have checked this, continue with:", f"{report.command} fenced={fence[1]}"
        token = _ASKS_FOR_TOKEN.search(failure.reason)
        if token and report.command:
            return "Only if you want this, continue with:", f"{_TOKEN.sub('', report.command)} {token[1]}"
    return _repetition(report)


def _repetition(report: ReportData) -> tuple[str, str]:
    """Advise the same command again, unless a task has rejected its arguments."""
    if not _ARGUMENT.search(report.command):
        return "When this is solved, continue with:", report.command
    if any(task.is_usage_error for _, task in list_tasks(report)):
        return "", ""
    return "Solve this or correct the arguments, and continue with:", report.command


def list_tasks(report: ReportData) -> Iterator[tuple[str, TaskReport]]:
    """List the tasks of all stages, each with its host."""
    for stage in report.stages:
        for host in stage.hosts:
            for task in host.tasks:
                yield host.host, task


def _remedy_command(report: ReportData, remedy: str) -> str:
    """Add the inventory of the run. The same chain also keeps its limit, or it would change hosts that the operator has left out."""
    words = ["nornir-stack run"]
    words += _INVENTORY.findall(report.command)[:1]
    words.append(f" {remedy}")
    if remedy.split(maxsplit=1)[0] == report.chain and not _LIMIT.search(remedy):
        words += _LIMIT.findall(report.command)
    return "".join(words)


def answer_of(report: ReportData) -> tuple[str, ...]:
    """Return what a chain that ended well says about its result: its conclusion, or the reasons of a decision at its end."""
    if not report.ok or not report.stages or (report.dry_run and report.changed):
        return ()
    if report.answer:
        return (report.answer,)
    last = report.stages[-1]
    return last.decided if last.kind == "plan" and "/" not in last.name else ()


def incomplete_hosts(report: ReportData) -> list[str]:
    """List the hosts on which a real run may do more than this dry run shows. A host that failed is not one of them."""
    statuses = report.hosts
    incomplete = {host.host for stage in report.stages for host in stage.hosts if host.is_incomplete}
    return [host for host, status in statuses.items() if host in incomplete and not status.is_failure]


def find_failures(report: ReportData) -> list[Failure]:
    """List what failed by itself. What was not reached after another failure is left out.

    Hosts that did not answer a plan do not count. Its decision can go on without them, or say what that means.
    """
    found: list[Failure] = []
    for stage in report.stages:
        hosts = [
            Failure(
                stage.name,
                host.host,
                host.status,
                (host.error or host.reason).removeprefix(f"{host.host}: "),
                next((task.remedy for task in host.tasks if task.remedy), ""),
            )
            for host in stage.failed_hosts
            if host.status is not Status.NOT_REACHED
        ]
        found += hosts
        if stage.status.is_failure and not hosts and not (stage.status is Status.NOT_REACHED and found):
            found.append(Failure(stage.name, "", stage.status, next(iter(stage.problems), ""), stage.remedy))
    return found


def _broken(report: ReportData) -> list[str]:
    failures = find_failures(report)
    if not failures:
        return [f"The run failed: {_in_one_line(report.error)}"]
    first = failures[0]
    if not first.host:
        verb = "did not finish" if first.status is Status.NOT_REACHED else "failed"
        return [f"{report.chain} {verb}: {_in_one_line(first.reason)}"]
    hosts = {failure.host: failure.status for failure in reversed(failures) if failure.host}
    same = [host for host in report.hosts if hosts.get(host) is first.status]
    others = [host for host in hosts if host not in same]
    lines = [f"{_names(same)} {_verb(first.status, len(same))}"]
    if reason := _in_one_line(first.reason):
        is_shared = len({failure.reason for failure in failures if failure.host in same}) == 1
        lines = [f"{lines[0]}: {reason}" if is_shared else f"{lines[0]}. {first.host}: {reason}"]
    if others:
        lines.append(f"Also failed: {_names(others)}")
    unfinished = [host for host, status in report.hosts.items() if host not in hosts and status is Status.NOT_REACHED]
    fine = [host for host, status in report.hosts.items() if not (host in {*hosts, *unfinished} or status is Status.SKIPPED)]
    if all(failure.host for failure in failures):  # else a check found a problem, perhaps on one of these
        lines += [f"No failure on {_names(fine)}"] if fine else []
        lines += [f"Unfinished: {_names(unfinished)}"] if unfinished else []
    return lines


def _all_fine(report: ReportData) -> str:
    statuses = {host: status for host, status in report.hosts.items() if status is not Status.SKIPPED}
    missing = [host for host, status in statuses.items() if status.is_failure]  # a plan knows how to go on without them
    if not statuses:
        return "No host was selected"
    if missing:
        return f"{len(statuses) - len(missing)} of {len(statuses)} hosts are OK. No answer from {_names(missing)}"
    if len(statuses) == 1:
        return f"{next(iter(statuses))} is OK"
    return f"All {len(statuses)} hosts are OK"


def _changed(report: ReportData) -> str:
    count = len({host for host, task in list_tasks(report) if task.lasting_changes})
    if report.changed and not count:
        return "No change succeeded"
    hosts = "1 host" if count == 1 else f"{count} hosts"
    if count and incomplete_hosts(report):
        return f"Changes are pending on {hosts}, and more may follow"
    if report.dry_run:
        return f"Changes are pending on {hosts}" if count else "No changes are pending" if report.ok else ""
    return f"{hosts} changed" if count else "Nothing was changed"


def _names(hosts: list[str]) -> str:
    return join_words(hosts) if len(hosts) <= _MOST_HOSTS else shorten_list(hosts, _MOST_HOSTS - 1)


def _verb(status: Status, count: int) -> str:
    if status is Status.UNREACHABLE:
        return "is unreachable" if count == 1 else "are unreachable"
    return str(status)


def _in_one_line(text: str) -> str:
    """Join lines. Of a long list, the beginning has the problem, and the last line has the remedy."""
    lines = [" ".join(line.split()) for line in text.splitlines() if line.strip()]
    lines = [line if line.endswith(":") else _sentence(line) for line in lines]
    return " ".join(lines if len(lines) <= _MOST_LINES else (*lines[: _MOST_LINES - 1], "…", lines[-1]))


def _sentence(text: str) -> str:
    return text if text.endswith((".", "?", "!")) else f"{text}."
