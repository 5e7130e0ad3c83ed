"""Backups, by the files that they leave (`maintenance: backups:`), and the archives of `maintenance.backup`."""

from collections.abc import Iterator
from dataclasses import dataclass

from nornir_stack import read_script
from nornir_stack.tasks.maintenance.health.check_definition import Context, Gauge, HealthCheck, HealthProblem, severity_above
from nornir_stack.tasks.maintenance.health.trends import DAY
from nornir_stack.text import format_days, format_size


@dataclass(frozen=True)
class BackupFiles:
    """The files of a backup: their number, and time, size and path of the newest one."""

    name: str
    newest: int = 0
    size: int = 0
    count: int = 0
    path: str = ""


def parse_backups(text: str) -> tuple[BackupFiles, ...]:
    """Parse for each backup: the number of files, the newest one (`TIME TYPE|SIZE PATH`), and for a folder its whole size."""
    found = []
    for part in text.split("\x1d")[1:]:
        name, count, *more = part.splitlines()
        if not more or not more[0]:
            found.append(BackupFiles(name))
            continue
        when, _, rest = more[0].partition(" ")
        size, _, path = rest.partition("|")[2].partition(" ")
        found.append(BackupFiles(name, int(when), int(more[1] if len(more) > 1 else size), int(count), path))
    return tuple(found)


def backup_problems(backups: tuple[BackupFiles, ...], context: Context) -> Iterator[HealthProblem]:
    """Report backups of the inventory that are missing, old or too small."""
    by_name = {one.name: one for one in backups}
    for name, declared in context.care.backups.items():
        subject, found = f"backup {name}", by_name.get(name)
        if found is None or not found.count:
            yield HealthProblem("severe", subject, f"No file matches {declared.files}.")
            continue
        age = (context.now - found.newest) / DAY
        if age > declared.days:
            severity = severity_above(age, (declared.days, 2 * declared.days)) or "warning"
            yield HealthProblem(severity, subject, f"The newest backup, {found.path}, is {format_days(age)} old.")
        if found.size < declared.least:
            text = f"The newest backup, {found.path}, has only {format_size(found.size)}, so it is incomplete."
            yield HealthProblem("severe", subject, text)


BACKUPS = HealthCheck(
    name="backups",
    script=read_script("backups.sh"),
    parse=lambda sections: parse_backups(sections["backups"]),
    find_problems=backup_problems,
    gauges=lambda backups: [
        Gauge("backup_newest_timestamp_seconds", "Time of the newest file of a backup", one.newest, {"backup": one.name})
        for one in backups
    ],
    argument=lambda care: "\n".join(f"{name}\t{backup.files}" for name, backup in care.backups.items()),
)
