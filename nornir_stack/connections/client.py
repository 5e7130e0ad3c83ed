"""The base of the clients with which tasks reach a database, a cloud, a hypervisor or a network device."""

from __future__ import annotations

from typing import TYPE_CHECKING, ClassVar

from nornir_stack.command_log import send_logged

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir.core.configuration import Config
    from nornir.core.inventory import Host

    from nornir_stack.node import Node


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
        return self._gate.read(
            description,
            lambda: self._send(description, read),
            ignore_pending=ignore_pending,
        )

    def _change[T](
        self, description: str, change: Callable[[C, float | None], T], *, diff: str = "", idempotent: bool = False
    ) -> T | None:
        """Call `change` with the connection and the seconds that are left. In a dry run, only record it and return None."""
        return self._gate.change(
            description,
            lambda: self._send(description, change),
            connect=lambda: self._checked_connection(description),
            diff=diff or f"+{description}\n",
            idempotent=idempotent,
        )

    def _send[T](self, description: str, call: Callable[[C, float | None], T]) -> T:
        connection = self._checked_connection(description)
        return send_logged(self._host.name, description, lambda: call(connection, self._gate.remaining(None)))
