"""Chains on hosts that answer from memory: order, checks, failures, time limits, interruptions and locks."""

from __future__ import annotations

import contextvars
import os
import signal
import threading
import time
from contextlib import ExitStack
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from nornir.core.task import Task
from nornir.plugins.runners import SerialRunner

from nornir_stack.chains.chain import Chain
from nornir_stack.changes.dry_run_gate import ChangeGate
from nornir_stack.changes.run_state import RunState
from nornir_stack.commands import CommandError
from nornir_stack.connections.local import LocalTransport
from nornir_stack.connections.plugins import register_connections
from nornir_stack.connections.shell.connection import ShellConnection
from nornir_stack.errors import (
    AuthenticationError,
    ConnectError,
    ConnectReason,
    NornirStackError,
    RefusedError,
    TimedOutError,
    UsageError,
)
from nornir_stack.execution import locks
from nornir_stack.execution.chain_parts import Check, Plan, Stage, batches, bind, interrupts_host
from nornir_stack.execution.history import list_runs, read_report
from nornir_stack.execution.host_runner import HostRunner, survey
from nornir_stack.execution.locks import inventory_lock
from nornir_stack.lock_held_error import LockedError
from nornir_stack.node import Node
from nornir_stack.reports.report import Interrupted, Report
from nornir_stack.reports.survey import Survey
from nornir_stack.results.status import Status
from nornir_stack.results.task_result import Result
from nornir_stack.secret import Secret
from nornir_stack.selection.peers import separate_peers
from nornir_stack.selection.selectors import all_hosts, hosts, role
from nornir_stack.settings import Size
from nornir_stack.tasks.maintenance.power import shutdown
from nornir_stack.tasks.system.software.packages import packages
from nornir_stack.tasks.system.systemd.services import service
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from nornir.core import Nornir
    from nornir.core.inventory import Host

    from nornir_stack.results.events import Event

DB = role("db")


@pytest.fixture(autouse=True)
def state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))


@pytest.fixture
def nr(both_runners: None) -> Nornir:
    return fleet({"db": ["db1", "db2", "db3"], "loadbalancer": ["lb1"]})


class Log:
    """The actions of tasks, in their order."""

    def __init__(self) -> None:
        self.lines: list[str] = []

    def task(self, name: str, *, fails: str = "", error: Exception | None = None) -> Callable[..., Result[str]]:
        def body(task: Task) -> Result[str]:
            self.lines.append(f"{name} {task.host.name}")
            if task.host.name == fails:
                raise error or RefusedError(f"{name} is refused here")
            return Result(task.host, f"{name} on {task.host.name}")

        body.__qualname__ = body.__name__ = name
        return body


def look(task: Task) -> Result[str]:
    return Result(task.host, task.host.name)


def test_hosts_that_need_each_other_are_interrupted_one_by_one(nr: Nornir, monkeypatch: pytest.MonkeyPatch) -> None:
    """A task that interrupts hosts runs on one host of each role at a time, and only if the check of the role passes."""
    log = Log()
    cut, plain = interrupts_host(log.task("cut")), log.task("plain")
    problems = {("db1",): [], ("db2",): ["db1 is not Synced."]}
    guard = SimpleNamespace(name="db", load=lambda: lambda names: Check(look, lambda _: problems[tuple(names)], hosts=DB))
    monkeypatch.setattr("nornir_stack.execution.guards.entry_points", lambda group: [guard] if "guards" in group else [])
    report = Chain("c", Stage("links", [cut], all_hosts), Stage("after", [plain], all_hosts)).run(nr)
    assert set(log.lines) == {"cut db1", "cut lb1"}
    assert [host.status for host in report.stage("links").hosts[1:3]] == [Status.NOT_REACHED] * 2
    assert report.stage("links").problems == ("db1 is not Synced.",)
    assert Chain("c", Stage("links", [cut], all_hosts)).run(nr, dry_run=True).ok


def test_which_hosts_are_interrupted_together() -> None:
    """Hosts of one role are never interrupted together. A hypervisor is alone, because its VMs can have any role."""
    inventory = fleet({"db": ["db1", "db2"], "loadbalancer": ["lb1", "db2"], "hypervisor": ["hv1", "hv2"]}).inventory
    assert separate_peers(["db1", "lb1", "db2", "hv1", "hv2"], inventory) == [("db1", "lb1"), ("db2",), ("hv1",), ("hv2",)]


def test_a_role_as_a_text_is_refused(nr: Nornir) -> None:
    """The error shows how to select the role, in each part of a chain and in a survey."""

    def look(task: Task) -> Result[None]:
        return Result(task.host, None)

    text: Any = "db"
    for use in (
        lambda: Stage("a", [look], text),
        lambda: Check(look, lambda _: [], text),
        lambda: Plan("a", look, lambda _: Chain("b"), text),
        lambda: survey(nr, look, text),
        lambda: all_hosts - text,
    ):
        with pytest.raises(UsageError, match=r"'db' is not a selector of hosts\. Write role\('db'\) or hosts\('db'\)"):
            use()


def test_a_missing_key_is_not_an_unreachable_host(nr: Nornir) -> None:
    """The host is up. The user has to correct this machine."""

    def log_in(_: Task) -> Result[None]:
        raise AuthenticationError("db1: this machine has no SSH key", ConnectReason.NO_KEY)

    assert Chain("c", Stage("a", [log_in], hosts("db1"))).run(nr).hosts == {"db1": Status.FAILED}


def test_a_survey_has_the_reason_of_a_failed_connection(nr: Nornir) -> None:
    """A decision reads this field, not the message."""

    def log_in(task: Task) -> Result[None]:
        raise AuthenticationError("no key", ConnectReason.NO_KEY) if task.host.name == "db1" else RefusedError("no")

    assert survey(nr, log_in, DB).connect_reasons == {"db1": ConnectReason.NO_KEY}


