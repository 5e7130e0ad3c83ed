"""A dry run says where it ends, and a run with consent asks before what the dry run has not shown."""

import json
import time

import pytest

from nornir_stack import Chain, Node, Stage, bind, role
from nornir_stack.cli.report_formats import format_report
from nornir_stack.execution.consent import Answer, Consent
from nornir_stack.execution.executor import execute
from nornir_stack.notifications.problems import report_lines
from nornir_stack.reports.headline import headline
from nornir_stack.reports.html import render_fragment
from nornir_stack.reports.terminal import report_text
from tests.unit.fleets import fleet

WEB = role("web")


@pytest.fixture
def site(both_runners, scripted):
    site = scripted(fleet({"web": ["web1", "web2"]}))
    for name in ("web1", "web2"):
        site[name].answer("getent", "leaver")
    return site


def tidy(task, *, then=("userdel",)):
    node = Node(task)
    node.change("groupadd")
    node.read("getent")
    for command in then:
        node.change(command)
    return node.result()


def add_group(task):
    node = Node(task)
    node.change("groupadd")
    return node.result(lambda: node.read("getent").text)


def chain_of(task, **options):
    return Chain("staff", Stage("staff", [task], WEB, **options))


def run_with(site, chain, answer, *, seconds=0.0):
    """Make the dry run and the real run. Return the report of the latter, and its questions."""
    questions = []

    def ask(host, change, is_interrupted):
        questions.append((host, change.description))
        end = time.monotonic() + seconds
        while time.monotonic() < end and not is_interrupted():
            time.sleep(0.05)
        return answer

    consent = Consent(ask)
    execute(chain, site.nr, dry_run=True, consent=consent)
    return execute(chain, site.nr, consent=consent), sorted(questions)


@pytest.mark.parametrize(
    ("view", "text"),
    [
        (lambda report: report_text(report, verbose=False), "the rest of: staff. More changes may follow"),
        (lambda report: report_text(report, verbose=False), "the rest is unknown on 2 hosts"),
        (lambda report: report_text(report, verbose=True), "web1, web2 in staff: getent: known only after: groupadd"),
        (render_fragment, "Unknown in a dry run"),
        (headline, "more may follow"),
        (lambda report: "\n".join(report_lines(report)), "web1: more changes may follow: getent"),
        (lambda report: format_report(report, "junit"), "More changes may follow: getent"),
        (lambda report: json.dumps(json.loads(report.to_json())), '"ends_early": true'),
    ],
)
def test_each_view_says_where_a_dry_run_ends(site, view, text):
    """A task whose value alone is unknown has shown all its changes."""
    assert text in view(chain_of(tidy).run(site.nr, dry_run=True))
    assert text not in view(chain_of(add_group).run(site.nr, dry_run=True))


def test_a_complete_plan_has_no_further_question(site):
    """The operator has seen every change."""
    report, questions = run_with(site, chain_of(add_group), Answer.NO)
    assert (report.ok, questions) == (True, [])


@pytest.mark.parametrize("background", [False, True])
def test_a_refused_change_is_not_made(site, background):
    """Each host asks, and fails after the changes that were shown."""
    report, questions = run_with(site, chain_of(tidy, background=background), Answer.NO)
    assert questions == [("web1", "userdel"), ("web2", "userdel")]
    assert (report.ok, report.changed) == (False, ("staff web1: groupadd", "staff web2: groupadd"))


def test_a_command_that_was_shown_once_runs_once(site):
    """Its repetition is another change."""
    _, questions = run_with(site, chain_of(bind(tidy, then=["groupadd"])), Answer.NO)
    assert questions == [("web1", "groupadd"), ("web2", "groupadd")]


def test_all_is_the_last_answer(site):
    """It also covers the host that already waits for its question."""
    report, questions = run_with(site, chain_of(bind(tidy, then=["userdel", "groupdel"])), Answer.ALL, seconds=0.2)
    assert (report.ok, len(report.changed), len(questions)) == (True, 6, 1)


def test_the_time_of_a_question_does_not_count_for_the_timeout(site):
    """Neither for the host that asks, nor for the host that waits behind it."""
    report, _ = run_with(site, chain_of(tidy, timeout=1.0), Answer.ALL, seconds=3.5)
    assert report.ok
