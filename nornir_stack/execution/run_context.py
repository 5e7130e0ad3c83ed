"""The state of a run that its chains, stages and checks share, with its locks."""

import random
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial

from nornir.core import Nornir

from nornir_stack.changes.run_state import RunState
from nornir_stack.connections import get_open_shell
from nornir_stack.errors import CancelledError, UsageError
from nornir_stack.execution.group_locks import GroupLocks
from nornir_stack.execution.host_runner import HostRunner
from nornir_stack.execution.local_or_worker import placement_of
from nornir_stack.execution.lock_fence import LockFence
from nornir_stack.execution.processors import isolate_errors
from nornir_stack.lock_held_error import LockedError
from nornir_stack.results.events import Emitter
from nornir_stack.results.report_data import StageReport
from nornir_stack.selection.selectors import Selector
from nornir_stack.text import join_words

MIN_PAUSE = 0.05
MAX_PAUSE = 1.0
INTERRUPTED = "The run was interrupted before this step."


@dataclass(frozen=True)
class BackgroundStage:
    """A stage that runs in another thread. `index` is the place of its report among those of the run."""

    hosts: frozenset[str]
    thread: threading.Thread
    index: int


@dataclass
class RunContext:
    """What a run has done until now, and the locks that it has.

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
    background: list[BackgroundStage] = field(default_factory=list)
    ask: Callable[[str], bool] | None = None
    answer: str = ""
    is_outage: bool = False
    down: tuple[str, ...] = ()
    fence: LockFence = field(default_factory=LockFence)
    group_locks: GroupLocks = field(init=False)

    def __post_init__(self) -> None:
        self.group_locks = GroupLocks(self.nr.inventory, self.owner, self.lock_timeout, self._try_locks)
        self.state.check_locks = partial(self.fence.check, self.nr.config)
        self.processors = isolate_errors(self.nr.processors, self.emit.warnings.append)
        self.placement = placement_of(self.nr)
        self.stages_with_turns: set[str] = set()  # a host of an earlier batch may still recover from its turn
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

    @property
    def is_stopping(self) -> bool:
        return self.state.aborted.is_set() or (self.state.stop.is_set() and not self.uninterruptible)

    def add_report(self, report: StageReport) -> bool:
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

    def join_background(self, stages: Sequence[BackgroundStage]) -> str:
        """Wait for background stages. Return why the chain cannot continue, or an empty string."""
        for stage in stages:
            while stage.thread.is_alive():
                stage.thread.join(MIN_PAUSE)  # Python handles a signal to another thread only when this one wakes up
        reports = [self.stages[stage.index] for stage in stages]
        return next((f"{report.name} failed." for report in reports if report.status.is_failure), "")

    def skip_reason(self, name: str) -> str:
        """Return why this run does not change a host, or an empty string."""
        if why := self.runner.skip_reason(name):
            return f"skipped: {why}"
        if self._limited is not None and name not in self._limited:
            return f"the run is limited to {self.limit}"
        return ""

    # Locks

    def lock(self, hosts: Iterable[str]) -> None:
        """Lock hosts, unless this run already has their locks. Wait for other runs, or raise LockedError or CancelledError."""
        if not self.takes_locks:
            return
        wanted = [name for name in hosts if name not in self.locked_hosts]
        witnesses = self.group_locks.lock_for_changes(wanted, lambda: self.is_stopping)
        wanted = [name for name in dict.fromkeys([*wanted, *witnesses]) if name not in self.locked_hosts]
        end = time.monotonic() + self.lock_timeout
        reported = ""
        asked = wanted
        while wanted:
            self.lock_attempts |= dict.fromkeys(asked)
            answers = self.runner.map(asked, lambda host: self.placement.lock(host, self.nr.config, self.owner))
            todo = [name for name in asked if answers.get(name) != ""]
            if not todo and asked == wanted:
                self._note_locked(wanted)
                return
            if not todo:
                asked = wanted
                continue
            # Take all or none. Two runs that kept a part each would wait for each other.
            self._unlock_hosts([name for name in asked if name not in todo])
            # Wait at one host. Another one may have rebooted for the other run, which fails if it finds that lock taken.
            asked = todo[:1]
            holder = answers.get(todo[0], "an unknown run, since the host did not answer")
            if self.is_stopping:
                raise CancelledError(f"The run was interrupted while {todo[0]} was locked by {holder}.")
            if time.monotonic() > end:
                raise LockedError(todo[0], holder, host=todo[0])
            problem = f"{todo[0]} is locked by {holder}"
            if problem != reported:
                self.emit("waiting", problems=[problem])
            reported = problem
            interruption = self.state.aborted if self.uninterruptible else self.state.stop
            interruption.wait(random.uniform(MIN_PAUSE, MAX_PAUSE))  # noqa: S311  so that two runs do not meet again

    def lock_at_once(self, names: Iterable[str]) -> None:
        """Lock hosts in this thread, or raise LockedError without waiting."""
        for name in names:
            if name not in self.locked_hosts:
                self.lock_attempts[name] = None
                if holder := self.placement.lock(self.nr.inventory.hosts[name], self.nr.config, self.owner):
                    raise LockedError(name, holder, host=name)
                self._note_locked([name])

    def _note_locked(self, names: Sequence[str]) -> None:
        self.locked_hosts.update(names)
        self.fence.add(self.nr.inventory.hosts[name] for name in names)

    def lock_for_turns(self, batch: Sequence[str]) -> None:
        """Lock all that counts on these hosts. Under `nr.run`, their site and their clusters have no lock until now."""
        self.lock_at_once(self.group_locks.lock_for_changes(batch, lambda: self.is_stopping))
        self.group_locks.lock_for_turns(batch, lambda: self.is_stopping)

    def _try_locks(self, names: Sequence[str]) -> bool:
        """Lock hosts. Return whether no other run can have one of them.

        A host that does not answer may be rebooting for another run. A login without root does not see the locks of other users.
        """
        try:
            self.lock_at_once(names)
        except LockedError:
            return False
        shells = [get_open_shell(self.nr.inventory.hosts[name]) for name in names]
        return bool(shells) and all(shell and shell.root for shell in shells)

    def unlock(self) -> None:
        """Release all locks of this run."""
        try:
            self._unlock_hosts(self.lock_attempts)
        finally:
            self.group_locks.release()
            self.fence.close()

    def _unlock_hosts(self, names: Iterable[str]) -> None:
        self.runner.map(names, lambda host: self.placement.unlock(host, self.nr.config, self.owner))
