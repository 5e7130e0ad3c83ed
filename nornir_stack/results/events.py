"""Events of a run, for the history, the terminal and other listeners."""

import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from nornir_stack.redaction.masking import redact_data

# Data with free text. All other data are names, numbers and states.
_TEXTS = frozenset({"description", "error", "problems", "reasons"})


@dataclass(frozen=True)
class Event:
    """One event. `at` is in seconds since the epoch, and `path` is the path of the stage in the chain.

    | kind | when | data |
    | --- | --- | --- |
    | `run` | a run begins | chain, run, dry_run, hosts (all that it may change) |
    | `part` | a stage or plan begins | kind (`stage`, `plan`), hosts |
    | `batch` | a batch begins | hosts |
    | `task` | a task begins on `host` | task |
    | `change` | a change is about to be made, or in a dry run would be. A small file or a folder may have it already | task, description |
    | `progress` | a long transfer on `host` was measured | done_bytes, total_bytes, bytes_per_second (0 if unknown) |
    | `task-end` | a task ended | task, status, error, duration |
    | `waiting` | a check does not pass yet, or a host is locked. Repeated if the problems differ | problems |
    | `check` | a check ended | ok, problems |
    | `decided` | a chain decided on its next steps | reasons |
    | `question`, `answer` | the run begins and ends to wait for the operator | none |
    | `part-end` | a stage or plan ended | status, problems, hosts (host to status) |
    | `interrupt` | the run is stopping (first signal) or aborting (second) | aborted |
    | `run-end` | the run ended | exit_code, changed |
    """

    kind: str
    path: str = ""
    host: str = ""
    data: dict[str, Any] = field(default_factory=dict)
    at: float = field(default_factory=time.time)

    def __post_init__(self) -> None:
        data = {key: redact_data(value) if key in _TEXTS else value for key, value in self.data.items()}
        object.__setattr__(self, "data", data)


Listener = Callable[[Event], None]


class Emitter:
    """Calls every listener. A listener that raises is removed, with a warning."""

    def __init__(self, listeners: tuple[Listener, ...]) -> None:
        self._listeners = list(listeners)
        self.warnings: list[str] = []

    def __call__(self, kind: str, path: str = "", host: str = "", /, **data: Any) -> None:
        event = Event(kind, path, host, data)
        for listener in self._listeners.copy():
            try:
                listener(event)
            except Exception as error:  # noqa: BLE001  a bug in a listener is reported, not raised
                with suppress(ValueError):  # another thread may have removed the listener
                    self._listeners.remove(listener)
                    self.warnings.append(f"The listener {listener!r} was removed, since it failed at {kind!r}: {error!r}")
