"""A connection from a host to a socket, made by a program in a shell.

`ShellConnection` uses it where sshd cannot connect: sshd opens a Unix socket with the rights of the login, not with those of
sudo, and `DisableForwarding yes` forbids all connections.
"""

import asyncio
import os
import socket

from nornir_stack.commands import read_script
from nornir_stack.connections.event_loop import run_in_loop
from nornir_stack.connections.shell.protocol import nonce, replace_shell_script
from nornir_stack.connections.socket_errors import reason_of_errno
from nornir_stack.errors import ConnectError, ConnectReason
from nornir_stack.redaction.masking import redacted_end
lazy from nornir_stack.connections.shell.session import Session

_CONNECT = read_script("connect.sh")
_CONNECT_SECONDS = 10.0
_PIECE = 1 << 16
_copies: set[asyncio.Future[None]] = set()  # the event loop has only weak references


def open_tunnel(session: Session, name: str, target: str | tuple[str, int]) -> socket.socket:
    """Turn a new shell into a connection to a Unix socket (a path) or a TCP port. Raise ConnectError if nothing listens there."""
    try:
        _connect(session, name, target)
        return run_in_loop(_attach(session))
    except BaseException:  # also on Ctrl-C: otherwise the remote program keeps running
        session.close()
        raise


def _connect(session: Session, name: str, target: str | tuple[str, int]) -> None:
    words = [target] if isinstance(target, str) else [target[0], str(target[1])]
    mark = nonce()
    pending, reply = session.exchange(replace_shell_script(_CONNECT, mark, *words), mark)
    where = f"{name}: no answer at {':'.join(words)}"
    if not pending.woken.wait(_CONNECT_SECONDS):
        raise ConnectError(f"{where}: timed out", ConnectReason.TIMEOUT)
    if not pending.done:  # such as without Perl
        raise ConnectError(f"{where}: {redacted_end(reply.err.decode('utf-8', 'replace'), 300) or 'the shell ended'}")
    if reply.exit_code:
        raise ConnectError(f"{where}: {os.strerror(reply.exit_code)}", reason_of_errno(reply.exit_code))


async def _attach(session: Session) -> socket.socket:
    ours, theirs = socket.socketpair()
    reader, writer = await asyncio.open_connection(sock=theirs)

    def received(data: bytes) -> None:
        if data:
            writer.write(data)
        else:
            writer.close()

    async def copy() -> None:
        while piece := await reader.read(_PIECE):
            session.write(piece)
        session.close()

    session.stream_to(received)
    session.write(b"\n")
    task = asyncio.ensure_future(copy())
    _copies.add(task)
    task.add_done_callback(_copies.discard)
    return ours
