"""What a report, a timeline and a survey show as HTML."""

import dataclasses
import re
from types import SimpleNamespace

import pytest
from IPython.core.formatters import DisplayFormatter

import nornir_stack
from nornir_stack.reports.html import render_fragment, render_page
from nornir_stack.reports.report import Report
from nornir_stack.reports.survey import Survey
from nornir_stack.reports.timeline import batch_starts, build_timeline
from nornir_stack.results.report_data import HostReport, StageReport, TaskReport
from nornir_stack.results.status import Status
from nornir_stack.secret import Secret
from tests import ROOT
from tests.unit.made_up import DIFF
from tests.unit.reports.sample_runs import rolling_restart


def task(name: str = "configure", started: float = 100, duration: float = 1, **more: object) -> TaskReport:
    status = Status.CHANGED if more.get("changed") else Status.OK
    return dataclasses.replace(TaskReport(name, status, started=started, duration=duration), **more)  # type: ignore[arg-type]


def report_of(*tasks: tuple[TaskReport, ...], dry_run: bool = False) -> Report:
    hosts = tuple(HostReport(f"db{n}", one[-1].status, tasks=one) for n, one in enumerate(tasks, 1))
    stage = StageReport("prepare", "stage", Status.CHANGED, hosts, started=100, duration=4)
    return Report("made.form", "r1", dry_run, (stage,), started=100, duration=4)


def text_of(html: str) -> str:
    return " ".join(re.sub(r"<style>.*?</style>|<[^>]+>", " ", html, flags=re.DOTALL).split())


CHANGED = task(changed=True, changes=("write /etc/a.conf",), diff=DIFF, value="restarted")


def test_a_stage_opens_its_changes_diffs_and_outputs() -> None:
    """Hosts on which a task did the same share an entry."""
    html = render_fragment(report_of((CHANGED,), (dataclasses.replace(CHANGED, started=101),), (task(value="as before"),)))
    details = text_of(html[html.index("<details") : html.index("</details>")])
    assert "✔ prepare ✔ changed ✔ changed ✔ ok 2 4.0 s" in details
    assert "db1, db2 : configure changed write /etc/a.conf --- /etc/a.conf" in details
    assert "+a = 2 restarted" in details
    assert "db3 : configure ok as before" in details


@pytest.mark.parametrize(("lines", "folded"), [(8, False), (9, True)])
def test_a_long_output_is_folded(lines: int, folded: bool) -> None:
    """What the tasks of a stage changed stays on one screen."""
    html = render_fragment(report_of((task(value="\n".join("a" * lines)),)))
    assert (f"Output ({lines} lines)" in html) is folded


@pytest.mark.parametrize(("dry_run", "opened"), [(False, 0), (True, 1)])
def test_a_dry_run_shows_its_diffs_without_a_click(dry_run: bool, opened: int) -> None:
    """They are what the reader asked for."""
    html = render_fragment(report_of((CHANGED,), dry_run=dry_run))
    assert html[: html.index("Timeline")].count("<details open") == opened


def test_a_notebook_decides_on_the_colors() -> None:
    """A browser can prefer dark pages while its notebook is light."""
    fragment = render_fragment(report_of((CHANGED,)))
    assert "prefers-color-scheme" not in fragment
    assert "var(--jp-content-font-color1, var(--vscode-editor-foreground, inherit))" in fragment
    assert 'name="color-scheme" content="light dark"' in render_page(report_of((CHANGED,)))


def test_a_running_report_has_nothing_to_open() -> None:
    """The next update would close it."""
    html = render_fragment(report_of((CHANGED,)), running={("prepare", "db1"): "running"}, notice="Running.")
    assert "… running" in text_of(html)
    assert "Running." in text_of(html)
    assert '<summary class="row"' not in html


@pytest.mark.parametrize(
    ("spans", "starts"),
    [
        ([(1, 5), (1.1, 2), (1.2, 3)], [1]),
        ([(1, 5), (6, 8), (9, 12)], [1, 6, 9]),
        ([(1, 5), (2, 4), (6, 8), (6.1, 9)], [1, 6]),
        ([], []),
    ],
)
def test_a_batch_begins_when_all_hosts_before_have_ended(spans: list[tuple[float, float]], starts: list[float]) -> None:
    """A timeline has a line there."""
    (stage,) = report_of(*((task(started=start, duration=end - start),) for start, end in spans)).stages
    assert batch_starts(stage) == starts


