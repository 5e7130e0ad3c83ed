"""Secrets: references that are resolved when a task needs them, and values that are hidden everywhere."""

import difflib
import os
import re
import shlex
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from pathlib import Path

from nornir_stack.errors import SecretError
from nornir_stack.redaction.masking import MASK, SecretText, hide_in_outputs, remember_secret
from nornir_stack.redaction.reveals import note_reveal
from nornir_stack.redaction.secret_encodings import MIN_LENGTH

_COMMAND_SECONDS = 30
_EXACT = "exact:"
# Of Secret.__str__, even if a text was escaped for a URL, XML or JSON.
_PLACEHOLDER = re.compile(rb"unrevealed(?: |%20|\+)secret(?: |%20|\+)(?:(?:env|file|cmd)(?::|%3A)|\*|%2A)")
_UNREVEALED = "A secret was put into a text without its value. Write secret.reveal() there."
_TRACE: ContextVar[Callable[[Secret], str] | None] = ContextVar("trace", default=None)  # replaces `reveal`
_IS_SENDING = ContextVar("is_sending", default=False)
_pipe_lock = threading.Lock()
_pipes: dict[Path, str] = {}
_command_lock = threading.Lock()
_last_results: dict[str, tuple[float, str | SecretError]] = {}  # by command line, with the time of its end


class Secret:
    """A secret value. Only `reveal()` returns it. A Secret is not a `str`, so it cannot get into argv, a log or a diff.

    Args:
        reference: `env:NAME`, `file:PATH` or `cmd:COMMAND LINE`. Each `reveal()` resolves it again, so a long-running notebook
            gets a rotated secret. `exact:` before it states that spaces at the ends and invisible characters are meant.
        literal: The value itself, for secrets that code creates.
        where: The file and line of the reference, for errors.
    """

    __slots__ = ("_literal", "is_exact", "reference", "where")

    def __init__(self, reference: str | None = None, *, literal: str | None = None, where: str = "") -> None:
        if (reference is None) == (literal is None):
            raise SecretError("A secret needs either a reference (env:NAME, file:PATH, cmd:COMMAND) or a literal.")
        self.is_exact = bool(reference and reference.startswith(_EXACT))
        reference = reference and reference.removeprefix(_EXACT)
        kind, _, rest = (reference or "").partition(":")
        if reference is not None and (kind not in _RESOLVERS or not rest.strip()):
            # A wrong reference may be the secret itself, so the error does not show it.
            raise SecretError("The reference of a secret must be env:NAME, file:PATH or cmd:COMMAND.")
        self.reference = reference
        self.where = where
        self._literal = literal

    def reveal(self) -> str:
        """Return the value. Raise SecretError with the reference and its place, never with a value."""
        if trace := _TRACE.get():
            return trace(self)
        value = self._resolve()
        note_reveal(value, sys._getframe(1))  # noqa: SLF001  documented
        return value

    def _resolve(self) -> str:
        name = ": ".join(filter(None, (self.where, f"secret {self.reference or '(literal)'}")))
        value = self._literal
        if value is None:
            try:
                value = RESOLVER.get()(str(self.reference))
            except SecretError as error:
                raise SecretError(f"{name}: {error}") from None
        if len(value) < MIN_LENGTH:
            raise SecretError(
                f"{name} is shorter than {MIN_LENGTH} characters, so it cannot be hidden in texts. Use a longer one."
            )
        remember_secret(value)
        return value

    def __repr__(self) -> str:
        return repr(self.reveal()) if _TRACE.get() else f"<unrevealed secret {self.reference or MASK}>"

    def __str__(self) -> str:
        if _TRACE.get():
            return self.reveal()
        if _IS_SENDING.get():
            raise SecretError(_UNREVEALED)
        return repr(self)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Secret) and (self.reference, self._literal) == (other.reference, other._literal)

    def __hash__(self) -> int:
        return hash((self.reference, self._literal))


