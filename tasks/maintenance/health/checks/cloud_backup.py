"""The last run of `site.backup`. Only on the controller of a cloud that has its data in Ceph."""

from collections.abc import Iterator
from dataclasses import replace

from nornir_stack.tasks.keys.door import SECRET_RECORD
from nornir_stack.tasks.maintenance.health.check_definition import Context, Gauge, HealthCheck, HealthProblem
from nornir_stack.tasks.maintenance.health.trends import DAY
from nornir_stack.tasks.maintenance.settings import MAX_CLOUD_BACKUP_DAYS
from nornir_stack.tasks.storage.door import LAST_BACKUP, LastBackup, parse_backup_record
from nornir_stack.text import format_days

_SCRIPT = f"""\
set -- /etc/ceph/ceph.client.glance*.keyring
[ -e {SECRET_RECORD} ] && [ -e "$1" ] || exit
stat -c %Y {LAST_BACKUP} 2>/dev/null && cat {LAST_BACKUP} || echo 0
"""


def parse_last_backup(text: str) -> LastBackup | None:
    """Parse the time and the content of the record. None: the host is not such a controller."""
    if not text.strip():
        return None
    time, _, record = text.strip().partition("\n")
    return replace(parse_backup_record(record), time=int(time))


def cloud_backup_problems(backup: LastBackup | None, context: Context) -> Iterator[HealthProblem]:
    """Warn while the cloud has no recent backup off its machines."""
    if backup is None:
        return
    age = (context.now - backup.time) / DAY
    if not backup.time:
        yield HealthProblem("warning", "backup", "The cloud has no backup yet, or none since its restore. Run site.backup.")
    elif age > MAX_CLOUD_BACKUP_DAYS:
        yield HealthProblem("warning", "backup", f"The last backup of the cloud is {format_days(age)} old. Run site.backup.")
    elif not backup.is_elsewhere:
        text = f"{backup.store} is lost with the machine. Set 'host' or 'bucket' under 'site_backup'. Run site.backup."
        yield HealthProblem("warning", "backup", text)


def cloud_backup_gauges(backup: LastBackup | None) -> Iterator[Gauge]:
    """Give Prometheus the time of the backup."""
    if backup:
        yield Gauge("cloud_backup_timestamp_seconds", "Time of the last backup of the cloud", backup.time)


CLOUD_BACKUP = HealthCheck(
    name="cloud-backup",
    script=_SCRIPT,
    parse=lambda sections: parse_last_backup(sections["cloud-backup"]),
    find_problems=cloud_backup_problems,
    gauges=cloud_backup_gauges,
)
