"""The documentation site."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from typing import TYPE_CHECKING

import pytest

from scripts import diagrams
from tests import ROOT

if TYPE_CHECKING:
    from pathlib import Path


REFERENCE = ROOT / "docs/reference"


@pytest.mark.heavy
def test_the_site_builds(tmp_path: Path) -> None:
    """The strict build finds no broken link, no page loads anything from elsewhere, and notebooks have their outputs."""
    shutil.copytree(ROOT / "docs", tmp_path / "docs")
    shutil.copy(ROOT / "zensical.toml", tmp_path)
    command = [sys.executable, "-m", "zensical", "build", "--strict"]
    environment = {**os.environ, "NO_COLOR": "1", "PYTHONPATH": str(ROOT / "scripts")}
    done = subprocess.run(command, cwd=tmp_path, env=environment, check=False, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    pages = list((tmp_path / "build/site").rglob("*.html"))
    assert len(pages) >= len(list((tmp_path / "docs").rglob("*.md")))
    loaded = re.compile(
        r"<(?:script|img|iframe)[^>]* src=.?https?:[^>]*>|<link[^>]* rel=.?(?:stylesheet|preconnect)[^>]*https?:[^>]*>"
    )
    assert {found for page in pages for found in loaded.findall(page.read_text("utf-8"))} == set()
    notebooks = list((tmp_path / "docs/notebooks").glob("*.ipynb"))
    built = {path: (tmp_path / f"build/site/notebooks/{path.stem}.html").read_text("utf-8") for path in notebooks}
    assert [path.name for path, page in built.items() if "shadowrootmode" not in page] == []  # a report or a survey


def test_the_navigation_has_all_pages() -> None:
    """Each page is in the navigation of zensical.toml, once."""
    named = re.findall(r'"([\w/-]+\.md)"', (ROOT / "zensical.toml").read_text())
    assert sorted(named) == sorted(str(page.relative_to(ROOT / "docs")) for page in (ROOT / "docs").rglob("*.md"))


def test_the_reference_is_up_to_date(tmp_path: Path) -> None:
    """The generated pages have the present docstrings and settings. Otherwise run scripts/docs."""
    subprocess.run([sys.executable, ROOT / "scripts/reference.py", tmp_path], check=True)
    written = {page.name: page.read_text("utf-8") for page in tmp_path.glob("*.md")}
    assert written
    assert written == {name: (REFERENCE / name).read_text("utf-8") for name in written}


def test_the_diagrams_are_up_to_date() -> None:
    """Otherwise run scripts/docs."""
    sources = list(diagrams.FOLDER.glob("*.dot"))
    assert sources
    assert [source.name for source in sources if not diagrams.is_drawn(source)] == []
