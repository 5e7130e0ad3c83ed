"""Follow one call of a task on a worker, in the thread of its host on this machine."""

import logging
import time
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from nornir.core.inventory import Host
from nornir.core.task import Result, Task

from nornir_stack.changes.deadlines import deadline_of
from nornir_stack.changes.dry_run_gate import ChangeGate
from nornir_stack.changes.log import change_log_of
from nornir_stack.changes.run_state import RunState, overlay_of, planned_of
from nornir_stack.connections.command_log import LOGGER
from nornir_stack.connections.event_loop import run_in_loop
from nornir_stack.errors import UsageError
from nornir_stack.execution.dask.find_workers import Worker
from nornir_stack.execution.dask.messages import Outcome, Parcel, Poll, Request
from nornir_stack.execution.dask.tokens import RunLock
from nornir_stack.redaction.masking import redact, remember_secret
from nornir_stack.redaction.secret_encodings import MIN_LENGTH
from nornir_stack.secret import resolve_reference


def pack_request(
    task: Task, function: Callable[..., object], arguments: Mapping[str, Any], *, scope: str, lock: RunLock | None
) -> Parcel:
    """Pack a call with all that its change gate needs."""
    state, deadline, now = _state_of(task), deadline_of(task), time.monotonic()
    request = Request(
        function=function,
        arguments=arguments,
        name=task.name,
        host=task.host,
        config=task.nornir.config,
        run=state.run,
        scope=state.run or scope,
        lock=lock,
        dry_run=task.is_dry_run(),
        read_only=deadline.read_only,
        timeout=None if deadline.deadline is None else deadline.deadline - now,
        batch_age=now - state.turns.started if state.turns else None,
        overlay=overlay_of(task),
        planned=planned_of(task),
        logs_commands=LOGGER.isEnabledFor(logging.DEBUG),
        needs_consent=state.consent is not None,
    )
    try:
        return Parcel(request)
    except Exception as error:  # noqa: BLE001  pickle can raise anything
        raise UsageError(f"{task.name}: cannot send the task to a Dask worker: {error}. Pass only plain data.") from None


def follow_call(task: Task, worker: Worker, key: str, request: Parcel | None) -> object:
    """Start a call, report its changes and answer its questions. Return its result, or raise its error or WorkerLostError."""
    state, deadline, answer = _state_of(task), deadline_of(task), None
    while True:
        news = run_in_loop(worker.poll(Poll(key, request, answer, state.stop.is_set(), deadline.is_cancelled)))
        request = answer = None
        for kind, value in (parcel.open() for parcel in news):
            if kind == "end":
                return _finish(task, value)
            if kind == "log":
                LOGGER.debug("%s", redact(value))
            elif kind == "change":
                change = replace(value)  # redacts the secrets that only this machine has revealed
                change_log_of(task).changes.append(change)
                if deadline.on_change:
                    deadline.on_change(change)
            else:
                try:
                    answer = Parcel(Outcome(_answer(task, kind, value)))
                except Exception as error:  # noqa: BLE001  the task gets it
                    answer = Parcel(Outcome(error=error))


def _answer(task: Task, question: str, value: Any) -> object:
    if question == "inventory":
        return task.nornir.inventory
    if question == "secret":
        secret = resolve_reference(value)
        if len(secret) >= MIN_LENGTH:  # the worker refuses a shorter one
            remember_secret(secret)
        return secret
    if question == "turn" and (turns := _state_of(task).turns):
        turns.wait(task.host.name, ChangeGate(task).wait)
    if question == "consent" and (consent := _state_of(task).consent):
        consent(task.host.name, replace(value), deadline_of(task))
    return None  # for `confirm`, any answer is enough


def _finish(task: Task, outcome: Outcome) -> object:
    if outcome.changes is not None:
        change_log_of(task).changes[:] = outcome.changes
    change_log_of(task).notes.extend(outcome.notes)
    overlay_of(task).update(outcome.overlay)
    planned_of(task).update(outcome.planned)
    _set_host([outcome.value, outcome.subtasks], task.host)
    task.results.extend(outcome.subtasks)
    return outcome.get()


def _set_host(results: object, host: Host) -> None:
    if isinstance(results, Result):
        results.host = host
    elif isinstance(results, list):
        for result in results:
            _set_host(result, host)


def _state_of(task: Task) -> RunState:
    return task.nornir.data if isinstance(task.nornir.data, RunState) else RunState()
