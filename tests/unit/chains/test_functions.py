"""Chains that are functions: reads, refusals, failures, cleanup, dry runs, Ctrl-C and background stages."""

from __future__ import annotations

import inspect
import os
import signal
import threading
from contextlib import suppress
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import (
    Chain,
    Check,
    Interrupted,
    Node,
    Result,
    Run,
    Stage,
    Status,
    StoppedError,
    UsageError,
    bind,
    chain,
    hosts,
    role,
)
from tests.unit.fleets import fleet
from tests.unit.scripted import Reply, reasons

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from nornir.core.task import Task

    from nornir_stack import Report
    from tests.unit.scripted import Script, Site

WEB = role("web")
ONE = hosts("web1")


@pytest.fixture
def site(scripted: Script) -> Site:
    site = scripted(fleet({"web": ["web1", "web2"]}))
    for name in ("web1", "web2"):
        site[name].answer("visitors", "0")
        site[name].answer("break", Reply(exit_code=1))
    return site


def visitors(task: Task) -> Result[int]:
    node = Node(task)
    return node.result(int(node.read("visitors").text))


def do(task: Task, *, what: str) -> Result[None]:
    node = Node(task)
    node.change(what)
    return node.result()


def press_ctrl_c(task: Task) -> Result[None]:
    os.kill(os.getpid(), signal.SIGINT)
    assert threading.Event.wait(task.nornir.data.stop, 30)  # type: ignore[attr-defined]
    return Node(task).result()


def statuses(report: Report) -> dict[str, Status]:
    return {stage.name: stage.status for stage in report.stages}


@chain("web.clear", hosts=WEB)
def clear(run: Run, *, keep: Sequence[str] = ()) -> None:
    """Clear the caches of idle web servers."""
    counts = run.read(visitors, WEB)
    run.refuse([f"{host} has visitors." for host, count in counts.items() if count], run="web.drain")
    run.explain(["No web server has visitors."])
    run.stage("clear", [bind(do, what="clear")], WEB - hosts(*keep), serial=1)


def test_a_function_reads_decides_and_changes(site: Site) -> None:
    created = clear(keep=["web2"])
    assert site["web1"].sent == []
    report = site.run(created)
    assert site.changes == ["web1: clear"]
    assert (report.chain, report.exit_code) == ("web.clear", 0)
    assert report.stage("visitors").decided == ("No web server has visitors.",)
    assert report.value(visitors, "web2") == 0


def test_a_refusal_ends_the_chain_before_its_changes(site: Site) -> None:
    """The read also sees the host that the limit leaves out."""
    site["web2"].answer("visitors", "3")
    report = site.run(clear(), limit="web1")
    assert site.changes == []
    assert reasons(report) == "web2 has visitors. Run web.drain."
    assert (report.exit_code, report.stage("visitors").remedy) == (1, "web.drain")


def test_a_dry_run_changes_nothing(site: Site) -> None:
    report = site.run(clear(), dry_run=True)
    assert site.changes == []
    assert (report.exit_code, len(report.changed)) == (3, 2)


@pytest.mark.parametrize(
    ("options", "changes"),
    [
        ({"serial": 1}, ["web1: break"]),
        ({"before": Check(visitors, lambda _: ["Not ready."], WEB, timeout=0)}, []),
    ],
)
def test_a_stage_keeps_its_limits(site: Site, options: dict[str, Any], changes: list[str]) -> None:
    """A failure ends a serial stage, and a failed check lets it not begin."""

    @chain(hosts=WEB)
    def limited(run: Run) -> None:
        run.stage("break", [bind(do, what="break")], WEB, **options)

    assert site.run(limited()).exit_code == 1
    assert site.changes == changes


def test_a_failed_check_after_a_stage_ends_the_function(site: Site) -> None:
    @chain(hosts=WEB)
    def checked(run: Run) -> None:
        run.stage("first", [bind(do, what="first")], ONE, after=Check(visitors, lambda _: ["Not ready."], WEB, timeout=0))
        run.stage("second", [bind(do, what="second")], ONE)

    assert "Not ready." in reasons(site.run(checked()))
    assert site.changes == ["web1: first"]


def test_a_read_needs_a_selector(site: Site) -> None:
    @chain(hosts=WEB)
    def by_name(run: Run) -> None:
        run.read(visitors, "web")  # type: ignore[arg-type]

    with pytest.raises(UsageError, match="'web' is not a selector of hosts"):
        site.run(by_name())


def test_a_read_cannot_change_a_host(site: Site) -> None:
    @chain(hosts=WEB)
    def cheat(run: Run) -> None:
        run.read(bind(do, what="clear"), WEB).require_all()

    assert "A read-only task tried to change the host" in site.refusal(cheat())


