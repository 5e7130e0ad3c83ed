"""Open the inventory for a command."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
lazy import logging

lazy from nornir.core import Nornir

from nornir_stack.cli.output import print_error
from nornir_stack.errors import UsageError
lazy from nornir_stack.connections.command_log import LOGGER
lazy from nornir_stack.inventory import load
lazy from nornir_stack.reports.progress import PlainProgress, show_progress
lazy from nornir_stack.results.events import Listener

SHOW_COMMANDS = 2  # -vv


def require_inventory(path: str) -> None:
    """Raise UsageError if the folder or the config.yaml does not exist."""
    if not Path(path).exists():
        raise UsageError(
            f"The inventory '{path}' does not exist. Name a folder or Nornir's config.yaml with -i or $NORNIR_STACK_INVENTORY."
        )


@contextmanager
def open_inventory(path: str, forks: int | None = None, *, quiet: bool = False) -> Iterator[Nornir]:
    """Open an inventory, and close all connections at the end.

    Args:
        path: The folder, or Nornir's config.yaml.
        forks: Limits the hosts that work at the same time.
        quiet: Do not warn about keys that are probably misspelled.

    Raises:
        UsageError: The path does not exist.
        InventoryError: The files have errors.
    """
    require_inventory(path)

    loaded = load(path)
    if not quiet:
        for warning in loaded.near_misses:  # with `skpi:`, the run changes a host that the operator wants to spare
            print_error(f"warning: {warning}")
    nr = loaded.nornir(workers=forks)
    nr.config.core.raise_on_error = False  # the command has its report and its exit code for this
    try:
        yield nr
    finally:
        nr.close_connections()


@contextmanager
def show_run(verbose: int) -> Iterator[Listener]:
    """Show the progress of a run on stderr. With `-vv`, also show each command that is sent to a host, and its answer."""
    if verbose < SHOW_COMMANDS:
        with show_progress(verbose=bool(verbose)) as listener:
            yield listener
        return
    with show_commands(), PlainProgress(sys.stderr, verbose=True) as listener:  # a live display would overwrite the commands
        yield listener


@contextmanager
def show_commands() -> Iterator[None]:
    """Print the log of commands to stderr, in the format of the progress."""
    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(logging.Formatter("%(asctime)s %(message)s", "%H:%M:%S"))
    LOGGER.addHandler(handler)
    LOGGER.setLevel(logging.DEBUG)
    try:
        yield
    finally:
        LOGGER.removeHandler(handler)
        LOGGER.setLevel(logging.NOTSET)
