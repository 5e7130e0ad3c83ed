"""Restart a unit that started before one of its configuration files changed."""

from collections.abc import Sequence
from datetime import UTC, datetime

from nornir.core.task import Task

from nornir_stack import Duration, Node, Result, UsageError, continues_dry_run, observe, read_script, sh
from nornir_stack.tasks.system.settings import MIN_UPTIME
from nornir_stack.tasks.system.systemd.planned_starts import find_planned_start
from nornir_stack.tasks.system.systemd.services import UnitState, reload_note, reload_service, restart_unit, service

_TIMES = read_script("written_times.sh", "unit_and_file_times.sh")
_RELOAD_TIMES = read_script("written_times.sh", "reload_and_file_times.sh")


@continues_dry_run
def restart_if_stale(
    task: Task, *, unit: str, files: Sequence[str], reload: bool = False, min_uptime: Duration = MIN_UPTIME
) -> Result[UnitState]:
    """Make a service run with the present content of its files: enable it, start it, and restart it if a file is newer.

    The host knows when the service started and when each file was written. So if a run ends between the file and the restart, the
    next run restarts the service. Raises the errors of `system.service`.

    Args:
        unit: The systemd unit.
        files: Absolute paths. A folder counts as written when anything below it is added, changed or removed, so do not name one
            into which the service writes. A path also counts as written when a link in it is switched.
        reload: Reload the service instead of restarting it.
        min_uptime: Seconds for which the service must stay up afterwards.
    """
    if relative := [path for path in files if not path.startswith("/")]:
        raise UsageError(f"files: {relative[0]!r} is not an absolute path.")
    node = Node(task)
    stale = is_stale(node, unit, files, reload=reload)
    earlier = len(node.gate.changes)
    state = service(task, unit=unit, state="started", enabled=True, min_uptime=min_uptime).value
    started = any("systemctl start" in change.description for change in node.gate.changes[earlier:])
    if started or not stale:
        return node.result(state)
    options = {} if min_uptime == MIN_UPTIME else {"min_uptime": min_uptime}  # a dry run may show them
    state = node.run_task(reload_service if reload else restart_unit, unit=unit, **options) or state
    return node.result(state)


def is_stale(node: Node, unit: str, files: Sequence[str], *, reload: bool = False, ignore_pending: bool = False) -> bool:
    """Tell whether a unit started before one of its files was written. With `reload`, a later `reload_service` counts too."""
    # In a dry run the times on the host are still those of the old files. `would_change` knows the other changes.
    ignore_pending = ignore_pending or not node.gate.pending
    times = read_times(node, unit, files, ignore_pending=ignore_pending)
    if start := find_planned_start(node, unit):
        return start.is_before_change(node, files)
    if any(map(node.would_change, files)):
        return True
    return started_before_change(times) and not (reload and _has_reloaded(node, unit, files))


def read_times(node: Node, unit: str, files: Sequence[str], *, ignore_pending: bool = False) -> str:
    """Read when a unit started and when the files were written, for `started_before_change`."""
    read = sh(_TIMES, unit, *files, label=f"read the start of {unit} and the times of its files")
    return node.read(read, ignore_pending=ignore_pending).stdout


def _has_reloaded(node: Node, unit: str, files: Sequence[str]) -> bool:
    read = sh(_RELOAD_TIMES, reload_note(unit), *files, label=f"read when {unit} was reloaded")
    reloaded, *written = map(float, observe(node, read).lines)
    return all(time < reloaded for time in written)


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
    return datetime.strptime(f"{words[1]} {words[2]}", form).replace(tzinfo=UTC).timestamp()
