"""Alerts of scheduled jobs: a problem is reported once, again when it changes, and when it is solved.

The state is a file for each job, in the folder of the run history.
"""

from __future__ import annotations

import fcntl
import hashlib
import re
import sys
import time
from contextlib import contextmanager
from dataclasses import asdict, dataclass, replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from nornir_stack.errors import LockedError, NornirStackError
from nornir_stack.inventory.common_keys import schedule_settings
from nornir_stack.notifications import notify
from nornir_stack.paths import state_folder
from nornir_stack.redaction import redact_fields
from nornir_stack.results import Report, Status
from nornir_stack.stored_formats import StoredFormat
from nornir_stack.text import format_duration, format_time, join_words

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence

    from nornir.core import Nornir

    from nornir_stack.inventory.common_keys import ScheduleData
    from nornir_stack.results import StageReport

MAX_LINES = 12
_FORMAT = StoredFormat("the state of a job", version=2)  # in format 1, the names of the parts are the keys
_NONE_ANSWERS = "None of these hosts answers. If the network of this computer is down, the service may well work."
# A number that is a measurement, such as `86`, `1.5K` or `12:30`. Not one in a name or an address: db1, 10.0.0.5. How long the
# library waited for an answer differs, too: a router or the kernel can report earlier that a host is down.
_NUMBER = re.compile(r" within \d+ s\b|(?<![\w.:-])\d+(?:[.,:]\d+)?(?:[KMGT]|%)?(?![\w.:-]*\w)")
_WORD = re.compile(r"\w[\w.-]*\w|\w")  # such as a host name


@dataclass(frozen=True)
class Problems:
    """What is wrong in one part of a job. No lines mean that all is well.

    Attributes:
        lines: What is wrong.
        commands: What to do, as complete command lines.
        effect: What the problems mean, the severity first, if the chain says so.
        is_outage: A whole service is down.
        down: The hosts whose service is down.
    """

    lines: tuple[str, ...] = ()
    commands: tuple[str, ...] = ()
    effect: str = ""
    is_outage: bool = False
    down: tuple[str, ...] = ()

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


def report_problems(nr: Nornir, job: str, found: Report | Iterable[str], *, commands: Sequence[str] = ()) -> int:
    """Report the problems of your own maintenance program as `nornir-stack schedule` does: each problem once, and its end.

        with nornir_stack.open("inventory") as nr:
            sys.exit(report_problems(nr, "cluster", status().run(nr, dry_run=True, job="cluster")))

    Args:
        nr: The inventory. Its `schedule` settings say who gets the message. It is also printed.
        job: A name for the program. Problems with the same name and the same inventory folder are compared.
        found: The report of a chain, or a sentence for each problem. No sentences mean that all is well.
        commands: What to do, as complete command lines.

    Returns:
        The exit code: that of the report, or 1 if there are problems.

    Raises:
        LockedError: The program is still running from its last start.
        NornirStackError: No channel delivered the message.
    """
    problems = problems_of(found, commands) if isinstance(found, Report) else Problems(tuple(found), tuple(commands))
    inventory = str(nr.config.inventory.options.get("path", ""))
    key = f"{job}-{hashlib.sha256(bytes(Path(inventory).expanduser().resolve())).hexdigest()[:6]}" if inventory else job
    with job_lock(key):
        alert(key, {job: problems}, partial(deliver, schedule_settings(nr.inventory)))
    return found.exit_code if isinstance(found, Report) else int(bool(problems.lines))


def deliver(settings: ScheduleData, message: str) -> None:
    """Print a message, and send it through the channels of the inventory. Raise NornirStackError if no channel works."""
    message = message.encode("utf-8", "backslashreplace").decode()  # files of hosts can have bytes that are not UTF-8
    sys.stdout.write(f"{message}\n")
    sys.stdout.flush()
    for error in notify(settings, message):
        sys.stderr.write(f"{error}\n")