def test_a_survey_tells_a_busy_host_from_a_dead_one(nr: Nornir) -> None:
    """Commands continue without a dead host, or advise to give it up. They must not do so for one that answers too late."""

    def read(task: Task) -> Result[None]:
        if task.host.name == "db1":
            raise TimedOutError("The read did not end within 60 s.")
        raise ConnectError("no answer", ConnectReason.TIMEOUT)

    found = survey(nr, read, DB)
    assert found.failed == {"db1"}
    assert found.describe_missing("db1", "Give it up.") == "db1: The read did not end within 60 s."
    assert found.describe_missing("db2", "Give it up.").endswith("Give it up.")


def test_the_advice_for_a_skipped_host_begins_with_the_inventory() -> None:
    found: Survey[None] = Survey(missing={"db1": "skipped: dead", "db2": "no route"}, skipped=frozenset({"db1"}))
    assert "remove its 'skip' from the inventory. Start it." in found.describe_missing("db1", "Start it.")
    assert found.describe_missing("db2", "Start it.") == "No answer from db2: no route. Start it."


def test_stages_in_order_hosts_at_their_own_pace(nr: Nornir) -> None:
    """A stage begins after all hosts have finished the previous one. The tasks of each host keep their order."""
    log = Log()
    report = Chain("c", Stage("a", [log.task("one"), log.task("two")], DB), Stage("b", [log.task("three")], DB)).run(nr)
    assert report.ok
    assert {line.split()[0] for line in log.lines[:6]} == {"one", "two"}
    assert [line.split()[0] for line in log.lines[6:]] == ["three"] * 3
    for name in ("db1", "db2", "db3"):
        assert log.lines.index(f"one {name}") < log.lines.index(f"two {name}")


def test_every_selected_host_has_a_result_after_a_failure(nr: Nornir) -> None:
    """The other hosts of the batch keep their results. In later stages, each host has the status NOT_REACHED."""
    log = Log()
    report = Chain("c", Stage("a", [log.task("one", fails="db2")], DB), Stage("b", [log.task("two")], all_hosts)).run(nr)
    assert [(h.host, h.status) for h in report.stage("a").hosts] == [
        ("db1", Status.OK),
        ("db2", Status.FAILED),
        ("db3", Status.OK),
    ]
    assert {h.status for h in report.stage("b").hosts} == {Status.NOT_REACHED}
    assert len(report.stage("b").hosts) == 4
    assert report.exit_code == 1
    assert "one is refused here" in report.stage("a").problems[0]


def test_max_failures_lets_named_losses_pass(nr: Nornir) -> None:
    """With max_failures=1 the chain continues after one failed host. Later stages skip this host, and the exit code is 1."""
    log = Log()
    error = ConnectError("db2: no way")
    report = Chain(
        "c", Stage("a", [log.task("one", fails="db2", error=error)], DB, max_failures=1), Stage("b", [log.task("two")], DB)
    ).run(nr)
    assert report.stage("a").host("db2").status is Status.UNREACHABLE
    assert report.stage("b").host("db2").status is Status.NOT_REACHED
    assert {"two db1", "two db3"} <= set(log.lines)
    assert "two db2" not in log.lines
    assert not report.ok
    assert report.exit_code == 1


def test_the_barrier_is_asked_after_a_batch_that_failed_too(nr: Nornir) -> None:
    """A tolerated failure may have damaged other hosts. Then the next batch could stop the last healthy one."""
    log = Log()
    until = Check(look, lambda _: ["db2 is Donor"] if "one db1" in log.lines else [], DB)
    report = Chain("c", Stage("a", [log.task("one", fails="db1")], DB, serial=1, max_failures=2, after=until)).run(nr)
    assert log.lines == ["one db1"]
    assert report.stage("a").host("db2").reason == "db2 is Donor"


def test_serial_one_with_barriers_around_every_batch(nr: Nornir) -> None:
    """The checks `before` and `after` run for each batch, not once for the stage."""
    log = Log()

    def judge(seen: Survey[str]) -> list[str]:
        log.lines.append("judged")
        return []

    gate = Check(look, judge, DB)
    Chain("c", Stage("a", [log.task("one")], DB, serial=1, before=gate, after=gate)).run(nr)
    assert log.lines == [line for n in (1, 2, 3) for line in ("judged", f"one db{n}", "judged")]


def test_barrier_not_met_stops_before_the_next_batch(nr: Nornir) -> None:
    """If the check `after` fails, the next batch does not begin. Its hosts have the problem as their reason."""
    log = Log()
    report = Chain(
        "c", Stage("a", [log.task("one")], DB, serial=1, after=Check(look, lambda _: ["db1 is not Synced"], DB))
    ).run(nr)
    assert log.lines == ["one db1"]
    assert report.stage("a").status is not Status.OK
    assert report.stage("a").host("db3").reason == "db1 is not Synced"
    assert report.exit_code == 1


def test_barrier_waits_until_it_holds(nr: Nornir) -> None:
    """A check with a timeout repeats until it finds no problem."""
    asked = []

    def judge(seen: Survey[str]) -> list[str]:
        asked.append(1)
        return [] if len(asked) > 3 else ["not yet"]

    report = Chain("c", Stage("a", [look], DB, after=Check(look, judge, DB, timeout=30))).run(nr)
    assert report.ok
    assert len(asked) == 4


def test_plan_decides_from_everyone_and_its_chain_runs(nr: Nornir) -> None:
    """A plan gets the answers of all hosts, and a reason for each missing one. Then the chain that it returns runs."""
    log = Log()

    def answer(task: Task) -> Result[str]:
        if task.host.name == "db3":
            raise ConnectError("db3 does not answer")
        return Result(task.host, task.host.name)

    def decide(seen: Survey[str]) -> Chain:
        assert seen.missing == {"db3": "db3 does not answer"}
        return Chain("d", Stage("act", [log.task("lead")], hosts(next(iter(seen)))), reasons=["db1 leads"])

    report = Chain("c", Plan("elect", answer, decide, DB)).run(nr)
    assert log.lines == ["lead db1"]
    assert report.stage("elect").decided == ("db1 leads",)
    assert report.stage("elect/act").host("db1").status is Status.OK
    assert report.stage("elect").host("db3").status is Status.UNREACHABLE


