"""One running `sh` on a host: how it starts, becomes root and exchanges scripts for replies."""

import re
import socket
import threading
from collections.abc import Callable
from typing import NamedTuple, Protocol

from nornir_stack.connections.shell.protocol import PRELUDE, Reply, nonce
from nornir_stack.errors import AuthenticationError, ConnectError, ConnectReason
from nornir_stack.redaction.masking import redact
from nornir_stack.secret import Secret, reveal

OPEN_SECONDS = 30.0  # to start a shell on an open connection: sudo may ask a directory service, and a host may be slow
_PIECE = 1 << 18
# Find the effective user ID without a program. This passes the login shell, and csh would expand an exclamation mark.
_READ_UID = 'while read -r _key _ _uid _; do [ "$_key" = Uid: ] && break; done </proc/$$/status'


class RemoteProcess(Protocol):
    """A program on a host. All threads may call its methods."""

    def write(self, data: bytes | memoryview) -> None: ...
    def pause(self) -> None:
        """Stop reading the output, so that the program has to wait. Only the event loop's thread may call this."""

    def resume(self) -> None: ...
    def close(self) -> None: ...


class Transport(Protocol):
    """A connection on which programs can be started."""

    name: str

    @property
    def alive(self) -> bool: ...
    def start(self, line: str, received: Callable[[bytes, bool], None], ended: Callable[[], None]) -> RemoteProcess:
        """Start a shell command line in its own session, as sshd does.

        The event loop's thread calls `received(data, is_stderr)` and `ended()`. At the end of stdout, `data` is empty.
        """

    def open_socket(self, target: str | tuple[str, int]) -> socket.socket: ...
    def close(self) -> None: ...


class Account(NamedTuple):
    """The user who has logged in, before any sudo."""

    user: str
    home: str


class Sudo:
    """Tells a shell to become root by sudo, with a password if the host needs one."""

    def __init__(self, password: str | Secret | None = None) -> None:
        self.password = Secret(literal=password) if isinstance(password, str) else password


class PendingReply:
    """An exchange with a shell. `woken` is set when the reply is complete (`done`), lost or interrupted."""

    def __init__(self, feed: Callable[[bytes, bool], bool], stdin: bytes = b"") -> None:
        self.feed = feed
        self.stdin = stdin
        self.streamed = bool(stdin)
        self.woken = threading.Event()
        self.done = False


