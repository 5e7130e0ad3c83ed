"""Rules of the engine that decide whether anything more is sent to a host."""

from contextlib import suppress
from functools import partial
from threading import Event
from types import SimpleNamespace

import pytest
from nornir.core.exceptions import NornirSubTaskError
from nornir.core.task import Result as NornirResult

from nornir_stack import Chain, Check, Node, Stage, Survey, all_hosts, bind, chain, hosts, interrupts_host
from nornir_stack.changes.deadlines import Deadline, deadline_of
from nornir_stack.errors import CancelledError, RefusedError, TimedOutError, UsageError
from nornir_stack.execution.chain_parts import Plan, batches
from nornir_stack.execution.executor import execute
from nornir_stack.execution.host_tasks import downgrade_dry_run_failures
from nornir_stack.execution.runner import StackRunner
from nornir_stack.reports.report import Interrupted
from nornir_stack.results.report_data import HostReport, TaskReport
from nornir_stack.results.status import Status
from tests.unit.fleets import fleet
from tests.unit.scripted import Reply


@pytest.fixture
def site(scripted):
    site = scripted(fleet({"web": ["web1", "web2"]}))
    for name in ("web1", "web2"):
        site[name].answer("fail", Reply(exit_code=1))
    return site


@pytest.fixture
def guard(monkeypatch):
    """Give the role `web` a guard. Each time it is asked, it takes the next of `answers`. After the last, it has no problem."""
    guard = SimpleNamespace(name="web", answers=[])
    check = Check(look, lambda _: guard.answers.pop(0) if guard.answers else [], all_hosts, timeout=60)
    guard.load = lambda: lambda _: check
    monkeypatch.setattr("nornir_stack.execution.guards.entry_points", lambda **_: [guard])
    return guard


def look(task):
    return Node(task).result()


def fail(task):
    Node(task).read("fail")


def crash(task):
    raise ZeroDivisionError


def write(task):
    Node(task).change("write")


def restart(task):
    node = Node(task)
    node.wait_for_turn()
    node.change("restart")


def press_ctrl_c(task, times=1):
    task.nornir.data.stop.set()
    if times == 2:
        task.nornir.data.aborted.set()


def interrupted(site, *parts):
    with pytest.raises(Interrupted) as caught:
        site.run(Chain("c", *parts))
    return caught.value.report


# Tasks and retries


def test_a_host_does_not_go_on_after_a_failed_task(site):
    assert site.run(Chain("c", Stage("s", [fail, write], all_hosts))).exit_code == 1
    assert site.changes == []


@pytest.mark.parametrize(
    ("idempotent", "attempts"),
    [((), 3), ((True, True), 3), ((True, False), 1), ((False, True), 1), ((False, False), 1)],
)
def test_a_task_is_retried_only_if_all_its_changes_were_idempotent(site, idempotent, attempts):
    """A second attempt would repeat the one change that is not, such as an INSERT."""

    def migrate(task):
        node = Node(task)
        for number, is_idempotent in enumerate(idempotent):
            node.change("step", str(number), idempotent=is_idempotent)
        node.read("fail")

    report = site.run(Chain("c", Stage("s", [migrate], all_hosts, retries=2)), limit="web1")
    assert report.stage("s").host("web1").status is Status.FAILED
    assert len(site["web1"].commands("fail")) == len(report.stage("s").host("web1").tasks[0].attempts) == attempts
    assert len(site.changes) == attempts * len(idempotent)


@pytest.mark.parametrize("error", [RefusedError, UsageError, CancelledError, None])
def test_a_task_that_has_decided_is_not_retried(site, error):
    """Neither a success nor a refusal is repeated until it turns into something else."""
    calls = []

    def decide(task):
        calls.append(task.host.name)
        if error:
            raise error("No.")

    site.run(Chain("c", Stage("s", [decide], all_hosts, retries=2)), limit="web1")
    assert calls == ["web1"]


def test_a_dry_run_does_not_retry_a_task_whose_outcome_is_unknown(site):
    """Its report would have the pending change once for each attempt."""

    def start(task):
        node = Node(task)
        node.change("start", idempotent=True)
        node.read("fail")

    report = site.run(Chain("c", Stage("s", [start], all_hosts, retries=2)), dry_run=True)
    assert report.stage("s").host("web1").tasks[0].changes == ("start",)


