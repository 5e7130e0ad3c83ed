"""The pages in a real browser: they load nothing, and work on a phone, with a keyboard, in the dark and on paper."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest
from playwright.sync_api import expect

from nornir_stack.reports.history_pages import build_pages
from nornir_stack.reports.html import render_page
from tests.unit.reports.browser import DARK, DESKTOP, PHONE, open_browser
from tests.unit.reports.sample_runs import history, rolling_restart

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

pytestmark = pytest.mark.heavy

REPORT = "report.html"


@pytest.fixture(scope="module")
def browser() -> Iterator[Any]:
    with open_browser() as browser:
        yield browser


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("pages")
    for path, text in [(REPORT, render_page(rolling_restart(1, full_disk=True))), *build_pages(history())]:
        (folder / path).parent.mkdir(exist_ok=True)
        (folder / path).write_text(text, encoding="utf-8")
    return folder


@pytest.fixture
def visit(browser: Any, folder: Path) -> Iterator[Callable[..., Any]]:
    """Return a function that opens a page. In the end, no page has had an error or loaded another file."""
    contexts: list[Any] = []
    problems: list[object] = []

    def visit(address: str, screen: dict[str, Any] = DESKTOP) -> Any:
        contexts.append(browser.new_context(**screen))
        page = contexts[-1].new_page()
        page.on("pageerror", problems.append)
        page.on("console", lambda message: problems.append(message.text))
        page.on("request", lambda request: None if request.is_navigation_request() else problems.append(request.url))
        page.goto(f"file://{folder}/{address}")
        return page

    yield visit
    for context in contexts:
        context.close()
    assert problems == []


def rows(page: Any) -> list[str]:
    """Return the first words of all visible rows."""
    return [row.inner_text().split("\n")[0].strip("✔✘○ ") for row in page.locator("[data-kind] > summary:visible").all()]


def test_a_filter_shows_the_rows_of_a_host(visit: Callable[..., Any]) -> None:
    """Inside of a row, it leaves out the entries of other hosts."""
    page = visit(REPORT)
    assert rows(page) == ["packages", "configure", "restart members", "load balancer"]
    page.get_by_label("Filter").fill("lb1")
    assert rows(page) == ["load balancer"]
    page.get_by_label("Filter").fill("db3")
    page.locator("#stage-restart-members > summary").click()
    assert page.locator(".entry:visible").count() == 1
    page.get_by_label("Filter").fill("")
    page.get_by_label("Only changes and failures").check()
    assert rows(page) == ["configure", "restart members", "load balancer"]
    assert page.locator("output").inner_text() == "3 of 4 rows"


def test_everything_works_with_a_keyboard(visit: Callable[..., Any]) -> None:
    """The focus is visible, Enter opens a row, and an arrow key puts hosts first."""
    page = visit(REPORT)
    page.keyboard.press("Tab")
    page.keyboard.press("ArrowRight")
    assert rows(page) == ["db1", "db2", "db3", "lb1"]
    for _ in range(4):  # filter, checkbox, db1, db2
        page.keyboard.press("Tab")
    assert page.evaluate("getComputedStyle(document.activeElement).outlineStyle") == "solid"
    page.keyboard.press("Enter")
    expect(page.locator("#host-db2 .details")).to_contain_text("No space left", use_inner_text=True)
    page.locator("#host-db2 a").last.press("Enter")
    # The browser follows a link after the key press has returned. `expect` waits for it, and `assert` would not.
    expect(page.locator("#restart-members-restart-2")).to_be_focused()
    expect(page.locator("#restart-members-restart-2")).to_be_visible()


@pytest.mark.parametrize("address", ["#host-db2", "#stage-load-balancer", "#configure-configure"])
def test_a_link_opens_its_target(visit: Callable[..., Any], address: str) -> None:
    """A ticket can name one host, stage or task of a report."""
    page = visit(REPORT + address)
    assert page.locator(address).is_visible()
    assert page.locator(f"{address} li").first.is_visible()


@pytest.mark.parametrize("address", [REPORT, "index.html", "hosts.html", "failures.html", "hosts/db2.html"])
def test_a_phone_scrolls_in_one_direction(visit: Callable[..., Any], address: str) -> None:
    """Rows become blocks, so each host has its name next to its status."""
    page = visit(address, PHONE)
    assert page.evaluate("document.documentElement.scrollWidth") == 390
    scrolling = "[...document.querySelectorAll('.scroll')].filter(one => one.scrollWidth > one.clientWidth).length"
    assert page.evaluate(scrolling) == 0


def test_paper_shows_changes_and_failures(visit: Callable[..., Any]) -> None:
    """Nobody can click on paper. What is as desired stays one line, and controls are left out."""
    page = visit(REPORT)
    page.emulate_media(media="print")
    page.evaluate("dispatchEvent(new Event('beforeprint'))")
    assert page.get_by_text("+max_connections = 500").is_visible()
    assert not page.locator("#packages-packages").is_visible()
    assert not page.get_by_label("Filter").is_visible()
    page.evaluate("dispatchEvent(new Event('afterprint'))")
    assert page.locator("[data-kind][open]").count() == 0


def test_paper_has_the_matrix_of_a_few_hosts(visit: Callable[..., Any]) -> None:
    """Four hosts fit on A4 with margins, which is 718 pixels wide."""
    page = visit(REPORT, {"viewport": {"width": 718, "height": 1000}})
    page.emulate_media(media="print")
    assert page.locator(".row.head").is_visible()
    assert page.evaluate("document.documentElement.scrollWidth") == 718


def test_dark_pages_have_light_text(visit: Callable[..., Any]) -> None:
    """The colors follow the browser."""
    read = "getComputedStyle(document.querySelector('h1')).color"
    assert visit(REPORT).evaluate(read) == "rgb(0, 0, 0)"
    assert visit(REPORT, DARK).evaluate(read) == "rgb(255, 255, 255)"


def test_without_scripts_all_parts_are_visible(visit: Callable[..., Any]) -> None:
    """Programs for mail do not run scripts."""
    page = visit(REPORT, {**DESKTOP, "java_script_enabled": False})
    assert rows(page) == ["packages", "configure", "restart members", "load balancer", "db1", "db2", "db3", "lb1"]
    assert not page.get_by_label("Filter").is_visible()


def test_the_history_leads_from_a_failure_to_its_cause(visit: Callable[..., Any]) -> None:
    """All links work without a server."""
    page = visit("index.html")
    page.get_by_role("link", name="Hosts").click()
    page.get_by_role("link", name="db2").click()
    page.get_by_role("link", name="2026-01-02").click()
    page.wait_for_url("**/runs/20260102-restart.html*")
    expect(page.locator("#host-db2 .details")).to_be_visible()
    page.get_by_role("link", name="Failures").click()
    page.wait_for_url("**/failures.html")
    page.get_by_label("Only").check()
    expect(page.locator("tbody tr:visible")).to_have_count(1)


def test_a_classic_notebook_keeps_each_host_above_its_column(visit: Callable[..., Any]) -> None:
    """Its Bootstrap has a rule for the class `row`. With that rule, the result of db2 was below the name db1."""
    page = visit(REPORT)
    page.add_style_tag(content='.row:before, .row:after { content: " "; display: table; }')
    name = page.locator(".head").get_by_text("db2").bounding_box()
    assert name["x"] == page.locator("[data-label=db2]").first.bounding_box()["x"]
