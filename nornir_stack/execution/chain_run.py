"""Run the parts of a chain in order, and decide what a failure or an interruption does to the later ones."""

import threading
import time
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any

from nornir_stack.errors import CancelledError, RefusedError, UsageError
from nornir_stack.execution.chain_parts import ChainData, Plan, Stage
from nornir_stack.execution.host_runner import HostRunner
from nornir_stack.execution.host_tasks import format_error, remedy_of
from nornir_stack.execution.run_context import INTERRUPTED, BackgroundStage, RunContext
from nornir_stack.execution.stage_checks import any_unexpected_error
from nornir_stack.execution.stage_run import run_stage
from nornir_stack.redaction.masking import escape_controls
from nornir_stack.results.report_data import HostReport, StageReport
from nornir_stack.results.status import Status
from nornir_stack.selection.selectors import Selector


def _join(path: str, name: str) -> str:
    """Return the path of a part. A chain function may have made its name from what a host answered."""
    return escape_controls(f"{path}/{name}" if path else name)


def _selectors_of(part: Stage | Plan[Any] | ChainData) -> list[Selector]:
    """List the hosts that a stage or plan reads or changes."""
    if isinstance(part, ChainData):
        return []
    if isinstance(part, Plan):
        return [part.hosts]
    checks = [check for check in (part.before, part.after) if check]
    return [part.hosts, *(check.hosts for check in checks)]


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


class ChoosesSteps(ABC):
    """A chain that has no fixed parts. The run locks its `hosts`, and then lets it choose the steps."""

    hosts: Selector

    @abstractmethod
    def run_steps(self, context: RunContext, steps: Steps) -> None:
        """Choose steps, and run each with `run_step`."""


def run_chain(context: RunContext, chain: ChainData, path: str) -> bool:
    """Run the steps of a chain. After a failure, run only its `always` stages. Return whether all steps succeeded."""
    # Read this first. Afterwards an uninterruptible chain ignores the interruption.
    steps = Steps(path, has_begun=not context.is_stopping)
    if not steps.has_begun and (chain.parts or isinstance(chain, ChoosesSteps)):
        steps.stop(INTERRUPTED)
    outer, first = len(context.background), len(context.stages)
    context.uninterruptible += chain.uninterruptible
    try:
        if isinstance(chain, ChoosesSteps):
            chain.run_steps(context, steps)
        for part in chain.parts:
            run_step(context, steps, part)
    finally:
        steps.stop(context.join_background(context.background[outer:]))
        del context.background[outer:]
        context.uninterruptible -= chain.uninterruptible
    is_repaired = bool(steps.repairs) and all(steps.repairs)
    has_changed = not context.state.dry_run and any(stage.changed for stage in context.stages[first:])
    if steps.stopped and chain.unfinished and has_changed and not is_repaired:
        context.unfinished.append(chain.unfinished)
    if not steps.stopped:
        context.finished_chains.add(chain.name)
    return not steps.stopped


def run_step(context: RunContext, steps: Steps, part: Stage | Plan[Any] | ChainData) -> bool:
    """Run the next part of a chain, or report it as not reached. Return whether it succeeded."""
    path = steps.new_path(part.name)
    prepare_step(context, steps, *_selectors_of(part))
    always = isinstance(part, Stage) and part.always
    is_repair = always and steps.has_begun and not context.state.aborted.is_set()
    ok = False
    if steps.stopped and not is_repair:
        _report_not_reached(context, part, path, steps.stopped)
    else:
        ok = _run_part(context, part, path)
    if not ok:
        steps.stop(INTERRUPTED if context.is_stopping else f"{path} failed.")
    if always:
        steps.repairs.append(ok)
    return ok


def prepare_step(context: RunContext, steps: Steps, *selectors: Selector) -> None:
    """Wait for the background stages on the hosts of a step. Stop the chain if one failed, or after an interruption."""
    failed = context.join_background(_background_on(context, selectors))
    steps.stop(INTERRUPTED if context.is_stopping else failed)


def _run_part(context: RunContext, part: Stage | Plan[Any] | ChainData, path: str) -> bool:
    if isinstance(part, ChainData):
        return run_chain(context, part, path)
    # A dry run keeps the order, since the pending changes of a stage decide how later results count.
    if isinstance(part, Stage) and part.background and not context.state.dry_run and _start_background(context, part, path):
        return True
    return run_now(context, part, path)