def test_a_timeline_shows_who_did_what_when() -> None:
    """The scale begins with the first stage and ends with the last task. A task that was cancelled before its start has no bar."""
    report = report_of((task(), task("restart", 101, 3)), (task(duration=2), task("cancelled", 0, 0)))
    timeline = build_timeline(report, {("prepare", "db1"): "running"})
    assert {host: [(bar.text, bar.left, bar.width) for bar in bars] for host, bars in timeline.tracks.items()} == {
        "db1": [("configure", 0, 25), ("restart", 25, 75)],
        "db2": [("configure", 0, 50)],
    }
    assert [bar.kind for bars in timeline.tracks.values() for bar in bars] == ["ok", "running", "ok"]
    assert timeline.barriers == [0]
    narrow, _ = build_timeline(report_of((task(duration=0.1), task(duration=9))), {}).tracks["db1"]
    assert (narrow.text, narrow.title[:25]) == ("", "db1: configure in prepare")
    assert build_timeline(Report("c", "r"), {}).tracks == {}


def test_results_have_a_row_for_each_host() -> None:
    """A task can return a text instead of fields."""
    assert "Results host value db1 Synced" in text_of(render_fragment(report_of((task(value="Synced"),))))
    assert "Results host state db1 Synced" in text_of(render_fragment(report_of((task(value={"state": "Synced"}),))))


def test_a_survey_is_a_table() -> None:
    """It has a column for each field, and the reason for each missing host. Secrets are hidden."""
    word = Secret(literal="correct horse").reveal()
    html = Survey({"db1": {"state": "<b>", "size": 3}, "db2": {"login": word}}, {"db3": "unreachable"})._repr_html_()
    assert text_of(html) == "host state size login db1 &lt;b&gt; 3 db2 ******** No answer db3 : unreachable"
    assert "host value db1 Synced" in text_of(Survey({"db1": "Synced"})._repr_html_())


def test_a_survey_with_many_fields_shows_the_first_and_all_on_request() -> None:
    """Among all fields, hosts with the same value share a row."""
    system = {"os": "debian", **dict.fromkeys("abcdefgh", 1)}
    survey = Survey({"db1": {**system, "cpus": 2}, "db2": {**system, "cpus": 4}})
    text = text_of(survey._repr_html_())
    assert text.startswith("host os a b c d e db1 debian 1 1 1 1 1 db2")
    assert "All fields name hosts value os all 2 debian a all 2 1" in text
    assert text.endswith("cpus db1 2 cpus db2 4")


def test_a_survey_has_a_short_line_for_each_host() -> None:
    """A terminal shows these lines, and a notebook file keeps them."""
    lines: list[str] = []
    Survey({"db1": {"state": "Synced", "log": "x" * 999}}, {"db2": "unreachable"})._repr_pretty_(
        SimpleNamespace(text=lines.append), False
    )
    first, second = lines[0].splitlines()
    assert first.startswith("db1: state=Synced, log=xxx")
    assert len(first) < 210
    assert second == "No answer from db2: unreachable"


@pytest.mark.parametrize(("count", "is_wide"), [(4, False), (12, True)])
def test_a_matrix_of_many_hosts_is_marked_for_paper(count: int, is_wide: bool) -> None:
    """Paper cannot scroll, so such a matrix is printed in the layout of a phone."""
    assert ('class="matrix wide"' in render_page(report_of(*[(CHANGED,)] * count))) is is_wide


def test_a_host_that_was_not_reached_has_no_cross() -> None:
    """Only the host that caused the failure has one."""
    text = text_of(render_page(rolling_restart(1, full_disk=True)))
    assert "○ not reached ✘ failed" in text


def test_a_notebook_shows_the_hosts_of_a_filtered_inventory(monkeypatch: pytest.MonkeyPatch) -> None:
    formatter = DisplayFormatter()
    monkeypatch.setattr("nornir_stack.reports.is_notebook.notebook_shell", lambda: SimpleNamespace(display_formatter=formatter))
    shown, _ = formatter.format(nornir_stack.open(ROOT / "inventory").filter(name="db1"))
    assert text_of(shown["text/html"]).startswith("host address roles db1 10.77.20.11 db")
    assert "db2" not in shown["text/html"]


def test_the_table_of_an_answer_keeps_its_columns() -> None:
    report = dataclasses.replace(report_of((task(),)), answer="The cloud works.\npart      works\ndatabase  yes")
    assert "<pre>part      works\ndatabase  yes</pre>" in render_fragment(report)