@pytest.mark.parametrize("catches", [False, True])
def test_after_a_failure_only_cleanup_runs(site: Site, catches: bool) -> None:
    """This also holds if the function catches the error."""

    @chain(hosts=WEB)
    def restart(run: Run) -> None:
        try:
            with suppress(*[StoppedError] * catches):
                run.stage("restart", [bind(do, what="break")], ONE)
            with suppress(StoppedError):
                run.read(visitors, ONE)
            run.stage("next", [bind(do, what="next")], hosts("web2"))
        finally:
            run.stage("undrain", [bind(do, what="undrain")], ONE, always=True)

    report = site.run(restart())
    assert site.changes == ["web1: break", "web1: undrain"]
    assert site["web1"].commands("visitors") == []
    assert report.exit_code == 1


@pytest.mark.parametrize("cleanup", ["undrain", "break"])
def test_a_bug_in_the_function_is_reported_after_the_cleanup(site: Site, cleanup: str) -> None:
    @chain(hosts=WEB)
    def restart(run: Run) -> None:
        try:
            run.stage("drain", [bind(do, what="drain")], ONE)
            raise KeyError("web3")
        finally:
            run.stage("undrain", [bind(do, what=cleanup)], ONE, always=True)

    report = site.run(restart())
    assert site.changes == ["web1: drain", f"web1: {cleanup}"]
    assert "KeyError: 'web3'" in reasons(report)


def test_ctrl_c_ends_the_function_and_runs_its_cleanup(site: Site) -> None:
    @chain(hosts=WEB)
    def restart(run: Run) -> None:
        try:
            run.stage("wait", [press_ctrl_c], ONE)
            run.stage("restart", [bind(do, what="restart")], ONE)
        finally:
            run.stage("undrain", [bind(do, what="undrain")], ONE, always=True)

    with pytest.raises(Interrupted) as interrupted:
        site.run(Chain("both", restart(), clear()))
    assert site.changes == ["web1: undrain"]
    assert statuses(interrupted.value.report)["restart/restart"] is Status.NOT_REACHED
    assert statuses(interrupted.value.report)["web.clear"] is Status.NOT_REACHED


def test_a_refusal_after_pending_changes_is_unknown(site: Site) -> None:
    """The chain that included the function continues in a dry run, and ends in a real run."""
    site["web1"].answer("visitors", "3")

    @chain(hosts=WEB)
    def outer(run: Run) -> None:
        run.stage("drain", [bind(do, what="drain")], ONE)
        run.include(clear())
        run.stage("undrain", [bind(do, what="undrain")], ONE)

    dry = site.run(outer(), dry_run=True)
    assert statuses(dry) == {"drain": Status.CHANGED, "web.clear/visitors": Status.UNKNOWN, "undrain": Status.CHANGED}
    assert dry.exit_code == 3
    assert site.run(outer()).exit_code == 1
    assert site.changes == ["web1: drain"]


@pytest.mark.parametrize(("count", "is_included"), [("0", True), ("3", False)])
def test_a_chain_counts_as_included_after_its_success(site: Site, count: str, *, is_included: bool) -> None:
    site["web1"].answer("visitors", count)
    answers = []

    @chain(hosts=WEB)
    def outer(run: Run) -> None:
        answers.append(run.has_included(clear()))
        with suppress(StoppedError):
            run.include(Chain("nested", clear()))
        answers.append(run.has_included(clear()))

    site.run(outer())
    assert answers == [False, is_included]


@pytest.mark.parametrize(("reads_first", "exit_code"), [(True, 1), (False, 3)])
def test_only_a_read_after_pending_changes_makes_a_refusal_unknown(site: Site, reads_first: bool, exit_code: int) -> None:
    @chain(hosts=WEB)
    def late(run: Run) -> None:
        if not reads_first:
            run.stage("drain", [bind(do, what="drain")], ONE)
        run.read(visitors, WEB)
        run.stage("drain", [bind(do, what="drain")], ONE)
        run.refuse(["No."])

    assert site.run(late(), dry_run=True).exit_code == exit_code


def test_a_read_waits_for_a_background_stage_on_its_hosts(site: Site) -> None:
    has_continued = threading.Event()
    site["web2"].answer("install", lambda _: Reply(exit_code=int(has_continued.wait(30))))

    @chain(hosts=WEB)
    def deploy(run: Run) -> None:
        run.stage("install", [bind(do, what="install")], hosts("web2"), background=True)
        run.read(visitors, ONE)
        has_continued.set()
        run.read(visitors, WEB)

    assert statuses(site.run(deploy())) == {"install": Status.FAILED, "visitors": Status.OK}


