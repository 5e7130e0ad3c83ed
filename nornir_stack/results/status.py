"""The outcome of a task, a host or a stage."""

from collections.abc import Iterable
from enum import StrEnum


class Status(StrEnum):
    """The outcome of a task on a host, of a host in a stage, or of a stage."""

    OK = "ok"
    CHANGED = "changed"
    FAILED = "failed"
    UNREACHABLE = "unreachable"
    TIMED_OUT = "timed out"
    SKIPPED = "skipped"
    CANCELLED = "cancelled"
    NOT_REACHED = "not reached"
    UNKNOWN = "unknown"

    @property
    def is_failure(self) -> bool:
        """True if the desired state was not reached. `unknown` is not a failure."""
        return self in _FAILURES


_FAILURES = frozenset({Status.FAILED, Status.UNREACHABLE, Status.TIMED_OUT, Status.CANCELLED, Status.NOT_REACHED})
_WORST_FIRST = (
    Status.FAILED,
    Status.TIMED_OUT,
    Status.UNREACHABLE,
    Status.CANCELLED,
    Status.NOT_REACHED,
    Status.UNKNOWN,
    Status.CHANGED,
    Status.OK,
    Status.SKIPPED,
)


def worst_status(statuses: Iterable[Status]) -> Status:
    """Return the worst status, which represents all. Without any, it is `skipped`."""
    found = set(statuses)
    return next((status for status in _WORST_FIRST if status in found), Status.SKIPPED)
