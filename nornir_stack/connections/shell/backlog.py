"""Pass the output of a running command from the event loop to the thread of its task."""

from collections import deque
from collections.abc import Callable

lazy from nornir_stack.connections.shell.session import Session

_MAX_PIECES = 8  # a piece has at most 256 KiB


class Backlog:
    """The output that a receiver has not yet got. If it grows, the command has to wait, so the memory stays constant."""

    def __init__(self, session: Session, receive: Callable[[bytes, bool], None]) -> None:
        self._session, self._receive = session, receive
        self._pieces: deque[tuple[bytes, bool]] = deque()
        self._is_closed = False

    def add(self, data: bytes, stderr: bool) -> None:
        """Add a piece of output. The event loop calls this."""
        if self._is_closed:
            return
        self._pieces.append((data, stderr))
        if len(self._pieces) >= _MAX_PIECES:
            self._session.pause()
        self._session.wake()

    def deliver(self) -> None:
        """Give the receiver what has arrived so far."""
        for _ in range(len(self._pieces)):
            self._receive(*self._pieces.popleft())
        self._session.resume()

    def close(self) -> None:
        """Discard all further output."""
        self._is_closed = True
        self._session.resume()
