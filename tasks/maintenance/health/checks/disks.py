"""File systems: used space, used inodes, and when they will be full."""

from collections.abc import Iterator
from dataclasses import dataclass

from nornir_stack.tasks.maintenance.health.check_definition import (
    Context,
    Gauge,
    HealthCheck,
    HealthProblem,
    severity_above,
    severity_below,
)
from nornir_stack.tasks.maintenance.health.checks.logs import LOGS
from nornir_stack.tasks.maintenance.health.trends import Growth, describe_growth, disk_points, estimate_growth
from nornir_stack.text import format_days, format_size, shorten_list

# File systems in memory, read-only images, and second views of other file systems.
_IGNORED_TYPES = frozenset({"tmpfs", "devtmpfs", "squashfs", "iso9660", "udf", "efivarfs", "ramfs", "nsfs", "autofs"})
_MIN_DAILY_GROWTH = 0.005  # of the disk's size; slower growth gives no warning
_MAX_FORECAST_DAYS = 366.0


@dataclass(frozen=True)
class Disk:
    """A mounted file system. `free` is the space for normal users."""

    mount: str
    source: str
    type: str
    size: int
    used: int
    free: int
    inodes: int = 0
    inodes_used: int = 0

    @property
    def percent(self) -> float:
        """Used space as df(1) counts: the space that is reserved for root is neither used nor free."""
        return 100 * self.used / (self.used + self.free) if self.used + self.free else 0.0

    @property
    def inodes_percent(self) -> float:
        return 100 * self.inodes_used / self.inodes if self.inodes else 0.0


def parse_disks(text: str) -> tuple[Disk, ...]:
    """Parse `df --output=size,used,avail,itotal,iused,fstype,source,target` with its head."""
    found = []
    for line in text.splitlines()[1:]:
        *numbers, kind, source, mount = line.split(maxsplit=7)
        if kind not in _IGNORED_TYPES and numbers[0] != "0":
            size, used, free, inodes, inodes_used = (int(number) if number.isdigit() else 0 for number in numbers)
            found.append(Disk(mount, source, kind, size, used, free, inodes, inodes_used))
    return tuple(found)


def disk_problems(disks: tuple[Disk, ...], context: Context) -> Iterator[HealthProblem]:
    """Report disks that are nearly full, or will be soon."""
    care = context.care
    for disk in disks:
        growth = estimate_growth(disk_points(context.history, disk.mount), disk.free)
        severities = [severity_above(disk.percent, care.disk_used)]
        if growth and growth.full_in is not None and growth.per_day > disk.size * _MIN_DAILY_GROWTH:
            severities.append(severity_below(growth.full_in, care.full_in))
        if severity := "severe" if "severe" in severities else next(filter(None, severities), None):
            text = f"{disk.percent:.0f} % full, {format_size(disk.free)} free"
            logs = _largest_logs(disk, disks, context)
            yield HealthProblem(severity, f"disk {disk.mount}", f"{text}{_format_forecast(growth)}{logs}.")
        if severity := severity_above(disk.inodes_percent, care.inodes_used):
            text = f"{disk.inodes_percent:.0f} % of the inodes are used, {disk.inodes - disk.inodes_used} are free. Delete small files."
            yield HealthProblem(severity, f"inodes {disk.mount}", text)


def _format_forecast(growth: Growth | None) -> str:
    if growth is None or growth.full_in is None or growth.full_in > _MAX_FORECAST_DAYS:
        return ""
    return f"; full in {format_days(growth.full_in)}: {describe_growth(growth)}"


def _largest_logs(disk: Disk, disks: tuple[Disk, ...], context: Context) -> str:
    """Name the largest logs on a disk."""

    def mount_of(path: str) -> str:
        mounts = (one.mount for one in disks if path.startswith(one.mount.rstrip("/") + "/"))
        return max(mounts, key=len, default="")

    logs = [log for log in context.readings.get(LOGS).large if mount_of(log.path) == disk.mount]
    return f"; largest logs: {shorten_list((f'{log.path} ({format_size(log.size)})' for log in logs), 2)}" if logs else ""


def disk_gauges(disks: tuple[Disk, ...]) -> Iterator[Gauge]:
    """Return free bytes and the used share of each disk."""
    for disk in disks:
        labels = {"mount": disk.mount}
        yield Gauge("disk_free_bytes", "Free space of a file system", disk.free, labels)
        yield Gauge("disk_used_ratio", "Used share of a file system", disk.percent / 100, labels)


DISKS = HealthCheck(
    name="disks",
    script="limit 10 df -l -B1 --output=size,used,avail,itotal,iused,fstype,source,target",
    parse=lambda sections: parse_disks(sections["disks"]),
    find_problems=disk_problems,
    gauges=disk_gauges,
)
