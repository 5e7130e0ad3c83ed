"""Services: the state of systemd units, and changes to it."""

import shlex
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, replace
from typing import ClassVar, Literal

from nornir.core.task import Task

from nornir_stack import (
    Command,
    CommandError,
    Duration,
    Node,
    Output,
    RefusedError,
    Result,
    UsageError,
    command,
    continues_dry_run,
    interrupts_host,
    parses_arguments,
    read_script,
    sh,
)
from nornir_stack.tasks.system.settings import MIN_UPTIME, SERVICE_START_SECONDS
from nornir_stack.tasks.system.systemd.planned_starts import find_planned_start, forget_start
from nornir_stack.text import parse_pairs

SETTLE_SECONDS = 90
_MOST_RESTARTS = 2  # systemd may restart a service that came up before something that it needs
_RELOADS = "/run/nornir-stack-reloads"  # systemd forgets when a unit was reloaded. After a boot its start counts
_JOURNAL_LINES = "20"
_RUNNING_STATES = frozenset({"active", "reloading", "refreshing"})
_TRANSITION_STATES = frozenset({"activating", "deactivating", "reloading", "refreshing", "maintenance"})
_STATE = read_script("unit_state.sh")
_EXPLAIN = read_script("explain_unit.sh")


@dataclass(frozen=True)
class UnitState:
    """The state of a unit, as `systemctl show` prints it."""

    COLUMNS: ClassVar = ("name", "active_state", "sub_state", "file_state", "pid", "restarts")

    name: str
    load_state: str
    active_state: str
    sub_state: str
    file_state: str
    result: str = "success"
    pid: int = 0
    restarts: int = 0
    active_since: int = 0  # microseconds after boot, changes with a restart
    needs_daemon_reload: bool = False
    can_reload: bool = False

    @property
    def exists(self) -> bool:
        return self.load_state != "not-found"

    @property
    def running(self) -> bool:
        return self.active_state in _RUNNING_STATES

    @property
    def enabled(self) -> bool:
        return self.file_state in {"enabled", "enabled-runtime", "enabled-sysv", "enabled-partly"}

    @property
    def masked(self) -> bool:
        return self.load_state == "masked" or self.file_state in {"masked", "masked-runtime"}

    @property
    def settled(self) -> bool:
        return self.active_state not in _TRANSITION_STATES


@dataclass(frozen=True)
class _Start:
    """A service that has started. `seen_at` is when it had this state, in monotonic time."""

    name: str
    state: UnitState
    seen_at: float
    min_uptime: float


_UNCHECKED_STARTS: ContextVar[dict[str, _Start] | None] = ContextVar("unchecked_starts", default=None)


@contextmanager
def one_uptime_check(node: Node) -> Iterator[None]:
    """Check at the end of the block that the services of the block stay up. So they share one wait."""
    starts: dict[str, _Start] = {}
    outer = _UNCHECKED_STARTS.set(starts)
    try:
        yield
    finally:
        _UNCHECKED_STARTS.reset(outer)
    for start in starts.values():
        _require_uptime(node, start)


@parses_arguments
def service_status(task: Task, *, unit: str) -> Result[UnitState]:
    """Show the state of a service."""
    node = Node(task)
    return node.result(node.gate.recent(("unit", unit), lambda: read_unit(node, unit), max_age=0))


def list_running(node: Node, units: Sequence[str]) -> tuple[str, ...]:
    """List the running units among `units`, in the same order and in one round trip."""
    found = node.read("systemctl", "is-active", "--", *units, exit_codes=None)
    if len(found.lines) != len(units):  # systemd did not answer
        raise CommandError(found)
    return tuple(unit for unit, state in zip(units, found.lines, strict=True) if state in _RUNNING_STATES)


