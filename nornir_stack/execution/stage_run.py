"""Run one stage: its hosts in batches, with the checks around each batch."""

import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import partial

from nornir_stack.changes.deadlines import Deadline
from nornir_stack.changes.turns import Turns
from nornir_stack.execution.chain_parts import Stage, batches
from nornir_stack.execution.host_tasks import HostProgress, HostTasks, downgrade_dry_run_failures
from nornir_stack.execution.processors import BatchProcessors
from nornir_stack.execution.run_context import INTERRUPTED, RunContext
from nornir_stack.execution.stage_checks import ask_guards, check_result, give_turns, wait_for_check
from nornir_stack.results.report_data import HostReport, StageReport
from nornir_stack.results.status import Status, worst_status
from nornir_stack.selection.peers import explain_turns, separate_peers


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


def run_stage(context: RunContext, stage: Stage, path: str) -> bool:
    started = time.time()
    clock = time.monotonic()
    names = stage.hosts.resolve(context.nr.inventory)
    context.emit("part", path, kind="stage", hosts=names)
    outcome = _StageOutcome(hosts=_left_out_hosts(context, stage, names))
    acting = [name for name in names if name not in outcome.hosts]
    context.lock(acting)  # a chain function can select hosts that it did not declare

    before_stage = frozenset(context.hosts_to_change)
    for number, batch in enumerate(_batches(context, stage, acting, outcome.reasons)):
        if why := _blocker_of(context, stage, path, batch, outcome, is_first=number == 0):
            outcome.hosts |= {name: HostReport(name, Status.NOT_REACHED, why) for name in batch}
            continue
        reports = _run_batch(context, stage, path, batch, outcome.reasons)
        # With `serial`, a host may need the changes of an earlier batch. Hosts that only take turns do not.
        earlier = frozenset(context.hosts_to_change) if stage.serial else before_stage
        outcome.hosts |= _note_pending_changes(context, reports, earlier) if context.state.dry_run else reports
        _judge_batch(context, stage, path, batch, outcome)

    report = StageReport(
        name=path,
        kind="stage",
        status=outcome.status(is_stopping=context.is_stopping),
        hosts=tuple(outcome.hosts[name] for name in names),
        problems=outcome.problems,
        assumptions=tuple(outcome.assumptions),
        decided=tuple(outcome.reasons),
        started=started,
        duration=time.monotonic() - clock,
    )
    return context.add_report(report)


def _left_out_hosts(context: RunContext, stage: Stage, names: Sequence[str]) -> dict[str, HostReport]:
    """Report the hosts that are skipped, or that failed in an earlier stage."""
    reports = {}
    for name in names:
        if why := context.skip_reason(name):
            reports[name] = HostReport(name, Status.SKIPPED, why)
        elif name in context.failed_hosts and not stage.always:
            reports[name] = HostReport(name, Status.NOT_REACHED, context.failed_hosts[name])
    return reports


def _batches(context: RunContext, stage: Stage, names: Sequence[str], reasons: list[str]) -> list[tuple[str, ...]]:
    """Divide the hosts of a stage. Add to `reasons` why peers are in different batches."""
    separated: list[tuple[str, ...]] = []
    for batch in batches(names, stage.serial):
        if stage.interrupts_hosts:
            reasons += explain_turns(batch, context.nr.inventory)
            separated += separate_peers(batch, context.nr.inventory)
        else:
            separated.append(batch)
    return separated


def _blocker_of(
    context: RunContext, stage: Stage, path: str, batch: tuple[str, ...], outcome: _StageOutcome, *, is_first: bool
) -> str:
    """Run the check and the guards before a batch. Return why it must not start, or an empty string."""
    if outcome.problems:
        return outcome.problems[0]
    if context.is_stopping and not stage.always:
        return INTERRUPTED
    outcome.problems = wait_for_check(context, stage.before, path, outcome.assumptions)
    if stage.interrupts_hosts and not outcome.problems:
        outcome.problems = ask_guards(context, path, batch, is_first=is_first)
    return outcome.problems[0] if outcome.problems else ""


def _judge_batch(context: RunContext, stage: Stage, path: str, batch: tuple[str, ...], outcome: _StageOutcome) -> None:
    """Count the failed hosts of a batch. If the stage tolerates them, run its check."""
    problems = []
    for name in batch:
        report = outcome.hosts[name]
        if report.status.is_failure:
            why = report.error or report.reason
            context.failed_hosts[name] = f"{path}: {why}"
            problems.append(f"{name} {report.status}: {why.removeprefix(f'{name}: ')}")
    outcome.failures += len(problems)
    if outcome.failures > stage.max_failures:
        outcome.problems = tuple(problems)
    else:
        outcome.problems = check_result(context, stage.after, path, batch, outcome.assumptions)


def _run_batch(
    context: RunContext, stage: Stage, path: str, batch: tuple[str, ...], reasons: list[str]
) -> dict[str, HostReport]:
    """Run the tasks on hosts. Add to `reasons` why they took turns."""
    context.emit("batch", path, hosts=batch)
    progress = {name: HostProgress(name) for name in batch}
    stoppable = not context.uninterruptible and not stage.always
    work = HostTasks(path, stage.bound, stage.retries, context.state, context.emit, progress, stoppable, context.placement)

    def start_deadline() -> Deadline:
        end = None if stage.timeout is None else time.monotonic() + stage.timeout
        return Deadline(deadline=end, aborted=context.state.aborted)

    # If the stage interrupts hosts anyway, its batches have no peers, and the guards were asked.
    turns = Turns(partial(_give_stage_turns, context, stage, path, progress))
    context.state.turns = None if stage.interrupts_hosts else turns
    try:
        answers = context.runner.run(work.run, batch, start_deadline, BatchProcessors(context.processors, path, batch))
    finally:
        context.state.turns = None
    if turns.admitted:
        context.stages_with_turns.add(path)
    reasons += explain_turns([name for name in batch if name in turns.asked], context.nr.inventory)
    reports = {}
    for name in batch:
        has_failed = name in answers and answers[name].failed
        reports[name] = progress[name].report(answers[name][0].exception if has_failed else None)
    return reports


def _note_pending_changes(
    context: RunContext, reports: dict[str, HostReport], earlier: frozenset[str]
) -> dict[str, HostReport]:
    """Remember the hosts that a dry run would change. Failures after pending changes of `earlier` hosts become unknown."""
    corrected = {}
    for name, report in reports.items():
        corrected[name] = downgrade_dry_run_failures(report, pending=bool(earlier), has_own=name in earlier)
        if corrected[name].changed:
            context.hosts_to_change.add(name)
    return corrected


def _give_stage_turns(context: RunContext, stage: Stage, path: str, progress: dict[str, HostProgress], turns: Turns) -> None:
    if stage.background:
        turns.refuse_all("a background stage must not do this")
        return
    # All admitted hosts have ended. One with a current task was abandoned.
    ended = [host for name, host in progress.items() if name in turns.admitted]
    failed = [host.host for host in ended if host.current or host.host in turns.failed or host.report(None).status.is_failure]
    if len(failed) <= stage.max_failures:
        failed = []
    give_turns(context, turns, path, list(progress), failed=failed, is_stopping=context.is_stopping and not stage.always)
