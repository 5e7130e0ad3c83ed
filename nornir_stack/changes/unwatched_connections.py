"""Keep dry runs and surveys away from connections that bypass the change gate.

A task of a Nornir plugin takes its connection from the host and sends what it likes. The engine cannot tell whether that changes
the host. So while nothing may change, a connection is available only to `Node`, to the clients, and to tasks marked `only_reads`.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import wraps
from typing import Any

from nornir_stack.errors import UnwatchedError

# The engine sets this in the thread of each host.
FORBIDS_CHANGES: ContextVar[bool] = ContextVar("forbids_changes", default=False)
_IS_WATCHED: ContextVar[bool] = ContextVar("is_watched", default=False)


@contextmanager
def watched() -> Iterator[None]:
    """Allow the use of connections, because the caller knows what it sends."""
    token = _IS_WATCHED.set(True)
    try:
        yield
    finally:
        _IS_WATCHED.reset(token)


def require_watched(host: str, what: str) -> None:
    """Raise UnwatchedError outside of `watched`."""
    if not _IS_WATCHED.get():
        raise UnwatchedError(
            f"{host}: a dry run or survey cannot tell whether {what} changes the host. Use `read` and `change` of Node or of a"
            " client. If the task changes nothing, say so: nornir_stack.only_reads(TASK)."
        )


def only_reads[**P, R](task: Callable[P, R]) -> Callable[P, R]:
    """State that a task changes nothing, so that a dry run or a survey lets it use any connection.

    Tasks of Nornir's plugins need this, as in `task.run(only_reads(netmiko_send_command), command_string="show version")`.
    The library cannot check the statement. Tasks that use only `Node` and the clients do not need it.
    """

    @wraps(task)
    def read(*positional: P.args, **named: P.kwargs) -> R:
        with watched():
            return task(*positional, **named)

    return read


class WatchedConnections(dict[str, Any]):
    """The open connections of a host. Nornir looks here before it opens or returns one, whatever class the host has."""

    host = ""

    def __getitem__(self, name: str) -> Any:
        self._check(name)
        return super().__getitem__(name)

    def get(self, name: str, default: Any = None) -> Any:
        self._check(name)
        return super().get(name, default)

    def _check(self, name: str) -> None:
        if FORBIDS_CHANGES.get():
            require_watched(self.host, f"the connection '{name}'")