def run_now(context: RunContext, part: Stage | Plan[Any], path: str) -> bool:
    """Run a stage or plan in this thread. Return whether it succeeded."""
    started, clock = time.time(), time.monotonic()
    try:
        return _run_plan(context, part, path) if isinstance(part, Plan) else run_stage(context, part, path)
    except Exception as error:  # noqa: BLE001  a part that cannot start has failed. The report keeps the parts before
        status = Status.CANCELLED if isinstance(error, CancelledError) else Status.FAILED
        report = _not_reached_report(context, part, path, format_error(error))
        return context.add_report(replace(report, status=status, started=started, duration=time.monotonic() - clock))


def _report_not_reached(context: RunContext, part: Stage | Plan[Any] | ChainData, path: str, why: str) -> None:
    if isinstance(part, (Stage, Plan, ChoosesSteps)):
        context.add_report(_not_reached_report(context, part, path, why))
        return
    for inner in part.parts:
        _report_not_reached(context, inner, _join(path, inner.name), why)


def _not_reached_report(context: RunContext, part: Stage | Plan[Any] | ChoosesSteps, path: str, why: str) -> StageReport:
    """Create the report of a part that did not reach its hosts."""
    try:
        names = part.hosts.resolve(context.nr.inventory)
    except UsageError:  # an unknown host or role
        names = ()
    hosts = tuple(HostReport(name, Status.NOT_REACHED, why) for name in names)
    kind = "stage" if isinstance(part, Stage) else "plan"
    return StageReport(path, kind, Status.NOT_REACHED, hosts, (why,), started=time.time())


# Background stages


def _start_background(context: RunContext, stage: Stage, path: str) -> bool:
    """Start a stage in another thread. Return False if no thread can start."""
    other = replace(context, runner=HostRunner(context.nr, context.state.branch()), stages=[], background=[])
    other.group_locks = context.group_locks
    index = len(context.stages)
    unfinished = _not_reached_report(context, stage, path, "The stage did not end.")

    def run() -> None:
        run_now(other, stage, path)
        context.stages[index] = other.stages[0]

    thread = threading.Thread(target=run, name=f"nornir-stack {path}", daemon=True)
    context.stages.append(unfinished)
    try:
        thread.start()
    except RuntimeError:
        context.stages.pop()
        return False
    context.background.append(BackgroundStage(frozenset(host.host for host in unfinished.hosts), thread, index))
    return True


def _background_on(context: RunContext, selectors: Sequence[Selector]) -> list[BackgroundStage]:
    """List the background stages that work on one of these hosts."""
    if not context.background:
        return []
    hosts: set[str] = set()
    for selector in selectors:
        with suppress(UsageError):  # the step reports it
            hosts.update(selector.resolve(context.nr.inventory))
    return [stage for stage in context.background if stage.hosts & hosts]


# Decisions


def begin_decision(context: RunContext, path: str, hosts: Selector | None = None) -> Decision:
    """Announce that the chain reads these hosts, and decides."""
    names = hosts.resolve(context.nr.inventory) if hosts else ()
    context.emit("part", path, kind="plan", hosts=names)
    return Decision(path, time.time(), time.monotonic(), is_uncertain=bool(context.hosts_to_change))


def end_decision(context: RunContext, decision: Decision, error: Exception | None) -> bool:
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
        context.emit("decided", decision.path, reasons=decision.reasons)
        if decision.is_uncertain:
            assumption = "The pending changes do not alter the state on which this decision depends."
            report = replace(report, assumptions=(assumption,))
    elif decision.is_uncertain and isinstance(error, RefusedError) and not any_unexpected_error(decision.hosts):
        assumption = f"The decision may change. With the current state it is: {error}"
        report = replace(report, status=Status.UNKNOWN, assumptions=(assumption,), remedy=remedy_of(error))
    else:
        report = replace(report, status=Status.FAILED, problems=(format_error(error),), remedy=remedy_of(error))
    return context.add_report(report)


def _run_plan(context: RunContext, plan: Plan[Any], path: str) -> bool:
    decision = begin_decision(context, path, plan.hosts)
    survey, decision.hosts = context.runner.observe(plan.observe, plan.hosts)
    try:
        chain = plan.decide(survey)
    except Exception as error:  # noqa: BLE001  a bug in a decision ends the chain, but not the report
        return end_decision(context, decision, error)
    decision.reasons, decision.warnings = chain.reasons, chain.warnings
    return end_decision(context, decision, None) and run_chain(context, chain, path)
