"""Run the parts of a chain: stages in batches, checks, plans, locks, and what an interruption does to them."""

from __future__ import annotations

import random
import threading
import time
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import TYPE_CHECKING, Any

from nornir_stack.chain import Chain, Check, FunctionChain, Plan, Stage, batches
from nornir_stack.changes import Deadline, RunState
from nornir_stack.errors import CancelledError, LockedError, NornirStackError, RefusedError, UsageError
from nornir_stack.execution.group_locks import GroupLocks
from nornir_stack.execution.guards import guard_checks
from nornir_stack.execution.host_tasks import (
    HostProgress,
    HostTasks,
    downgrade_dry_run_failures,
    format_error,
    is_unexpected,
    remedy_of,
)
from nornir_stack.execution.placement import placement_of
from nornir_stack.execution.processors import BatchProcessors, isolate_errors
from nornir_stack.execution.run import Run
from nornir_stack.execution.threads import HostRunner
from nornir_stack.execution.turns import Turns
from nornir_stack.peers import explain_turns, separate_peers
from nornir_stack.redaction import escape_controls
from nornir_stack.results import HostReport, StageReport, Status, worst_status
from nornir_stack.text import join_words

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from nornir.core import Nornir

    from nornir_stack.execution.events import Emitter
    from nornir_stack.selection import Selector


_MIN_PAUSE, _MAX_PAUSE = 0.05, 1.0
_INTERRUPTED = "The run was interrupted before this step."


def _join(path: str, name: str) -> str:
    """Return the path of a part. A chain function may have made its name from what a host answered."""
    return escape_controls(f"{path}/{name}" if path else name)


def _selectors_of(part: Stage | Plan[Any] | Chain) -> list[Selector]:
    """List the hosts that a stage or plan reads or changes."""
    if isinstance(part, Chain):
        return []
    if isinstance(part, Plan):
        return [part.hosts]
    checks = [check for check in (part.before, part.after) if check]
    return [part.hosts, *(check.hosts for check in checks)]


def _has_unexpected_error(hosts: Iterable[HostReport]) -> bool:
    return any(host.has_unexpected_error for host in hosts)


@dataclass(frozen=True)
class _Background:
    """A stage that runs in another thread. `index` is the place of its report among those of the run."""

    hosts: frozenset[str]
    thread: threading.Thread
    index: int


@dataclass
class Steps:
    """How far one chain has come.

    Attributes:
        path: The path of the chain in the run.
        has_begun: The run was not interrupted before the chain. Otherwise its `always` stages have nothing to repair.
        stopped: Why no further step may start, or an empty string.
        repairs: For each `always` stage, whether it succeeded.
    """

    path: str
    has_begun: bool
    stopped: str = ""
    repairs: list[bool] = field(default_factory=list)
    _names: Counter[str] = field(default_factory=Counter)

    def stop(self, why: str) -> None:
        """Keep the first reason. An empty one stops nothing."""
        self.stopped = self.stopped or why

    def new_path(self, name: str) -> str:
        """Return the path of the next step. A function can repeat a name in a loop, and reports need different ones."""
        self._names[name] += 1
        if self._names[name] > 1:
            name = f"{name} ({self._names[name]})"
        return _join(self.path, name)


@dataclass
class Decision:
    """A read of hosts, and what a chain concluded from it.

    Attributes:
        started: In seconds since the epoch. `clock` is the same moment in monotonic time.
        is_uncertain: A dry run read the hosts after changes that it did not make.
    """

    path: str
    started: float
    clock: float
    is_uncertain: bool
    hosts: tuple[HostReport, ...] = ()
    reasons: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()


