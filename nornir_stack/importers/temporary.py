"""Connect to the hosts of an inventory that is not written yet."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from nornir.core import Nornir

from nornir_stack.inventory import load
from nornir_stack.inventory.writer import InventoryData


@contextmanager
def open_temporary(data: InventoryData) -> Iterator[Nornir]:
    """Load the data as an inventory, and close its connections afterwards."""
    with TemporaryDirectory() as folder:
        for name, text in data.files().items():
            (Path(folder) / name).write_text(text, encoding="utf-8")
        nr = load(folder).nornir()
        try:
            yield nr
        finally:
            nr.close_connections()