def test_refusing_plan_ends_the_chain_with_its_sentence(nr: Nornir) -> None:
    """The stage has the text of the refusal as its problem. Later stages do not run."""
    log = Log()

    def decide(seen: Survey[str]) -> Chain:
        raise RefusedError("db1 is down.", run="galera.recover")

    report = Chain("c", Plan("elect", look, decide, DB), Stage("b", [log.task("two")], DB)).run(nr)
    assert report.stage("elect").problems == ("db1 is down. Run galera.recover.",)
    assert report.stage("elect").remedy == "galera.recover"
    assert log.lines == []
    assert report.exit_code == 1


def test_a_refusing_task_names_the_chain_that_helps(nr: Nornir) -> None:
    """The report has its name as data, so nobody has to read it from the text."""
    refuse = Log().task("one", fails="db1", error=RefusedError("No network.", run="neutron.deploy_networks"))
    (task,) = Chain("c", Stage("a", [refuse], hosts("db1"))).run(nr).stage("a").host("db1").tasks
    assert (task.error, task.remedy) == ("No network. Run neutron.deploy_networks.", "neutron.deploy_networks")


def test_limit_restricts_acting_never_looking(nr: Nornir) -> None:
    """With `limit`, a plan still reads all hosts. Stages skip the hosts outside the limit, and the report shows this."""
    log = Log()
    saw: list[tuple[str, ...]] = []

    def decide(seen: Survey[str]) -> Chain:
        saw.append(tuple(seen))
        return Chain("d", Stage("act", [log.task("one")], DB))

    report = Chain("c", Plan("p", look, decide, DB)).run(nr, limit="db2")
    assert saw == [("db1", "db2", "db3")]
    assert log.lines == ["one db2"]
    assert report.stage("p/act").host("db1").status is Status.SKIPPED


def test_hosts_under_maintenance_are_never_touched(monkeypatch: pytest.MonkeyPatch) -> None:
    """A host with `skip: REASON` is neither read, locked nor changed. The report has the reason."""
    log = Log()
    locked: list[str] = []

    def lock(host: Host, *_: object) -> str:
        locked.append(host.name)
        return ""

    monkeypatch.setattr("nornir_stack.execution.locks.lock_host", lock)
    nr = fleet({"db": ["db1", "db2"]}, {"db2": {"skip": "new disk"}})
    report = Chain("c", Stage("a", [log.task("one")], DB)).run(nr)
    assert (log.lines, locked) == (["one db1"], ["db1"])
    assert report.stage("a").host("db2").reason == "skipped: new disk"
    assert survey(nr, look, DB).missing == {"db2": "skipped: new disk"}


def test_dry_run_changes_nothing_and_shows_what_it_would(nr: Nornir) -> None:
    """A dry run makes no change. Its report has the same diffs as that of the real run."""
    made: list[str] = []

    def change(task: Task) -> Result[None]:
        gate = ChangeGate(task)
        gate.change(f"paint {task.host.name}", lambda: made.append(task.host.name), diff="-grey\n+red")
        return Result(task.host, None, changed=bool(gate.changes), diff=gate.changes[0].diff)

    chain = Chain("c", Stage("a", [change], DB))
    dry = chain.run(nr, dry_run=True)
    assert made == []
    assert dry.exit_code == 3
    assert dry.stage("a").host("db1").tasks[0].changes == ("paint db1",)
    real = chain.run(nr)
    assert sorted(made) == ["db1", "db2", "db3"]
    assert real.exit_code == 0
    assert [t.diff for h in dry.stages[0].hosts for t in h.tasks] == [t.diff for h in real.stages[0].hosts for t in h.tasks]


def test_dry_run_reads_after_a_pending_change_are_undecidable(nr: Nornir) -> None:
    """In a dry run, a read after a pending change has no result, because the host is still in its old state."""

    def change_then_look(task: Task) -> Result[str]:
        gate = ChangeGate(task)
        gate.change("install", lambda: None)
        return Result(task.host, gate.read("version", lambda: "old"))

    report = Chain("c", Stage("a", [change_then_look], hosts("db1"))).run(nr, dry_run=True)
    told = report.stage("a").host("db1").tasks[0]
    assert told.status is Status.CHANGED
    assert told.reason == "version: known only after: install"


def test_dry_run_assumes_a_barrier_only_after_pending_changes(nr: Nornir) -> None:
    """A condition that fails after a pending change becomes an assumption. Without a pending change it is a problem.

    The result of a pending change is not checked, because it does not exist.
    """

    def change(task: Task) -> Result[None]:
        ChangeGate(task).change("start", lambda: None)
        return Result(task.host, None, changed=True)

    never = Check(look, lambda _: ["db1 is down"], DB)
    assumed = Chain("c", Stage("a", [change], DB, after=never), Stage("b", [look], DB, before=never)).run(nr, dry_run=True)
    assert assumed.stage("a").assumptions == ()
    assert "db1 is down" in assumed.stage("b").assumptions[0]
    assert assumed.exit_code == 3
    certain = Chain("c", Stage("a", [look], DB, after=never)).run(nr, dry_run=True)
    assert certain.stage("a").problems == ("db1 is down",)
    assert certain.exit_code == 1


def test_a_dry_run_may_miss_a_server_that_it_would_install(nr: Nornir) -> None:
    """A connection that fails on a host with pending changes is unknown. On another host it is a failure."""

    def install(task: Task) -> Result[None]:
        ChangeGate(task).change("install libvirt", lambda: None)
        return Result(task.host, None, changed=True)

    def connect(task: Task) -> Result[None]:
        raise ConnectError("nothing listens")

    parts = Stage("a", [install, connect], hosts("db1")), Stage("b", [connect], hosts("db1"))
    dry = Chain("c", *parts).run(nr, dry_run=True)
    assert [dry.stage("a").host("db1").tasks[1].status, dry.stage("b").status] == [Status.UNKNOWN] * 2
    assert dry.exit_code == 3
    assert Chain("c", *parts, Stage("other", [connect], hosts("db2"))).run(nr, dry_run=True).exit_code == 1