def test_a_task_that_returns_a_chain_fails(site):
    """Otherwise the run would succeed, although nothing ran."""
    assert "without running it" in site.refusal(lambda _: Chain("forgotten", Stage("s", [write], all_hosts)))


# Checks and turns


def test_a_guard_does_not_overrule_the_check_before_a_stage(site, guard):
    blocked = Check(look, lambda _: ["No backup."], all_hosts)
    assert "No backup." in site.refusal(Chain("c", Stage("s", [interrupts_host(write)], all_hosts, before=blocked)))


def test_one_task_that_interrupts_separates_the_hosts_of_a_stage(site):
    """The first host has its check before the second one begins."""
    broken = Check(look, lambda _: ["Broken."], all_hosts)
    site.run(Chain("c", Stage("s", [look, interrupts_host(write)], all_hosts, after=broken)))
    assert site.changes == ["web1: write"]


@pytest.mark.parametrize(
    ("problems", "allow_missing", "verdict"),
    [([], False, "No answer from web2: lost"), ([], True, ""), (["Broken."], False, "Broken.")],
)
def test_a_check_passes_without_an_answer_only_if_it_says_so(problems, allow_missing, verdict):
    """A problem of the hosts that answer is not hidden by one that does not."""
    check = Check(look, lambda survey: problems * len(survey), all_hosts, allow_missing=allow_missing)
    assert "".join(check.judge(Survey({"web1": None}, {"web2": "lost"}, ("web1", "web2")))) == verdict


@pytest.mark.parametrize("option", ["before", "after", "always"])
def test_a_background_stage_has_no_check_and_is_no_repair(option):
    value = True if option == "always" else Check(look, lambda _: [], all_hosts)
    with pytest.raises(UsageError, match="a background stage cannot have"):
        Stage("s", [write], all_hosts, background=True, **{option: value})


def wipe(run, *, force: bool = False):
    """Stand for a chain function with a flag."""


@pytest.mark.parametrize(
    ("mistake", "error"),
    [
        (lambda: batches(["web1", "web2"], "100"), "not '100'"),
        (lambda: chain(hosts=all_hosts)(wipe)(force="never"), "force"),
        (lambda: Plan("p", look, partial(wipe, force="no"), all_hosts), "force"),
        (lambda: chain(hosts=all_hosts)(wipe)(forse=True), "forse"),
        (lambda: chain(hosts=all_hosts)(lambda _run, *_names: None), "needs a name"),
        (lambda: chain(hosts="web"), "not a selector"),
        (lambda: bind(partial(write, "web1")), "by name"),
        (lambda: bind(lambda _task, name: name, name="a"), "Nornir reserves"),
        (lambda: Chain("c", Stage("s", [write], all_hosts), Stage("s", [look], all_hosts)), "two parts"),
    ],
)
def test_a_mistake_in_a_chain_is_refused_before_it_runs(mistake, error):
    """A text would be a true flag."""
    with pytest.raises(UsageError, match=error):
        mistake()


def test_a_chain_function_does_not_go_on_after_a_failed_stage(site):
    """Its next lines may act by themselves, such as deleting the old copy on this machine."""
    lines = []

    @chain(hosts=all_hosts)
    def move(run):
        run.stage("copy", [fail], all_hosts)
        lines.append("delete the original")

    assert (site.run(move()).exit_code, lines) == (1, [])


@pytest.mark.parametrize(("situation", "agreed"), [("real", True), ("no terminal", False), ("dry", False), ("Ctrl-C", False)])
def test_only_a_real_run_on_a_terminal_gets_a_yes(site, situation, agreed):
    answers = []

    @chain(hosts=all_hosts)
    def asking(run):
        if situation == "Ctrl-C":
            run._context.state.stop.set()
        answers.append(run.ask("Delete?"))

    with suppress(Interrupted):
        execute(asking(), site.nr, dry_run=situation == "dry", ask=None if situation == "no terminal" else lambda _: True)
    assert answers == [agreed]