# The errors of the resolvers never contain output or file content: it may be a part of the secret.


def _from_env(name: str) -> str:
    try:
        return os.environ[name]
    except KeyError, ValueError:
        raise SecretError("the environment variable is not set") from None


def _from_file(path: str) -> str:
    try:
        file = Path(path).expanduser()
        return (_read_pipe(file) if file.is_fifo() else file.read_text("utf-8-sig")).rstrip("\n")
    except OSError as error:
        raise SecretError(str(error.strerror)) from None
    except ValueError, RuntimeError:
        raise SecretError("it is not the path of a UTF-8 text file. Save the file as UTF-8") from None


def _read_pipe(file: Path) -> str:
    """Read a pipe, such as `<(pass show db)`. It has its content only once, but each host needs the secret."""
    with _pipe_lock:
        if file not in _pipes:
            _pipes[file] = file.read_text("utf-8-sig")
        return _pipes[file]


def _from_command(line: str) -> str:
    """Run one command at a time, because password stores fail or ask again in parallel calls.

    Threads that waited for the same command share its result, also an error. So many hosts take no longer than one.
    """
    asked = time.monotonic()
    with _command_lock:
        if line not in _last_results or _last_results[line][0] <= asked:
            result: str | SecretError
            try:
                result = _run_command(line)
            except SecretError as error:
                result = error
            _last_results[line] = time.monotonic(), result
        _, result = _last_results[line]
    if isinstance(result, SecretError):
        raise SecretError(str(result))
    return result


def _run_command(line: str) -> str:
    with suppress(ValueError):  # the call below reports wrong quotes
        if {"|", "||", "&&"} & set(shlex.split(line)) & set(shlex.split(line, posix=False)):  # the second list keeps quotes
            raise SecretError("the command does not run in a shell. For a pipe, write cmd:sh -c '...'")
    # A pipe or file on stdin belongs to the caller, such as a `while read` loop. GnuPG needs a terminal to ask for a passphrase.
    stdin = None if os.isatty(0) else subprocess.DEVNULL
    try:
        done = subprocess.run(
            shlex.split(line),
            stdin=stdin,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,  # an agent that the command starts can keep a pipe open
            encoding="utf-8",
            check=True,
            timeout=_COMMAND_SECONDS,
        )
    except subprocess.CalledProcessError as error:
        raise SecretError(
            f"the command ended with exit code {error.returncode}. Run it as this user to see its error"
        ) from None
    except subprocess.TimeoutExpired:
        raise SecretError(
            f"the command did not end within {_COMMAND_SECONDS} s. Check that it does not ask for input"
        ) from None
    except OSError as error:
        raise SecretError(
            f"cannot start the program: {error.strerror}. Use its full path, since cron has a short PATH"
        ) from None
    except ValueError, IndexError:
        raise SecretError("it is not a valid command line, or its output is not UTF-8 text") from None
    return done.stdout.rstrip("\n")


_RESOLVERS = {"env": _from_env, "file": _from_file, "cmd": _from_command}


def is_reference(text: str) -> bool:
    """Tell whether a text begins like the reference of a secret."""
    return text.removeprefix(_EXACT).startswith(tuple(f"{kind}:" for kind in _RESOLVERS))


def describe_doubt(secret: Secret, value: str) -> str:
    """Say why the value of a reference is probably not what its writer meant, or return ''."""
    has_margin = value != value.strip() and "\n" not in value.strip()
    is_visible = value.replace("\n", "").replace("\t", "").isprintable()
    if secret.is_exact or not secret.reference or (is_visible and not has_margin):
        return ""
    return (
        f"the secret {secret.reference} has a space at one end, or an invisible character, which is a part of it. If it is new,"
        f" delete that and save it as UTF-8. If hosts or backups use it already, keep it, and write {_EXACT}{secret.reference}."
    )


