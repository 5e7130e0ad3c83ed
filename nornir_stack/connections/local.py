"""The connection `local`: a shell on this machine."""

import asyncio
import socket
from collections.abc import Callable
from typing import cast

from nornir_stack.connections.event_loop import get_loop, run_in_loop
from nornir_stack.connections.plugins import Login, Plugin
from nornir_stack.connections.shell.connection import ShellConnection
from nornir_stack.connections.shell.session import Sudo
from nornir_stack.connections.socket_errors import reason_of_socket_error
from nornir_stack.errors import ConnectError
lazy from nornir_stack.secret import Secret

_CONNECT_SECONDS = 10.0


class LocalPlugin(Plugin[ShellConnection]):
    """Nornir's connection plugin `local`."""

    name = "local"

    def connect(self, login: Login, *, sudo: bool = False, sudo_password: str | Secret | None = None) -> ShellConnection:
        """Start a shell as the user of this process.

        Args:
            login: Not used.
            sudo: Become root by sudo.
            sudo_password: The password for sudo.
        """
        del login
        return ShellConnection(LocalTransport(), Sudo(sudo_password) if sudo else None)


class LocalTransport:
    """Starts programs on this machine."""

    name = "this machine"
    alive = True

    def start(self, line: str, received: Callable[[bytes, bool], None], ended: Callable[[], None]) -> LocalProcess:
        """Start a shell command line. See `Transport.start`."""

        async def start() -> asyncio.SubprocessTransport:
            # Its own session: Ctrl-C in the terminal must not end the shell.
            transport, _ = await get_loop().subprocess_shell(lambda: _Protocol(received, ended), line, start_new_session=True)
            return transport

        return LocalProcess(run_in_loop(start()))

    def open_socket(self, target: str | tuple[str, int]) -> socket.socket:
        """Connect to a Unix socket (a path) or a TCP port (host, port)."""
        connection = socket.socket(socket.AF_UNIX) if isinstance(target, str) else None
        try:
            if connection is None:
                return socket.create_connection(cast("tuple[str, int]", target), _CONNECT_SECONDS)
            connection.settimeout(_CONNECT_SECONDS)
            connection.connect(target)
        except OSError as error:
            if connection:
                connection.close()
            address = target if isinstance(target, str) else f"{target[0]}:{target[1]}"
            reason = reason_of_socket_error(error)
            raise ConnectError(f"{self.name}: no answer at {address}: {error.strerror or error}", reason) from None
        return connection

    def close(self) -> None:
        """Do nothing. The shell ends with its stdin."""


class _Protocol(asyncio.SubprocessProtocol):
    def __init__(self, received: Callable[[bytes, bool], None], ended: Callable[[], None]) -> None:
        self._received, self._ended = received, ended

    def pipe_data_received(self, fd: int, data: bytes) -> None:
        self._received(data, fd == 2)  # noqa: PLR2004  stderr

    def pipe_connection_lost(self, fd: int, exc: Exception | None) -> None:
        del exc
        if fd == 1:
            self._received(b"", False)

    def process_exited(self) -> None:
        self._ended()  # not when the pipes end, because background processes may have them open


class LocalProcess:
    """A child process. It ends with its stdin."""

    def __init__(self, transport: asyncio.SubprocessTransport) -> None:
        self._transport = transport

    def write(self, data: bytes | memoryview) -> None:
        stdin = cast("asyncio.WriteTransport", self._transport.get_pipe_transport(0))
        get_loop().call_soon_threadsafe(stdin.write, data)

    def pause(self) -> None:
        for pipe in self._outputs():
            pipe.pause_reading()

    def resume(self) -> None:
        for pipe in self._outputs():
            get_loop().call_soon_threadsafe(pipe.resume_reading)

    def _outputs(self) -> list[asyncio.ReadTransport]:
        return [cast("asyncio.ReadTransport", self._transport.get_pipe_transport(number)) for number in (1, 2)]

    def close(self) -> None:
        get_loop().call_soon_threadsafe(self._transport.close)
