"""Open the inventory for a command."""

from __future__ import annotations

import sys
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from nornir_stack.errors import UsageError

if TYPE_CHECKING:
    from collections.abc import Iterator

    from nornir.core import Nornir

    from nornir_stack.execution.events import Listener

SHOW_COMMANDS = 2  # -vv


@contextmanager
def open_inventory(folder: str, forks: int | None = None) -> Iterator[Nornir]:
    """Open an inventory folder, and close all connections at the end. `forks` limits the hosts that work at the same time.

    Raises:
        UsageError: The folder does not exist.
        InventoryError: The files have errors.
    """
    if not Path(folder).exists():
        raise UsageError(f"Inventory folder '{folder}' does not exist. Name a folder with -i DIR or $NORNIR_STACK_INVENTORY.")
    from nornir_stack.inventory import load  # noqa: PLC0415  slow

    loaded = load(folder)
    nr = loaded.nornir(workers=forks) if forks else loaded.nornir()
    try:
        yield nr
    finally:
        nr.close_connections()


@contextmanager
def show_run(verbose: int) -> Iterator[Listener]:
    """Show the progress of a run on stderr. With `-vv`, also show each command that is sent to a host, and its answer."""
    from nornir_stack.reports.progress import PlainProgress, show_progress  # noqa: PLC0415  slow

    if verbose < SHOW_COMMANDS:
        with show_progress() as listener:
            yield listener
        return
    with show_commands(), PlainProgress(sys.stderr) as listener:  # a live display would overwrite the commands
        yield listener


@contextmanager
def show_commands() -> Iterator[None]:
    """Print the log of commands to stderr, in the format of the progress."""
    import logging  # noqa: PLC0415

    from nornir_stack.command_log import LOGGER  # noqa: PLC0415

    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(logging.Formatter("%(asctime)s %(message)s", "%H:%M:%S"))
    LOGGER.addHandler(handler)
    LOGGER.setLevel(logging.DEBUG)
    try:
        yield
    finally:
        LOGGER.removeHandler(handler)
        LOGGER.setLevel(logging.NOTSET)
