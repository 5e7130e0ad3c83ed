"""Run the checks of a stage, and ask the guards before hosts get their turns."""

import time
from collections.abc import Iterable, Sequence
from typing import Any

from nornir_stack.changes.turns import Turns
from nornir_stack.errors import CancelledError, NornirStackError
from nornir_stack.execution.chain_parts import Check
from nornir_stack.execution.guards import guard_checks
from nornir_stack.execution.host_tasks import format_error, is_unexpected
from nornir_stack.execution.run_context import INTERRUPTED, MAX_PAUSE, MIN_PAUSE, RunContext
from nornir_stack.results.report_data import HostReport
from nornir_stack.selection.peers import separate_peers


def any_unexpected_error(hosts: Iterable[HostReport]) -> bool:
    return any(host.has_unexpected_error for host in hosts)


def give_turns(
    context: RunContext, turns: Turns, path: str, hosts: Sequence[str], *, failed: Sequence[str], is_stopping: bool
) -> None:
    """Let the next of these hosts stop a service, or none if an earlier one `failed` or a guard finds a problem."""
    waiting = [name for name in hosts if name in turns.waiting]
    batch = next(iter(separate_peers(waiting, context.nr.inventory)), ())
    if is_stopping:
        turns.refuse_all(INTERRUPTED, CancelledError)
    elif failed:
        turns.refuse_all(f"{failed[0]} failed in its turn")
    elif problems := ask_guards(context, path, batch, is_first=not turns.admitted and path not in context.stages_with_turns):
        turns.refuse_all(problems[0])
    else:
        turns.admit(batch)


def ask_guards(context: RunContext, path: str, batch: tuple[str, ...], *, is_first: bool) -> tuple[str, ...]:
    """Return why no host of a batch may be interrupted. A dry run interrupts none."""
    if context.state.dry_run:
        return ()
    if failed := context.join_background(context.background):
        return (failed,)
    try:
        if context.takes_locks:
            context.lock_for_turns(batch)
    except NornirStackError as error:
        return (str(error),)
    for check in guard_checks(batch, context.nr.inventory, is_first=is_first):
        if problems := wait_for_check(context, check, path, []):
            return problems
    return ()


def check_result(
    context: RunContext, check: Check[Any] | None, path: str, batch: tuple[str, ...], assumptions: list[str]
) -> tuple[str, ...]:
    """Check what a batch achieved. In a dry run, changes that are pending on these hosts have no result."""
    if check is None or context.hosts_to_change.intersection([*batch, *check.hosts.resolve(context.nr.inventory)]):
        return ()
    return wait_for_check(context, check, path, assumptions)


def wait_for_check(context: RunContext, check: Check[Any] | None, path: str, assumptions: list[str]) -> tuple[str, ...]:
    """Repeat a check until it passes or its timeout ends. Return the remaining problems."""
    if check is None:
        return ()
    reported: tuple[str, ...] = ()
    end = time.monotonic() + check.timeout
    pause = MIN_PAUSE
    while True:
        problems, is_certain = _run_check(context, check)
        if not problems or context.state.dry_run or time.monotonic() > end or context.is_stopping:
            break
        if problems != reported:
            context.emit("waiting", path, problems=problems)
        reported = problems
        context.state.aborted.wait(pause)
        pause = min(pause * 1.5, MAX_PAUSE)
    if problems and context.hosts_to_change and not is_certain:
        assumptions += [f"The pending changes solve this problem: {problem}" for problem in problems]
        problems = ()
    context.emit("check", path, ok=not problems, problems=problems)
    return problems


def _run_check(context: RunContext, check: Check[Any]) -> tuple[tuple[str, ...], bool]:
    """Return the problems, and whether an unexpected error caused them. Pending changes would not solve that."""
    try:
        survey, hosts = context.runner.observe(check.observe, check.hosts)
        return check.judge(survey), any_unexpected_error(hosts)
    except Exception as error:  # noqa: BLE001  a bug in a check counts as a problem
        return (format_error(error),), is_unexpected(error)