def problems_of(report: Report, commands: Sequence[str]) -> Problems:
    """Return what is wrong according to a report. Only after a failure is its answer the effect of the problems."""
    effect = report.answer if report.failed else ""
    is_outage = report.failed and report.is_outage
    lines = report_lines(report)
    if is_outage and set(report.hosts.values()) - {Status.SKIPPED} == {Status.UNREACHABLE}:
        lines = (_NONE_ANSWERS, *lines)
    return Problems(lines, tuple(commands), effect, is_outage, report.down)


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


def describe_change(part: str, before: Incident | None, now: Problems, at: float) -> tuple[Incident | None, str]:
    """Compare what was reported with what is wrong now. Return the new state and a message, which is empty without news.

    Numbers do not count: a disk that is 87 % full after 86 % is the same problem. Nor do the details of an outage that continues.
    """
    if before and before.is_outage and now.is_outage:
        return before, ""
    if not now.lines:
        return None, _end_of(part, before, now, at) if before else ""
    # A host that goes down begins a new incident. Earlier problems are not solved, even if that host can no longer show them.
    if before is None or now.is_outage or (not before.is_outage and set(now.down) - set(before.down)):
        incident = Incident(at, now.lines, now.effect, now.is_outage, now.down)
        return incident, _message(_title(part, "problem", incident), now.lines, now)

    incident = Incident(before.since, now.lines, now.effect, down=now.down)
    if before.is_outage or (before.down and not now.down):
        return incident, _end_of(part, before, now, at)
    old, new = {_identity(line) for line in before.lines}, {_identity(line) for line in now.lines}
    if old == new:
        return before, ""
    marked = [line if _identity(line) in old else f"new: {line}" for line in now.lines]
    marked += [f"solved: {line}" for line in before.lines if _identity(line) not in new]
    marked.sort(key=lambda line: not line.startswith("new: "))
    return incident, _message(_title(part, "the problem has changed,", incident), marked, now)


def _title(part: str, what: str, incident: Incident) -> str:
    """Return the first line of a message, and the table if the effect has one. A phone shows only the beginning."""
    title = f"{part}: {what} since {incident.started}"
    if not incident.effect:
        return title
    headline, *table = incident.effect.splitlines()
    return "\n".join([f"{headline} ({title})", *table])


def _end_of(part: str, incident: Incident, now: Problems, at: float) -> str:
    """Say that a problem is solved, or that a service or its hosts are back and which problems remain."""
    duration = format_duration(at - incident.since)
    if not (incident.is_outage or incident.down):
        return "\n".join([f"{part}: solved after {duration}", *_shortened([f"  was: {line}" for line in incident.lines], 3)])
    lines = [f"was: {_headline(incident.effect)}"]
    if incident.held:
        lines.append(f"failed meanwhile, and not repeated yet: {', '.join(incident.held)}")
    lines += [f"remains: {line}" for line in (_headline(now.effect), *now.lines) if line]
    if incident.is_outage:
        return _message(f"Outage over after {duration} ({part})", lines, now)
    return _message(f"Back in service after {duration}: {join_words(incident.down)} ({part})", lines, now)


def _headline(effect: str) -> str:
    return effect.partition("\n")[0]


def _message(title: str, lines: Sequence[str], now: Problems) -> str:
    text = [title, *_shortened([f"  {line}" for line in lines])]
    if now.lines and now.commands:
        text += ["What to do:", *(f"  {command}" for command in now.commands)]
    return "\n".join(text)


def _shortened(lines: list[str], most: int = MAX_LINES) -> list[str]:
    more = len(lines) - most
    return [*lines[:most], f"  and {more} more lines"] if more > 1 else lines


def _identity(line: str) -> str:
    return _NUMBER.sub(lambda found: "" if found[0].startswith(" ") else "#", line)


