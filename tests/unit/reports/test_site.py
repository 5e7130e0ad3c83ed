"""The history as pages."""

from __future__ import annotations

import posixpath
import re
from typing import TYPE_CHECKING
from urllib.parse import unquote

from nornir_stack.cli.main import main
from nornir_stack.execution.history import new_run
from nornir_stack.reports.history_pages import build_pages
from tests.unit.reports.sample_runs import history, nightly_check, rolling_restart
from tests.unit.reports.test_html import text_of

if TYPE_CHECKING:
    from pathlib import Path

    import pytest


def test_failures_that_come_back_are_one_entry() -> None:
    """An entry is solved by a later run without a failure on the host. Open entries come first."""
    text = text_of(dict(build_pages(history()))["failures.html"])
    assert "Open failures: 1. Solved: 1." in text
    assert "Only open failures" in text
    lost, full = text.index("open app3 in site.check, packages"), text.index("solved 2026-01-04")
    assert lost < full < text.index("db2 in galera.rolling_restart, restart members")


def test_an_unreachable_host_is_a_failure() -> None:
    """The page of the hosts names it in its first line."""
    assert "The last run failed on app3." in text_of(dict(build_pages(history()))["hosts.html"])


def test_a_dry_run_does_not_solve_a_real_failure() -> None:
    """It did not try what failed."""
    runs = [rolling_restart(1, full_disk=True), rolling_restart(2, full_disk=False)]
    for dry_run, state in ((False, "No failure is open."), (True, "1 failure is open.")):
        object.__setattr__(runs[1], "dry_run", dry_run)
        assert state in text_of(dict(build_pages(runs))["index.html"])


def test_all_links_of_the_history_exist() -> None:
    """Also their parts behind `#`. All addresses are relative, so the folder can move."""
    pages = dict(build_pages(history()))
    assert len(pages) == 7 + 3 + 7
    for path, html in pages.items():
        for address in re.findall(r'href="([^"]+)"', html):
            page, _, part = address.partition("#")
            target = posixpath.normpath(posixpath.join(posixpath.dirname(path), unquote(page))) if page else path
            assert f'id="{unquote(part)}"' in pages[target] if part else target in pages


def test_a_second_call_writes_what_changed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A new run has a new page. Pages of other runs and hosts stay as they are."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))

    def write() -> dict[str, int]:
        assert main(["report", "--site", str(tmp_path / "site")]) == 0
        return {path.name: path.stat().st_mtime_ns for path in (tmp_path / "site").rglob("*.html")}

    assert write().keys() == {"index.html", "hosts.html", "failures.html"}  # no runs yet
    record = new_run("galera.rolling_restart")
    record.close(rolling_restart(1, full_disk=True))
    first = write()
    assert write() == first
    new_run("site.check").close(nightly_check(1))
    second = write()
    assert {name for name, at in first.items() if second[name] != at} == {"index.html", "hosts.html"}
    assert "app1.html" in second.keys() - first.keys()
    assert (tmp_path / "site").stat().st_mode & 0o777 == 0o700


def test_a_run_without_a_report_is_in_the_list(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """It still runs, or was killed."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    new_run("galera.deploy")
    assert main(["report", "--site", str(tmp_path)]) == 0
    assert "galera.deploy" in (tmp_path / "index.html").read_text()


def test_a_number_stays_with_its_unit() -> None:
    """A phone does not break the line in `10 s`."""
    assert "in 10\N{NO-BREAK SPACE}s." in dict(build_pages(history()))["index.html"]
