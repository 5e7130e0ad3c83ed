"""The part that runs on a Dask worker: an actor that keeps the connections of hosts and calls tasks."""

import asyncio
import logging
import queue
import threading
import time
import weakref
from collections.abc import Callable
from contextlib import suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any

from nornir.core import Nornir
from nornir.core.inventory import Host, Inventory
from nornir.core.processor import Processors
from nornir.core.task import Task

from nornir_stack.changes.deadlines import Deadline, set_deadline
from nornir_stack.changes.log import Change, change_log_of
from nornir_stack.changes.run_state import RunState
from nornir_stack.changes.turns import Turns
from nornir_stack.changes.unwatched_connections import FORBIDS_CHANGES
from nornir_stack.connections import interrupt_command, watch_connections
from nornir_stack.connections.command_log import LOGGER
from nornir_stack.connections.plugins import register_connections
from nornir_stack.errors import CancelledError, NornirStackError, UsageError
from nornir_stack.execution import locks
from nornir_stack.execution.dask.messages import Outcome, Parcel, Poll, Request
from nornir_stack.execution.dask.tokens import BEGAN, claim_token
from nornir_stack.execution.host_tasks import format_error
from nornir_stack.execution.subtasks import DrySubtasks
from nornir_stack.lock_held_error import LockedError
from nornir_stack.node.unfinished_writes import call_task
from nornir_stack.secret import RESOLVER

_POLL_SECONDS = 0.5  # until a poll without news returns. The next poll can bring a Ctrl-C
_SILENCE_SECONDS = 5.0  # after this time without a poll, a change waits for the controller
_current: ContextVar[_Call | None] = ContextVar("call", default=None)


class Actor:
    """The state of one controller on one worker. Dask deletes it when the controller is gone, which releases the locks."""

    def __init__(self) -> None:
        register_connections()
        LOGGER.addFilter(_forward_record)
        self._session = _Session()
        weakref.finalize(self, self._session.close).atexit = False

    async def poll(self, poll: Poll) -> list[Parcel]:
        """Start or continue a call, and return its news."""
        calls = self._session.calls
        if poll.request:
            calls[poll.key] = _Call(self._session, poll.key)
        call = calls[poll.key]
        call.receive(poll)
        return await call.collect_news()


@dataclass
class _Session:
    calls: dict[str, _Call] = field(default_factory=dict)
    hosts: dict[tuple[object, ...], Host] = field(default_factory=dict)
    owners: dict[str, str] = field(default_factory=dict)  # of the lock of each host
    cache: tuple[str, dict[object, Any]] = field(default_factory=lambda: ("", {}))  # the newest scope, and its answers

    def attach_connections(self, host: Host) -> None:
        """Let a copy of a host, and its jump hosts, use the connections of the earlier copies."""
        for one in (host, *getattr(host.defaults, "hosts", {}).values()):
            watch_connections(one)
            one.connections = self.hosts.setdefault((one.name, one.hostname, one.port), one).connections

    def close(self) -> None:
        """Start nothing new. Running commands finish on their hosts, as after the crash of a controller."""
        for call in list(self.calls.values()):
            call.abandon()
        threading.Thread(target=self.close_connections, daemon=True).start()

    def close_connections(self) -> None:
        for host in list(self.hosts.values()):
            for name in list(host.connections):
                with suppress(Exception):  # the other connections must still close
                    host.close_connection(name)


