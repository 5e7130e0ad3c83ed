"""Report a problem once, again when it changes, and when it is solved."""

import hashlib
import re
import sys
import time
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

from nornir.core import Nornir

from nornir_stack.inventory.schedule_settings import ScheduleData, schedule_settings
from nornir_stack.notifications.incident_files import changing_state, job_lock, open_incidents
from nornir_stack.notifications.mail_and_chat import notify
from nornir_stack.notifications.message_text import format_end, format_message, format_title
from nornir_stack.notifications.problems import Incident, Problems, problems_of
from nornir_stack.reports.report import Report

# A number that is a measurement, such as `86`, `1.5K` or `12:30`. Not one in a name or an address: db1, 10.0.0.5. How long the
# library waited for an answer differs, too: a router or the kernel can report earlier that a host is down.
_NUMBER = re.compile(r" within \d+ s\b|(?<![\w.:-])\d+(?:[.,:]\d+)?(?:[KMGT]|%)?(?![\w.:-]*\w)")
_WORD = re.compile(r"\w[\w.-]*\w|\w")  # such as a host name
# What other jobs say about a host that is down, and the headline of the health check. Anything else may be the cause.
_IS_DOWN = re.compile(
    r"\b(no answer|(does|did) not answer|not reachable|(is|be) down)\b"
    r"|\.service (The unit failed|The service starts at boot|Crash loop)"
    r"|^Severe problems on ",
    re.IGNORECASE,
)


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


def describe_change(part: str, before: Incident | None, now: Problems, at: float) -> tuple[Incident | None, str]:
    """Compare what was reported with what is wrong now. Return the new state and a message, which is empty without news.

    Numbers do not count: a disk that is 87 % full after 86 % is the same problem. Nor do the details of an outage that continues.
    """
    if before and before.is_outage and now.is_outage:
        return before, ""
    if not now.lines:
        return None, format_end(part, before, now, at) if before else ""
    # A host that goes down begins a new incident. Earlier problems are not solved, even if that host can no longer show them.
    if before is None or now.is_outage or (not before.is_outage and set(now.down) - set(before.down)):
        incident = Incident(at, now.lines, now.effect, now.is_outage, now.down)
        return incident, format_message(format_title(part, "problem", incident), now.lines, now)

    incident = Incident(before.since, now.lines, now.effect, down=now.down)
    if before.is_outage or (before.down and not now.down):
        return incident, format_end(part, before, now, at)
    old, new = {_identity(line) for line in before.lines}, {_identity(line) for line in now.lines}
    if old == new:
        return before, ""
    marked = [line if _identity(line) in old else f"new: {line}" for line in now.lines]
    marked += [f"solved: {line}" for line in before.lines if _identity(line) not in new]
    marked.sort(key=lambda line: not line.startswith("new: "))
    return incident, format_message(format_title(part, "the problem has changed,", incident), marked, now)


def _identity(line: str) -> str:
    return _NUMBER.sub(lambda found: "" if found[0].startswith(" ") else "#", line)


def alert(job: str, parts: Mapping[str, Problems], send: Callable[[str], None]) -> None:
    """Send one message about what is new in the parts of a job. If nothing is new, send nothing.

    The state is written after `send` has returned. So a message that could not be delivered is sent again by the next run.
    """
    with changing_state(job) as state:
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
    """Return whether there are new problems, and each repeats a line of `reported`, or what it says about a host that is down."""
    known = {_identity(line) for line in before.lines} if before else set()
    new = [line for line in now.lines if _identity(line) not in known]
    down = {host for problems in reported for host in (*problems.down, *problems.unreachable)}
    lines = tuple(_identity(line) for problems in reported for line in problems.lines)

    def is_repeat(line: str) -> bool:
        if _identity(line).endswith(lines):
            return True
        named = down.intersection(_WORD.findall(line))
        if named.intersection(now.unreachable):  # this job has learned nothing else about that host
            return True
        return bool(named and _IS_DOWN.search(line))

    return bool(new) and all(map(is_repeat, new))


def add_to_outage(job: str, parts: Sequence[str]) -> None:
    """Note in the open outage of a job that parts of other jobs have failed. The message about its end names them."""
    with changing_state(job) as state:
        for name, incident in state.items():
            if incident.is_outage:
                state[name] = replace(incident, held=tuple(dict.fromkeys([*incident.held, *parts])))