def test_a_look_that_changes_is_refused(nr: Nornir) -> None:
    """The task of a survey cannot change a host, in a real run either."""
    made: list[str] = []

    def sneaky(task: Task) -> Result[None]:
        ChangeGate(task).change("paint", lambda: made.append("x"))
        return Result(task.host, None)

    seen = survey(nr, sneaky, DB)
    assert made == []
    assert "A read-only task" in seen.missing["db1"]


def test_timeout_gives_a_result_and_shuts_the_door(nr: Nornir, monkeypatch: pytest.MonkeyPatch) -> None:
    """A host that exceeds the timeout is TIMED_OUT. Its thread can make no more changes, and other hosts keep their results."""
    monkeypatch.setattr("nornir_stack.execution.deadline_runner._GRACE_PERIOD", 1.0)
    release = threading.Event()
    outcome: list[str] = []
    ended = threading.Event()

    def slow(task: Task) -> Result[None]:
        if task.host.name == "db2":
            gate = ChangeGate(task)
            release.wait(30)
            try:
                gate.change("too late", lambda: outcome.append("did it"))
            except NornirStackError as error:
                outcome.append(type(error).__name__)
            ended.set()
        return Result(task.host, None)

    report = Chain("c", Stage("a", [slow], DB, timeout=2)).run(nr)
    assert report.stage("a").host("db2").status is Status.TIMED_OUT
    assert report.stage("a").host("db1").status is Status.OK
    release.set()
    assert ended.wait(10)
    assert outcome == ["TimedOutError"]


def test_retries_repeat_only_what_may_be_repeated(nr: Nornir) -> None:
    """A failed task is repeated if it changed nothing, or only made idempotent changes. The report has every attempt."""
    tries: dict[str, int] = {}

    def flaky(task: Task, *, repeatable: bool) -> Result[None]:
        tries[task.host.name] = tries.get(task.host.name, 0) + 1
        ChangeGate(task).change("send", lambda: None, idempotent=repeatable)
        if tries[task.host.name] == 1:
            raise ValueError("first time")
        return Result(task.host, None)

    good = Chain("c", Stage("a", [bind(flaky, repeatable=True)], hosts("db1"), retries=2)).run(nr)
    assert [a.status for a in good.stage("a").host("db1").tasks[0].attempts] == [Status.FAILED, Status.CHANGED]
    bad = Chain("c", Stage("a", [bind(flaky, repeatable=False)], hosts("db2"), retries=2)).run(nr)
    assert len(bad.stage("a").host("db2").tasks[0].attempts) == 1


@pytest.mark.parametrize("error", [SystemExit(3), KeyError("x"), CommandError, RecursionError()])
def test_whatever_a_task_raises_is_that_hosts_failure(nr: Nornir, error: Any) -> None:
    """SystemExit and similar exceptions fail only their own host."""

    def bad(task: Task) -> Result[str]:
        if task.host.name == "db1":
            raise error
        return Result(task.host, "fine")

    report = Chain("c", Stage("a", [bad], DB)).run(nr)
    assert [h.status for h in report.stage("a").hosts] == [Status.FAILED, Status.OK, Status.OK]


def test_a_broken_processor_loses_nobodys_result(nr: Nornir) -> None:
    """A processor that raises is removed with a warning. All hosts keep their results."""

    class Broken:
        def task_started(self, *_: Any) -> None:
            raise RuntimeError("processor")

        task_completed = task_instance_started = task_instance_completed = task_started
        subtask_instance_started = subtask_instance_completed = task_started

    report = Chain("c", Stage("a", [look], DB)).run(nr.with_processors([Broken()]))
    assert [h.status for h in report.stage("a").hosts] == [Status.OK] * 3
    assert "processor" in " ".join(report.warnings)


def test_a_broken_listener_loses_nothing(nr: Nornir) -> None:
    """A listener that raises is removed with a warning."""

    def broken(event: Event) -> None:
        raise RuntimeError("deaf")

    report = Chain("c", Stage("a", [look], DB)).run(nr, listeners=[broken])
    assert report.ok
    assert "deaf" in report.warnings[0]


def _interrupting(log: Log, times: int = 1) -> Callable[..., Result[None]]:
    def interrupt(task: Task) -> Result[None]:
        log.lines.append(f"interrupt {task.host.name}")
        for n in range(times):
            os.kill(os.getpid(), signal.SIGINT)
            events = (task.nornir.data.stop, task.nornir.data.aborted)  # type: ignore[attr-defined]
            wait_for(events[n].is_set)
        return Result(task.host, None)

    return interrupt


def wait_for(condition: Callable[[], bool], seconds: float = 60) -> None:
    end = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < end, "waited in vain"
        threading.Event().wait(0.01)


def test_first_interrupt_begins_nothing_new_and_carries_the_report(nr: Nornir) -> None:
    """After the first Ctrl-C, running tasks finish and no other stage begins. The exception has the report."""
    log = Log()
    chain = Chain("c", Stage("a", [_interrupting(log)], hosts("db1")), Stage("b", [log.task("two")], DB))
    with pytest.raises(Interrupted) as caught:
        chain.run(nr)
    report = caught.value.report
    assert report.exit_code == 130
    assert log.lines == ["interrupt db1"]
    assert report.stage("a").host("db1").status is Status.OK
    assert report.stage("b").host("db2").status is Status.NOT_REACHED
    assert report.unfinished == ("db1, db2, db3 not reached in b: The run was interrupted before this step.",)


def test_an_interrupt_while_the_report_is_written_counts(nr: Nornir) -> None:
    """All stages have ended, but the exception prevents that a script starts its next chain."""

    def listener(event: Event) -> None:
        if event.kind == "run-end":
            os.kill(os.getpid(), signal.SIGINT)

    with pytest.raises(Interrupted) as caught:
        Chain("c", Stage("a", [look], DB)).run(nr, listeners=[listener])
    assert caught.value.report.exit_code == 130
    assert caught.value.report.stage("a").status is Status.OK


def test_a_unit_finishes_after_the_first_interrupt(nr: Nornir) -> None:
    """An uninterruptible chain (drain, restart, undrain) runs to its end. The stage after it does not begin."""
    log = Log()
    unit = Chain(
        "u",
        Stage("drain", [_interrupting(log)], hosts("db1")),
        Stage("undrain", [log.task("two")], hosts("db1")),
        uninterruptible=True,
    )
    with pytest.raises(Interrupted):
        Chain("c", unit, Stage("b", [log.task("three")], DB)).run(nr)
    assert log.lines == ["interrupt db1", "two db1"]


