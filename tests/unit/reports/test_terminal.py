"""What an operator finds in the text and HTML of a report."""

import dataclasses
import io
import re
from html.parser import HTMLParser

import pytest
from nornir.core.task import AggregatedResult
from rich.console import Console

from nornir_stack.errors import UsageError
from nornir_stack.reports.html import render_fragment, render_page
from nornir_stack.reports.report import Report, print_report
from nornir_stack.reports.summary import summary_line
from nornir_stack.reports.symbols_and_colors import color_diff
from nornir_stack.reports.value_tables import value_rows
from nornir_stack.results.report_data import Attempt, HostReport, StageReport, TaskReport
from nornir_stack.results.status import Status
from tests.unit.made_up import DIFF

CHANGED = TaskReport("configure", Status.CHANGED, changed=True, diff=DIFF, changes=("write /etc/a.conf",))
FAILED = TaskReport(
    "configure",
    Status.FAILED,
    error="`systemctl restart mariadb` ended with exit code 1: <b>no</b>",
    attempts=(Attempt(Status.FAILED, "busy", 0, 1),) * 2,
)
SEEN = tuple(
    HostReport(f"db{n}", Status.OK, tasks=(TaskReport("observe", Status.OK, value={"size": 3, "name": f"db{n}"}),))
    for n in (1, 2)
)
GOOD = Report(
    "made.form",
    "r1",
    stages=(
        StageReport(
            "prepare",
            "stage",
            Status.CHANGED,
            (
                HostReport("db1", Status.CHANGED, tasks=(CHANGED,)),
                HostReport("db2", Status.OK, tasks=(TaskReport("configure", Status.OK),)),
                HostReport("db3", Status.SKIPPED, "skipped: disk swap"),
            ),
            duration=1.5,
        ),
        StageReport("elect", "plan", Status.OK, (), decided=("db1 goes first",)),
        StageReport("verify", "stage", Status.OK, SEEN, duration=0.2),
    ),
    duration=41.23,
)
BAD = dataclasses.replace(
    GOOD,
    unfinished=("lb1 still drains db2",),
    warnings=("a processor failed",),
    stages=(
        StageReport(
            "prepare",
            "stage",
            Status.FAILED,
            (HostReport("db1", Status.CHANGED, tasks=(CHANGED,)), HostReport("db2", Status.FAILED, tasks=(FAILED,))),
            (f"db2 failed: {FAILED.error}",),
        ),
        StageReport(
            "verify",
            "stage",
            Status.NOT_REACHED,
            tuple(HostReport(f"db{n}", Status.NOT_REACHED, "prepare did not end well") for n in (1, 2)),
            ("prepare did not end well",),
        ),
    ),
)
DRY = dataclasses.replace(GOOD, dry_run=True)


def text_of(report: Report) -> str:
    stream = io.StringIO()
    print_report(report, Console(file=stream), verbose=True)
    return stream.getvalue()


def test_the_table_has_a_line_for_every_stage() -> None:
    """It shows the status, the hosts, the number of changes and the duration."""
    text = text_of(GOOD)
    assert re.search(r"prepare +\S+ changed +1 ok, 1 changed, 1 skipped +1 +1.5 s", text)
    assert re.search(r"verify +\S+ ok +2 ok +0.2 s", text)
    assert "elect: db1 goes first" in text
    assert "db3: skipped: disk swap" in text


def test_the_status_of_a_stage_can_differ_from_that_of_its_hosts() -> None:
    """A plan can continue without a host, but its line does not look as if all were well. A check can fail although all answered."""
    missing = (*SEEN, HostReport("db3", Status.UNREACHABLE, "no answer"))
    stages = (
        StageReport("read", "plan", Status.OK, missing),
        StageReport("check", "plan", Status.FAILED, SEEN, ("db1 is down.",)),
    )
    text = text_of(Report("c", "r", stages=stages))
    assert re.search(r"read +\? incomplete +2 answered, 1 unreachable", text)
    assert re.search(r"check +\S+ failed +2 answered", text)


def test_the_last_line_is_a_summary() -> None:
    """It names the number of changes, even if there are none."""
    assert text_of(GOOD).splitlines()[-1] == "made.form: 1 changed on 1 host in 41.2 s"
    assert summary_line(dataclasses.replace(GOOD, stages=GOOD.stages[1:])).plain == "made.form: 0 changed in 41.2 s"
    assert summary_line(DRY).plain == "made.form: 1 change pending on 1 host in 41.2 s"
    assert summary_line(dataclasses.replace(DRY, stages=GOOD.stages[1:])).plain == "made.form: 0 changes pending in 41.2 s"
    assert summary_line(BAD).plain == "made.form: failed (1 failed, 1 not reached), 1 changed on 1 host in 41.2 s"
    assert summary_line(dataclasses.replace(GOOD, interrupted=True)).plain.startswith("made.form: interrupted, 1 changed")


