"""Whether this process is the kernel of a notebook. Importing this module costs nothing, since every run asks."""

import sys
from typing import Any

lazy from nornir_stack.reports.html import render_inventory

_cells: dict[str, int] = {}  # runs that this process has shown, with the number of the cell


def notebook_shell() -> Any:
    """Return IPython's shell if this process is the kernel of a notebook, else None."""
    ipython = sys.modules.get("IPython")
    shell = ipython.get_ipython() if ipython else None
    return shell if getattr(shell, "kernel", None) else None


def note_shown(run: str) -> None:
    """Remember that the current cell shows a run."""
    _cells[run] = notebook_shell().execution_count


def is_shown(run: str) -> bool:
    """Check whether the current cell already shows a run."""
    shell = notebook_shell()
    return shell is not None and _cells.get(run) == shell.execution_count


def display_inventories() -> None:
    """Let a notebook show the hosts of any Nornir object. A subclass would not do: `nr.filter` returns a plain one."""
    if shell := notebook_shell():
        shell.display_formatter.formatters["text/html"].for_type_by_name("nornir.core", "Nornir", render_inventory)
