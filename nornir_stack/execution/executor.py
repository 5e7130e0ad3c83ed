"""Run a chain on an inventory, from the lock to the report."""

import time
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial

from nornir.core import Nornir

from nornir_stack.changes.run_state import Answers, RunState
from nornir_stack.connections.passwords import hide_inventory_passwords
from nornir_stack.errors import NornirStackError, UsageError
from nornir_stack.execution import locks
from nornir_stack.execution.chain_parts import ChainData, Stage, batches
from nornir_stack.execution.chain_run import ChoosesSteps, run_chain
from nornir_stack.execution.history import new_run
from nornir_stack.execution.host_runner import HostRunner
from nornir_stack.execution.host_tasks import format_error
from nornir_stack.execution.nested_runs import IS_IN_RUN, require_no_outer_run
from nornir_stack.execution.requirements import require_installed
from nornir_stack.execution.run_context import RunContext
from nornir_stack.execution.signals import SignalHandler, hide_traceback
from nornir_stack.lock_held_error import LockedError
from nornir_stack.reports.report import Interrupted, Report
from nornir_stack.results.events import Emitter, Listener
from nornir_stack.results.report_data import unreached_hosts
from nornir_stack.selection.limit_patterns import parse_selection
from nornir_stack.selection.selectors import Selector
from nornir_stack.selection.unfiltered import filter_of, unfiltered
lazy from nornir_stack.execution.consent import Consent


def execute(
    chain: ChainData,
    nr: Nornir,
    *,
    dry_run: bool = False,
    limit: str | Selector | None = None,
    wait: float = 10.0,
    timeout: float | None = None,
    job: str = "",
    listeners: Sequence[Listener] = (),
    command: str = "",
    ask: Callable[[str], bool] | None = None,
    consent: Consent | None = None,
) -> Report:
    """Run a chain, as `Chain.run` describes. With `consent`, a real run asks before each change that its dry run did not have."""
    require_no_outer_run()
    dry_run = dry_run or nr.data.dry_run
    only = _limit_of(nr, limit)
    nr = unfiltered(nr)
    wanted = selected_hosts(chain, nr)
    require_installed(chain, nr.inventory)
    hide_inventory_passwords(nr.inventory)  # InitNornir may have loaded it
    state = RunState(dry_run=dry_run, task_timeout=timeout)
    inventory = str(nr.config.inventory.options.get("path", ""))
    record = new_run(chain.name, dry_run=dry_run, job=job, inventory=inventory)
    state.run, state.answers = record.run, Answers()
    emit = Emitter((record.listener, *listeners))
    state.consent = partial(consent.require, state, emit) if consent else None
    owner = locks.lock_owner(record.run, chain.name)
    run = RunContext(
        HostRunner(nr, state), emit, only, owner, takes_locks=chain.locks and not dry_run, lock_timeout=wait, ask=ask
    )
    started, clock = time.time(), time.monotonic()
    acting = tuple(name for name in wanted if not run.skip_reason(name))
    emit("run", chain=chain.name, run=record.run, dry_run=dry_run, hosts=acting)
    error, early_error = "", None
    with SignalHandler(state, emit):
        outside = IS_IN_RUN.set(True)
        try:
            run.lock(acting)
            if run_chain(run, chain, ""):
                run.require_hosts_in_limit()
        except Exception as problem:  # the report of what was done is more important than the error
            if not isinstance(problem, NornirStackError) and not run.stages:
                raise  # a bug, before there is anything to report
            error = format_error(problem)
            if isinstance(problem, (LockedError, UsageError)) and not run.stages:
                early_error = problem
        finally:
            IS_IN_RUN.reset(outside)
            run.unlock()
        report = Report(
            chain=chain.name,
            run=record.run,
            dry_run=dry_run,
            stages=tuple(run.stages),
            interrupted=state.stop.is_set(),
            error=error,
            unfinished=(*run.unfinished, *unreached_hosts(run.stages)),
            warnings=tuple(emit.warnings),
            started=started,
            duration=time.monotonic() - clock,
            command=command,
            answer=run.answer,
            is_outage=run.is_outage,
            down=run.down,
        )
        emit("run-end", exit_code=report.exit_code, changed=len(report.changed))
        record.close(report)
        report = replace(report, warnings=(*emit.warnings, *record.problems))
    if state.stop.is_set():  # perhaps while the report was being written
        hide_traceback()
        raise Interrupted(replace(report, interrupted=True))
    if early_error:
        raise early_error
    if nr.config.core.raise_on_error:
        report.raise_on_error()
    return report


def _limit_of(nr: Nornir, limit: str | Selector | None) -> Selector | None:
    """Select the hosts that both the filter of `nr` and the limit allow. Return None if there is neither."""
    if not nr.inventory.hosts:
        raise UsageError("The run cannot start: no host is left. Check the filter and the inventory.")
    if isinstance(limit, str):
        limit = parse_selection(limit, unfiltered(nr).inventory)
    filtered = filter_of(nr)
    if limit and filtered:
        return limit & filtered
    return limit or filtered


def selected_hosts(chain: ChainData, nr: Nornir) -> tuple[str, ...]:
    """List the hosts that a chain names before it runs. Raise UsageError if a part does not fit the inventory."""
    if isinstance(chain, ChoosesSteps):
        return chain.hosts.resolve(nr.inventory)
    wanted: set[str] = set()
    for part in chain.parts:
        if isinstance(part, ChainData):
            wanted.update(selected_hosts(part, nr))
        else:
            wanted.update(part.hosts.resolve(nr.inventory))
        if isinstance(part, Stage):
            batches((), part.serial)
            for check in filter(None, (part.before, part.after)):
                check.hosts.resolve(nr.inventory)
    return tuple(name for name in nr.inventory.hosts if name in wanted)
