# PYTHON_ARGCOMPLETE_OK
"""The command `nornir-stack`. Each subcommand has its own module, which is imported when it runs."""

import gc
import importlib
import os
import shlex
import signal
import sys
import traceback
from argparse import ArgumentParser, Namespace, _SubParsersAction
from collections.abc import Iterable, Sequence
from itertools import takewhile
from pathlib import Path
from types import FrameType
lazy import importlib.metadata

lazy import argcomplete

from nornir_stack import exit_codes
from nornir_stack.cli.options.parser import build
from nornir_stack.cli.output import (
    escape_unencodable,
    exit_code,
    ignore_broken_pipe,
    ignore_zero_width,
    print_error,
    print_line,
    replace_closed_streams,
    wait_for_readers,
)
from nornir_stack.errors import InventoryError, NornirStackError, UsageError
from nornir_stack.execution.signals import handled_signals
from nornir_stack.redaction.masking import redact, redact_line

_MODULES = {
    "check": "run.command",
    "explain": "run.explain",
    "init": "init.command",
    "inventory": "inventory.command",
    "list": "list_command",
    "run": "run.command",
}
_WITH_PARAMETERS = {"run", "check", "explain"}
# Options of Ansible and pyinfra.
_FOREIGN_OPTIONS = {
    "--check": "Use --dry-run.",
    "--diff": "A dry run shows diffs. In a real run, use -v.",
    "--parallel": "Use --forks.",
}
_NEW_OBJECTS = 50_000  # between two garbage collections. With the default, Python scans all imported code repeatedly
_FRAMES = -3  # the last frames of a traceback show the place of the error


def main(argv: Sequence[str] | None = None) -> int:
    """Run one command and return its exit code.

    Raises:
        SystemExit: The command line is wrong.
    """
    if argv is None:  # the process is ours
        gc.set_threshold(_NEW_OBJECTS)
        replace_closed_streams()
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)  # if the parent ignores it, every program seems to end with 0
    parser = build()
    if "_ARGCOMPLETE" in os.environ:
        argcomplete.autocomplete(parser)
    words = list(sys.argv[1:] if argv is None else argv)
    if words[:1] == ["exec"] and "-h" in words[2:] and not words[1].startswith("-"):  # `exec df -h /` does not ask for help
        _ask_for_quotes(parser, takewhile(lambda word: not commands_with(parser, word), words[1:]))
    args, extra = parser.parse_known_args(_inventory_before_host(words))
    args.command_line = shlex.join(["nornir-stack", *words])
    if args.command in _WITH_PARAMETERS:
        # argparse does not find parameters between options
        args.words += [word for word in extra if not word.startswith("-")]
        extra = [word for word in extra if word.startswith("-")]
    if extra and (commands := commands_with(parser, extra[0])):
        option = extra[0].partition("=")[0]
        parser.error(f"`{_name(args)}` does not have the option {option}. Use it with: {', '.join(commands)}")
    if extra and args.command == "exec":
        _ask_for_quotes(parser, [args.script, *extra])
    if extra:
        parser.error(f"unknown option {redact_line(extra[0])}" + _hint(args, extra[0]))
    if args.version:
        print_line(f"nornir-stack {version()}")
        return 0
    if args.command is None:
        parser.print_help()
        return exit_codes.WRONG_USAGE
    return run_command(args)


def _inventory_before_host(words: list[str]) -> list[str]:
    """Accept `lab ssh HOST -i PATH`. argparse would take all words after the host as the command."""
    match words:
        case ["lab", "ssh", host, "-i" | "--inventory" as option, path, *command]:
            return ["lab", "ssh", option, path, host, *command]
    return words


def run_command(args: Namespace) -> int:
    """Run the module of a command. Turn every exception into a message and an exit code."""
    escape_unencodable()
    ignore_zero_width()
    wait_for_readers()
    before = {number: signal.signal(number, _terminated) for number in handled_signals() if number != signal.SIGINT}
    try:
        _check_home()
        module = importlib.import_module(f"nornir_stack.cli.{_MODULES.get(args.command, args.command)}")
        code: int = module.command(args)
        sys.stdout.flush()
    except BrokenPipeError:
        ignore_broken_pipe()
        return 0
    except (Exception, KeyboardInterrupt) as error:  # noqa: BLE001  the last place before the terminal
        return report_error(error)
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)
    return code


def _check_home() -> None:
    """Raise UsageError if this user has no home folder. Nornir cannot be imported then."""
    try:
        Path.home()
    except RuntimeError:
        raise UsageError(f"The user with the ID {os.getuid()} does not have a home folder. Set the variable HOME.") from None


def report_error(error: BaseException) -> int:
    """Print an error and return the exit code."""
    if isinstance(error, KeyboardInterrupt):
        # An interrupted run has printed its report. A survey has printed nothing.
        report = getattr(error, "report", None)  # of `Interrupted`, whose import would delay the end
        if report is None or not report.run:
            print_error("interrupted")
        return exit_codes.INTERRUPTED
    if isinstance(error, InventoryError):
        print_error(f"The inventory has errors:\n{error}")
    elif isinstance(error, NornirStackError):
        print_error(str(error))
    elif isinstance(error, PermissionError):  # files of another user, often root
        print_error(f"{error}. Run the command as the owner of the file, or with sudo.")
    else:
        report_bug(error)
    return exit_code(error)


def report_bug(error: BaseException) -> None:
    """Print an unexpected exception with its place, and ask for a bug report."""
    where = "".join(traceback.format_tb(error.__traceback__)[_FRAMES:])
    print_error(
        f"{type(error).__name__}: {error}\n{where}"
        f"This is a bug in nornir-stack {version()} or in the chain, not a problem of your hosts.\n"
        "Please report it with the lines above and the output of `nornir-stack report`."
    )


def version() -> str:
    """Get the installed version."""
    return importlib.metadata.version("nornir-stack")


def _ask_for_quotes(parser: ArgumentParser, words: Iterable[str]) -> None:
    parser.error(f"Quote the command: nornir-stack exec {redact(shlex.quote(' '.join(words)))}")


def _hint(args: Namespace, option: str) -> str:
    if args.command in _WITH_PARAMETERS and option in _FOREIGN_OPTIONS:
        return f". {_FOREIGN_OPTIONS[option]}"
    if args.command in _WITH_PARAMETERS and option.startswith("--"):
        name = option.lstrip("-").partition("=")[0]
        return f". Write parameters of {args.name} without dashes: {name}=..."
    return ""


def commands_with(parser: ArgumentParser, option: str) -> list[str]:
    """List the commands that have a long option, such as `inventory show`."""
    found = []
    if option.startswith("--"):
        for action in parser._actions:  # noqa: SLF001  argparse has no other way to list subcommands
            if isinstance(action, _SubParsersAction):
                for name, one in action.choices.items():
                    has_option = option.partition("=")[0] in one._option_string_actions  # noqa: SLF001
                    found += [name] if has_option else [f"{name} {verb}" for verb in commands_with(one, option)]
    return found


def _name(args: Namespace) -> str:
    return " ".join(filter(None, [args.command or "nornir-stack", getattr(args, "verb", "")]))


def _terminated(_number: int, _frame: FrameType | None) -> None:
    raise KeyboardInterrupt


if __name__ == "__main__":
    sys.exit(main())