def test_a_unit_tries_again_after_the_first_interrupt(nr: Nornir) -> None:
    """A task in an uninterruptible chain still uses all its retries. In other chains, there is no further attempt."""
    log = Log()

    def flaky(task: Task) -> Result[None]:
        log.lines.append("try")
        if len(log.lines) == 1:
            os.kill(os.getpid(), signal.SIGINT)
            wait_for(task.nornir.data.stop.is_set)  # type: ignore[attr-defined]
            raise ValueError("not yet")
        return Result(task.host, None)

    for unit, tries in ((True, 2), (False, 1)):
        log.lines.clear()
        with pytest.raises(Interrupted) as caught:
            Chain("c", Chain("u", Stage("restart", [flaky], hosts("db1"), retries=1), uninterruptible=unit)).run(nr)
        assert len(log.lines) == tries
        assert caught.value.report.stage("u/restart").status.is_failure is not unit


def test_second_interrupt_cuts_and_says_what_is_left(nr: Nornir) -> None:
    """A second Ctrl-C aborts an uninterruptible chain, too. The report lists what is unfinished."""
    log = Log()
    unit = Chain(
        "u",
        Stage("drain", [_changing, _interrupting(log, times=2)], hosts("db1")),
        Stage("undrain", [log.task("two")], hosts("db1")),
        uninterruptible=True,
        unfinished="db1 is still drained",
    )
    with pytest.raises(Interrupted) as caught:
        Chain("c", unit).run(nr)
    assert "two db1" not in log.lines
    assert caught.value.report.unfinished == (
        "db1 is still drained",
        "db1 not reached in u/undrain: The run was interrupted before this step.",
    )


def _changing(task: Task) -> Result[None]:
    return Result(task.host, None, changed=True)


def test_a_unit_that_changed_nothing_leaves_nothing(nr: Nornir) -> None:
    """The report must not say both "may be drained" and "Nothing was changed"."""
    unit = Chain("u", Stage("drain", [Log().task("drain", fails="db1")], hosts("db1")), unfinished="db1 may be drained")
    assert Chain("c", Stage("before", [_changing], hosts("db2")), unit).run(nr).unfinished == ()


def test_a_cut_in_the_last_part_of_a_unit_says_what_is_left(nr: Nornir) -> None:
    """The report lists what is unfinished, although no later stage is left that could show the interruption."""
    drain = Stage("drain", [_changing, _interrupting(Log(), times=2), _looking], hosts("db1"))
    unit = Chain("u", drain, uninterruptible=True, unfinished="db1 is drained")
    with pytest.raises(Interrupted) as caught:
        Chain("c", unit).run(nr)
    assert caught.value.report.unfinished == ("db1 is drained",)


def _looking(task: Task) -> Result[None]:
    ChangeGate(task).read("the cut", lambda: None)
    return Result(task.host, None)


@pytest.mark.parametrize(
    ("fails", "always", "dry_run", "left"),
    [
        ("restart", None, False, ("db1 may be drained", "db1 not reached in u/undrain: u/restart failed.")),
        ("undrain", None, False, ("db1 may be drained",)),
        ("undrain", True, False, ("db1 may be drained",)),
        ("restart", True, False, ()),  # the stage with always=True has run
        ("restart", None, True, ("db1 not reached in u/undrain: u/restart failed.",)),  # nothing was drained
        ("", None, False, ()),
    ],
)
def test_a_unit_that_failed_says_what_is_left(
    nr: Nornir, fails: str, always: bool | None, dry_run: bool, left: tuple[str, ...]
) -> None:
    """After a failure, the report lists what is unfinished, and the hosts that later stages did not reach, with the reason."""
    log, db1 = Log(), hosts("db1")
    drain, restart, undrain = (log.task(name, fails="db1" if name == fails else "") for name in ("drain", "restart", "undrain"))
    first: list[Any] = [drain] if dry_run else [_changing, drain]  # after a pending change, the failure would be unknown
    parts = [Stage("drain", first, db1), Stage("restart", [restart], db1)]
    parts.append(Stage("undrain", [undrain], db1, always=bool(always)))
    report = Chain("c", Chain("u", *parts, uninterruptible=True, unfinished="db1 may be drained")).run(nr, dry_run=dry_run)
    assert report.unfinished == left


def test_an_interruption_in_a_plans_look_begins_no_unit(nr: Nornir) -> None:
    """The chain that the plan returns does not begin, not even its stages with always=True. So nothing is half done."""
    log = Log()
    always = Stage("undrain", [log.task("two")], hosts("db1"), always=True)
    unit = Chain(
        "u", Stage("drain", [log.task("one")], hosts("db1")), always, uninterruptible=True, unfinished="db1 is drained"
    )
    with pytest.raises(Interrupted) as caught:
        Chain("c", Plan("p", _interrupting(log), lambda _: unit, hosts("db1")), Stage("b", [look], DB)).run(nr)
    report = caught.value.report
    assert log.lines == ["interrupt db1"]
    assert {report.stage(name).status for name in ("p/drain", "p/undrain", "b")} == {Status.NOT_REACHED}
    assert report.unfinished == tuple(
        f"{names} not reached in {stage}: The run was interrupted before this step."
        for stage, names in (("p/drain", "db1"), ("p/undrain", "db1"), ("b", "db1, db2, db3"))
    )


