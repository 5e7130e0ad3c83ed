"""Run your own cloud on a few machines, safely.

`__init__.pyi` lists the public names. Each is imported on first use, so that programs start fast.
"""

import atexit
import logging
from pathlib import Path

import lazy_loader
lazy from nornir.core import Nornir

from nornir_stack.quick_exit import skip_last_collections
from nornir_stack.quick_import import paused_garbage_collector

_import_name, _, __all__ = lazy_loader.attach_stub(__name__, __file__)
atexit.register(skip_last_collections)  # first, so that it runs after the handlers of the other modules


def __getattr__(name: str) -> object:
    with paused_garbage_collector():
        return _import_name(name)


def __dir__() -> list[str]:
    """List the public names, for completion with Tab. `open` is one of them, but `import *` must not replace Python's own."""
    return sorted([*__all__, "open"])


# Nornir logs the traceback of every failed task. Without a handler, Python prints it. Reports have the errors.
logging.getLogger("nornir").addHandler(logging.NullHandler())


def _redact_record(record: logging.LogRecord) -> bool:
    from nornir_stack.redaction.masking import redact  # noqa: PLC0415  imported on first use, as all names

    record.msg, record.args = redact(record.getMessage()), None
    if record.exc_info:
        record.exc_text, record.exc_info = redact(logging.Formatter().formatException(record.exc_info)), None
    return True


# If the user adds a handler (Nornir's own writes nornir.log), the arguments and the traceback of any task can contain a secret.
for _logger in ("nornir.core", "nornir.core.inventory", "nornir.core.operations", "nornir.core.run", "nornir.core.task"):
    logging.getLogger(_logger).addFilter(_redact_record)


def open(path: str | Path = "inventory") -> Nornir:  # noqa: A001  `nr = nornir_stack.open("inventory")`; not in __all__
    """Open an inventory folder, or a config.yaml of Nornir, as a Nornir object.

    Raises:
        InventoryError: The files have errors. The exception lists all of them.
    """
    with paused_garbage_collector():
        from nornir_stack.inventory import load  # noqa: PLC0415  imported on first use, as all names
        from nornir_stack.inventory.declared_secrets import hide_declared_secrets  # noqa: PLC0415  likewise
        from nornir_stack.reports.is_notebook import display_inventories  # noqa: PLC0415  likewise

    display_inventories()
    nr = load(path).nornir()
    hide_declared_secrets(nr.inventory, run_commands=True)
    return nr