class Session:
    """One `sh` with its two streams. Raises ConnectError or AuthenticationError if it does not start."""

    def __init__(self, transport: Transport, sudo: Sudo | None) -> None:
        self._transport = transport
        self.ended = False
        self._greeting = _Greeting(nonce())
        self._pending = PendingReply(self._greeting.feed)
        prefix = "" if sudo is None else f"sudo -S -p {self._greeting.prompt} -- " if sudo.password else "sudo -n -- "
        line = f"{self._greeting.introduction}; exec {prefix}sh -c '{self._greeting.script}; exec sh'"
        self._process = transport.start(line, self._received, self._lost)
        try:
            self._wait_for_greeting(self._pending, sudo)
            if not self._greeting.is_complete:
                self._send_password(sudo)
            self._process.write(PRELUDE.encode())  # it prints nothing, so it shares the round trip of the first script
        except BaseException:  # also on Ctrl-C: otherwise the remote shell keeps running
            self.close()
            raise
        self.pid, self.uid = self._greeting.identity
        self.account = self._greeting.account

    def _wait_for_greeting(self, pending: PendingReply, sudo: Sudo | None) -> None:
        if not pending.woken.wait(OPEN_SECONDS) or not pending.done:
            raise self._start_error(sudo)

    def _send_password(self, sudo: Sudo | None) -> None:
        """Answer sudo's prompt, once."""
        self._pending = PendingReply(self._greeting.feed)
        self._process.write(reveal(sudo.password if sudo else None) + b"\n")
        self._wait_for_greeting(self._pending, sudo)
        if not self._greeting.is_complete:
            raise self._start_error(sudo)

    def _start_error(self, sudo: Sudo | None) -> ConnectError:
        output = self._greeting.other_output
        shown, name = f": {output}" if output else ".", self._transport.name
        if not self._greeting.has_login_shell and "password has expired" in output:  # sshd prints this, also for a key
            return ConnectError(
                f"{name}: the password of this login has expired, so sshd runs no command. Change it with `passwd` on the host.",
                ConnectReason.NO_SHELL,
            )
        if not self._greeting.has_login_shell:
            return ConnectError(
                f"{name}: the login shell did not run a command{shown} Its startup files (~/.bashrc, ~/.profile, ...) must not"
                " read input, exit or start another program if the shell is not interactive."
                " sshd must not force a command for this login (ForceCommand, or command= of the key).",
                ConnectReason.NO_SHELL,
            )
        if sudo is None:
            return ConnectError(f"{name}: cannot start a POSIX shell{shown}", ConnectReason.NO_SHELL)
        if "must have a tty" in output:
            return AuthenticationError(
                f"{name}: sudo requires a terminal. Add `Defaults:USER !requiretty` for this login to sudoers.",
                ConnectReason.SUDO,
            )
        reason = "sudo refused the password" if sudo.password else "sudo needs a password, or does not allow this login"
        return AuthenticationError(
            f"{name}: {reason}{shown} Set 'sudo_password', or allow this login to use sudo without a password.",
            ConnectReason.SUDO,
        )

    def exchange(
        self,
        script: bytes,
        mark: str,
        stdin: bytes = b"",
        *,
        limit: int | None = None,
        sink: Callable[[bytes, bool], None] | None = None,
    ) -> tuple[PendingReply, Reply]:
        """Send a script. The reply is complete when the PendingReply is woken and done. An output above `limit` wakes it too."""
        reply = Reply(mark, streamed=bool(stdin), limit=limit, sink=sink)
        pending = PendingReply(lambda data, stderr: self._feed(reply, data, stderr=stderr), stdin)
        self._pending = pending
        self._process.write(script)
        if self.ended:
            pending.woken.set()
        return pending, reply

    def stream_to(self, received: Callable[[bytes], None]) -> None:
        """Pass stdout to `received` from now on, because another program has replaced the shell. Empty data is its end."""

        def feed(data: bytes, stderr: bool) -> bool:
            if not stderr:
                received(data)
            return False

        self._pending = PendingReply(feed)

    def write(self, data: bytes) -> None:
        """Write to the program that has replaced the shell."""
        self._process.write(data)

    def wake(self) -> None:
        """Wake the thread that waits for the reply."""
        self._pending.woken.set()

    def pause(self) -> None:
        """See `RemoteProcess.pause`."""
        self._process.pause()

    def resume(self) -> None:
        """Read the output again after `pause`."""
        self._process.resume()

    @property
    def busy(self) -> bool:
        """True until the last reply is complete. A new exchange would take the rest for its own reply."""
        return not self._pending.done

    def _feed(self, reply: Reply, data: bytes, *, stderr: bool) -> bool:
        was_too_long = reply.is_too_long
        done = reply.feed(data, stderr=stderr)
        if reply.is_too_long and not was_too_long and not done:
            self._pending.woken.set()
        if reply.began and self._pending.stdin:
            stdin, self._pending.stdin = memoryview(self._pending.stdin), b""
            for at in range(0, len(stdin), _PIECE):
                self._process.write(stdin[at : at + _PIECE])
            self._process.write(reply.end_of_stdin)
        return done

    def _received(self, data: bytes, stderr: bool) -> None:
        pending = self._pending
        if not pending.done and pending.feed(data, stderr):
            pending.done = True
            pending.woken.set()

    def _lost(self) -> None:
        self.ended = True
        self._pending.woken.set()

    def close(self) -> None:
        self.ended = True
        self._process.close()


class _Greeting:
    """Waits for the shell's first line in both streams, after all that a login prints, or for sudo's next prompt."""

    def __init__(self, mark: str) -> None:
        self.prompt = f"{mark}p"
        self.introduction = f'printf "%s\\n" "{mark}l $USER {mark}h $HOME"'  # for the login shell, which may be csh or fish
        self._introduced = re.compile(f"{mark}l (.*) {mark}h (.*)")
        self.script = f"{_READ_UID}; echo {mark} >&2; echo {mark} $$ $_uid"
        self._error_line = f"{mark}\n"
        self._identity_line = re.compile(rf"{mark} (\d+) (\d+)\n".encode())
        self._streams = (bytearray(), bytearray())
        self._prompts = 0

    @property
    def is_complete(self) -> bool:
        return bool(self.identity) and self._error_line.encode() in self._streams[1]

    @property
    def identity(self) -> list[int]:
        """The PID and the effective user ID of the shell, once it has printed them."""
        found = self._identity_line.search(self._streams[0])
        return [int(number) for number in found.groups()] if found else []

    @property
    def has_login_shell(self) -> bool:
        """The login shell has read its startup files and runs our command."""
        return self._find_introduction() is not None

    @property
    def account(self) -> Account:
        found = self._find_introduction()
        return Account(found[1], found[2]) if found else Account("", "")

    def _find_introduction(self) -> re.Match[str] | None:
        return self._introduced.search(self._streams[0].decode("utf-8", "surrogateescape"))

    @property
    def other_output(self) -> str:
        """The end of what was printed instead of the shell's first line."""
        text = b" ".join(self._streams[::-1]).decode("utf-8", "replace")
        text = self._introduced.sub("", text.replace(self.prompt, "").replace(self._error_line, ""))
        return " ".join(redact(text).split())[-300:]

    def feed(self, data: bytes, stderr: bool) -> bool:
        self._streams[stderr].extend(data)
        before, self._prompts = self._prompts, self._streams[1].count(self.prompt.encode())
        return self.is_complete or self._prompts > before