@dataclass
class _StageOutcome:
    """What a stage has found so far.

    Attributes:
        problems: Why no further batch may start.
        reasons: Why hosts took turns.
        failures: The number of hosts that failed in this stage.
    """

    hosts: dict[str, HostReport]
    problems: tuple[str, ...] = ()
    assumptions: list[str] = field(default_factory=list)
    reasons: list[str] = field(default_factory=list)
    failures: int = 0

    def status(self, *, is_stopping: bool) -> Status:
        """Return the status of the stage. Failures that it tolerates do not count."""
        statuses = [host.status for host in self.hosts.values()]
        if self.problems:
            failures = [status for status in statuses if status.is_failure]
            has_begun = not set(statuses) <= {Status.NOT_REACHED, Status.SKIPPED}
            if has_begun and not is_stopping:  # the hosts that a failed check has spared do not hide the failure
                failures = [status for status in failures if status is not Status.NOT_REACHED]
            return worst_status(failures or [Status.FAILED])
        if is_stopping and Status.NOT_REACHED in statuses:
            return Status.NOT_REACHED
        return worst_status([status for status in statuses if not status.is_failure])


@dataclass
class ChainRun:
    """The state of a run, and the methods that run the parts of a chain.

    Attributes:
        owner: One line that names the run in locks. If two hosts are the same machine, the run recognizes its own lock by it.
        uninterruptible: How many uninterruptible chains are running, one in another.
        finished_chains: The names of the chains that have succeeded.
        hosts_to_change: Hosts that the dry run did not change, so later results may differ.
        lock_attempts: Hosts that may have our lock, in order.
        background: The background stages of the running chains.
        ask: Asks the operator. None if the run has no terminal.
    """

    runner: HostRunner
    emit: Emitter
    limit: Selector | None
    owner: str
    stages: list[StageReport] = field(default_factory=list)
    unfinished: list[str] = field(default_factory=list)
    failed_hosts: dict[str, str] = field(default_factory=dict)
    uninterruptible: int = 0
    finished_chains: set[str] = field(default_factory=set)
    hosts_to_change: set[str] = field(default_factory=set)
    lock_attempts: dict[str, None] = field(default_factory=dict)
    locked_hosts: set[str] = field(default_factory=set)
    shown_notes: set[str] = field(default_factory=set)
    takes_locks: bool = True
    lock_timeout: float = 0.0
    background: list[_Background] = field(default_factory=list)
    ask: Callable[[str], bool] | None = None
    answer: str = ""
    is_outage: bool = False
    down: tuple[str, ...] = ()
    group_locks: GroupLocks = field(init=False)

    def __post_init__(self) -> None:
        self.group_locks = GroupLocks(self.nr.inventory, self.owner, self.lock_timeout)
        self.processors = isolate_errors(self.nr.processors, self.emit.warnings.append)
        self._placement = placement_of(self.nr)
        self._stages_with_turns: set[str] = set()  # a host of an earlier batch may still recover from its turn
        self._limited = None if self.limit is None else frozenset(self.limit.resolve(self.nr.inventory))

    @property
    def nr(self) -> Nornir:
        return self.runner.nr

    @property
    def state(self) -> RunState:
        return self.runner.state

    @property
    def has_left_out_work(self) -> bool:
        """Whether the run's limit has kept a stage from one of its hosts."""
        staged = {host.host for stage in self.stages if stage.kind == "stage" for host in stage.hosts}
        return self._limited is not None and not staged <= self._limited

    def require_hosts_in_limit(self) -> None:
        """Raise UsageError if the limit has kept the stages from all their work, because it names other hosts."""
        used = {host.host: None for stage in self.stages for host in stage.hosts}
        if self.has_left_out_work and not used.keys() & (self._limited or ()):
            raise UsageError(f"Nothing was done: the run is limited to {self.limit}, but it works on {join_words(used)}.")

    # Locks

    def lock(self, hosts: Iterable[str]) -> None:
        """Lock hosts, unless this run already has their locks. Wait for other runs, or raise LockedError or CancelledError."""
        if not self.takes_locks:
            return
        wanted = [name for name in hosts if name not in self.locked_hosts]
        self.group_locks.lock_for_changes(wanted, lambda: self._is_stopping)
        end = time.monotonic() + self.lock_timeout
        reported = ""
        while wanted:
            self.lock_attempts |= dict.fromkeys(wanted)
            answers = self.runner.map(wanted, lambda host: self._placement.lock(host, self.nr.config, self.owner))
            todo = [name for name in wanted if answers.get(name) != ""]
            if not todo:
                self.locked_hosts.update(wanted)
                return
            # Take all or none. Two runs that kept a part each would wait for each other.
            self._unlock_hosts([name for name in wanted if name not in todo])
            holder = answers.get(todo[0], "an unknown run, since the host did not answer")
            if self._is_stopping:
                raise CancelledError(f"The run was interrupted while {todo[0]} was locked by {holder}.")
            if time.monotonic() > end:
                raise LockedError(todo[0], holder, host=todo[0])
            problem = f"{todo[0]} is locked by {holder}"
            if problem != reported:
                self.emit("waiting", problems=[problem])
            reported = problem
            interruption = self.state.aborted if self.uninterruptible else self.state.stop
            interruption.wait(random.uniform(_MIN_PAUSE, _MAX_PAUSE))  # noqa: S311  so that two runs do not meet again

    def unlock(self) -> None:
        """Release all locks of this run."""
        try:
            self._unlock_hosts(self.lock_attempts)
        finally:
            self.group_locks.release()

    def _unlock_hosts(self, names: Iterable[str]) -> None:
        self.runner.map(names, lambda host: self._placement.unlock(host, self.nr.config, self.owner))

    # Chains

    def run_chain(self, chain: Chain, path: str) -> bool:
        """Run the steps of a chain. After a failure, run only its `always` stages. Return whether all steps succeeded."""
        # Read this first. Afterwards an uninterruptible chain ignores the interruption.
        steps = Steps(path, has_begun=not self._is_stopping)
        if not steps.has_begun and (chain.parts or isinstance(chain, FunctionChain)):
            steps.stop(_INTERRUPTED)
        outer, first = len(self.background), len(self.stages)
        self.uninterruptible += chain.uninterruptible
        try:
            if isinstance(chain, FunctionChain):
                Run(self, steps)._call(chain.function)  # noqa: SLF001  not for the function itself
            for part in chain.parts:
                self.run_step(steps, part)
        finally:
            steps.stop(self._join_background(self.background[outer:]))
            del self.background[outer:]
            self.uninterruptible -= chain.uninterruptible
        is_repaired = bool(steps.repairs) and all(steps.repairs)
        has_changed = not self.state.dry_run and any(stage.changed for stage in self.stages[first:])
        if steps.stopped and chain.unfinished and has_changed and not is_repaired:
            self.unfinished.append(chain.unfinished)
        if not steps.stopped:
            self.finished_chains.add(chain.name)
        return not steps.stopped

    def run_step(self, steps: Steps, part: Stage | Plan[Any] | Chain) -> bool:
        """Run the next part of a chain, or report it as not reached. Return whether it succeeded."""
        path = steps.new_path(part.name)
        self.prepare_step(steps, *_selectors_of(part))
        always = isinstance(part, Stage) and part.always
        is_repair = always and steps.has_begun and not self.state.aborted.is_set()
        ok = False
        if steps.stopped and not is_repair:
            self._report_not_reached(part, path, steps.stopped)
        else:
            ok = self._run_part(part, path)
        if not ok:
            steps.stop(_INTERRUPTED if self._is_stopping else f"{path} failed.")
        if always:
            steps.repairs.append(ok)
        return ok

    def prepare_step(self, steps: Steps, *selectors: Selector) -> None:
        """Wait for the background stages on the hosts of a step. Stop the chain if one failed, or after an interruption."""
        failed = self._join_background(self._background_on(selectors))
        steps.stop(_INTERRUPTED if self._is_stopping else failed)

    @property
    def _is_stopping(self) -> bool:
        return self.state.aborted.is_set() or (self.state.stop.is_set() and not self.uninterruptible)

    def _run_part(self, part: Stage | Plan[Any] | Chain, path: str) -> bool:
        if isinstance(part, Chain):
            return self.run_chain(part, path)
        # A dry run keeps the order, since the pending changes of a stage decide how later results count.
        if isinstance(part, Stage) and part.background and not self.state.dry_run and self._start_background(part, path):
            return True
        return self.run_now(part, path)

    def run_now(self, part: Stage | Plan[Any], path: str) -> bool:
        """Run a stage or plan in this thread. Return whether it succeeded."""
        started, clock = time.time(), time.monotonic()
        try:
            return self._run_plan(part, path) if isinstance(part, Plan) else self._run_stage(part, path)
        except Exception as error:  # noqa: BLE001  a part that cannot start has failed. The report keeps the parts before
            status = Status.CANCELLED if isinstance(error, CancelledError) else Status.FAILED
            report = self._not_reached_report(part, path, format_error(error))
            return self._add_report(replace(report, status=status, started=started, duration=time.monotonic() - clock))

    def _report_not_reached(self, part: Stage | Plan[Any] | Chain, path: str, why: str) -> None:
        if isinstance(part, (Stage, Plan, FunctionChain)):
            self._add_report(self._not_reached_report(part, path, why))
            return
        for inner in part.parts:
            self._report_not_reached(inner, _join(path, inner.name), why)

    def _not_reached_report(self, part: Stage | Plan[Any] | FunctionChain, path: str, why: str) -> StageReport:
        """Create the report of a part that did not reach its hosts."""
        try:
            names = part.hosts.resolve(self.nr.inventory)
        except UsageError:  # an unknown host or role
            names = ()
        hosts = tuple(HostReport(name, Status.NOT_REACHED, why) for name in names)
        kind = "stage" if isinstance(part, Stage) else "plan"
        return StageReport(path, kind, Status.NOT_REACHED, hosts, (why,), started=time.time())

    def _add_report(self, report: StageReport) -> bool:
        notes = dict.fromkeys(note for host in report.hosts for note in host.notes)
        new_notes = tuple(note for note in notes if note not in self.shown_notes)
        if new_notes:
            self.shown_notes.update(new_notes)
            self.emit("decided", report.name, reasons=new_notes)
            report = replace(report, decided=(*report.decided, *new_notes))
        self.stages.append(report)
        hosts = {host.host: host.status for host in report.hosts}
        self.emit("part-end", report.name, status=report.status, problems=report.problems, hosts=hosts)
        return not report.status.is_failure

    # Background stages

    def _start_background(self, stage: Stage, path: str) -> bool:
        """Start a stage in another thread. Return False if no thread can start."""
        other = replace(self, runner=HostRunner(self.nr, self.state.branch()), stages=[], background=[])
        other.group_locks = self.group_locks
        index = len(self.stages)
        unfinished = self._not_reached_report(stage, path, "The stage did not end.")

        def run() -> None:
            other.run_now(stage, path)
            self.stages[index] = other.stages[0]

        thread = threading.Thread(target=run, name=f"nornir-stack {path}", daemon=True)
        self.stages.append(unfinished)
        try:
            thread.start()
        except RuntimeError:
            self.stages.pop()
            return False
        self.background.append(_Background(frozenset(host.host for host in unfinished.hosts), thread, index))
        return True

    def _background_on(self, selectors: Sequence[Selector]) -> list[_Background]:
        """List the background stages that work on one of these hosts."""
        if not self.background:
            return []
        hosts: set[str] = set()
        for selector in selectors:
            with suppress(UsageError):  # the step reports it
                hosts.update(selector.resolve(self.nr.inventory))
        return [stage for stage in self.background if stage.hosts & hosts]

    def _join_background(self, stages: Sequence[_Background]) -> str:
        """Wait for background stages. Return why the chain cannot continue, or an empty string."""
        for stage in stages:
            while stage.thread.is_alive():
                stage.thread.join(_MIN_PAUSE)  # Python handles a signal to another thread only when this one wakes up
        reports = [self.stages[stage.index] for stage in stages]
        return next((f"{report.name} failed." for report in reports if report.status.is_failure), "")

    # Decisions

    def begin_decision(self, path: str, hosts: Selector | None = None) -> Decision:
        """Announce that the chain reads these hosts, and decides."""
        names = hosts.resolve(self.nr.inventory) if hosts else ()
        self.emit("part", path, kind="plan", hosts=names)
        return Decision(path, time.time(), time.monotonic(), is_uncertain=bool(self.hosts_to_change))

    def end_decision(self, decision: Decision, error: Exception | None) -> bool:
        """Report a decision, or the error that ended it. Return whether the chain may continue."""
        report = StageReport(
            name=decision.path,
            kind="plan",
            status=Status.OK,
            hosts=decision.hosts,
            decided=decision.reasons,
            started=decision.started,
            duration=time.monotonic() - decision.clock,
            warnings=decision.warnings,
        )
        if error is None:
            self.emit("decided", decision.path, reasons=decision.reasons)
            if decision.is_uncertain:
                assumption = "The pending changes do not alter the state on which this decision depends."
                report = replace(report, assumptions=(assumption,))
        elif decision.is_uncertain and isinstance(error, RefusedError) and not _has_unexpected_error(decision.hosts):
            assumption = f"The decision may change. With the current state it is: {error}"
            report = replace(report, status=Status.UNKNOWN, assumptions=(assumption,), remedy=remedy_of(error))
        else:
            report = replace(report, status=Status.FAILED, problems=(format_error(error),), remedy=remedy_of(error))
        return self._add_report(report)

    def _run_plan(self, plan: Plan[Any], path: str) -> bool:
        decision = self.begin_decision(path, plan.hosts)
        survey, decision.hosts = self.runner.observe(plan.observe, plan.hosts)
        try:
            chain = plan.decide(survey)
        except Exception as error:  # noqa: BLE001  a bug in a decision ends the chain, but not the report
            return self.end_decision(decision, error)
        decision.reasons, decision.warnings = chain.reasons, chain.warnings
        return self.end_decision(decision, None) and self.run_chain(chain, path)

    # Stages

    def _run_stage(self, stage: Stage, path: str) -> bool:
        started = time.time()
        clock = time.monotonic()
        names = stage.hosts.resolve(self.nr.inventory)
        self.emit("part", path, kind="stage", hosts=names)
        outcome = _StageOutcome(hosts=self._left_out_hosts(stage, names))
        acting = [name for name in names if name not in outcome.hosts]
        self.lock(acting)  # a chain function can select hosts that it did not declare

        before_stage = frozenset(self.hosts_to_change)
        for number, batch in enumerate(self._batches(stage, acting, outcome.reasons)):
            if why := self._blocker_of(stage, path, batch, outcome, is_first=number == 0):
                outcome.hosts |= {name: HostReport(name, Status.NOT_REACHED, why) for name in batch}
                continue
            reports = self._run_batch(stage, path, batch, outcome.reasons)
            # With `serial`, a host may need the changes of an earlier batch. Hosts that only take turns do not.
            earlier = frozenset(self.hosts_to_change) if stage.serial else before_stage
            outcome.hosts |= self._note_pending_changes(reports, earlier) if self.state.dry_run else reports
            self._judge_batch(stage, path, batch, outcome)

        report = StageReport(
            name=path,
            kind="stage",
            status=outcome.status(is_stopping=self._is_stopping),
            hosts=tuple(outcome.hosts[name] for name in names),
            problems=outcome.problems,
            assumptions=tuple(outcome.assumptions),
            decided=tuple(outcome.reasons),
            started=started,
            duration=time.monotonic() - clock,
        )
        return self._add_report(report)

    def _left_out_hosts(self, stage: Stage, names: Sequence[str]) -> dict[str, HostReport]:
        """Report the hosts that are skipped, or that failed in an earlier stage."""
        reports = {}
        for name in names:
            if why := self.skip_reason(name):
                reports[name] = HostReport(name, Status.SKIPPED, why)
            elif name in self.failed_hosts and not stage.always:
                reports[name] = HostReport(name, Status.NOT_REACHED, self.failed_hosts[name])
        return reports

    def _batches(self, stage: Stage, names: Sequence[str], reasons: list[str]) -> list[tuple[str, ...]]:
        """Divide the hosts of a stage. Add to `reasons` why peers are in different batches."""
        separated: list[tuple[str, ...]] = []
        for batch in batches(names, stage.serial):
            if stage.interrupts_hosts:
                reasons += explain_turns(batch, self.nr.inventory)
                separated += separate_peers(batch, self.nr.inventory)
            else:
                separated.append(batch)
        return separated

    def _blocker_of(self, stage: Stage, path: str, batch: tuple[str, ...], outcome: _StageOutcome, *, is_first: bool) -> str:
        """Run the check and the guards before a batch. Return why it must not start, or an empty string."""
        if outcome.problems:
            return outcome.problems[0]
        if self._is_stopping and not stage.always:
            return _INTERRUPTED
        outcome.problems = self._wait_for_check(stage.before, path, outcome.assumptions)
        if stage.interrupts_hosts and not outcome.problems:
            outcome.problems = self._ask_guards(path, batch, is_first=is_first)
        return outcome.problems[0] if outcome.problems else ""

    def _judge_batch(self, stage: Stage, path: str, batch: tuple[str, ...], outcome: _StageOutcome) -> None:
        """Count the failed hosts of a batch. If the stage tolerates them, run its check."""
        problems = []
        for name in batch:
            report = outcome.hosts[name]
            if report.status.is_failure:
                why = report.error or report.reason
                self.failed_hosts[name] = f"{path}: {why}"
                problems.append(f"{name} {report.status}: {why.removeprefix(f'{name}: ')}")
        outcome.failures += len(problems)
        if outcome.failures > stage.max_failures:
            outcome.problems = tuple(problems)
        else:
            outcome.problems = self._check_result(stage.after, path, batch, outcome.assumptions)

    def skip_reason(self, name: str) -> str:
        """Return why this run does not change a host, or an empty string."""
        if why := self.runner.skip_reason(name):
            return f"skipped: {why}"
        if self._limited is not None and name not in self._limited:
            return f"the run is limited to {self.limit}"
        return ""

    def _run_batch(self, stage: Stage, path: str, batch: tuple[str, ...], reasons: list[str]) -> dict[str, HostReport]:
        """Run the tasks on hosts. Add to `reasons` why they took turns."""
        self.emit("batch", path, hosts=batch)
        progress = {name: HostProgress(name) for name in batch}
        stoppable = not self.uninterruptible and not stage.always
        work = HostTasks(path, stage.bound, stage.retries, self.state, self.emit, progress, stoppable, self._placement)

        def start_deadline() -> Deadline:
            end = None if stage.timeout is None else time.monotonic() + stage.timeout
            return Deadline(deadline=end, aborted=self.state.aborted)

        # If the stage interrupts hosts anyway, its batches have no peers, and the guards were asked.
        turns = Turns(partial(self._give_stage_turns, stage, path, progress))
        self.state.turns = None if stage.interrupts_hosts else turns
        try:
            answers = self.runner.run(work.run, batch, start_deadline, BatchProcessors(self.processors, path, batch))
        finally:
            self.state.turns = None
        if turns.admitted:
            self._stages_with_turns.add(path)
        reasons += explain_turns([name for name in batch if name in turns.asked], self.nr.inventory)
        reports = {}
        for name in batch:
            has_failed = name in answers and answers[name].failed
            reports[name] = progress[name].report(answers[name][0].exception if has_failed else None)
        return reports

    def _note_pending_changes(self, reports: dict[str, HostReport], earlier: frozenset[str]) -> dict[str, HostReport]:
        """Remember the hosts that a dry run would change. Failures after pending changes of `earlier` hosts become unknown."""
        corrected = {}
        for name, report in reports.items():
            corrected[name] = downgrade_dry_run_failures(report, pending=bool(earlier), has_own=name in earlier)
            if corrected[name].changed:
                self.hosts_to_change.add(name)
        return corrected

    def _give_stage_turns(self, stage: Stage, path: str, progress: dict[str, HostProgress], turns: Turns) -> None:
        if stage.background:
            turns.refuse_all("a background stage must not do this")
            return
        # All admitted hosts have ended. One with a current task was abandoned.
        ended = [host for name, host in progress.items() if name in turns.admitted]
        failed = [
            host.host for host in ended if host.current or host.host in turns.failed or host.report(None).status.is_failure
        ]
        if len(failed) <= stage.max_failures:
            failed = []
        self.give_turns(turns, path, list(progress), failed=failed, is_stopping=self._is_stopping and not stage.always)

    def give_turns(self, turns: Turns, path: str, hosts: Sequence[str], *, failed: Sequence[str], is_stopping: bool) -> None:
        """Let the next of these hosts stop a service, or none if an earlier one `failed` or a guard finds a problem."""
        waiting = [name for name in hosts if name in turns.waiting]
        batch = next(iter(separate_peers(waiting, self.nr.inventory)), ())
        if is_stopping:
            turns.refuse_all(_INTERRUPTED, CancelledError)
        elif failed:
            turns.refuse_all(f"{failed[0]} failed in its turn")
        elif problems := self._ask_guards(path, batch, is_first=not turns.admitted and path not in self._stages_with_turns):
            turns.refuse_all(problems[0])
        else:
            turns.admit(batch)

    # Checks

    def _ask_guards(self, path: str, batch: tuple[str, ...], *, is_first: bool) -> tuple[str, ...]:
        """Return why no host of a batch may be interrupted. A dry run interrupts none."""
        if self.state.dry_run:
            return ()
        if failed := self._join_background(self.background):
            return (failed,)
        try:
            if self.takes_locks:
                self.group_locks.lock_for_turns(batch, lambda: self._is_stopping)
        except NornirStackError as error:
            return (str(error),)
        for check in guard_checks(batch, self.nr.inventory, is_first=is_first):
            if problems := self._wait_for_check(check, path, []):
                return problems
        return ()

    def _check_result(
        self, check: Check[Any] | None, path: str, batch: tuple[str, ...], assumptions: list[str]
    ) -> tuple[str, ...]:
        """Check what a batch achieved. In a dry run, changes that are pending on these hosts have no result."""
        if check is None or self.hosts_to_change.intersection([*batch, *check.hosts.resolve(self.nr.inventory)]):
            return ()
        return self._wait_for_check(check, path, assumptions)

    def _wait_for_check(self, check: Check[Any] | None, path: str, assumptions: list[str]) -> tuple[str, ...]:
        """Repeat a check until it passes or its timeout ends. Return the remaining problems."""
        if check is None:
            return ()
        reported: tuple[str, ...] = ()
        end = time.monotonic() + check.timeout
        pause = _MIN_PAUSE
        while True:
            problems, is_certain = self._run_check(check)
            if not problems or self.state.dry_run or time.monotonic() > end or self._is_stopping:
                break
            if problems != reported:
                self.emit("waiting", path, problems=problems)
            reported = problems
            self.state.aborted.wait(pause)
            pause = min(pause * 1.5, _MAX_PAUSE)
        if problems and self.hosts_to_change and not is_certain:
            assumptions += [f"The pending changes solve this problem: {problem}" for problem in problems]
            problems = ()
        self.emit("check", path, ok=not problems, problems=problems)
        return problems

    def _run_check(self, check: Check[Any]) -> tuple[tuple[str, ...], bool]:
        """Return the problems, and whether an unexpected error caused them. Pending changes would not solve that."""
        try:
            survey, hosts = self.runner.observe(check.observe, check.hosts)
            return check.judge(survey), _has_unexpected_error(hosts)
        except Exception as error:  # noqa: BLE001  a bug in a check counts as a problem
            return (format_error(error),), is_unexpected(error)
