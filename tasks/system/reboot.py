"""Reboot a host, and wait for it."""

from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from nornir.core.task import Task

from nornir_stack import (
    ConnectError,
    Duration,
    Node,
    RefusedError,
    Result,
    TimedOutError,
    UsageError,
    interrupts_host,
    observe,
    parses_arguments,
    read_script,
    sh,
)
from nornir_stack.tasks.system.time_limits import boot_seconds
from nornir_stack.text import join_words, parse_lists

# Runs a command that cuts the connection. By default a timer may be a minute late.
AFTER_ANSWER = ("systemd-run", "--quiet", "--on-active=3", "--timer-property=AccuracySec=1s")
_PROBE = read_script("boot_probe.sh")
_BOOT_ID = Path("/proc/sys/kernel/random/boot_id")
_ROLES_WITH_GUESTS = ("hypervisor", "compute")


@dataclass(frozen=True)
class Boot:
    """The present boot of a host.

    Attributes:
        boot_id: Changes with each boot.
        state: As `systemctl is-system-running` prints it, such as `running` or `degraded`.
        services: The services that are active.
    """

    boot_id: str
    kernel: str
    state: str
    failed_units: tuple[str, ...] = ()
    services: tuple[str, ...] = ()


@parses_arguments
@interrupts_host
def reboot(task: Task, *, timeout: Duration | None = None) -> Result[Boot | None]:
    """Reboot the host, and wait until its boot has ended. Return the new boot, or None in a dry run.

    Hosts that share a group reboot one after the other. If a service ran before and has failed afterwards, the task fails, and the
    next host does not reboot. It refuses this machine, and hosts with VMs. `maintenance.patch` reboots only the hosts that need it.

    Args:
        timeout: Seconds. By default 20 minutes, or `system: boot_timeout`.
    """
    if timeout is None:
        timeout = boot_seconds(task.nornir.inventory, [task.host.name])
    if not timeout > 0:
        raise UsageError(f"timeout: {timeout} is not a number of seconds.")
    node = Node(task)
    if any(map(task.host.has_parent_group, _ROLES_WITH_GUESTS)):
        raise RefusedError(f"{node.name}: a reboot would stop its VMs. Use maintenance.patch or maintenance.stop_machine.")
    before = _read_boot(node)
    if task.host.get("connection") == "local" or before.boot_id == own_boot_id():
        raise RefusedError(f"{node.name}: the run is on this machine, so it could not wait for it. Run `systemctl reboot`.")
    with node.gate.planning():
        start_reboot(node)
    if node.dry_run:
        return node.result(None)
    after = _wait_for_boot(node, before, timeout)
    if broken := [name for name in after.failed_units if name in before.services]:
        raise RefusedError(f"{node.name}: {join_words(broken)} failed after the reboot. Read `journalctl -b -u {broken[0]}`.")
    return node.result(after)


def start_reboot(node: Node) -> None:
    """Let the host reboot after it has answered."""
    node.change(*AFTER_ANSWER, "systemctl", "reboot", description="reboot", diff=f"+{node.name} reboots")


def own_boot_id() -> str | None:
    """Return the boot ID of this machine, by which a run recognizes it behind SSH too. None if it is not Linux."""
    return _BOOT_ID.read_text().strip() if _BOOT_ID.exists() else None


def _read_boot(node: Node) -> Boot:
    lines = parse_lists(observe(node, sh(_PROBE, label="read the state of the boot")).stdout)
    return Boot(
        boot_id=lines["boot-id"][0],
        kernel=lines["kernel"][0],
        state=lines["state"][0],
        failed_units=tuple(lines["failed"]),
        services=tuple(lines["active"]),
    )


def _wait_for_boot(node: Node, before: Boot, timeout: float) -> Boot:
    last: Boot | None = None

    def has_booted() -> bool:
        nonlocal last
        last = None
        with suppress(ConnectError, TimedOutError):
            last = _read_boot(node)
        return last is not None and last.boot_id != before.boot_id and last.state in {"running", "degraded"}

    is_done = node.wait_until("it has booted", has_booted, timeout=timeout, pause=2.0, check=False)
    if last is None:
        raise TimedOutError(f"{node.name}: no answer {timeout:g} s after the reboot. Look at its console.")
    if not is_done:
        phase = "shut down" if last.boot_id == before.boot_id else "finished its boot"
        raise TimedOutError(f"{node.name} has not {phase} after {timeout:g} s. Run `systemctl list-jobs` there.")
    return last