@continues_dry_run
def service(
    task: Task,
    *,
    unit: str,
    state: Literal["started", "stopped"] | None = None,
    enabled: bool | None = None,
    masked: bool | None = None,
    min_uptime: Duration = MIN_UPTIME,
) -> Result[UnitState]:
    """Start, stop, enable, disable, mask or unmask a service. Never restarts it.

    If the service does not start, the error has the end of its journal.

    Args:
        unit: The systemd unit.
        state: By default the service keeps running or stays stopped.
        enabled: Start it at boot.
        masked: Prevent every start.
        min_uptime: Seconds for which the service must stay up after its start.
    """
    check_min_uptime(min_uptime)
    node = Node(task)

    def is_as_wanted(seen: UnitState) -> bool:
        return seen.exists and seen.settled and not systemctl_verbs(seen, state=state, enabled=enabled, masked=masked)

    current = node.gate.recent(("unit", unit), lambda: read_unit(node, unit, seconds=SETTLE_SECONDS), is_usable=is_as_wanted)
    current = _after_planned_start(node, current)
    if not current.exists and not node.dry_run:
        if state != "started" and not enabled and masked is None:
            return node.result(current)
        _check_exists(node, current)
    # A timer with a rejected file is `active`, but never runs.
    if state == "started" and current.running and current.load_state == "bad-setting":
        raise RefusedError(
            f"{node.name}: systemd rejected the file of {current.name}. "
            f"Check it with `systemd-analyze verify {current.name}`, then run `systemctl daemon-reload` and restart the unit."
        )
    for verb in systemctl_verbs(current, state=state, enabled=enabled, masked=masked):
        run_systemctl(node, verb, current)
    if not current.exists:  # In a dry run, an earlier part of the chain may install it.
        return node.result(lambda: read_unit(node, unit))
    if not node.gate.changes:
        return node.result(current)
    return node.result(lambda: _wait_for_unit(node, unit, state, min_uptime=0 if current.running else min_uptime))


@continues_dry_run
@interrupts_host
def restart_service(task: Task, *, unit: str, min_uptime: Duration = MIN_UPTIME) -> Result[UnitState]:
    """Restart a service, and wait until it is running. Hosts that replace each other restart it one after the other.

    Args:
        unit: The systemd unit.
        min_uptime: Seconds for which the service must stay up. Otherwise the task fails, and the next host does not restart.
    """
    return restart_unit(task, unit=unit, min_uptime=min_uptime)


def restart_unit(task: Task, *, unit: str, min_uptime: float = MIN_UPTIME) -> Result[UnitState]:
    """Restart a service as a step of another task. Only a service that may have clients waits for its turn."""
    check_min_uptime(min_uptime)
    node = Node(task)
    current = read_unit(node, unit)
    _check_exists(node, current)
    run_systemctl(node, "restart", current)
    return node.result(lambda: _wait_for_unit(node, unit, "started", min_uptime=min_uptime))


@continues_dry_run
def reload_service(task: Task, *, unit: str, min_uptime: Duration = MIN_UPTIME) -> Result[UnitState]:
    """Reload the configuration of a running service. Raises RefusedError if it is stopped or cannot reload.

    Args:
        unit: The systemd unit.
        min_uptime: Seconds for which the service must stay up afterwards.
    """
    check_min_uptime(min_uptime)
    node = Node(task)
    current = read_unit(node, unit)
    _check_exists(node, current)
    if current.exists and not (_after_planned_start(node, current).running and current.can_reload):
        problem = "cannot reload its configuration" if current.running else f"is {current.active_state}"
        raise RefusedError(f"{node.name}: {unit} {problem}. Restart it instead.")
    run_systemctl(node, "reload", current)
    if not node.dry_run:
        note = sh('mkdir -p -- "${1%/*}" && touch -- "$1"', reload_note(unit), label=f"note the reload of {unit}")
        node.connection.run(note, timeout=SETTLE_SECONDS).check()
    return node.result(lambda: _wait_for_unit(node, unit, "started", min_uptime=min_uptime))


def reload_note(unit: str) -> str:
    """Return the file whose time is that of the last `reload_service`."""
    return f"{_RELOADS}/{unit.removesuffix('.service')}"