def test_steps_in_a_loop_get_different_names(site: Site) -> None:
    @chain(hosts=WEB)
    def twice(run: Run) -> None:
        for _ in range(2):
            run.stage("clear", [bind(do, what="clear")], ONE)
        run.warn("The cache is small.")

    report = site.run(twice())
    assert list(statuses(report)) == ["clear", "clear (2)", "decision"]
    assert (report.stage("decision").warnings, report.exit_code) == (("The cache is small.",), 3)


def test_a_returned_stage_is_an_error(site: Site) -> None:
    """It would not run, and the report would look like a success."""

    @chain(hosts=WEB)
    def old_habit(run: Run) -> Any:
        run.read(visitors, WEB)
        return Stage("clear", [bind(do, what="clear")], WEB)

    assert "call run.include()" in site.refusal(old_habit())


def test_wrong_arguments_are_usage_errors(site: Site) -> None:
    @chain(hosts=WEB)
    def picky(run: Run) -> None:
        raise UsageError("Name a host.")

    with pytest.raises(UsageError, match="unexpected keyword argument 'kep'"):
        clear(kep=["web1"])  # type: ignore[call-arg]
    with pytest.raises(UsageError, match="expected a list"):
        clear(keep="web1")
    with pytest.raises(UsageError, match="Name a host"):
        site.run(picky())


def test_a_function_whose_body_would_not_run_is_refused() -> None:
    def generator(run: Run) -> Iterator[Run]:
        yield run

    with pytest.raises(UsageError, match="yield"):
        chain(hosts=WEB)(generator)  # type: ignore[arg-type]


def test_help_shows_the_parameters_of_the_call() -> None:
    assert list(inspect.signature(clear).parameters) == ["keep"]
    assert inspect.getdoc(clear) == "Clear the caches of idle web servers."


@chain("web.watch", hosts=WEB)
def watch(run: Run, *, allow_missing: bool = False, change_first: bool = False) -> None:
    if change_first:
        run.stage("prepare", [bind(do, what="prepare")], ONE)
    run.read(visitors, WEB, allow_missing=allow_missing)
    run.stage("note", [bind(do, what="note")], ONE)
    run.conclude("All is well.")


@pytest.mark.parametrize("dry_run", [False, True])
def test_a_host_without_an_answer_fails_the_run(site: Site, *, dry_run: bool) -> None:
    """The function runs to its end, but its conclusion does not count, and the report names the host."""
    site["web2"].answer("visitors", Reply(exit_code=1))
    report = watch().run(site.nr, dry_run=dry_run)
    assert (report.exit_code, report.answer) == (1, "")
    assert report.stage("note").changed
    assert "web.watch failed: web2: " in str(report)


def test_a_read_can_allow_missing_answers(site: Site) -> None:
    """With `allow_missing`, the chain succeeds with the hosts that answer."""
    site["web2"].answer("visitors", Reply(exit_code=1))
    report = watch(allow_missing=True).run(site.nr)
    assert (report.exit_code, report.answer) == (0, "All is well.")


def test_a_skipped_host_needs_no_answer(site: Site) -> None:
    """The inventory has already said that the host is missing."""
    site.nr.inventory.hosts["web2"].data["skip"] = "in repair"
    assert watch().run(site.nr).exit_code == 0


def test_a_missing_answer_after_pending_changes_is_unknown(site: Site) -> None:
    """The changes that the dry run has left out may be what the read needs."""
    site["web2"].answer("visitors", Reply(exit_code=1))
    assert watch(change_first=True).run(site.nr, dry_run=True).exit_code == 3
    assert watch(change_first=True).run(site.nr).exit_code == 1


def test_a_later_answer_counts(site: Site) -> None:
    """A function may repair a host, and read it again."""

    @chain(hosts=WEB)
    def repair(run: Run) -> None:
        assert "web2" in run.read(visitors, WEB).missing
        site["web2"].answer("visitors", "0")
        run.read(visitors, WEB)

    site["web2"].answer("visitors", Reply(exit_code=1))
    assert repair().run(site.nr).ok


def test_a_missing_answer_of_an_included_chain_stops_the_outer_one(site: Site) -> None:
    """A check that has passed over a host does not allow the next step."""
    site["web2"].answer("visitors", Reply(exit_code=1))
    report = Chain("outer", watch(), Stage("next", [bind(do, what="next")], ONE)).run(site.nr)
    assert report.stage("next").status is Status.NOT_REACHED
