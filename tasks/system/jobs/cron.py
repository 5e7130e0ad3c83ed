"""Jobs that cron starts."""

import re

from nornir.core.task import Task

from nornir_stack import Node, Result, UsageError, continues_dry_run, sh
from nornir_stack.tasks.system.jobs.job import HEADER, check_job
from nornir_stack.tasks.system.people.read_accounts import refuse_missing, require_user

_FIND_CRON = sh("grep -qsxE 'crond?' /proc/[0-9]*/comm", label="look for the process of cron")
# The values are those of crontab(5).
_WORDS = ("@reboot", "@yearly", "@annually", "@monthly", "@weekly", "@daily", "@midnight", "@hourly")
_MONTHS = ("jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec")
_DAYS = ("sun", "mon", "tue", "wed", "thu", "fri", "sat")
_FIELDS = (
    ("minute", range(60), ()),
    ("hour", range(24), ()),
    ("day", range(1, 32), ()),
    ("month", range(1, 13), _MONTHS),
    ("day of the week", range(8), _DAYS),
)
_PART = re.compile(r"(?P<single>\w{1,9})|(?:\*|(?P<first>\w{1,9})-(?P<last>\w{1,9}))(?:/[1-9]\d*)?", re.ASCII)


@continues_dry_run
def cron_job(
    task: Task, *, label: str, command: str = "", schedule: str = "", user: str = "root", present: bool = True
) -> Result[str]:
    """Run a command regularly, by a file in /etc/cron.d. Return its path. Raises RefusedError if cron does not run.

    Args:
        label: The name of the file. The task does not replace a file of others.
        command: One line for the shell. `%` needs no backslash.
        schedule: As in crontab(5), such as `30 3 * * 1-5` or `@daily`.
        user: Who runs the command.
        present: With no, remove the file.
    """
    check_job(task, label=label, command=command, schedule=schedule, user=user, present=present)
    node = Node(task)
    path = f"/etc/cron.d/{label}"
    with node.gate.planning():
        if not present:
            node.remove_file(path)
            return node.result(path)
        text = format_crontab(schedule, user, command)
        if not node.read(_FIND_CRON, exit_codes=(0, 1, 2)).ok:  # 2: a process has ended meanwhile
            refuse_missing(node, "cron does not run", "Install and start it, or use system.timer.")
        require_user(node, user)
        node.check_replaceable(path, text, header=HEADER)
        node.write_file(path, text, mode="0600", owner="root:root")
    return node.result(path)


def format_crontab(schedule: str, user: str, command: str) -> str:
    """Return the file of a job. Raise UsageError for a schedule that cron would skip without a word."""
    fields = schedule.split()
    if schedule.strip() not in _WORDS:
        if len(fields) != len(_FIELDS):
            raise UsageError(f"schedule: {schedule!r} is neither five fields, as in `30 3 * * 1-5`, nor a word such as @daily.")
        for field, (title, numbers, names) in zip(fields, _FIELDS, strict=True):
            if not all(_is_valid(part, numbers, names) for part in field.lower().split(",")):
                raise UsageError(f"schedule: {field!r} is not a valid {title}. Use * or {numbers[0]} to {numbers[-1]}.")
    if "\\%" in command:
        raise UsageError("command: write % without a backslash. The task adds it.")
    line = f"{' '.join(fields)} {user} {command.strip().replace('%', r'\%')}"
    return f"{HEADER}\nPATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin\n{line}\n"


def _is_valid(part: str, numbers: range, names: tuple[str, ...]) -> bool:
    match = _PART.fullmatch(part)
    if match is None:
        return False
    values = []
    for word in filter(None, match.groups()):
        if word in names:
            values.append(numbers[names.index(word)])
        elif word.isdecimal() and int(word) in numbers:
            values.append(int(word))
        else:
            return False
    return values == sorted(values)
