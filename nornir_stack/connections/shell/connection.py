"""The shell of a host: one persistent `sh` that runs one command at a time."""

import math
import socket
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress

from nornir_stack.commands import Command, Output, read_script
from nornir_stack.connections.shell.backlog import Backlog
from nornir_stack.connections.shell.locks import HostLock
from nornir_stack.connections.shell.protocol import INLINE_STDIN, Reply, command_script, nonce, shell_script
from nornir_stack.connections.shell.session import OPEN_SECONDS, PendingReply, Session, Sudo, Transport
from nornir_stack.connections.shell.tunnel import open_tunnel
from nornir_stack.errors import (
    CancelledError,
    ConnectError,
    ConnectionLostError,
    ConnectReason,
    NornirStackError,
    OutputTooLongError,
    TimedOutError,
    UsageError,
)
from nornir_stack.secret import reveal
from nornir_stack.text import format_size

_END_COMMAND = read_script("end_command.sh")
# end_command.sh needs up to three seconds to find the command, and waits two seconds before it kills. The rest is for slow
# hosts.
_END_SECONDS = 20.0
_LAST_OUTPUT_SECONDS = 5.0  # until the output of a command that was ended is complete


class ShellConnection:
    """A host's shell.

    Attributes:
        facts: A cache that lasts as long as the connection.
        root: Commands run as root.
        by_sudo: The shell was started by sudo.
        account: The name and the home of the login.
    """

    def __init__(self, transport: Transport, sudo: Sudo | None = None) -> None:
        self._transport, self._sudo = transport, sudo
        self._turn = threading.RLock()
        self._running: PendingReply | None = None
        self._interrupted = False
        self._closed = False
        self.facts: dict[str, object] = {}
        try:
            self._session: Session | None = Session(transport, sudo)
        except BaseException:  # also on Ctrl-C: otherwise the connection stays open
            transport.close()
            raise
        self._lock = HostLock(transport.name, self._session.uid, self._run_script)
        self.root = self._session.uid == 0
        self.by_sudo = sudo is not None
        self.account = self._session.account

    @property
    def alive(self) -> bool:
        """False after the connection was lost or closed."""
        return not self._closed and self._transport.alive

    def run(
        self,
        command: Command,
        *,
        timeout: float | None = None,
        before: Callable[[], None] | None = None,
        receive: Callable[[bytes, bool], None] | None = None,
    ) -> Output:
        """Run a command and return its output, whatever its exit code is. Other threads wait for their turn.

        Args:
            command: The command.
            timeout: The time limit in seconds. It includes the wait for the turn.
            before: Called directly before the command is sent. If it raises, the command is not sent.
            receive: Gets the output as it arrives, with True for stderr. There is no limit then, and the result has none.

        Raises:
            TimedOutError: The message says whether the command was ended. The connection stays usable.
            OutputTooLongError: The output exceeds `max_output` of the command.
            CancelledError: `interrupt` was called.
            ConnectionLostError: The command may still run on the host.
        """
        started = time.monotonic()
        with self._take_turn(command.line, timeout):
            if self._running is not None:
                raise UsageError(
                    f"{self._transport.name}: `on_line` cannot run a command on this host, because one is running."
                )
            stdin = reveal(command.stdin)
            mark = nonce()
            reply = self._exchange(
                command_script(command.argv, stdin, mark, is_piece=command.is_piece),
                mark,
                stdin=stdin if len(stdin) > INLINE_STDIN else b"",
                timeout=None if timeout is None else max(timeout - (time.monotonic() - started), 0.0),
                line=command.line,
                before=before,
                limit=command.max_output,
                receive=receive,
            )
            if reply.has_background_writers:
                self._replace_session()
            return Output(command, reply.exit_code, reply.out, reply.err, time.monotonic() - started)

    def run_in_second_shell(self, command: Command, *, timeout: float) -> bytes:
        """Run a short command without stdin, even while another one runs. Return its stdout, or nothing after `timeout` seconds."""
        second = Session(self._transport, self._sudo)
        try:
            mark = nonce()
            pending, reply = second.exchange(command_script(command.argv, b"", mark), mark)
            pending.woken.wait(timeout)
            return reply.out if pending.done else b""
        finally:
            second.close()

    def interrupt(self) -> None:
        """End the running command, if any. Its `run` raises CancelledError. Return without waiting."""
        self._interrupted = True  # first: `_exchange` checks this after it has set `_running`
        pending = self._running
        if pending is not None:
            pending.woken.set()

    def open_socket(self, target: str | tuple[str, int]) -> socket.socket:
        """Connect to a Unix socket (a path) or a TCP port (host, port) from the host. Raise ConnectError if nothing listens."""
        failure: ConnectError | None = None
        if self._sudo is None or not isinstance(target, str):
            try:
                return self._transport.open_socket(target)
            except ConnectError as error:
                # Without a reason, sshd either failed immediately, or forbids forwarding to Unix sockets
                if not self.alive or error.reason not in {ConnectReason.FORBIDDEN, ConnectReason.OTHER}:
                    raise
                failure = error
        try:
            return open_tunnel(Session(self._transport, self._sudo), self._transport.name, target)
        except ConnectError as error:
            raise failure if failure and error.reason is ConnectReason.OTHER else error from None

    def close(self) -> None:
        """Close the connection. A running command and background processes keep running."""
        self._closed = True
        if self._session is not None:
            self._session.close()
        self._transport.close()

    def lock(self, path: str, owner: str) -> None:
        """Acquire the lock file `path` on the host. Raise LockedError if another owner has it. See `HostLock`."""
        with self._take_turn(f"lock {path}", None):
            self._lock.acquire(path, owner)

    def unlock(self, path: str) -> None:
        """Release the lock file, if this connection has it."""
        with self._take_turn(f"unlock {path}", None):
            self._lock.release(path)

    def break_lock(self, path: str) -> str:
        """Break a stale lock of another run. Return its owner."""
        with self._take_turn(f"break lock {path}", None):
            return self._lock.break_lock(path)

    @property
    def locks(self) -> dict[str, str]:
        """The lock that this connection has: path to owner."""
        return {self._lock.path: self._lock.owner} if self._lock.owner else {}

    @contextmanager
    def _take_turn(self, line: str, timeout: float | None) -> Iterator[None]:
        if not self._turn.acquire(timeout=-1 if timeout is None else timeout):
            raise TimedOutError(
                f"{self._transport.name}: `{line}` did not start within {timeout:g} s. Other commands use the connection."
            )
        self._interrupted = False
        try:
            yield
        finally:
            self._turn.release()

    def _run_script(self, script: str, *args: str) -> Reply:
        """Run a script in the persistent shell itself."""
        mark = nonce()
        return self._exchange(shell_script(script, mark, *args), mark, timeout=OPEN_SECONDS, line="lock")

    def _exchange(
        self,
        script: bytes,
        mark: str,
        *,
        stdin: bytes = b"",
        timeout: float | None,
        line: str,
        before: Callable[[], None] | None = None,
        limit: int | None = None,
        receive: Callable[[bytes, bool], None] | None = None,
    ) -> Reply:
        session = self._ready_session()
        if before is not None:
            before()
        backlog = Backlog(session, receive) if receive else None
        pending, reply = session.exchange(script, mark, stdin, limit=limit, sink=backlog.add if backlog else None)
        self._running = pending
        if self._interrupted:
            pending.woken.set()
        try:
            if backlog:
                is_done = self._deliver(backlog, session, pending, timeout)
            else:
                pending.woken.wait(timeout)
                is_done = pending.done
        except BaseException:  # Ctrl-C in this thread, or an error of `receive`
            self._end_command(session, pending, reply)
            raise
        finally:
            self._running = None
        interrupted, self._interrupted = self._interrupted, False  # the exchanges that end the command are not interrupted
        if is_done and not reply.is_too_long:
            return reply
        name = self._transport.name
        if session.ended:
            self._drop_session()
            reason = "the shell was ended" if self._transport.alive else "the connection was lost"
            raise ConnectionLostError(f"{name}: {reason} while `{line}` ran. The command may still run on the host.")
        ended = self._end_command(session, pending, reply)
        outcome = "The command was ended." if ended else "The command could not be ended and may still run on the host."
        if reply.is_too_long:
            raise OutputTooLongError(
                f"{name}: `{line}` printed more than {format_size(limit or 0)}. {outcome} Filter its output, redirect it to a"
                " file on the host, or pass on_line=FUNCTION."
            )
        if interrupted:
            raise CancelledError(f"{name}: `{line}` was interrupted. {outcome}")
        raise TimedOutError(f"{name}: `{line}` did not end within {timeout:.3g} s. {outcome}")

    def _deliver(self, backlog: Backlog, session: Session, pending: PendingReply, timeout: float | None) -> bool:
        """Pass the output on until the command ends, the time is over, or something interrupts it. Return whether it is complete."""
        end = time.monotonic() + (math.inf if timeout is None else timeout)
        with closing(backlog):
            while True:
                pending.woken.wait(None if timeout is None else end - time.monotonic())
                pending.woken.clear()
                is_done = pending.done  # first: then the backlog has the last piece
                is_over = is_done or session.ended or self._interrupted or time.monotonic() >= end
                backlog.deliver()
                if is_over:
                    return is_done

    def _ready_session(self) -> Session:
        """Return the shell, with the lock of this connection. Start a new shell if the old one is gone."""
        if not self.alive:
            raise ConnectionLostError(f"{self._transport.name}: the connection is closed.")
        if self._session is None or self._session.ended or self._session.busy:
            self._drop_session()
            self._session = Session(self._transport, self._sudo)
            self._lock.mark_lost()
        self._lock.restore()
        return self._session

    def _replace_session(self) -> None:
        """Leave a shell into whose streams a background process can still write."""
        self._drop_session()
        if self._lock.owner:
            with suppress(NornirStackError):  # the next command raises it again
                self._ready_session()  # before another run takes the lock

    def _drop_session(self) -> None:
        if self._session is not None:
            self._session.close()
            self._session = None

    def _end_command(self, session: Session, pending: PendingReply, reply: Reply) -> bool:
        """End the running command through a second shell. Return whether the first shell confirmed its end."""
        if self.alive and not session.ended and not pending.done:
            with suppress(NornirStackError):  # for example, sudo's password cannot be read
                second = Session(self._transport, self._sudo)
                args = (str(session.pid), "1" if pending.streamed else "")
                ending, _ = second.exchange(shell_script(_END_COMMAND, mark := nonce(), *args), mark)
                ending.woken.wait(_END_SECONDS)
                second.close()
        pending.woken.clear()
        if not pending.done and not session.ended:
            pending.woken.wait(_LAST_OUTPUT_SECONDS)
        ended = pending.done
        if not ended or reply.has_background_writers:
            self._replace_session()
        return ended