def systemctl_verbs(
    unit: UnitState, *, state: Literal["started", "stopped"] | None, enabled: bool | None, masked: bool | None
) -> tuple[str, ...]:
    """List the necessary verbs of systemctl in order. Raises UsageError for arguments that contradict each other."""
    if masked and (state == "started" or enabled):
        raise UsageError(f"{unit.name}: a masked service cannot be started or enabled")
    stays_masked = unit.masked if masked is None else masked
    if stays_masked and not masked and (state == "started" or enabled):
        raise RefusedError(
            f"{unit.name} is masked, so it must not start. To allow that, run system.service unit={unit.name} masked=no."
        )
    verbs = []
    # --runtime undoes what is valid until the next boot only. Without it, the change is permanent (systemctl(1)).
    if masked is False and unit.masked:
        verbs.append("unmask --runtime" if unit.file_state == "masked-runtime" else "unmask")
    if state == "stopped" and (unit.running or unit.active_state == "activating"):
        verbs.append("stop")
    # systemd does not show whether a masked unit is enabled, and cannot disable it. A static unit cannot be enabled.
    if enabled and unit.file_state not in {"enabled", "enabled-sysv", "static", "indirect", "generated", "alias"}:
        verbs.append("enable")
    if enabled is False and (unit.enabled or (unit.masked and not stays_masked)):
        verbs.append("disable --runtime" if unit.file_state == "enabled-runtime" else "disable")
    if masked and (not unit.masked or unit.file_state == "masked-runtime"):
        verbs.append("mask")
    if state == "started" and not unit.running:
        verbs.append("start")
    return tuple(verbs)


def parse_unit_state(text: str) -> UnitState:
    """Parse the output of `systemctl show`."""
    values = parse_pairs(text, "=")
    return UnitState(
        name=values["Id"],
        load_state=values["LoadState"],
        active_state=values["ActiveState"],
        sub_state=values["SubState"],
        file_state=values.get("UnitFileState", ""),
        result=values.get("Result", "success"),
        pid=int(values.get("MainPID") or 0),
        restarts=int(values.get("NRestarts") or 0),
        active_since=int(values.get("ActiveEnterTimestampMonotonic") or 0),
        needs_daemon_reload=values.get("NeedDaemonReload") == "yes",
        can_reload=values.get("CanReload") == "yes",
    )


def read_unit(node: Node, name: str, *, seconds: int = 0, twice: bool = False) -> UnitState:
    """Read a unit. Wait up to `seconds` while its state changes."""
    if any(character in name for character in "*?["):
        raise UsageError(f"unit: '{name}' is a pattern. Name one unit.")
    show = sh(_STATE, name, str(seconds * 5), "1" if twice else "0", label=f"read the state of {name}")
    shown = node.read(show, timeout=seconds + 60.0)
    if not shown.text:
        why = shown.stderr.strip().partition("\n")[0]
        if "unit name" in why.lower():
            raise UsageError(f"unit: '{name}' is not the name of a unit. For a template, write NAME@INSTANCE.")
        raise RefusedError(f"{node.name}: cannot read the state of {name} ({why}). Check that the host runs systemd.")
    return parse_unit_state(shown.stdout)


def _after_planned_start(node: Node, unit: UnitState) -> UnitState:
    """Return the state that a unit would have if an earlier task of this dry run starts it."""
    start = find_planned_start(node, unit.name)
    if start is None:
        return unit
    return replace(unit, load_state="loaded", active_state="active", sub_state="running", file_state=start.file_state)


def _check_exists(node: Node, unit: UnitState) -> None:
    if not unit.exists and not node.dry_run:
        raise RefusedError(f"{node.name}: the service {unit.name} does not exist. Check the name, or install its package.")


