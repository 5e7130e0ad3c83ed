"""The base of the clients with which tasks reach a database, a cloud, a hypervisor or a network device."""

from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import fields, is_dataclass
from functools import partial
from types import FunctionType
from typing import ClassVar

from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_stack.connections.command_log import send_logged
from nornir_stack.secret import require_no_placeholder, sending
lazy from nornir_stack.node import Node


class Client[C]:
    """Reads and changes through one kind of connection, by the rules of a task's `Node`: dry run, time limit, change log.

    Args:
        node: The task's node.
        host: Another host of the inventory whose connection to use. By default, the node's own.

    Attributes:
        modules: The Python modules that it needs from an extra of this package.
        install_hint: How to install them.
        programs: The programs that it needs on this machine.
        only_for: The value of `connection` in the inventory, or a role, if tasks use the client only for such hosts.
    """

    modules: ClassVar[tuple[str, ...]] = ()
    programs: ClassVar[tuple[str, ...]] = ()
    install_hint: ClassVar[str] = ""
    only_for: ClassVar[str] = ""

    def __init__(self, node: Node, *, host: str = "") -> None:
        self._gate = node.gate
        self._host = node.task.nornir.inventory.hosts[host] if host else node.host
        self._config = node.task.nornir.config

    @property
    def connection(self) -> C:
        """The open connection. Use it only within a function that `read` or `change` of a client calls."""
        self._gate.require_watched(f"{type(self).__name__}.connection")
        return self._connect(self._host, self._config)

    def _connect(self, host: Host, config: Config) -> C:
        raise NotImplementedError

    def _checked_connection(self, description: str) -> C:
        """Return the connection, unless the time limit passed while it was opened."""
        return self._gate.checked(self.connection, description)

    def _read[T](self, description: str, read: Callable[[C, float | None], T], *, ignore_pending: bool = False) -> T:
        """Call `read` with the connection and the seconds that are left."""
        require_no_placeholder(*_texts_in(read))
        return self._gate.read(
            description,
            lambda: self._send(description, read),
            ignore_pending=ignore_pending,
        )

    def _change[T](
        self, description: str, change: Callable[[C, float | None], T], *, diff: str = "", idempotent: bool = False
    ) -> T | None:
        """Call `change` with the connection and the seconds that are left. In a dry run, only record it and return None."""
        require_no_placeholder(*_texts_in(change))
        return self._gate.change(
            description,
            lambda: self._send(description, change),
            connect=lambda: self._checked_connection(description),
            diff=diff or f"+{description}\n",
            idempotent=idempotent,
        )

    def _send[T](self, description: str, call: Callable[[C, float | None], T]) -> T:
        connection = self._checked_connection(description)
        with sending():
            return send_logged(self._host.name, description, lambda: call(connection, self._gate.remaining(None)))


def _texts_in(call: object) -> Iterator[str | bytes]:
    """Yield the texts that a function has captured, also those in containers and other functions. It may send any of them."""
    waiting = [call]
    visited: set[int] = set()
    while waiting:
        value = waiting.pop()
        if id(value) in visited:
            continue
        visited.add(id(value))
        match value:
            case str() | bytes():
                yield value
            case list() | tuple() | set():
                waiting += value
            case dict():
                waiting += [*value, *value.values()]
            case _ if is_dataclass(value) and not isinstance(value, type):
                waiting += [getattr(value, field.name, None) for field in fields(value)]
            case partial():
                waiting += [value.func, value.args, value.keywords]
            case FunctionType():
                waiting += value.__defaults__ or ()
                used = map(value.__globals__.get, value.__code__.co_names)  # as in a script or a notebook
                waiting += [variable for variable in used if isinstance(variable, (str, bytes, list, tuple, dict))]
                for cell in value.__closure__ or ():
                    with suppress(ValueError):  # the variable has no value yet
                        waiting.append(cell.cell_contents)
