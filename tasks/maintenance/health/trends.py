"""The history of a host's measurements, and forecasts from it. A host has a file of JSON lines on this machine."""

import fcntl
import os
import re
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from statistics import median

from nornir_stack import state_folder
from nornir_stack.stored_formats import StoredFormat
from nornir_stack.text import format_size, format_time

DAY = 86400.0
# One sample in half an hour is kept for two days, and one a day for 400 days.
_MIN_GAP, _RECENT, _MAX_AGE = DAY / 48, 2 * DAY, 400 * DAY
_WINDOWS = (3 * DAY, 14 * DAY)
_MIN_POINTS, _MIN_SPAN = 3, DAY / 4
_DROP = 0.05  # A larger drop is a clean-up. The growth before it says nothing about the future.
_FORMAT = StoredFormat("a measurement")
_UNSAFE = re.compile(r"[^A-Za-z0-9.-]")

Point = tuple[float, float]


@dataclass(frozen=True)
class Sample:
    """What the history keeps of one check: used bytes by mount, sizes of large logs by path, and the size of /var/log."""

    when: float
    boot_id: str = ""
    disks: Mapping[str, int] = field(default_factory=dict)
    logs: Mapping[str, int] = field(default_factory=dict)
    logs_size: int = 0
    oom_kills: int = 0


@dataclass(frozen=True)
class Growth:
    """Growth in bytes per day, and its start. `full_in` is in days."""

    per_day: float
    since: float
    full_in: float | None = None


def history_folder() -> Path:
    """Return the folder of the histories."""
    return state_folder() / "history"


def _history_file(host: str, machine_id: str) -> Path:
    """Return the file of a host. A reinstalled host has another machine ID, and gets a new history."""
    return history_folder() / f"{_UNSAFE.sub('_', host)}-{_UNSAFE.sub('_', machine_id)[:12] or 'unknown'}.jsonl"


def append_sample(host: str, machine_id: str, sample: Sample) -> tuple[Sample, ...]:
    """Add a sample to the history of a host, and return the history. Two simultaneous runs both add theirs."""
    history_folder().mkdir(parents=True, exist_ok=True, mode=0o700)
    with _history_file(host, machine_id).open("a+") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        file.seek(0)
        before = parse_samples(file.read())
        kept = downsample([*before, sample])
        if len(kept) == len(before) + 1:
            file.write(("\n" if before else "") + _format_sample(sample))
        else:
            # In place and under the lock, because another run that waits for the lock has this file open.
            file.truncate(0)
            file.write("\n".join(map(_format_sample, kept)))
        file.flush()
        os.fsync(file.fileno())
    return kept


def _format_sample(sample: Sample) -> str:
    return _FORMAT.format_json(asdict(sample), indent=None).rstrip()


def read_history(host: str, machine_id: str) -> tuple[Sample, ...]:
    """Read the history of a host, oldest first."""
    path = _history_file(host, machine_id)
    return parse_samples(path.read_text()) if path.exists() else ()


def parse_samples(text: str) -> tuple[Sample, ...]:
    """Parse a history. Lines that a crash cut are ignored."""
    found = []
    for line in text.splitlines():
        try:
            found.append(Sample(**_FORMAT.parse_json(line, where=str(history_folder()))))
        except ValueError, TypeError:
            continue
    return tuple(sorted(found, key=lambda sample: sample.when))


def downsample(samples: Sequence[Sample]) -> tuple[Sample, ...]:
    """Drop samples that are too old or too close to each other. The newest one always stays."""
    newest = samples[-1]
    kept: list[Sample] = []
    for sample in samples[:-1]:
        age = newest.when - sample.when
        gap = _MIN_GAP if age <= _RECENT else DAY * 0.9
        if 0 <= age <= _MAX_AGE and (not kept or sample.when - kept[-1].when >= gap):
            kept.append(sample)
    return (*kept, newest)


def estimate_growth(points: Sequence[Point], free: float) -> Growth | None:
    """Estimate the growth of a size. None if it does not grow, or if there are too few points.

    The estimate is the median of the slopes of all pairs (Theil-Sen), so a single outlier counts little. The steeper one of two
    windows counts, 3 or 14 days, because an early warning is better than a late one. Points before a clean-up do not count.

    Args:
        points: Times and sizes, oldest first.
        free: Bytes that are left.
    """
    after = _since_drop(points)
    slopes = [slope for window in _WINDOWS if (slope := _median_slope(after, window)) is not None]
    fastest = max(slopes, default=0.0)
    if fastest <= 0:
        return None
    return Growth(fastest * DAY, _growth_start(after), round(free / fastest / DAY, 1))


def describe_growth(growth: Growth) -> str:
    """Describe a growth: `grows by 5G a day since 2026-11-14 03:00`."""
    return f"grows by {format_size(growth.per_day)} a day since {format_time(growth.since)}"


def _since_drop(points: Sequence[Point]) -> Sequence[Point]:
    start = 0
    for i in range(1, len(points)):
        if points[i][1] < points[i - 1][1] * (1 - _DROP):
            start = i
    return points[start:]


def _median_slope(points: Sequence[Point], window: float) -> float | None:
    near = [point for point in points if points[-1][0] - point[0] <= window]
    if len(near) < _MIN_POINTS or near[-1][0] - near[0][0] < _MIN_SPAN:
        return None
    return median((b[1] - a[1]) / (b[0] - a[0]) for i, a in enumerate(near) for b in near[i + 1 :] if b[0] > a[0])


def _growth_start(points: Sequence[Point]) -> float:
    """Find the last point that was not larger than the one before it."""
    for i in range(len(points) - 1, 0, -1):
        if points[i][1] <= points[i - 1][1]:
            return points[i][0]
    return points[0][0]


def disk_points(history: Sequence[Sample], mount: str) -> list[Point]:
    """List the used bytes of a mount, for `estimate_growth`."""
    return [(sample.when, sample.disks[mount]) for sample in history if mount in sample.disks]


def log_points(history: Sequence[Sample], path: str) -> list[Point]:
    """List the sizes of a log. Samples have only large logs, so a missing log counts as empty."""
    return [(sample.when, sample.logs.get(path, 0)) for sample in history]


def new_oom_kills(history: Sequence[Sample]) -> int:
    """Count the processes that the kernel killed since the last check or since the boot, because memory ran out.

    Checks within half an hour count as one: a run that writes metrics checks twice, and both must report the same.
    """
    if not history:
        return 0
    now = history[-1]
    earlier = (sample for sample in reversed(history[:-1]) if now.when - sample.when >= _MIN_GAP)
    before = next((sample for sample in earlier if sample.boot_id == now.boot_id), None)
    return now.oom_kills - (before.oom_kills if before else 0)