def run_systemctl(node: Node, verb: str, unit: UnitState) -> None:
    if verb in {"start", "restart", "reload", "enable"} and unit.needs_daemon_reload:
        node.change("systemctl", "daemon-reload", idempotent=True)
    # systemd refuses a start after too many in a short time. It also counts its own restarts of a unit that has not failed yet.
    if verb in {"start", "restart"} and (unit.active_state == "failed" or unit.restarts):
        node.change("systemctl", "reset-failed", "--", unit.name, idempotent=True)
    if verb in {"stop", "restart"} and unit.running:
        node.wait_for_turn(active_since=unit.active_since / 1_000_000)
    words = ("systemctl", *verb.split(), "--", unit.name)
    # For a unit that also has an init script, Debian updates the links of sysvinit, and systemd reads all units three times.
    skip = () if unit.file_state.endswith("-sysv") else ("env", "SYSTEMCTL_SKIP_SYSV=1")
    change = Command((*skip, *words), label=shlex.join(words))
    if verb.startswith(("stop", "disable", "mask")):
        forget_start(node, unit.name)
    try:
        node.change(change, timeout=SERVICE_START_SECONDS, idempotent=verb != "restart")
    except CommandError as error:
        raise _unit_error(node, unit.name, error.output) from None


def check_min_uptime(seconds: float) -> None:
    if not 0 <= seconds <= SERVICE_START_SECONDS:
        raise UsageError(f"min_uptime: {seconds:g} is not between 0 and {SERVICE_START_SECONDS:g} seconds.")


def _wait_for_unit(node: Node, name: str, state: str | None, *, min_uptime: float) -> UnitState:
    if state == "started":
        return wait_for_start(node, name, min_uptime)
    unit = read_unit(node, name, seconds=SETTLE_SECONDS)
    if state == "stopped" and unit.running:
        raise RefusedError(
            f"{node.name}: {name} runs again after its stop. Stop the socket or timer that starts it, or set masked=yes."
        )
    return unit


def wait_for_start(node: Node, name: str, min_uptime: float) -> UnitState:
    unit = _read_running_unit(node, name, twice=not min_uptime)
    # A timer, a socket or a script that has exited has no process that could end.
    if not min_uptime or unit.sub_state != "running":
        return unit
    start = _Start(name, unit, time.monotonic(), min_uptime)
    unchecked = _UNCHECKED_STARTS.get()
    if unchecked is None:
        return _require_uptime(node, start)
    unchecked[name] = start
    return unit


def check_restart(node: Node, name: str) -> None:
    """Require that a service stays up after `systemctl try-restart`. One that was stopped need not run."""
    if not node.dry_run and read_unit(node, name).active_state != "inactive":
        wait_for_start(node, name, MIN_UPTIME)


def _require_uptime(node: Node, start: _Start) -> UnitState:
    """Wait until a service has run for its minimum time. If systemd restarts it, the time begins again."""
    for _ in range(_MOST_RESTARTS + 1):
        remaining = start.seen_at + start.min_uptime - time.monotonic()
        node.gate.wait(max(remaining, 0), f"check that {start.name} stays up")
        unit = _read_running_unit(node, start.name)
        if (unit.active_since, unit.restarts) == (start.state.active_since, start.state.restarts):
            return unit
        start = replace(start, state=unit, seen_at=time.monotonic())
    raise _start_error(
        node, start.name, f"{start.name} does not stay up for {start.min_uptime:g} s. systemd keeps restarting it"
    )


def _read_running_unit(node: Node, name: str, *, twice: bool = False) -> UnitState:
    unit = read_unit(node, name, seconds=SETTLE_SECONDS, twice=twice)
    if not (unit.running and unit.settled):
        raise _start_error(node, name, f"{name} is {unit.active_state} after its start ({unit.sub_state}, {unit.result})")
    return unit


def _start_error(node: Node, name: str, problem: str) -> CommandError:
    return _unit_error(node, name, Output(command("systemctl", "start", name), 1, b"", problem.encode(), 0.0))


def _unit_error(node: Node, name: str, failed: Output) -> CommandError:
    """Return the error of a command with the unit's status and the end of its journal."""
    details = node.read(sh(_EXPLAIN, name, _JOURNAL_LINES, label=f"journal of {name}"), exit_codes=None).stdout
    text = f"{failed.stderr.strip()}\n{details}"
    return CommandError(replace(failed, err=text.encode("utf-8", "surrogateescape")))
