"""When a failed task is tried again, and how its attempts become one report."""

from dataclasses import replace

from nornir_stack.changes.log import Change
from nornir_stack.errors import CancelledError, DryRunUnknownError, RefusedError, UsageError
from nornir_stack.results.report_data import Attempt, TaskReport
from nornir_stack.results.status import Status

_MAX_PAUSE = 8.0


def can_retry(error: BaseException | None, changes: tuple[Change, ...]) -> bool:
    """Return whether another attempt can help, and cannot make a change twice."""
    if error is None or isinstance(error, (RefusedError, UsageError, DryRunUnknownError, CancelledError)):
        return False
    return all(change.idempotent for change in changes)


def pause_after(attempt: int) -> float:
    """Return the seconds before the next attempt. The first one has the number 0."""
    return min(2.0**attempt, _MAX_PAUSE)


def merge_attempts(last: TaskReport, earlier: tuple[TaskReport, ...]) -> TaskReport:
    """Return the report of the last attempt, with the changes of all attempts."""
    changed = last.changed or any(report.changed for report in earlier)
    return replace(
        last,
        status=Status.CHANGED if changed and last.status is Status.OK else last.status,
        changed=changed,
        diff="\n".join(filter(None, [*(report.diff for report in earlier), last.diff])),
        changes=tuple(change for report in (*earlier, last) for change in report.changes),
        failed_changes=sum((report.failed_changes for report in (*earlier, last)), ()),
        undone_changes=sum((report.undone_changes for report in (*earlier, last)), ()),
        diff_lengths=tuple(length for report in (*earlier, last) for length in report.diff_lengths),
        attempts=tuple(Attempt(one.status, one.error, one.started, one.duration) for one in (*earlier, last)),
    )