def require_no_doubt(secret: Secret) -> None:
    """Raise SecretError for a doubtful secret. Call this only where it is about to be used for the first time.

    A secret that is in use is never trimmed or refused, because passwords and keys derive from its bytes.
    """
    if doubt := describe_doubt(secret, secret.reveal()):
        raise SecretError(f"{secret.where}: {doubt}".removeprefix(": "))


def resolve_reference(reference: str) -> str:
    """Read the value of a reference on this machine."""
    kind, _, rest = reference.partition(":")
    return _RESOLVERS[kind](rest)


RESOLVER = ContextVar("resolver", default=resolve_reference)  # on a Dask worker it asks the controller


def reveal(value: str | bytes | Secret | None) -> bytes:
    """Return the bytes of a value that may be secret. None becomes b''."""
    if isinstance(value, Secret):
        value = value.reveal()
    if value is None:
        return b""
    return value.encode("utf-8", "surrogateescape") if isinstance(value, str) else value


def require_no_placeholder(*values: object) -> None:
    """Raise SecretError if a text for a host has the placeholder of a Secret, as an f-string or a template inserts it.

    A service would otherwise get the placeholder as its password, and the run would succeed.
    """
    for value in values:
        if isinstance(value, (str, bytes)) and _PLACEHOLDER.search(reveal(value)):
            raise SecretError(_UNREVEALED)


@contextmanager
def sending() -> Iterator[None]:
    """Raise SecretError if a Secret is converted to text, because a client would send that text."""
    token = _IS_SENDING.set(True)
    try:
        yield
    finally:
        _IS_SENDING.reset(token)


def trace_secrets(build: Callable[[], str]) -> str:
    """Return the text that `build` returns. It is a SecretText if a secret went into it, in whatever spelling.

    Within `build`, a Secret converts to its value. If one does, `build` is called again with a mask for each secret. What differs
    between both texts came from a secret.
    """
    values: dict[Secret, str] = {}

    def get_value(secret: Secret) -> str:
        if secret not in values:
            values[secret] = secret._resolve()  # noqa: SLF001  of this module
        return values[secret]

    def get_mask(secret: Secret) -> str:
        return re.sub(r"[^\r\n]+", MASK, values.get(secret, MASK))

    if _TRACE.get():  # the outer call sees the secrets
        return build()
    text = _build_with(get_value, build)
    if not values:
        return text
    try:
        masked = _build_with(get_mask, build)
    except Exception:  # noqa: BLE001  `build` takes the secret apart, so any line may have a part of it
        masked = ""
    if masked == text:
        return text
    traced = SecretText(text)
    traced.shown = _mask_lines(text.splitlines(), masked.splitlines())
    return traced


def _build_with(get_text: Callable[[Secret], str], build: Callable[[], str]) -> str:
    token = _TRACE.set(get_text)
    try:
        return build()
    finally:
        _TRACE.reset(token)


def _mask_lines(lines: list[str], masked: list[str]) -> list[str]:
    """Mask what differs from the lines that were built without secrets."""
    if len(lines) == len(masked):
        return list(map(_mask_line, lines, masked, strict=True))
    shown = [MASK] * len(lines)
    for start, _, size in difflib.SequenceMatcher(None, lines, masked).get_matching_blocks():
        shown[start : start + size] = lines[start : start + size]
    return shown


def _mask_line(line: str, masked: str) -> str:
    """Mask the part of a line that differs. From now on, outputs hide this spelling of the secret too."""
    if line == masked:
        return line
    start = _count_equal(line, masked)
    end = len(line) - _count_equal(line[start:][::-1], masked[start:][::-1])
    hide_in_outputs(line[start:end])
    return f"{line[:start]}{MASK}{line[end:]}"


def _count_equal(first: str, second: str) -> int:
    """Count the characters at the start that two texts share."""
    differing = (at for at, (left, right) in enumerate(zip(first, second, strict=False)) if left != right)
    return next(differing, min(len(first), len(second)))
