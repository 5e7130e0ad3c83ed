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


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The folder of the built site. The strict build fails for a broken link."""
    folder = tmp_path_factory.mktemp("docs")
    shutil.copytree(ROOT / "docs", folder / "docs")
    shutil.copy(ROOT / "zensical.toml", folder)
    command = [sys.executable, "-m", "zensical", "build", "--strict"]
    environment = {**os.environ, "NO_COLOR": "1", "PYTHONPATH": str(ROOT / "scripts")}
    done = subprocess.run(command, cwd=folder, env=environment, check=False, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return folder / "build/site"


@pytest.mark.heavy
def test_the_site_builds(site: Path) -> None:
    """No page loads anything from elsewhere, and notebooks have their outputs."""
    pages = list(site.rglob("*.html"))
    assert len(pages) >= len(list((ROOT / "docs").rglob("*.md")))
    loaded = re.compile(
        r"<(?:script|img|iframe)[^>]* src=.?https?:[^>]*>|<link[^>]* rel=.?(?:stylesheet|preconnect)[^>]*https?:[^>]*>"
    )
    assert {found for page in pages for found in loaded.findall(page.read_text("utf-8"))} == set()
    notebooks = list((ROOT / "docs/notebooks").glob("*.ipynb"))
    built = {path: (site / f"notebooks/{path.stem}.html").read_text("utf-8") for path in notebooks}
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
