"""Write scheduled jobs as systemd units or as a crontab.

Each file begins with its format, and a checksum of the other lines. So a file that somebody else wrote or changed is never replaced.
"""

import hashlib
import os
import re
import shlex
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from nornir_stack.errors import UsageError
from nornir_stack.scheduler.jobs_and_times import Job
from nornir_stack.stored_formats import StoredFormat

UNITS = Path("/etc/systemd/system")
CRONTABS = Path("/etc/cron.d")
# After the timeout the job stops its running steps, and then aborts them. systemd kills what is left.
STOP_SECONDS = 300
_FORMAT = StoredFormat("the scheduled job")
_FIRST_LINE = re.compile(
    r"# Written by `nornir-stack schedule install` for (?P<inventory>.+), checksum (?P<sum>[0-9a-f]{16})\."
)


@dataclass(frozen=True)
class Schedule:
    """How the jobs of an inventory run.

    Attributes:
        inventory: The folder or Nornir's config.yaml, as an absolute path. Its parent is the current folder of the jobs.
        user: Who runs the jobs. His SSH keys and his history are used.
        program: The path of `nornir-stack`.
    """

    inventory: Path
    user: str
    program: str

    @property
    def name(self) -> str:
        """The name in units and job histories: `cloud` for /srv/cloud/inventory, /srv/cloud/config.yaml and /srv/cloud."""
        folder = self.inventory.parent if self.inventory.name in {"inventory", "config.yaml"} else self.inventory
        return re.sub(r"[^a-z0-9]+", "-", folder.name.lower()).strip("-") or "site"

    @property
    def crontab(self) -> str:
        """The name of the file in /etc/cron.d."""
        return f"nornir-stack-{self.name}"

    def command(self, job: Job) -> list[str]:
        return [self.program, "schedule", "run", job.name, "--inventory", str(self.inventory)]


def unit_name(schedule: Schedule, job: Job) -> str:
    """Return the name of a job's units, without `.timer` or `.service`."""
    return f"nornir-stack-{schedule.name}-{job.name}"


def systemd_files(schedule: Schedule, jobs: Iterable[Job]) -> dict[str, str]:
    """Return the units of the jobs: name to content."""
    files = {}
    for job in jobs:
        unit = unit_name(schedule, job)
        files[f"{unit}.service"] = _signed(schedule, _SERVICE.format(**_words(schedule, job)))
        files[f"{unit}.timer"] = _signed(schedule, _TIMER.format(**_words(schedule, job)))
    return files


# maintenance.check_health and maintenance.patch recognize the unit of a job by its name and its description.
_SERVICE = """\
[Unit]
Description={summary}
Wants=network-online.target
After=network-online.target

[Service]
Type=oneshot
User={user}
WorkingDirectory={folder}
ExecStart={command}
TimeoutStartSec={timeout}
"""
_TIMER = """\
[Unit]
Description={summary}

[Timer]
OnCalendar={calendar}
RandomizedDelaySec={delay}
Persistent=true

[Install]
WantedBy=timers.target
"""


def _words(schedule: Schedule, job: Job) -> dict[str, object]:
    return {
        "summary": _escaped(f"nornir-stack {schedule.name}: {job.summary}"),
        "user": schedule.user,
        "folder": _escaped(str(schedule.inventory.parent)),
        "command": " ".join(map(_quoted, schedule.command(job))),
        "timeout": job.timeout + STOP_SECONDS,
        "calendar": job.calendar,
        "delay": job.delay,
    }


def _escaped(text: str) -> str:
    return text.replace("%", "%%")  # systemd.unit(5), specifiers


def _quoted(word: str) -> str:
    """Quote a word of a command line, as systemd.service(5) describes."""
    if re.fullmatch(r"[\w/.:=@+,-]+", word):
        return word
    escaped = word.replace("\\", "\\\\").replace('"', '\\"').replace("$", "$$")
    return f'"{_escaped(escaped)}"'


def crontab_files(schedule: Schedule, jobs: Iterable[Job]) -> dict[str, str]:
    """Return the crontab of the jobs: its name and content."""
    lines = ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"]
    for job in jobs:
        command = shlex.join(schedule.command(job)).replace("%", "\\%")  # crontab(5): a bare % ends the line
        folder = shlex.quote(str(schedule.inventory.parent)).replace("%", "\\%")
        delay = f"sleep $(shuf -n 1 -i 0-{job.delay})"
        lines += [f"# {job.summary}", f"{job.cron} {schedule.user} cd {folder} && {delay} && {command}"]
    return {schedule.crontab: _signed(schedule, "\n".join([*lines, ""]))}


def _signed(schedule: Schedule, text: str) -> str:
    signature = f"# Written by `nornir-stack schedule install` for {schedule.inventory}, checksum {_checksum(text)}.\n"
    return _FORMAT.format_text(signature + text, as_comment=True)


def _checksum(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:16]


def is_own(schedule: Schedule, text: str) -> bool:
    """Check whether `schedule install` wrote a file for this inventory, by any path, and that it is unchanged."""
    path = owner(text)
    return bool(path) and os.path.realpath(path) == os.path.realpath(schedule.inventory)


def owner(text: str) -> str:
    """Return the inventory for which `schedule install` wrote a file, or '' if somebody else wrote or changed it."""
    first, _, rest = _FORMAT.parse_text(text, where="schedule").partition("\n")
    found = _FIRST_LINE.fullmatch(first)
    return found["inventory"] if found and found["sum"] == _checksum(rest) else ""


@dataclass(frozen=True)
class FileChanges:
    """What an installation changes in a folder. It keeps `foreign`: files that somebody else wrote or changed."""

    write: Mapping[str, str]
    delete: Sequence[str]
    foreign: Sequence[str]


def plan_files(schedule: Schedule, wanted: Mapping[str, str], found: Mapping[str, str]) -> FileChanges:
    """Compare the wanted files with the files that exist.

    Raises:
        UsageError: The files belong to another inventory with the same name.
    """
    foreign = [name for name in wanted if name in found and not is_own(schedule, found[name])]
    if other := next(filter(None, (owner(found[name]) for name in foreign)), ""):
        raise UsageError(f"The schedule '{schedule.name}' belongs to {other}. Rename the folder of one of the two inventories.")
    return FileChanges(
        write={name: text for name, text in wanted.items() if name not in foreign and found.get(name) != text},
        delete=[name for name, text in found.items() if name not in wanted and is_own(schedule, text)],
        foreign=foreign,
    )


def read_files(schedule: Schedule, folder: Path) -> dict[str, str]:
    """Read the files in a folder that have the name of a schedule, or that were installed by another path to its inventory."""
    texts = {
        path.name: path.read_text(encoding="utf-8", errors="surrogateescape")
        for path in sorted(folder.glob("nornir-stack-*"))
        if path.is_file() and (path.name.startswith(schedule.crontab) or os.access(path, os.R_OK))
    }
    for name, text in texts.items():
        _FORMAT.parse_text(text, where=str(folder / name))
    return {name: text for name, text in texts.items() if name.startswith(schedule.crontab) or is_own(schedule, text)}