def test_a_terminal_that_is_gone_stops_and_never_cuts(nr: Nornir) -> None:
    """The shell and the kernel each send SIGHUP. Both count as the first Ctrl-C, so running tasks finish."""
    log = Log()

    def hang_up(task: Task) -> Result[None]:
        for _ in range(2):
            os.kill(os.getpid(), signal.SIGHUP)
            wait_for(task.nornir.data.stop.is_set)  # type: ignore[attr-defined]
        threading.Event().wait(0.2)
        assert not task.nornir.data.aborted.is_set()  # type: ignore[attr-defined]
        return Result(task.host, None)

    before = signal.signal(signal.SIGHUP, signal.default_int_handler)  # not ignored, wherever the tests run
    try:
        with pytest.raises(Interrupted) as caught:
            Chain("c", Stage("a", [hang_up], hosts("db1")), Stage("b", [log.task("two")], DB)).run(nr)
    finally:
        signal.signal(signal.SIGHUP, before)
    assert caught.value.report.stage("a").status is Status.OK
    assert log.lines == []


def test_an_ignored_hangup_stays_ignored(nr: Nornir) -> None:
    """Under nohup, or if cron ignores SIGHUP, the run continues."""

    def hang_up(task: Task) -> Result[None]:
        os.kill(os.getpid(), signal.SIGHUP)
        return Result(task.host, None)

    before = signal.signal(signal.SIGHUP, signal.SIG_IGN)
    try:
        assert Chain("c", Stage("a", [hang_up], hosts("db1"))).run(nr).ok
        assert signal.getsignal(signal.SIGHUP) is signal.SIG_IGN
    finally:
        signal.signal(signal.SIGHUP, before)


def test_always_stages_run_after_a_failure(nr: Nornir) -> None:
    """A stage with always=True runs after a failure. The chain still counts as failed."""
    log = Log()
    report = Chain(
        "c", Stage("a", [log.task("one", fails="db1")], DB), Stage("b", [log.task("two")], hosts("lb1"), always=True)
    ).run(nr)
    assert "two lb1" in log.lines
    assert report.exit_code == 1


def test_values_are_read_by_task_and_host(nr: Nornir) -> None:
    """`report.value(task, host)` returns the last value of this task on this host. An unknown host is an error."""
    report = Chain("c", Stage("a", [look], DB)).run(nr)
    assert report.value(look, "db2") == "db2"
    with pytest.raises(UsageError, match="lb1"):
        report.value(look, "lb1")


def test_report_survives_json(nr: Nornir) -> None:
    """A report is equal after it was written as JSON and read again."""
    log = Log()
    report = Chain("c", Stage("a", [log.task("one", fails="db2")], DB), Stage("b", [look], DB)).run(nr)
    assert Report.from_json(report.to_json()) == report


def test_secrets_never_reach_the_report_or_the_journal(nr: Nornir, tmp_path: Path) -> None:
    """A revealed secret is redacted in values, errors, changes and diffs, also in the files on disk."""
    secret = Secret(literal='hun"ter2\N{SNOWMAN}-long')

    def leaky(task: Task, *, password: Secret) -> Result[str]:
        word = password.reveal()
        ChangeGate(task).change(f"set {word}", lambda: None, diff=f"+{word}")
        if task.host.name == "db2":
            raise ValueError(word)
        return Result(task.host, word)

    report = Chain("c", Stage("a", [bind(leaky, password=secret)], DB)).run(nr)
    disk = "".join(path.read_text() for path in tmp_path.rglob("*") if path.is_file())
    for text in (report.to_json(), disk):
        assert "ter2" not in text


def test_unknown_hosts_and_arguments_are_usage_errors_before_anything_runs(nr: Nornir) -> None:
    """A misspelled host or argument is an error before the first task. The error suggests a similar name."""
    log = Log()
    with pytest.raises(UsageError, match="Did you mean 'db1'"):
        Chain("c", Stage("a", [log.task("one")], DB), Stage("b", [log.task("one")], hosts("db11"))).run(nr)
    with pytest.raises(UsageError, match="serial"):
        Chain("c", Stage("a", [log.task("one")], DB), Stage("b", [log.task("one")], DB, serial=0)).run(nr)
    with pytest.raises(UsageError, match="Unknown host 'db9'"):
        Chain("c", Stage("a", [log.task("one")], DB), Stage("b", [log.task("one")], DB, after=NOWHERE)).run(nr)
    assert log.lines == []
    with pytest.raises(UsageError, match="colour"):
        bind(look, colour="red")


@pytest.mark.parametrize("annotation", ["Size | str", "Size | None", Size | str, Size], ids=str)
def test_a_size_with_a_typing_error_is_found_by_bind(annotation: object) -> None:
    """No host is needed for the error. Empty text means no size. Other annotations may have unknown names, or allow words."""

    def resize(task: Task, *, size: object, pool: object = "", **_: object) -> Result[object]:
        return Node(task).result((size, pool))

    resize.__annotations__ |= {"task": "Unknown", "size": annotation, "pool": "Literal['auto'] | Size"}
    with pytest.raises(UsageError, match=r"resize: size: expected a size such as 512M .* found '2GG'"):
        bind(resize, size="2GG")
    for size in ("2G", "", Size(1)):
        assert bind(resize, size=size, pool="auto", more="2GG").parameters["size"] == size


@given(
    st.lists(st.text(min_size=1, max_size=3), unique=True, max_size=12),
    st.lists(st.one_of(st.integers(1, 5), st.sampled_from(["1%", "25%", "100%"])), min_size=1, max_size=4),
)
def test_batches_hold_every_host_once_in_order(names: list[str], serial: list[int | str]) -> None:
    """For any sizes, each host is in exactly one batch, in the declared order. No batch is empty."""
    found = batches(names, serial)
    assert [name for batch in found for name in batch] == names
    assert all(found) if names else found == []


@pytest.mark.parametrize("serial", [0, -1, "x%", "5", True, []])
def test_bad_serials_are_usage_errors(serial: Any) -> None:
    """A batch size must be a percentage or a number above 0."""
    with pytest.raises(UsageError):
        batches(["a"], serial)


def test_a_second_run_of_the_inventory_is_locked_out_and_told_by_whom(nr: Nornir) -> None:
    """A second run of the same inventory raises LockedError with the name of the first one. A dry run needs no lock."""
    begun, release = threading.Event(), threading.Event()

    def slow(task: Task) -> Result[None]:
        begun.set()
        release.wait(30)
        return Result(task.host, None)

    first = threading.Thread(target=Chain("first", Stage("a", [slow], hosts("db1"))).run, args=(nr,))
    first.start()
    try:
        assert begun.wait(10)
        other = Chain("second", Stage("a", [look], hosts("db2")))
        with pytest.raises(LockedError, match=r"\(first\)"):
            other.run(nr, wait=0)
        assert other.run(nr, dry_run=True).ok
    finally:
        release.set()
        first.join()
    assert other.run(nr, wait=0).ok