def test_each_error_is_shown_once() -> None:
    """It has the host, the task and the number of attempts. The stage does not repeat it, only the advice at the end does."""
    text, _ = text_of(BAD).rsplit("\n\n", 1)
    assert f"db2 failed in prepare, configure: {FAILED.error} (after 2 attempts)" in text
    assert text.count("systemctl restart") == 1
    assert "db1, db2 not reached in verify: prepare did not end well" in text
    assert "lb1 still drains db2" in text
    assert "a processor failed" in text


def test_what_no_stream_can_write_is_escaped() -> None:
    """Under cron, stdout may be ASCII, and a host can print bytes that are not text."""
    task = dataclasses.replace(FAILED, error="caf\udce9 na\u00efve")
    stage = StageReport("prepare", "stage", Status.FAILED, (HostReport("db1", Status.FAILED, tasks=(task,)),))
    for terminal in (False, True):
        for encoding, shown in (("ascii", "caf\\udce9 na\\xefve"), ("utf-8", "caf\\udce9 na\u00efve")):
            raw = io.BytesIO()
            stream = io.TextIOWrapper(raw, encoding)
            print_report(
                dataclasses.replace(GOOD, stages=(stage,)),
                Console(file=stream, force_terminal=terminal, width=200),
                verbose=True,
            )
            stream.flush()
            assert shown in raw.getvalue().decode(encoding)


def test_the_problem_of_a_check_is_shown() -> None:
    """It is the only explanation if all hosts are ok."""
    stage = dataclasses.replace(GOOD.stages[0], status=Status.FAILED, problems=("db2 is Donor, not Synced",))
    assert "prepare: db2 is Donor, not Synced" in text_of(dataclasses.replace(GOOD, stages=(stage,)))


def test_a_dry_run_shows_pending_changes_with_diffs() -> None:
    text = text_of(DRY)
    assert "Would change" in text
    assert "1 ok, 1 would change, 1 skipped" in text
    assert "+a = 2" in text
    assert "+a = 2" in text_of(GOOD)


def test_a_diff_has_colors() -> None:
    """New lines are green and old lines are red."""
    text = color_diff(DIFF)
    assert text.plain == DIFF.rstrip("\n")
    styles = {text.plain[span.start : span.end].strip(): span.style for span in text.spans}
    assert styles["-a = 1"] == "red"
    assert styles["+a = 2"] == "green"


def test_equal_results_of_all_hosts_have_one_row() -> None:
    """Different results have a row for each value."""
    assert value_rows(GOOD) == [("size", "3", "all 2"), ("name", "db1", "db1"), ("name", "db2", "db2")]
    assert value_rows(BAD) == []


@pytest.mark.parametrize(("kind", "rows"), [("stage", 3), ("plan", 0)])
def test_results_of_a_failed_run(kind: str, rows: int) -> None:
    """A task that failed on one host shows the results of the others. A plan that refused shows only its reason."""
    hosts = (*SEEN, HostReport("db3", Status.FAILED, tasks=(FAILED,)))
    failed = dataclasses.replace(GOOD, stages=(StageReport("look", kind, Status.FAILED, hosts, ("refused",)),))
    assert len(value_rows(failed)) == rows


@pytest.mark.parametrize(("decided", "rows"), [((), 3), (("No member needs a restart.",), 0)])
def test_results_of_a_plan(decided: tuple[str, ...], rows: int) -> None:
    """A plan that gives a reason does not show what it read."""
    plan = StageReport("members", "plan", Status.OK, SEEN, decided=decided)
    assert len(value_rows(dataclasses.replace(GOOD, stages=(plan,)))) == rows


def test_a_host_is_named_once() -> None:
    """The report does not repeat a host's name at the start of its error."""
    failed = HostReport("db3", Status.FAILED, tasks=(dataclasses.replace(FAILED, error="db3: its disk is full"),))
    stages = (StageReport("look", "stage", Status.FAILED, (failed,), ("db3 failed: db3: its disk is full",)),)
    lines = [line.strip() for line in text_of(dataclasses.replace(GOOD, stages=stages)).splitlines() if "disk" in line]
    assert lines[:-1] == ["db3 failed in look, configure: its disk is full (after 2 attempts)"]


def test_lines_in_files_are_not_wrapped() -> None:
    """So grep finds long errors. Lines have no escape codes and no trailing spaces."""
    lines = text_of(BAD).splitlines()
    assert max(map(len, lines)) > 80
    assert [line for line in lines if line != line.rstrip() or "\x1b" in line] == []