def test_the_guard_waits_for_the_host_of_the_last_turn(site, guard):
    """Before the first turn it does not wait, because nothing is recovering then."""
    guard.answers = [["Not ready."]]
    assert "Not ready" in site.refusal(restart)
    guard.answers = [[], ["web1 is starting."]]
    assert site.run(restart).ok
    assert site.changes == ["web1: restart", "web2: restart"]


def test_a_host_that_has_finished_does_not_take_the_turn_of_another(site):
    def restart_web2(task):
        if task.host.name == "web2":
            restart(task)

    assert site.run(Chain("c", Stage("s", [restart_web2], all_hosts, timeout=20))).ok
    assert site.changes == ["web2: restart"]


@pytest.mark.parametrize(("max_failures", "restarts"), [(0, 1), (1, 2)])
def test_turns_go_on_only_after_a_tolerated_failure(site, max_failures, restarts):
    site["web1"].answer("restart", Reply(exit_code=1))
    site.run(Chain("c", Stage("s", [restart], all_hosts, max_failures=max_failures)))
    assert len(site.changes) == restarts


def test_no_turn_follows_a_host_that_was_abandoned(site, monkeypatch):
    """Its restart may still be running."""
    monkeypatch.setattr("nornir_stack.execution.deadline_runner._GRACE_PERIOD", 0.0)
    release = Event()

    def hang(task):
        restart(task)
        deadline_of(task.parent_task).deadline = 0.0  # only the time of this host is over
        release.wait(60)

    try:
        report = site.run(hang)
    finally:
        release.set()
    assert site.changes == ["web1: restart"]
    assert "web1 failed in its turn" in report.stages[0].host("web2").error


def test_a_subtask_that_interrupts_its_host_waits_for_its_turn(site):
    """The stage cannot see such a task, so it does not separate the hosts."""
    site["web1"].answer("write", Reply(exit_code=1))
    site.run(lambda task: task.run(interrupts_host(write)))
    assert site.changes == ["web1: write"]


@pytest.mark.parametrize("in_subtask", [False, True])
def test_a_failed_result_ends_the_turns_of_nr_run(site, in_subtask):
    """The tasks of Nornir's plugins return a failure instead of raising it. One of a subtask counts even if it is caught."""

    def verify(task):
        return NornirResult(task.host, failed=True)

    def restart_and_verify(task):
        restart(task)
        if not in_subtask:
            return verify(task)
        with suppress(NornirSubTaskError):
            task.run(verify)
        return None

    site.nr.with_runner(StackRunner()).run(restart_and_verify)
    assert site.changes == ["web1: restart"]


def test_no_service_is_stopped_after_a_background_stage_has_failed(site):
    background = Stage("copy", [fail], hosts("web2"), background=True)
    assert "copy failed" in site.refusal(Chain("c", background, Stage("s", [restart], hosts("web1"))))


# Interruptions


@pytest.mark.parametrize(("always", "restarts"), [(False, 1), (True, 2)])
def test_after_ctrl_c_only_a_repair_gets_more_turns(site, always, restarts):
    def restart_and_interrupt(task):
        restart(task)
        press_ctrl_c(task)

    interrupted(site, Stage("s", [restart_and_interrupt], all_hosts, always=always))
    assert len(site.changes) == restarts


@pytest.mark.parametrize(("times", "status"), [(1, Status.CHANGED), (2, Status.NOT_REACHED)])
def test_a_repair_starts_after_the_first_ctrl_c_but_not_after_the_second(site, times, status):
    first = Stage("first", [lambda task: press_ctrl_c(task, times)], hosts("web1"))
    report = interrupted(site, first, Stage("repair", [write], hosts("web1"), always=True))
    assert report.stage("repair").status is status


def test_ctrl_c_ends_the_wait_for_a_check(site):
    reads = []

    def read_and_interrupt(task):
        reads.append(task.host.name)
        press_ctrl_c(task)

    never = Check(read_and_interrupt, lambda _: ["Not yet."], hosts("web1"), timeout=600)
    interrupted(site, Stage("s", [write], all_hosts, before=never))
    assert (reads, site.changes) == (["web1"], [])


# Time limits


