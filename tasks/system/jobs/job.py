"""What timers and cron jobs share."""

import re

from nornir.core.task import Task

from nornir_stack import UsageError
from nornir_stack.tasks.system.people.read_accounts import check_name
from nornir_stack.tasks.system.systemd.unit_files import require_no_secret

HEADER = "# A job of nornir-stack. The next run replaces your changes."
_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_-]*")  # Debian's cron skips files with other characters
_ONE_LINE = re.compile(r"[^\x00-\x1f]+")


def check_job(task: Task, *, label: str, command: str, schedule: str, user: str, present: bool) -> None:
    """Raise UsageError for arguments that would give another job than was meant, and SecretError for a secret."""
    if not _NAME.fullmatch(label):
        raise UsageError(f"label: {label!r} is not the name of a job. Use only letters, digits, _ and -.")
    check_name("user", user)
    if present:
        require_no_secret(task, "command", command)
    for parameter, value in (("command", command), ("schedule", schedule)):
        if present and not _ONE_LINE.fullmatch(value.strip()):
            raise UsageError(f"{parameter}: write one line, or remove the job with present=no.")
