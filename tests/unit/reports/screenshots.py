"""Make the pictures in docs/images: `python -m tests.unit.reports.screenshots`.

Run scripts/docs before. The notebook in the pictures of JupyterLab has the outputs of its last test.
"""

import io
import tempfile
from pathlib import Path
from typing import Any

from rich.console import Console
from rich.text import Text

from nornir_stack.reports.history_pages import build_pages
from nornir_stack.reports.html import render_page
from nornir_stack.reports.report import print_report
from tests import ROOT
from tests.unit.reports.browser import DARK, DESKTOP, PHONE, open_browser
from tests.unit.reports.jupyterlab import open_jupyterlab
from tests.unit.reports.sample_runs import history, rolling_restart

IMAGES = ROOT / "docs/images"
NOTEBOOK = ROOT / "docs/notebooks/repair-cluster.ipynb"
SITE = ROOT / "build/site"
_COLUMNS = 100  # of the terminal
_ALL_TEXT_IS_RENDERED = """() => {
    const cells = [...document.querySelectorAll(".jp-MarkdownCell")];
    return cells.length > 0 && cells.every(cell => cell.innerText.trim());
}"""
_MAXIMUM_SIZE = 200_000  # bytes. The pictures are in the repository


def main() -> None:
    """Write the pictures."""
    with tempfile.TemporaryDirectory() as folder, open_browser() as browser:
        show_pages(browser, Path(folder))
        show_terminal(browser)
        show_run(browser)
        for theme in ("Light", "Dark"):
            show_notebook(browser, Path(folder) / theme, theme)
    for picture in IMAGES.glob("*.png"):
        assert picture.stat().st_size < _MAXIMUM_SIZE, picture


def show_pages(browser: Any, folder: Path) -> None:
    """Show the pages of reports, and the documentation."""
    for path, text in [("report.html", render_page(rolling_restart(1, full_disk=True))), *build_pages(history())]:
        target = folder / path
        target.parent.mkdir(exist_ok=True)
        target.write_text(text, encoding="utf-8")
    for name, address, screen in (
        ("report-desktop", f"{folder}/report.html#stage-restart-members", DESKTOP),
        ("report-phone", f"{folder}/report.html", PHONE),
        ("report-dark", f"{folder}/report.html#host-db2", DARK),
        ("site-runs", f"{folder}/index.html", DESKTOP),
        ("site-failures", f"{folder}/failures.html", {"viewport": {"width": 1100, "height": 330}}),
        ("site-phone", f"{folder}/index.html", PHONE),
        ("site", f"{SITE}/how-to/find-the-problem.html", {"viewport": {"width": 1264, "height": 760}}),
    ):
        context = browser.new_context(**screen)
        page = context.new_page()
        page.goto(f"file://{address}")
        page.screenshot(path=IMAGES / f"{name}.png", full_page=name != "site")
        context.close()
    page = browser.new_page(viewport={"width": 794, "height": 1123})  # A4 at 96 pixels an inch
    page.goto(f"file://{folder}/report.html")
    page.emulate_media(media="print")
    page.evaluate("dispatchEvent(new Event('beforeprint'))")
    page.screenshot(path=IMAGES / "report-print.png", full_page=True)


def show_terminal(browser: Any) -> None:
    """Show a report as a terminal prints it."""
    printed = io.StringIO()
    print_report(
        rolling_restart(1, full_disk=True), Console(file=printed, width=_COLUMNS, force_terminal=True, color_system="standard")
    )
    window = Console(record=True, width=_COLUMNS, file=io.StringIO())
    window.print(Text.from_ansi(f"$ nornir-stack report\n{printed.getvalue()}"))
    page = browser.new_page(viewport={"width": 1000, "height": 800})
    page.set_content(window.export_svg(title="nornir-stack"))
    page.locator("svg").screenshot(path=IMAGES / "terminal.png", omit_background=True)


def show_run(browser: Any) -> None:
    """Show the recovery of the notebook, down to its timeline."""
    page = browser.new_page(viewport={"width": 940, "height": 1200})
    page.goto(f"file://{SITE}/notebooks/{NOTEBOOK.stem}.html")
    run = page.locator(".output", has_text="restart_without_bootstrap").last
    box = run.bounding_box()
    box["height"] = run.get_by_text("Decisions", exact=True).bounding_box()["y"] - box["y"]
    page.screenshot(path=IMAGES / "run.png", clip=box, full_page=True)


def show_notebook(browser: Any, folder: Path, theme: str) -> None:
    """Show a run in JupyterLab."""
    with open_jupyterlab(NOTEBOOK, folder, theme) as address:
        page = browser.new_page(viewport={"width": 1000, "height": 1100})
        page.goto(address)
        page.wait_for_function(_ALL_TEXT_IS_RENDERED, timeout=120_000)
        run = page.locator(".jp-CodeCell", has_text="recover().run(nr)").last
        run.locator("summary.row", has_text="bootstrap").click()
        run.scroll_into_view_if_needed()
        page.screenshot(path=IMAGES / f"jupyter-{theme.lower()}.png")
        page.close()


if __name__ == "__main__":
    main()