def alert(job: str, parts: Mapping[str, Problems], send: Callable[[str], None]) -> None:
    """Send one message about what is new in the parts of a job. If nothing is new, send nothing.

    The state is written after `send` has returned. So a message that could not be delivered is sent again by the next run.
    """
    with _changing_state(job) as state:
        now = time.time()
        changes = {part: describe_change(part, state.get(part), problems, now) for part, problems in parts.items()}
        if news := [text for _, text in changes.values() if text]:
            send("\n\n".join(news))
        for part, (incident, _) in changes.items():
            if incident:
                state[part] = incident
            else:
                state.pop(part, None)


def has_new_problems(job: str, parts: Mapping[str, Problems]) -> bool:
    """Return whether `alert` would report a problem."""
    known = open_incidents(job)
    return any(found.lines and describe_change(part, known.get(part), found, time.time())[1] for part, found in parts.items())


def only_repeats(before: Incident | None, now: Problems, reported: Collection[Problems]) -> bool:
    """Return whether there are new problems, and each repeats a line of `reported`, or names a host that is down there."""
    known = {_identity(line) for line in before.lines} if before else set()
    new = [line for line in now.lines if _identity(line) not in known]
    down = {host for problems in reported for host in problems.down}
    lines = tuple(_identity(line) for problems in reported for line in problems.lines)
    return bool(new) and all(down.intersection(_WORD.findall(line)) or _identity(line).endswith(lines) for line in new)


def add_to_outage(job: str, parts: Sequence[str]) -> None:
    """Note in the open outage of a job that parts of other jobs have failed. The message about its end names them."""
    with _changing_state(job) as state:
        for name, incident in state.items():
            if incident.is_outage:
                state[name] = replace(incident, held=tuple(dict.fromkeys([*incident.held, *parts])))


@contextmanager
def _changing_state(job: str) -> Iterator[dict[str, Incident]]:
    """Give the incidents of a job to one process at a time. Save them unless the caller raises."""
    path = _job_file(job, "json")
    with _job_file(job, "state.lock").open("a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        known = _read_state(path)
        state = dict(known)
        yield state
        if state != known:
            temporary = path.with_suffix(".part")
            incidents = [[part, asdict(incident)] for part, incident in state.items()]
            temporary.write_text(_FORMAT.format_json({"incidents": incidents}), encoding="utf-8")
            temporary.replace(path)


def open_incidents(job: str) -> dict[str, Incident]:
    """Return the unsolved problems of a job, by part."""
    return _read_state(_job_file(job, "json"))


def _read_state(path: Path) -> dict[str, Incident]:
    try:
        fields = _FORMAT.parse_json(path.read_text(encoding="utf-8"), where=str(path))
        incidents = fields["incidents"] if isinstance(fields.get("incidents"), list) else fields.items()
        return {part: _parse_incident(incident) for part, incident in incidents}
    except OSError, ValueError, KeyError, TypeError, AttributeError:
        return {}  # the first run. After a damaged file the problems are reported again


def _parse_incident(data: Mapping[str, Any]) -> Incident:
    return Incident(
        since=float(data["since"]),
        lines=tuple(data["lines"]),
        effect=data.get("effect", ""),
        is_outage=data.get("is_outage", False),
        down=tuple(data.get("down", ())),
        held=tuple(data.get("held", ())),
    )


@contextmanager
def job_lock(job: str) -> Iterator[None]:
    """Hold the lock of a job, so that it does not overlap with itself. Raise LockedError if it is running."""
    path = _job_file(job, "lock")
    with path.open("a") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise LockedError(f"The job '{job}'", "its previous run") from None
        yield


def _job_file(job: str, suffix: str) -> Path:
    folder = state_folder() / "jobs"
    try:
        folder.mkdir(parents=True, exist_ok=True, mode=0o700)
    except OSError as error:
        raise NornirStackError(f"Cannot create {folder}: {error.strerror}.") from None
    return folder / f"{job}.{suffix}".replace("/", "-")
