"""Restart a unit that started before one of its configuration files changed."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timezone

from nornir.core.task import Task

from nornir_stack import Node, Result, read_script, sh
from nornir_stack.tasks.system.services import UnitState, restart_unit, service

_TIMES = read_script("unit_and_file_times.sh")


def restart_if_stale(task: Task, *, unit: str, files: Sequence[str]) -> Result[UnitState]:
    """Enable and start a unit, and restart it if it started before one of its files was written.

    So the next run restarts the unit if a run was interrupted between the file and the restart. Raises the errors of
    `system.service`.
    """
    node = Node(task)
    stale = is_stale(node, unit, files)
    earlier = len(node.gate.changes)
    state = service(task, unit=unit, state="started", enabled=True).value
    started = any("systemctl start" in change.description for change in node.gate.changes[earlier:])
    if stale and not started:
        state = node.run_task(restart_unit, unit=unit) or state
    return node.result(state)


def is_stale(node: Node, unit: str, files: Sequence[str]) -> bool:
    """Tell whether a unit started before one of its files was written."""
    # In a dry run the times on the host are still those of the old files. `would_change` knows the other changes.
    unchanged = not node.gate.pending
    times = node.read(
        sh(_TIMES, unit, *files, label=f"read the start of {unit} and the times of its files"), ignore_pending=unchanged
    )
    return started_before_change(times.stdout) or any(map(node.would_change, files))


def started_before_change(times: str) -> bool:
    """Return whether the unit's start, in the first line, is earlier than one of the files' times in the other lines."""
    first, *files = times.splitlines() or [""]
    start = _parse_timestamp(first)
    return start is not None and any(float(written) > start for written in files)


def _parse_timestamp(text: str) -> float | None:
    """Parse `Tue 2026-11-24 18:20:36.123456 UTC` to seconds since 1970. `n/a` and an empty text give None."""
    words = text.split()
    if len(words) != 4:  # noqa: PLR2004  day, date, time, zone
        return None
    form = "%Y-%m-%d %H:%M:%S.%f" if "." in words[2] else "%Y-%m-%d %H:%M:%S"
    return datetime.strptime(f"{words[1]} {words[2]}", form).replace(tzinfo=timezone.utc).timestamp()