class _Call:
    """One call of a task, in a thread. `receive` and `collect_news` run in the event loop of the worker."""

    request: Request

    def __init__(self, session: _Session, key: str) -> None:
        self._session, self._key = session, key
        self._loop = asyncio.get_running_loop()
        self._news: asyncio.Queue[tuple[str, Parcel]] = asyncio.Queue()
        self._answers: queue.SimpleQueue[Parcel | None] = queue.SimpleQueue()
        self._cache: dict[object, Any] = {}
        self._state = RunState()
        self._started = self._replied = self._confirmed = time.monotonic()
        self._has_begun = self._is_abandoned = False

    def receive(self, poll: Poll) -> None:
        self._confirmed = self._replied  # a poll can be old. It only proves that the controller has the last reply
        if poll.is_stopping:
            self._state.stop.set()
        if poll.is_cancelled and not self._state.aborted.is_set():
            self._state.aborted.set()
            if hasattr(self, "request"):
                interrupt_command(self.request.host)
        if poll.answer:
            self._answers.put(poll.answer)
        if poll.request:
            threading.Thread(target=self._run, args=(poll.request,), daemon=True).start()

    async def collect_news(self) -> list[Parcel]:
        news = []
        with suppress(asyncio.TimeoutError):
            news.append(await asyncio.wait_for(self._news.get(), _POLL_SECONDS))
        news += [self._news.get_nowait() for _ in range(self._news.qsize())]
        if any(kind == "end" for kind, _ in news):
            del self._session.calls[self._key]
        self._replied = time.monotonic()
        return [parcel for _, parcel in news]

    def abandon(self) -> None:
        self._is_abandoned = True
        self._state.aborted.set()
        self._answers.put(None)

    def send(self, kind: str, value: object = None) -> None:
        parcel = Parcel((kind, value))
        with suppress(RuntimeError):  # the worker has stopped
            self._loop.call_soon_threadsafe(self._news.put_nowait, (kind, parcel))

    def ask(self, kind: str, value: object = None) -> Any:
        """Send a question to the controller, and wait for its answer."""
        self.send(kind, value)
        if self._is_abandoned or (answer := self._answers.get()) is None:
            raise CancelledError("The controller is gone.")
        return answer.open().get()

    def get_inventory(self) -> Inventory:
        if "inventory" not in self._cache:
            fetched = self.ask("inventory")
            for host in fetched.hosts.values():
                self._session.attach_connections(host)
            self._cache["inventory"] = fetched
        inventory: Inventory = self._cache["inventory"]
        return inventory

    def _get_secret(self, reference: str) -> str:
        if reference not in self._cache:
            self._cache[reference] = self.ask("secret", reference)
        return str(self._cache[reference])

    def _run(self, parcel: Parcel) -> None:
        outcome = Outcome()
        try:
            task = self._prepare(parcel)
            log = change_log_of(task)
            outcome = Outcome(
                subtasks=task.results,
                changes=log.changes,
                notes=log.notes,
                overlay=self.request.overlay,
                planned=self.request.planned,
            )
            self._lock()
            outcome.value = call_task(task, self.request.function, self.request.arguments)
        except BaseException as error:  # noqa: BLE001  the host boundary: the controller raises it again
            outcome.error = error
        try:
            self.send("end", outcome)
        except Exception as error:  # noqa: BLE001  pickle can raise anything
            text = format_error(outcome.error) if outcome.error else f"The Dask worker cannot send the result: {error}."
            self.send("end", Outcome(error=NornirStackError(text)))
        if self._is_abandoned:
            self._session.close_connections()  # the task may have opened another one

    def _prepare(self, parcel: Parcel) -> Task:
        try:
            self.request = request = parcel.open()
        except (ImportError, AttributeError) as error:
            raise UsageError(f"The Dask worker cannot load the task: {error}. Install the same packages there.") from None
        self._session.attach_connections(request.host)
        scope, cache = self._session.cache
        self._cache = cache if scope == request.scope else {}
        self._session.cache = request.scope, self._cache
        _current.set(self)
        RESOLVER.set(self._get_secret)
        FORBIDS_CHANGES.set(request.dry_run or request.read_only)
        if request.logs_commands:
            LOGGER.setLevel(logging.DEBUG)
        state = self._state
        state.dry_run, state.run, state.overlays = request.dry_run, request.run, {request.host.name: request.overlay}
        state.planned = {request.host.name: request.planned}
        state.turns = None if request.batch_age is None else _Turns(self, self._started - request.batch_age)
        state.consent = self._require_consent if request.needs_consent else None
        processors = Processors([DrySubtasks()])
        task = Task(request.function, _Nornir(self, state), request.dry_run, processors, request.name, **request.arguments)
        task.host = request.host
        end = None if request.timeout is None else self._started + request.timeout
        deadline = Deadline(
            deadline=end, aborted=state.aborted, read_only=request.read_only, on_change=self._announce, confirms_changes=True
        )
        set_deadline(task, deadline)
        return task

    def _lock(self) -> None:
        """Lock the host at the first call of a run. After the loss of another worker, that is in the middle of the run."""
        host, lock = self.request.host, self.request.lock
        if lock and self._session.owners.get(host.name) != lock.owner:
            if holder := locks.lock_host(host, self.request.config, lock.owner):
                raise LockedError(host.name, holder, host=host.name)
            self._session.owners[host.name] = lock.owner

    def _require_consent(self, host: str, change: Change, deadline: Deadline) -> None:
        del host
        asked = time.monotonic()
        self.ask("consent", change)
        deadline.postpone(time.monotonic() - asked)

    def _announce(self, change: Change) -> None:
        """Report a change before it is made. The first one needs the token, or else the confirmation of the controller."""
        request = self.request
        if not (self._has_begun or request.dry_run) and request.lock:
            word = claim_token(request.host, request.config, folder=request.lock.folder, key=self._key, word=BEGAN)
            self._has_begun = word == BEGAN
        self.send("change", change)
        if not request.dry_run and (not self._has_begun or time.monotonic() - self._confirmed > _SILENCE_SECONDS):
            self.ask("confirm")
            self._has_begun = True


class _Nornir(Nornir):
    """`task.nornir` on a worker. It fetches the inventory only if the task reads it."""

    def __init__(self, call: _Call, state: RunState) -> None:
        self._call, self._runner = call, None
        self.config, self.data, self.processors = call.request.config, state, Processors()

    @property
    def inventory(self) -> Inventory:  # type: ignore[override]
        return self._call.get_inventory()


class _Turns(Turns):
    """The turns that the controller gives."""

    def __init__(self, call: _Call, started: float) -> None:
        self._call, self.started = call, started

    def wait(self, host: str, sleep: Callable[[float, str], None]) -> None:
        del host, sleep
        self._call.ask("turn")


def _forward_record(record: logging.LogRecord) -> bool:
    """Send the log of commands to the controller, and keep it out of the worker's log."""
    call = _current.get()
    if call and call.request.logs_commands:
        call.send("log", record.getMessage())
    return call is None
