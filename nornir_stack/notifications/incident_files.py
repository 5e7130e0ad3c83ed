"""The problems that a job has reported, and its lock: files in the folder of the run history."""

import fcntl
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import asdict
from pathlib import Path
from typing import Any

from nornir_stack.errors import NornirStackError
from nornir_stack.lock_held_error import LockedError
from nornir_stack.notifications.problems import Incident
from nornir_stack.paths import state_folder
from nornir_stack.stored_formats import StoredFormat

_FORMAT = StoredFormat("the state of a job", version=2)  # in format 1, the names of the parts are the keys


@contextmanager
def changing_state(job: str) -> Iterator[dict[str, Incident]]:
    """Give the incidents of a job to one process at a time. Save them unless the caller raises."""
    path = _job_file(job, "json")
    with _job_file(job, "state.lock").open("a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        known = _read_state(path)
        state = dict(known)
        yield state
        if state != known:
            temporary = path.with_suffix(".part")
            incidents = [[part, asdict(incident)] for part, incident in state.items()]
            temporary.write_text(_FORMAT.format_json({"incidents": incidents}), encoding="utf-8")
            temporary.replace(path)


def open_incidents(job: str) -> dict[str, Incident]:
    """Return the unsolved problems of a job, by part."""
    return _read_state(_job_file(job, "json"))


def _read_state(path: Path) -> dict[str, Incident]:
    try:
        fields = _FORMAT.parse_json(path.read_text(encoding="utf-8"), where=str(path))
        incidents = fields["incidents"] if isinstance(fields.get("incidents"), list) else fields.items()
        return {part: _parse_incident(incident) for part, incident in incidents}
    except OSError, ValueError, KeyError, TypeError, AttributeError:
        return {}  # the first run. After a damaged file the problems are reported again


def _parse_incident(data: Mapping[str, Any]) -> Incident:
    return Incident(
        since=float(data["since"]),
        lines=tuple(data["lines"]),
        effect=data.get("effect", ""),
        is_outage=data.get("is_outage", False),
        down=tuple(data.get("down", ())),
        held=tuple(data.get("held", ())),
    )


@contextmanager
def job_lock(job: str) -> Iterator[None]:
    """Hold the lock of a job, so that it does not overlap with itself. Raise LockedError if it is running."""
    path = _job_file(job, "lock")
    with path.open("a") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise LockedError(f"The job '{job}'", "its previous run") from None
        yield


def _job_file(job: str, suffix: str) -> Path:
    folder = state_folder() / "jobs"
    try:
        folder.mkdir(parents=True, exist_ok=True, mode=0o700)
    except OSError as error:
        raise NornirStackError(f"Cannot create {folder}: {error.strerror}.") from None
    return folder / f"{job}.{suffix}".replace("/", "-")