@pytest.fixture
def here(both_runners: None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Nornir]:
    """Open an inventory with two hosts. Both are this machine, with a separate lock file."""
    register_connections()
    monkeypatch.setattr("nornir_stack.execution.locks.HOST_LOCK", str(tmp_path / "lock"))
    nr = fleet({"db": ["db1", "db2"]}, {name: {"connection": "local"} for name in ("db1", "db2")})
    yield nr
    nr.close_connections()


def test_a_run_that_comes_to_a_node_a_second_time_knows_its_own_lock(here: Nornir) -> None:
    """Two hosts of the inventory can be the same machine. The run recognizes its own lock when a plan adds the second host."""

    def who(task: Task) -> Result[str]:
        node = Node(task)
        return node.result(node.read("cat", locks.HOST_LOCK).text)

    plan = Plan("then", look, lambda _: Chain("later", Stage("b", [who], hosts("db2"))), hosts("db1"))
    report = Chain("c", Stage("a", [who], hosts("db1")), plan).run(here, wait=0)
    assert report.ok
    lines = {report.stage(stage).host(host).tasks[0].value for stage, host in (("a", "db1"), ("then/b", "db2"))}
    assert len(lines) == 1
    assert Chain("next", Stage("a", [who], DB)).run(here, wait=0).ok


def test_a_host_is_not_taken_for_locked_without_an_answer(here: Nornir, monkeypatch: pytest.MonkeyPatch) -> None:
    """If the thread that locks a host ends without an answer, the run does not begin."""

    def vanish(*_: object) -> str:
        raise SystemExit

    monkeypatch.setattr("nornir_stack.execution.locks.lock_host", vanish)
    log = Log()
    with pytest.raises(LockedError, match="db1 is locked by an unknown run, since the host did not answer"):
        Chain("c", Stage("a", [log.task("one")], DB)).run(here, wait=0)
    assert log.lines == []


@pytest.mark.parametrize("lock", ["node", "inventory"])
def test_ctrl_c_while_a_lock_is_waited_for_interrupts(here: Nornir, lock: str) -> None:
    """The run ends with Interrupted and exit code 130, not with LockedError."""
    log = Log()
    holder = ShellConnection(LocalTransport())
    with ExitStack() as stack:
        stack.callback(holder.close)
        if lock == "node":
            holder.lock(locks.HOST_LOCK, "bob")
        else:
            stack.enter_context(inventory_lock(here.inventory, "bob", 0, lambda: False))
        timer = threading.Timer(0.5, os.kill, (os.getpid(), signal.SIGINT))
        timer.start()
        with pytest.raises(Interrupted) as caught:
            Chain("c", Stage("a", [log.task("one")], DB)).run(here, wait=60)
        timer.join()
    assert (caught.value.report.exit_code, log.lines) == (130, [])
    assert "interrupted while" in caught.value.report.error


def test_a_unit_that_was_interrupted_still_waits_for_a_lock(nr: Nornir, monkeypatch: pytest.MonkeyPatch) -> None:
    """Its plan adds a host that another run still has locked. The chain waits for the lock and finishes."""
    answers = iter(["bob", "bob"])
    monkeypatch.setattr(
        "nornir_stack.execution.locks.lock_host", lambda host, *_: next(answers, "") if host.name == "db2" else ""
    )
    log = Log()
    plan = Plan("then", look, lambda _: Chain("later", Stage("undrain", [log.task("two")], hosts("db2"))), hosts("db1"))
    unit = Chain("u", Stage("drain", [_interrupting(log)], hosts("db1")), plan, uninterruptible=True)
    with pytest.raises(Interrupted):
        Chain("c", unit).run(nr)
    assert log.lines == ["interrupt db1", "two db2"]


def _decided(*parts: Any) -> Callable[[Survey[str]], Chain]:
    return lambda _: Chain("d", *parts)


NOWHERE = Check(look, lambda _: [], hosts("db9"))


@pytest.mark.parametrize(
    ("part", "stage", "said"),
    [
        (Plan("p", look, _decided(Stage("x", [look], hosts("db9"))), DB), "p/x", "Unknown host 'db9'"),
        (Plan("p", look, _decided(Stage("x", [look], DB, serial=0)), DB), "p/x", "serial must be a positive number"),
        (Plan("p", look, lambda _: None, DB), "p", "has no attribute"),  # type: ignore[arg-type,return-value]
        (Plan("p", look, _decided(Stage("x", [look], hosts("lb1"))), DB), "p/x", "lb1 is locked by ops@desk"),
        (Plan("p", look, _decided(Stage("x", [look], DB, after=NOWHERE)), DB), "p/x", "Unknown host 'db9'"),
    ],
)
def test_a_part_that_cannot_be_begun_is_a_failed_stage(
    nr: Nornir, monkeypatch: pytest.MonkeyPatch, part: Any, stage: str, said: str
) -> None:
    """The cause may be a lock or an unknown host. Earlier results stay, and stages with always=True still run."""
    monkeypatch.setattr("nornir_stack.execution.locks.lock_host", lambda host, *_: "ops@desk" if host.name == "lb1" else "")
    log = Log()
    parts = (Stage("a", [log.task("one")], DB), part, Stage("b", [look], DB), Stage("z", [log.task("two")], DB, always=True))
    report = Chain("c", *parts).run(nr, wait=0)
    assert report.exit_code == 1
    assert report.stage("a").status is Status.OK
    assert report.stage(stage).status is Status.FAILED
    assert said in report.stage(stage).problems[0]
    assert report.stage("b").status is Status.NOT_REACHED
    assert "two db1" in log.lines


