"""The first line of a report."""

from dataclasses import replace

import pytest

from nornir_stack.reports.headline import advice, headline, short_summary
from nornir_stack.reports.report import Report
from nornir_stack.results.report_data import HostReport, StageReport, TaskReport
from nornir_stack.results.status import Status
from tests.unit.reports.sample_runs import NO_SPACE, nightly_check, rolling_restart

OK, FAILED, LOST, NOT_REACHED = Status.OK, Status.FAILED, Status.UNREACHABLE, Status.NOT_REACHED
GOOD = rolling_restart(0, full_disk=False)


def run(*stages: StageReport, **more: object) -> Report:
    return replace(Report("c", "r1", stages=stages), **more)  # type: ignore[arg-type]


def stage(status: Status, *problems: str, kind: str = "stage", **hosts: tuple[Status, str]) -> StageReport:
    reports = tuple(HostReport(name, one, tasks=(TaskReport("t", one, error=error),)) for name, (one, error) in hosts.items())
    return StageReport("join", kind, status, reports, problems)


FINE = (OK, "")


@pytest.mark.parametrize(
    ("report", "line"),
    [
        (GOOD, "All 4 hosts are OK. 3 hosts changed."),
        (replace(GOOD, dry_run=True), "All 4 hosts are OK. Changes are pending on 3 hosts."),
        (nightly_check(0), "All 3 hosts are OK. No changes are pending."),
        (run(stage(OK, db1=FINE)), "db1 is OK. Nothing was changed."),
        (
            rolling_restart(0, full_disk=True),
            f"db2 failed: {NO_SPACE} No failure on db3. Unfinished: db1 and lb1. 3 hosts changed.",
        ),
        (
            run(stage(FAILED, db1=(FAILED, "db1: no disk"), db2=(FAILED, "no disk"), db3=(LOST, "no answer"))),
            "db1 and db2 failed: no disk. Also failed: db3. Nothing was changed.",
        ),
        (
            run(stage(FAILED, db1=(FAILED, "no disk"), db2=(FAILED, "no memory"))),
            "db1 and db2 failed. db1: no disk. Nothing was changed.",
        ),
        (
            run(stage(FAILED, db1=(FAILED, "this deletes vm1:\n  a\n  b\n  c\nRepeat it with confirm=12"))),
            "db1 failed: this deletes vm1: a. b. … Repeat it with confirm=12. Nothing was changed.",
        ),
        (run(stage(FAILED, "db1 is Donor.", db1=FINE, db2=FINE)), "c failed: db1 is Donor. Nothing was changed."),
        (
            run(stage(NOT_REACHED, "db1 is not Synced.", db2=(NOT_REACHED, ""))),
            "c did not finish: db1 is not Synced. Nothing was changed.",
        ),
        (
            run(stage(OK, kind="plan", db1=FINE, db2=(LOST, "no answer"))),
            "1 of 2 hosts are OK. No answer from db2. Nothing was changed.",
        ),
        (
            run(
                stage(
                    FAILED,
                    "Members that serve clients: db1.\nNo answer from db2.",
                    kind="plan",
                    db1=FINE,
                    db2=(LOST, "no route"),
                )
            ),
            "c failed: Members that serve clients: db1. No answer from db2. Nothing was changed.",
        ),
        (run(error="The inventory is locked."), "The run failed: The inventory is locked. Nothing was changed."),
        (
            run(interrupted=True, unfinished=("db1 is still drained",)),
            "The run was interrupted. db1 is still drained. Nothing was changed.",
        ),
    ],
)
def test_the_first_line_says_what_is_broken_and_what_works(report: Report, line: str) -> None:
    """After a failed check, it does not claim that hosts work: the check may have found a problem on one of them."""
    assert headline(report) == line


def test_the_second_line_is_the_command_that_continues() -> None:
    """A run that ended well needs neither line. In a notebook, the command is not known."""
    command = "nornir-stack run galera.rolling_restart"
    failed = replace(rolling_restart(0, full_disk=True), command="")
    assert advice(GOOD) == ("", "")
    assert advice(failed) == (headline(failed), "")
    assert advice(replace(failed, command=command)) == (f"{headline(failed)} When this is solved, continue with:", command)
    assert advice(run(interrupted=True, command=command))[0].endswith("To continue:")


@pytest.mark.parametrize("folder", ["", " -i prod", " --inventory='my cloud'"])
def test_a_failure_can_name_the_chain_that_solves_it(folder: str) -> None:
    """Its command has the same inventory."""
    plan = replace(stage(FAILED, "db2 is stopped. Run galera.recover.", kind="plan", db2=FINE), remedy="galera.recover")
    line, command = advice(run(plan, command=f"nornir-stack run{folder} galera.status window=1"))
    assert line == "c failed: db2 is stopped. Run galera.recover. Nothing was changed. To solve this:"
    assert command == f"nornir-stack run{folder} galera.recover"


@pytest.mark.parametrize(
    ("limit", "remedy", "words"),
    [
        ("--limit db2,lb1", "c lost=db3", "c lost=db3 --limit db2,lb1"),
        ("--limit=-db1", "c lost=db3", "c lost=db3 --limit=-db1"),
        ("--limit db", "c --limit db2", "c --limit db2"),
        ("--limit lb1", "galera.recover", "galera.recover"),
    ],
)
def test_the_same_chain_keeps_its_limit(limit: str, remedy: str, words: str) -> None:
    """Otherwise the advice after a shutdown of one host would switch off all of them."""
    plan = replace(stage(FAILED, "db3 does not answer.", kind="plan", db2=FINE), remedy=remedy)
    assert advice(run(plan, command=f"nornir-stack run c {limit}"))[1] == f"nornir-stack run {words}"


@pytest.mark.parametrize("earlier", ["", " confirm=00000000"])
def test_the_next_command_has_the_token(earlier: str) -> None:
    plan = stage(FAILED, "This deletes:\n  web\nTo do this, repeat the command with confirm=89e1dd05", kind="plan", db2=FINE)
    assert advice(run(plan, command=f"nornir-stack run c{earlier}"))[1] == "nornir-stack run c confirm=89e1dd05"


def test_a_refused_command_is_not_the_solution() -> None:
    """The refusal can name the same chain with other parameters. The same command only helps when the cause is removed."""
    command = "nornir-stack run galera.recover"
    same = replace(stage(FAILED, "No member answers.", kind="plan", db2=FINE), remedy="galera.recover")
    assert advice(run(same, command=command)) == (
        "c failed: No member answers. Nothing was changed. When this is solved, continue with:",
        command,
    )
    assert advice(run(replace(same, remedy="galera.recover lost=db2"), command=command))[1] == f"{command} lost=db2"


@pytest.mark.parametrize(
    ("report", "line"),
    [
        (GOOD, "OK. 3 hosts changed."),
        (nightly_check(0), "OK. No changes are pending."),
        (rolling_restart(0, full_disk=True), "Failed on 1 of 4 hosts."),
        (replace(GOOD, interrupted=True), "The run was interrupted."),
        (run(stage(FAILED, "db2 is down.", kind="plan", db1=FINE)), "The run found a problem."),
        (run(stage(OK, kind="plan", db1=FINE, db2=(LOST, "no answer"))), "No answer from 1 of 2 hosts."),
    ],
)
def test_the_summary_for_a_manager_is_short(report: Report, line: str) -> None:
    """It has the result and a number. Reasons and commands are in the headline."""
    assert short_summary(report) == line