def test_lines_on_a_terminal_are_wrapped() -> None:
    """This holds for 80 columns and for fewer."""
    for width in (40, 80):
        stream = io.StringIO()
        print_report(BAD, Console(file=stream, width=width, force_terminal=True, color_system=None), verbose=True)
        assert max(map(len, stream.getvalue().splitlines())) <= width


@pytest.mark.parametrize("is_terminal", [True, False])
def test_the_advice_is_where_people_look_first(is_terminal: bool) -> None:
    """It is at the end. The command has no line break, so it can be copied."""
    command = f"nornir-stack run made.form name={'x' * 80}"
    stream = io.StringIO()
    console = Console(file=stream, width=60, force_terminal=is_terminal, color_system=None)
    print_report(dataclasses.replace(BAD, command=command), console, verbose=True)
    lines = [line.rstrip() for line in stream.getvalue().splitlines()]
    assert lines.index(f"  {command}") == len(lines) - 1


def test_a_host_that_fails_again_for_the_same_reason_has_one_line() -> None:
    """An unreachable host fails in each stage."""
    stage = next(stage for stage in BAD.stages if stage.status.is_failure)
    again = dataclasses.replace(BAD, stages=(stage, dataclasses.replace(stage, name="again")))
    assert text_of(again).count("(after 2 attempts)") == 1


def test_brackets_are_not_markup() -> None:
    """A change such as `edit [mysqld]` is shown as it is."""
    task = dataclasses.replace(CHANGED, changes=("set [mysqld] size", "[/red]"))
    stage = StageReport("[bold]s[/bold]", "stage", Status.CHANGED, (HostReport("db1", Status.CHANGED, tasks=(task,)),))
    text = text_of(dataclasses.replace(GOOD, stages=(stage,)))
    assert "set [mysqld] size" in text
    assert "[bold]s[/bold]" in text


def test_a_report_from_json_looks_the_same() -> None:
    """`nornir-stack report` shows what the run showed."""
    assert text_of(Report.from_json(BAD.to_json())) == text_of(BAD)


class Page(HTMLParser):
    """Collects what a page loads, and checks that its tags are closed in order."""

    def __init__(self, text: str) -> None:
        super().__init__()
        self.open: list[str] = []
        self.loads: list[str] = []
        self.feed(text)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.loads += [str(value) for name, value in attrs if name in {"src", "href"} and not str(value).startswith("#")]
        if tag not in {"meta", "input"}:
            self.open.append(tag)

    def handle_endtag(self, tag: str) -> None:
        assert self.open.pop() == tag


def test_the_page_has_no_external_resources() -> None:
    """It can be sent by mail."""
    for report in (GOOD, BAD, DRY):
        text = render_page(report)
        found = Page(text)
        assert (found.loads, found.open) == ([], [])
        assert "url(" not in text


def test_texts_of_hosts_are_escaped() -> None:
    """A host's output cannot become part of the page."""
    assert "&lt;b&gt;no&lt;/b&gt;" in render_fragment(BAD)
    assert "<b>no" not in render_fragment(BAD)


def test_a_notebook_shows_the_report() -> None:
    """A report can be the last expression of a cell."""
    assert GOOD._repr_html_() == render_fragment(GOOD)
    assert "1 changed on 1 host" in render_fragment(GOOD)


def test_a_masked_key_is_one_line() -> None:
    """The old and the new key each have a line. Other equal lines stay."""
    assert color_diff("-********\n" * 9 + "+********\n" * 9 + "+a\n+a\n").plain == "-********\n+********\n+a\n+a"


def test_a_long_diff_is_printed_once() -> None:
    """Other hosts with the same diff name the first one. A host whose diff differs in one line has its whole diff."""
    diffs = {"db1": "+a\n" * 20, "db2": "+a\n" * 20, "db3": "+a\n" * 20 + "+b\n"}
    hosts = [HostReport(host, Status.CHANGED, tasks=(dataclasses.replace(CHANGED, diff=diff),)) for host, diff in diffs.items()]
    text = text_of(dataclasses.replace(DRY, stages=(StageReport("prepare", "stage", Status.CHANGED, tuple(hosts)),)))
    assert "db2 prepare, configure: write /etc/a.conf\n      The same diff as on db1.\n" in text
    assert text.count("+a\n") == 40


def test_the_result_of_nornir_is_not_a_report() -> None:
    with pytest.raises(UsageError, match="use print_result"):
        print_report(AggregatedResult("task"))  # type: ignore[arg-type]