def test_an_abandoned_thread_gets_no_new_time_with_its_next_task():
    abandoned = Deadline()
    abandoned.close()
    with pytest.raises(TimedOutError):
        abandoned.with_timeout(60, None).check("write")


@pytest.mark.parametrize(("of_stage", "of_task", "left"), [(None, 1e6, 1e6), (2e6, 1e6, 1e6), (1e6, 2e6, 1e6)])
def test_the_earlier_of_two_time_limits_counts(monkeypatch, of_stage, of_task, left):
    monkeypatch.setattr("nornir_stack.changes.deadlines.time", SimpleNamespace(monotonic=lambda: 0.0))
    assert Deadline(deadline=of_stage).with_timeout(of_task, None).remaining(None) == left


# Dry runs


def test_dry_run_as_an_argument_holds_under_nornirs_own_runner(site):
    def plugin(task, *, dry_run):
        task.run(write)

    assert not site.nr.run(plugin, dry_run=True).failed
    assert site.changes == []


def test_after_a_pending_change_only_an_independent_read_has_an_answer(site):
    """The answer from before the change is not used again."""
    site["web1"].answer("version", "1")
    answers = []

    def upgrade(task):
        node = Node(task)
        node.gate.recent("version", lambda: node.read("version"), max_age=1e6)
        node.gate.change("upgrade", lambda: None)
        answers.append(node.read("version", ignore_pending=True).text)
        answers.append(node.gate.recent("version", lambda: node.read("version"), max_age=1e6))

    site.run(upgrade, on=hosts("web1"), dry_run=True)
    assert answers == ["1"]


def test_a_dry_run_reads_a_check_once(site):
    """Nothing changes while it waits."""
    never = Check(fail, lambda _: ["Not yet."], hosts("web1"), timeout=600)
    site.run(Chain("c", Stage("s", [write], all_hosts, before=never)), dry_run=True)
    assert len(site["web1"].commands("fail")) == 1


@pytest.mark.parametrize(
    ("read", "error", "status"),
    [
        (look, None, Status.OK),
        (look, RefusedError("No."), Status.UNKNOWN),
        (look, KeyError("bug"), Status.FAILED),
        (crash, RefusedError("No."), Status.FAILED),
    ],
)
def test_pending_changes_excuse_a_refusal_but_no_bug(site, read, error, status):
    """A decision that does not fail is reported with its assumption."""

    @chain(hosts=all_hosts)
    def decide(run):
        run.stage("write", [write], all_hosts)
        run.read(read, all_hosts, name="read")
        if error:
            raise error

    decision = site.run(decide(), dry_run=True).stage("read")
    assert decision.status is status
    assert bool(decision.assumptions) == (status is not Status.FAILED)


CHANGED, UNCHANGED = TaskReport("t", Status.CHANGED, changed=True), TaskReport("t", Status.OK)
FAILED, UNREACHABLE = TaskReport("t", Status.FAILED), TaskReport("t", Status.UNREACHABLE)


@pytest.mark.parametrize(
    ("tasks", "pending_on", "status"),
    [
        ([FAILED], "no host", Status.FAILED),
        ([FAILED], "another host", Status.UNKNOWN),
        ([UNCHANGED, FAILED], "another host", Status.UNKNOWN),
        ([CHANGED, FAILED], "no host", Status.UNKNOWN),
        ([UNREACHABLE], "another host", Status.UNREACHABLE),
        ([UNCHANGED, UNREACHABLE], "this host", Status.UNKNOWN),
        ([CHANGED, UNREACHABLE], "no host", Status.UNKNOWN),
        ([TaskReport("t", Status.TIMED_OUT)], "this host", Status.TIMED_OUT),
        ([TaskReport("t", Status.FAILED, is_unexpected=True)], "this host", Status.FAILED),
    ],
)
def test_a_dry_run_excuses_only_failures_that_a_pending_change_may_prevent(tasks, pending_on, status):
    report = HostReport("web1", tasks[-1].status, tasks=tuple(tasks))
    judged = downgrade_dry_run_failures(report, pending=pending_on != "no host", has_own=pending_on == "this host")
    assert judged.tasks[-1].status is status
