"""The options that several commands have."""

import argparse
import os
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from nornir_stack.cli.completion import complete_folders, complete_limit
lazy from nornir_stack.value_parsers import parse_duration, parse_whole_number

type Commands = argparse._SubParsersAction[argparse.ArgumentParser]  # noqa: SLF001  argparse has no public name for it


def formatter(prog: str) -> argparse.HelpFormatter:
    return argparse.RawDescriptionHelpFormatter(prog, max_help_position=24)


def add_command(
    commands: Commands,
    name: str,
    text: str,
    epilog: str = "",
    *,
    add_help: bool = True,
) -> argparse.ArgumentParser:
    return commands.add_parser(
        name,
        help=text,
        description=f"{text[0].upper()}{text[1:]}.",
        epilog=epilog,
        formatter_class=formatter,
        allow_abbrev=False,
        add_help=add_help,
    )


def complete_with(argument: argparse.Action, completer: Callable[..., list[str]]) -> None:
    argument.completer = completer  # type: ignore[attr-defined]  # argcomplete's interface


def add_inventory(parser: argparse.ArgumentParser) -> None:
    folder = parser.add_argument(
        "-i",
        "--inventory",
        metavar="PATH",
        type=os.path.expanduser,  # no shell does this for `--inventory=~/a`, or for a variable of a crontab
        default=os.environ.get("NORNIR_STACK_INVENTORY", "inventory"),
        help="inventory folder, or Nornir's config.yaml (default: $NORNIR_STACK_INVENTORY or ./inventory)",
    )
    complete_with(folder, complete_folders)


class _OnlyOnce(argparse.Action):
    """Refuse a second use of an option. argparse would keep only the last value."""

    def __call__(self, parser: argparse.ArgumentParser, args: argparse.Namespace, value: object, _: str | None = None) -> None:
        if (first := getattr(args, self.dest)) is not None:
            option = self.option_strings[0]
            parser.error(f"{option} is given twice. Write one list: {option}={first},{value}")
        setattr(args, self.dest, value)


def add_limit(parser: argparse.ArgumentParser, text: str) -> None:
    limit = parser.add_argument(
        "--limit",
        action=_OnlyOnce,
        metavar="HOSTS",
        help=f"{text}. Also patterns, keys and intersections: 'web*&rack=a'. Exclude with a minus: --limit=-db3",
    )
    complete_with(limit, complete_limit)


def add_timeout(parser: argparse.ArgumentParser, text: str) -> None:
    parser.add_argument("--timeout", type=partial(seconds_of, allow_zero=False), metavar="SECONDS", help=text)


def add_forks(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--forks", type=_count, metavar="N", help="work on at most N hosts at the same time (default: 50)")


def add_verbose(parser: argparse.ArgumentParser, text: str) -> None:
    parser.add_argument("-v", "--verbose", action="count", default=0, help=text)


def add_output(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--output",
        choices=("table", "json", "yaml", "junit"),
        default="table",
        help="format of the report on stdout: table, json, yaml, or junit for CI systems (default: table)",
    )


def seconds_of(text: str, *, allow_zero: bool = True) -> float:
    with suppress(ValueError):
        seconds = parse_duration(text, bare_unit="s")
        if seconds or allow_zero:
            return seconds
    raise argparse.ArgumentTypeError(f"'{text}' is not a number of seconds, such as 90, or a duration such as 5m")


def _count(text: str) -> int:
    with suppress(ValueError):
        count = parse_whole_number(text)
        if count > 0:
            return count
    raise argparse.ArgumentTypeError(f"'{text}' is not a number of hosts, such as 5")
