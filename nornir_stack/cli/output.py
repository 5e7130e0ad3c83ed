"""Write to stdout, stderr and files."""

import io
import os
import sys
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path

from nornir_stack import exit_codes
from nornir_stack.errors import UsageError
from nornir_stack.lock_held_error import LockedError
lazy from nornir_stack.redaction.masking import redact

PRIVATE = 0o600  # of reports, which show the configuration of hosts


def print_error(message: str) -> None:
    """Print a message to stderr, without secrets."""
    with suppress(OSError):  # the terminal is closed
        sys.stderr.write(f"nornir-stack: {redact(message)}\n")


def exit_code(error: BaseException) -> int:
    """Return the exit code of a command that ended with this error."""
    if isinstance(error, LockedError):
        return exit_codes.LOCKED
    return exit_codes.WRONG_USAGE if isinstance(error, (UsageError, PermissionError)) else exit_codes.FAILED


def print_line(text: str) -> None:
    """Print a line to stdout, without secrets."""
    sys.stdout.write(f"{redact(text)}\n")


def escape_unencodable() -> None:
    """Escape characters that the terminal cannot show (LANG=C, binary output of a host) instead of failing."""
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(errors="backslashreplace")


def replace_closed_streams() -> None:
    """Open /dev/null for stdin, stdout and stderr if the caller closed them. Otherwise a lock or a socket would get their numbers."""
    for name, mode in (("stdin", "r"), ("stdout", "w"), ("stderr", "w")):
        if getattr(sys, name) is None:
            setattr(sys, name, Path(os.devnull).open(mode, encoding="utf-8"))  # noqa: SIM115  open until the process ends


def ignore_zero_width() -> None:
    """Remove `COLUMNS=0`, which some CI runners set. Rich would print nothing on such a terminal."""
    if not os.environ.get("COLUMNS", "1").strip("0"):
        del os.environ["COLUMNS"]


def wait_for_readers() -> None:
    """Make stdout and stderr blocking. Some CI runners pass non-blocking pipes, and Python loses what does not fit into them."""
    for stream in (sys.stdout, sys.stderr):
        with suppress(AttributeError, OSError, ValueError):  # closed, or not a file
            os.set_blocking(stream.fileno(), True)


def ignore_broken_pipe() -> None:
    """Discard what is left in stdout's buffer after its reader has ended (`| head`). Otherwise Python reports it at exit."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())


def print_result(run: str, show: Callable[[], object]) -> bool:
    """Print the result of a run by calling `show`. Return False if that failed. A closed pipe is not a failure."""
    try:
        show()
        sys.stdout.flush()
    except BrokenPipeError:
        ignore_broken_pipe()
    except OSError as error:
        ignore_broken_pipe()
        print_error(f"Cannot print the report: {error.strerror}. `nornir-stack report {run}` shows it.")
        return False
    return True


def write_file(path: str, text: str, *, mode: int = PRIVATE) -> None:
    """Write a file in UTF-8. A new file gets `mode`, and an old one keeps its own.

    Raises:
        UsageError: The file cannot be written.
    """
    try:
        with open(path, "w", encoding="utf-8", errors="backslashreplace", opener=partial(os.open, mode=mode)) as file:
            file.write(text)
    except OSError as error:
        raise UsageError(f"Cannot write {path}: {error.strerror}") from None


def create_folder(path: str) -> None:
    """Create a folder that only this user can read, unless it exists.

    Raises:
        UsageError: The folder cannot be created.
    """
    try:
        Path(path).mkdir(mode=0o700, parents=True, exist_ok=True)
    except OSError as error:
        raise UsageError(f"Cannot create the folder {path}: {error.strerror}") from None


def write_changed_file(path: str, text: str, *, mode: int = PRIVATE) -> None:
    """Write a file and its folder, unless the file has this text. Raise UsageError as `write_file`."""
    there = Path(path)
    with suppress(OSError, UnicodeDecodeError):
        if there.read_text(encoding="utf-8") == text:
            return
    with suppress(OSError):  # then the next line fails, too
        there.parent.mkdir(parents=True, exist_ok=True)
    write_file(path, text, mode=mode)


def check_writable(path: str) -> None:
    """Raise UsageError if `write_file` could not write the file. Call this before a run that takes an hour."""
    there = Path(path)
    if there.exists() and not (there.is_file() or there.is_dir()):
        return  # a pipe: opening it would end its reader
    new = not there.exists()
    try:
        with there.open("a"):
            pass
        if new:
            there.unlink()
    except OSError as error:
        raise UsageError(f"Cannot write {path}: {error.strerror}") from None
