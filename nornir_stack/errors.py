"""The errors of nornir_stack. Those that carry a value are next to it: in commands.py, lock_held_error.py and reports/report.py."""

from collections.abc import Iterable, Sequence
from enum import StrEnum

from nornir_stack.redaction.masking import redact


class NornirStackError(Exception):
    """The base class. Messages never contain secrets, since errors end up in logs and tracebacks."""

    def __init__(self, message: str = "") -> None:
        super().__init__(redact(message))

    def __reduce__(self) -> tuple[object, ...]:
        """Pickle the message and the fields. Python would call `__init__` with the message, but subclasses have other parameters."""
        return _restore, (type(self), self.args), self.__dict__


def _restore(kind: type[NornirStackError], args: tuple[object, ...]) -> NornirStackError:
    error = kind.__new__(kind)
    error.args = args
    return error


class UsageError(NornirStackError):
    """The caller asked for something that does not exist, or gave wrong arguments (exit code 2)."""


class InventoryError(UsageError):
    """The inventory has errors. Each problem is a sentence that begins with `FILE:LINE: `."""

    def __init__(self, problems: Sequence[str]) -> None:
        super().__init__("\n".join(problems))
        self.problems = tuple(problems)


class SecretError(UsageError):
    """A secret cannot be read, or is used in a place where others can read it, such as `argv`."""


class UnwatchedError(UsageError):
    """A task of a dry run or survey wanted a connection that could change the host unnoticed, or a read tried a change."""


class RefusedError(NornirStackError):
    """A task will not act, and the operator must decide. The message has the reason and the remedy.

    Args:
        run: The chain or task that solves the problem, with its parameters: `galera.recover lost=db2`. The message ends with it
            unless it has the name or the parameters already, and the report shows the command. If the command gives up data, the
            message must say so.
    """

    def __init__(self, message: str = "", *, run: str = "") -> None:
        is_named = any(part in message for part in run.split(" ", 1))
        super().__init__(message if is_named else f"{message} Run {run}.")
        self.run = run


class LaterFormatError(RefusedError):
    """A later release wrote a stored file in a format that this release cannot read."""


def refuse(blockers: Iterable[str], *, run: str = "") -> None:
    """Raise RefusedError if there are blockers. Without any, do nothing.

    Args:
        blockers: Sentences that say what is wrong, and what the operator can do. Each gets a line.
        run: The command that solves them, as for RefusedError.
    """
    if sentences := as_sentences(blockers, "the blockers"):
        raise RefusedError("\n".join(sentences), run=run)


def as_sentences(sentences: Iterable[str], what: str) -> tuple[str, ...]:
    """Accept any iterable of sentences, and one sentence too. As an iterable, that would be a list of letters.

    Raises:
        UsageError: The value is something else, such as True or None. `what` names it.
    """
    if isinstance(sentences, str):
        return (sentences,) if sentences else ()
    if not isinstance(sentences, Iterable):
        raise UsageError(f"Expected a list of sentences as {what}, found {sentences!r}. An empty list means that all is well.")
    return tuple(sentences)


class DryRunUnknownError(NornirStackError):
    """The answer depends on a change that a dry run does not make.

    Attributes:
        what: What is unknown.
        after: The change.
    """

    def __init__(self, what: str, after: str) -> None:
        super().__init__(f"{what}: known only after: {after}")
        self.what = what
        self.after = after


class ConnectReason(StrEnum):
    """Why a connection failed. Code decides by this, never by the text of the error."""

    OTHER = "other"
    NAME = "unknown host name"
    TIMEOUT = "no answer"
    NO_ROUTE = "no route to the host"
    CLOSED = "nothing listens"
    HOST_KEY = "host key not trusted"
    NO_KEY = "private key missing or unreadable on this machine"
    REFUSED = "login refused"
    SUDO = "sudo refused"
    NO_SHELL = "login shell does not run commands"
    FORBIDDEN = "sshd forbids forwarding"
    LOST = "connection lost"


class ConnectError(NornirStackError):
    """A host, or a port on it, cannot be reached. The status of the host is `unreachable`, or `failed` without a key."""

    reason = ConnectReason.OTHER

    def __init__(self, message: str = "", reason: ConnectReason | None = None) -> None:
        super().__init__(message)
        self.reason = reason or self.reason


class HostKeyError(ConnectError):
    """The SSH host key is not the one in known_hosts, or known_hosts does not have one for the host."""

    reason = ConnectReason.HOST_KEY


class AuthenticationError(ConnectError):
    """The host refused the key or the password, or the user may not become root."""

    reason = ConnectReason.REFUSED


class ConnectionLostError(ConnectError):
    """The connection ended while a command was running. The command may still run on the host."""

    reason = ConnectReason.LOST


class WorkerLostError(ConnectionLostError):
    """A Dask worker or its scheduler stopped, or does not answer."""


class OutputTooLongError(NornirStackError):
    """A command printed more than its limit, and was ended."""


class DatabaseError(NornirStackError):
    """A database server answered with an error, or did not answer although its host does. `code` is the number of the error."""

    def __init__(self, where: str, code: int, message: str) -> None:
        super().__init__(f"{where}: {message} (error {code})")
        self.code = code
        self.message = redact(message)


class ApiError(NornirStackError):
    """An API answered with an error. `status` is the HTTP status, or 0 if there is none."""

    def __init__(self, where: str, status: int, message: str) -> None:
        has_status = f"HTTP {status}" in message or not status
        super().__init__(f"{where}: {message}" + ("" if has_status else f" (HTTP {status})"))
        self.status = status
        self.message = redact(message)


class DeviceError(NornirStackError):
    """A network device rejected a line. The lines before it were sent, and those after it were not."""

    def __init__(self, where: str, line: str, answer: str) -> None:
        super().__init__(f"{where}: the device rejected '{line}': {answer}")
        self.line = redact(line)
        self.answer = redact(answer)


class LibvirtError(NornirStackError):
    """libvirt answered with an error. `code` is its number (VIR_ERR_*)."""

    def __init__(self, where: str, code: int, message: str) -> None:
        super().__init__(f"{where}: {message}")
        self.code = code
        self.message = redact(message)


class TimedOutError(NornirStackError, TimeoutError):
    """A timeout or deadline passed. The command was interrupted, or may still run on the host."""


class RolledBackError(NornirStackError):
    """A change of the network, the mounts or the logins was not confirmed, and the host restored its former state."""


class RollbackError(NornirStackError):
    """A change of the network, the mounts or the logins was not confirmed, and the host could not restore everything."""


class CancelledError(NornirStackError):
    """The run was interrupted before this step ended."""


class StoppedError(NornirStackError):
    """A chain function cannot continue, because a step failed or the run was interrupted. The report has the reason."""
