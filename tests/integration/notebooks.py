"""Execute the notebooks of docs/notebooks, and compare their outputs with the stored ones.

To store new outputs, set NORNIR_STACK_TEST_OUTPUT to a folder, run the test, and copy the notebook from there. A cell keeps its stored
output if only figures, times and IDs differ.
"""

import os
import re
from pathlib import Path
from typing import Any

import pytest

from tests import ROOT
from tests.integration.shown_output import comparable

NOTEBOOKS = ROOT / "docs/notebooks"
_POSITION = re.compile(r"(?<=: )[\d.]+%")  # of a bar in a timeline


def execute(name: str, folder: Path) -> None:
    """Execute a notebook with the inventory in `folder`.

    Assert that each cell works, and has outputs of the same kinds as in the stored notebook.
    """
    nbformat = pytest.importorskip("nbformat", reason="Jupyter is not installed: pip install nbclient ipykernel")
    nbclient = pytest.importorskip("nbclient", reason="Jupyter is not installed: pip install nbclient ipykernel")
    stored = nbformat.read(NOTEBOOKS / name, as_version=4)
    notebook = nbformat.from_dict(stored)
    place = folder / "docs/notebooks"  # the notebooks open ../../inventory
    place.mkdir(parents=True, exist_ok=True)
    client = nbclient.NotebookClient(notebook, timeout=1200, record_timing=False, resources={"metadata": {"path": str(place)}})
    client.execute()
    notebook.metadata = stored.metadata  # the kernel adds its versions
    cells = list(zip(stored.cells, notebook.cells, strict=True))
    if output := os.environ.get("NORNIR_STACK_TEST_OUTPUT"):
        for before, after in cells:
            if _texts(before) == _texts(after):
                after.update(before)
        nbformat.write(notebook, Path(output) / name)
    assert [(cell.id, _kinds(cell)) for _, cell in cells] == [(cell.id, _kinds(cell)) for cell, _ in cells]


def _kinds(cell: Any) -> list[tuple[str, ...]]:
    return [(output.output_type, *sorted(output.get("data", {}))) for output in cell.get("outputs", [])]


def _texts(cell: Any) -> list[str]:
    return [comparable(_POSITION.sub("0%", str(output))) for output in cell.get("outputs", [])]
