"""What this machine and a worker send to each other."""

import importlib
import io
import pickle
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from types import ModuleType, TracebackType
from typing import Any

import cloudpickle
from nornir.core.configuration import Config
from nornir.core.inventory import Host
from nornir.core.task import MultiResult, Result, Task
from tblib.pickling_support import pickle_exception, pickle_traceback

from nornir_stack.changes.log import Change
from nornir_stack.connections.jump_hosts import RoutedDefaults
from nornir_stack.execution.dask.tokens import RunLock
from nornir_stack.redaction.masking import find_secrets, remember_found
from nornir_stack.remote_files.states import FileState


@dataclass(frozen=True, kw_only=True)
class Request:
    """One call of a task. Times are durations in seconds, because the clocks of two machines differ.

    Attributes:
        scope: Calls with the same scope share the inventory and the secrets that the worker asked for.
        batch_age: The time since the batch began, or None if hosts do not take turns.
    """

    function: Callable[..., object]
    arguments: Mapping[str, Any]
    name: str
    host: Host
    config: Config
    run: str
    scope: str
    lock: RunLock | None
    dry_run: bool
    read_only: bool
    timeout: float | None
    batch_age: float | None
    overlay: dict[str, FileState | None]
    planned: dict[str, Any]
    logs_commands: bool
    needs_consent: bool


@dataclass
class Outcome:
    """The end of a call, or the answer to a question. Without `changes`, the announced ones count."""

    value: Any = None
    error: BaseException | None = None
    subtasks: list[Any] = field(default_factory=list)
    changes: list[Change] | None = None
    notes: list[str] = field(default_factory=list)
    overlay: dict[str, FileState | None] = field(default_factory=dict)
    planned: dict[str, Any] = field(default_factory=dict)

    def get(self) -> Any:
        """Return the value, or raise the error."""
        if self.error is not None:
            raise self.error
        return self.value


class Parcel:
    """A pickled value. Dask logs the `repr` of messages, and this class shows nothing there.

    If the value contains secrets that the sender redacts, the receiver redacts them, too.
    """

    def __init__(self, value: object) -> None:
        file = io.BytesIO()
        _Pickler(file).dump(value)
        self._data = file.getvalue()
        self._secrets = find_secrets(self._data)

    def open(self) -> Any:
        """Return a copy of the value."""
        remember_found(*self._secrets)
        return pickle.loads(self._data)  # noqa: S301  Dask itself uses pickle. TLS authenticates both sides


@dataclass(frozen=True)
class Poll:
    """A message of this machine about the call `key`. The worker replies with the news of that call."""

    key: str
    request: Parcel | None
    answer: Parcel | None
    is_stopping: bool
    is_cancelled: bool


class _Pickler(cloudpickle.Pickler):  # type: ignore[misc]
    """Leaves out connections, and all references from one host to the whole inventory."""

    def reducer_override(self, value: Any) -> Any:
        if isinstance(value, (Host, RoutedDefaults, Result)):
            return _reduce_trimmed(value)
        if isinstance(value, MultiResult):  # its __getattr__ fails while it is empty
            return MultiResult, (value.name,), None, iter(value)
        if isinstance(value, Task):  # in the error of a subtask
            return str, (value.name,)
        if isinstance(value, ModuleType) and type(value) is not ModuleType:  # a domain. cloudpickle knows only plain modules
            return importlib.import_module, (value.__name__,)
        if isinstance(value, BaseException):
            value.__cause__ = value.__context__ = None  # errors of other packages can contain sockets
            return pickle_exception(value)
        return pickle_traceback(value) if isinstance(value, TracebackType) else super().reducer_override(value)


def _reduce_trimmed(value: Any) -> tuple[Any, ...]:
    create, arguments, state = value.__reduce_ex__(pickle.HIGHEST_PROTOCOL)[:3]
    if isinstance(value, Host):
        state = state[0], {**state[1], "connections": {}}
    elif isinstance(value, RoutedDefaults):
        names = value.jump_hosts.union(route.jump_host for route in value.routes)
        jump_hosts = {name: value.hosts[name] for name in names}
        state = {"routes": value.routes, "hosts": jump_hosts, "folder": value.folder}, state[1]
    else:
        state = {**state, "host": None}
    return create, arguments, state