def test_an_interruption_while_a_lock_is_waited_for_is_one(nr: Nornir, monkeypatch: pytest.MonkeyPatch) -> None:
    """The report has exit code 130. The run does not end with an error about the lock."""

    def locked(*_: object) -> str:
        os.kill(os.getpid(), signal.SIGINT)
        return "ops@desk"

    monkeypatch.setattr("nornir_stack.execution.locks.lock_host", locked)
    with pytest.raises(Interrupted) as caught:
        Chain("c", Stage("a", [look], hosts("db1"))).run(nr, wait=30)
    assert caught.value.report.exit_code == 130


def test_locks_are_given_back_after_a_cut(nr: Nornir, monkeypatch: pytest.MonkeyPatch) -> None:
    """In a notebook, connections stay open after an abort. The commands that release the locks are not aborted."""
    ended: list[str] = []
    state = RunState()
    state.aborted.set()
    monkeypatch.setattr("nornir_stack.execution.deadline_runner.interrupt_command", lambda host: ended.append(host.name))
    given = HostRunner(nr, state).map(["db1", "db2"], lambda host: threading.Event().wait(0.5) or host.name)
    assert (given, ended) == ({"db1": "db1", "db2": "db2"}, [])


def test_a_machine_that_cannot_lock_says_so(nr: Nornir, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """If this machine cannot create the lock file, the error has its path. No task runs."""
    (tmp_path / "locks").write_text("no folder")
    monkeypatch.setenv("NORNIR_STACK_LOCKS", str(tmp_path / "locks"))
    log = Log()
    report = Chain("c", Stage("a", [log.task("one")], DB)).run(nr)
    assert "Cannot create the lock of this inventory" in report.error
    assert str(tmp_path) in report.error
    assert "Error" not in report.error
    assert (log.lines, report.exit_code) == ([], 1)


def test_a_full_disk_does_not_keep_a_run_from_its_lock(nr: Nornir, monkeypatch: pytest.MonkeyPatch) -> None:
    """On a full disk the lock works, but without the name of its run. A full disk can be the reason for the run."""
    seen: list[str] = []

    def full(*_: object) -> int:
        raise OSError(28, "No space left on device")

    def other(task: Task) -> Result[None]:
        with pytest.raises(LockedError, match="another run"):
            contextvars.Context().run(Chain("second", Stage("a", [look], DB)).run, nr, wait=0)  # as another program
        seen.append(task.host.name)
        return Result(task.host, None)

    monkeypatch.setattr("nornir_stack.execution.locks.os.write", full)
    assert Chain("c", Stage("a", [other], hosts("db1"))).run(nr).ok
    assert seen == ["db1"]


def test_a_run_that_found_a_lock_is_on_record(nr: Nornir, monkeypatch: pytest.MonkeyPatch) -> None:
    """The history has the error, so the run does not appear as running or killed."""
    monkeypatch.setattr("nornir_stack.execution.locks.lock_host", lambda *_: "ops@desk")
    with pytest.raises(LockedError):
        Chain("c", Stage("a", [look], DB)).run(nr, wait=0)
    assert "is locked by ops@desk" in read_report(list_runs()[-1]).error


def test_the_dry_run_of_nornir_holds_for_a_chain(nr: Nornir) -> None:
    """After `InitNornir(dry_run=True)`, a chain changes no host.

    Source: https://github.com/nornir-automation/nornir/pull/65
    """
    made: list[str] = []

    def change(task: Task) -> Result[None]:
        ChangeGate(task).change("paint", lambda: made.append(task.host.name))
        return Result(task.host, None, changed=True)

    nr.data.dry_run = True
    report = Chain("c", Stage("a", [change], DB)).run(nr)
    assert (made, report.dry_run) == ([], True)


def test_other_text_is_neither_a_flag_nor_a_list() -> None:
    """Notebooks get parameters as text. 'maybe' would switch hosts off, and 'curl' would be four packages.

    Source: https://github.com/MarketSquare/SSHLibrary/issues/82
    """
    with pytest.raises(UsageError, match="masked: expected true or false, found 'maybe'"):
        bind(service, unit="cron.service", masked="maybe")
    with pytest.raises(UsageError, match=r"present: expected a list, found text\. Write \['curl'\]"):
        bind(packages, present="curl")
    with pytest.raises(UsageError, match="off: expected true or false"):
        shutdown(off="maybe")  # type: ignore[arg-type]


def test_an_async_task_is_refused() -> None:
    """Its body would never run, and its hosts would be reported as ok.

    Source: https://github.com/gawel/aiocron/issues/29
    """

    async def restart(task: Task) -> None:
        del task

    with pytest.raises(UsageError, match="restart: a task cannot be 'async def'"):
        Stage("a", [restart], DB)


def test_a_task_with_yield_is_refused() -> None:
    """Its body would never run, and its hosts would be reported as ok.

    Source: https://github.com/nornir-automation/nornir/issues/1086
    """

    def restart(task: Task) -> Iterator[str]:
        yield task.host.name

    with pytest.raises(UsageError, match="restart: a task cannot have 'yield'"):
        Stage("a", [restart], DB)


def test_the_serial_runner_of_nornir_holds_for_a_chain(nr: Nornir) -> None:
    """A script chooses this runner so that its hosts do not overlap.

    Source: https://github.com/nornir-automation/nornir/issues/901
    """
    steps: list[str] = []

    def work(task: Task) -> Result[None]:
        steps.append("start")
        time.sleep(0.02)
        steps.append("end")
        return Result(task.host, None)

    Chain("c", Stage("a", [work], hosts("db1", "db2"))).run(nr.with_runner(SerialRunner()))
    assert steps == ["start", "end"] * 2


def test_a_chain_refuses_what_is_not_a_part() -> None:
    check: Any = Check(look, lambda _: [], DB)
    with pytest.raises(UsageError, match="Give it to a stage, as 'before' or 'after'"):
        Chain("c", check)
    stages: Any = [Stage("a", [look], DB)]
    with pytest.raises(UsageError, match="each as one argument, but got a list"):
        Chain("c", stages)


def test_names_cannot_act_on_a_terminal():
    stage = Stage("fill \x1b[2J", [], all_hosts)
    assert stage.name == Chain("fill \x1b[2J", stage).name == "fill \\x1b[2J"
