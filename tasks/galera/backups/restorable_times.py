"""Find the times to which a cluster can be restored if all its members are lost. No host is contacted."""

from collections.abc import Iterable, Sequence

from nornir_stack import Survey
from nornir_stack.tasks.galera.backups.catalog import Backup, BackupStore, restore_chain
from nornir_stack.tasks.galera.backups.find_binlogs import UNKNOWN_END, find_end, list_sources
from nornir_stack.text import format_utc

Window = tuple[int, int]
"""The first and last second, since 1970, of a period without a gap."""


def restore_window(backup: Backup, store: BackupStore) -> Window:
    """Return the times that a backup and the binary logs in its store can restore. Without logs, this is only its own time."""
    sources = [source for source in list_sources(backup, store, {}) if source.end != UNKNOWN_END]
    return backup.finished, find_end(backup, sources)


def merge_windows(windows: Iterable[Window]) -> list[Window]:
    """Join periods that overlap or touch, oldest first."""
    merged: list[Window] = []
    for start, end in sorted(windows):
        if merged and start <= merged[-1][1]:
            merged[-1] = merged[-1][0], max(merged[-1][1], end)
        else:
            merged.append((start, end))
    return merged


def find_windows(survey: Survey[BackupStore]) -> list[Window]:
    """Return the periods of which each second can be restored, oldest first. Single backups without binary logs do not count."""
    found = [
        restore_window(one, store) for _, store in survey.items() for one in store.backups if restore_chain(one, store.backups)
    ]
    return [(start, end) for start, end in merge_windows(found) if start < end]


def describe_windows(windows: Sequence[Window]) -> list[str]:
    """Return a sentence for each period, and for each gap between two of them, oldest first."""
    lines: list[str] = []
    for position, (start, end) in enumerate(windows):
        if position:
            before = format_utc(windows[position - 1][1])
            lines.append(f"Gap from {before} to {format_utc(start)} UTC: no binary logs of this time are stored.")
        lines.append(f"Each time from {format_utc(start)} to {format_utc(end)} UTC can be restored.")
    return lines
