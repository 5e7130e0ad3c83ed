"""Whether this process is the kernel of a notebook. Importing this module costs nothing, since every run asks."""

import sys
from typing import Any

lazy from nornir_stack.reports.html import render_inventory


def notebook_shell() -> Any:
    """Return IPython's shell if this process is the kernel of a notebook, else None."""
    ipython = sys.modules.get("IPython")
    shell = ipython.get_ipython() if ipython else None
    return shell if getattr(shell, "kernel", None) else None


def display_inventories() -> None:
    """Let a notebook show the hosts of any Nornir object. A subclass would not do: `nr.filter` returns a plain one."""
    if shell := notebook_shell():
        shell.display_formatter.formatters["text/html"].for_type_by_name("nornir.core", "Nornir", render_inventory)
