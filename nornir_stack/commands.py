"""Commands as values. Arguments are quoted, shell scripts are the marked exception, and secrets go only to stdin."""

import shlex
import sys
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path

from nornir_stack.command_limits import MAX_OUTPUT
from nornir_stack.errors import NornirStackError, SecretError, UsageError
from nornir_stack.redaction.masking import MASK, redact, redacted_end
from nornir_stack.secret import Secret, require_no_placeholder

_MAX_LINE = 2000  # of a command in an error. The cause follows it
_MAX_SUMMARY = 2000


@dataclass(frozen=True)
class Command:
    """A command for a host. No shell interprets the words of `argv`.

        command("systemctl", "start", unit)
        sh('test -e "$1" && cat "$1"', path)

    The script of `sh` is constant text. Values reach it only as `$1`, `$2`, ..., so nothing needs quotes.
    """

    argv: tuple[str, ...]
    stdin: str | bytes | Secret | None = field(default=None, repr=False)
    label: str = ""
    secret_output: bool = False
    max_output: int | None = MAX_OUTPUT  # bytes. A command that prints more is ended
    # A part of stdin does no harm, as with a piece of a file whose checksum is compared later. The command starts before stdin is
    # complete, and gets no end of file, so it must count the bytes.
    is_piece: bool = False

    def __post_init__(self) -> None:
        words: tuple[object, ...] = self.argv
        for word in words:
            if isinstance(word, Secret):
                raise SecretError("A secret in argv is visible to all users of the host. Pass it by stdin or in a file.")
            if not isinstance(word, str):
                raise TypeError(f"argv must contain str, not {type(word).__name__}: {word!r}")
            if "\0" in word:
                raise ValueError("argv cannot contain a NUL byte")
        if not self.argv:
            raise ValueError("a command needs at least one word")
        require_no_placeholder(*self.argv, None if self.is_piece else self.stdin)

    @cached_property
    def line(self) -> str:
        """The command for people and logs: its label, or the quoted words, or the script."""
        if self.label:
            return self.label
        if self.argv[:2] == ("sh", "-c"):
            values = self.argv[4:]
            return self.argv[2].strip() + (f"  # {shlex.join(values)}" if values else "")
        return shlex.join(self.argv) + (f" < {MASK}" if isinstance(self.stdin, Secret) else "")

    def __str__(self) -> str:
        return self.line


def command(*argv: str, stdin: str | bytes | Secret | None = None) -> Command:
    """Create a command from a program and its arguments.

    Raises:
        UsageError: The only word has spaces. No shell splits it, so the whole text would be the name of a program.
    """
    if len(argv) == 1 and len(argv[0].split()) > 1:
        words = ", ".join(f'"{word}"' for word in argv[0].split())
        raise UsageError(f'"{argv[0]}" is one word. Pass the words one by one: {words}. For a shell script, pass sh("...").')
    return Command(argv, stdin)


def sh(
    script: str, *values: str, stdin: str | bytes | Secret | None = None, label: str = "", secret_output: bool = False
) -> Command:
    """Create a command from a POSIX shell script.

    Args:
        script: Constant text.
        values: `$1`, `$2`, ... of the script.
        stdin: For the commands of the script.
        label: What people see instead of a long script.
        secret_output: The command prints secrets that no name marks, such as keys. `run -vv` does not show them.
    """
    return Command(("sh", "-c", script, "sh", *values), stdin, label, secret_output)


def read_script(*names: str) -> str:
    """Return the text of shell scripts for `sh`, one after the other. In its own file, shellcheck sees a script.

        _PROBE = read_script("probe.sh")

    Args:
        names: Paths that start at the folder of the calling module. In a notebook, they start at the working directory.
    """
    module = sys._getframe(1).f_globals.get("__file__")  # noqa: SLF001  documented, and inspect.stack() reads all source files
    folder = Path(module).parent if module else Path()
    return "".join((folder / name).read_text("utf-8") for name in names)


@dataclass(frozen=True)
class Output:
    """The output of a command. `exit_code` is 128+N after signal N, `duration` is in seconds. It is true if `ok` is."""

    command: Command
    exit_code: int
    out: bytes = field(repr=False)
    err: bytes = field(repr=False)
    duration: float

    @property
    def stdout(self) -> str:
        """`out`, decoded as UTF-8. Other bytes survive as surrogates."""
        return self.out.decode("utf-8", "surrogateescape")

    @property
    def stderr(self) -> str:
        return self.err.decode("utf-8", "surrogateescape")

    @property
    def text(self) -> str:
        """`stdout` without white space at both ends."""
        return self.stdout.strip()

    @property
    def lines(self) -> list[str]:
        return self.stdout.splitlines()

    @property
    def ok(self) -> bool:
        return self.exit_code == 0

    def __bool__(self) -> bool:
        return self.ok

    def summary(self) -> str:
        """Describe a failure, without secrets: the command, the exit code, and the end of stderr or else of stdout."""
        end = redacted_end((self.err or self.out).decode("utf-8", "replace"), _MAX_SUMMARY)
        line = redact(self.command.line)
        if len(line) > _MAX_LINE:
            line = f"{line[:_MAX_LINE]} ..."
        return f"`{line}` ended with exit code {self.exit_code}" + (f": {end}" if end else " and no output")

    def check(self, *allowed: int) -> Output:
        """Return the output if the exit code is allowed (by default only 0). Otherwise raise CommandError."""
        if self.exit_code not in (allowed or (0,)):
            raise CommandError(self)
        return self


class CommandError(NornirStackError):
    """A command ended with an unexpected exit code. `output` is not redacted."""

    def __init__(self, output: Output) -> None:
        super().__init__(output.summary())
        self.output = output
