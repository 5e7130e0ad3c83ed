"""The steps of `maintenance.patch` on one host."""

import os
from collections.abc import Mapping
from contextlib import suppress

from nornir.core.task import Task

from nornir_stack import ConnectError, Node, RefusedError, Result, TimedOutError, read_script, sh
from nornir_stack.tasks.maintenance.patching.pending_updates import PatchState, patch_state
from nornir_stack.tasks.system.door import (
    PACKAGE_TRANSACTION_SECONDS,
    boot_seconds,
    get_package_manager,
    shutdown_seconds,
    start_reboot,
)
from nornir_stack.text import format_diff, format_duration
lazy from nornir_stack.tasks.vm.door import start_anew

_STOP_SECONDS = 600.0  # a VM that is off only afterwards would stay off
_FRESH_MINUTES = 6 * 60  # older package lists are refreshed
_LISTS_ARE_FRESH = read_script("lists_are_fresh.sh")


def refresh_package_lists(task: Task) -> None:
    """Refresh the package lists, if they are older than six hours."""
    node = Node(task)
    if "fresh" not in node.read(sh(_LISTS_ARE_FRESH, str(_FRESH_MINUTES), label="age of the package lists")).lines:
        refresh = get_package_manager(node).refresh_command()
        node.change(refresh, description="refresh the package lists", idempotent=True)


def upgrade_packages(task: Task, *, in_service: bool = False) -> Result[PatchState]:
    """Install the updates. No package is removed, and changed configuration files stay.

    Args:
        in_service: Leave out the updates that would interrupt the users of this host.
    """
    node = Node(task)
    state = patch_state(task).value
    keep: list[str] = []
    if in_service:
        for restart in state.vital_restarts:
            keep += restart.packages
    packages = [package for package in state.updates.packages if package.split()[0] not in keep]
    if packages:
        node.change(
            get_package_manager(node).upgrade_command(keep=keep),
            description=f"upgrade {len(packages)} packages",
            diff=format_diff("packages", added=packages),
            timeout=PACKAGE_TRANSACTION_SECONDS,
        )
    return node.result(lambda: patch_state(task).value)


def reboot_host(task: Task, *, always: bool = False) -> Result[PatchState]:
    """Reboot the host if it needs a reboot, and wait for it."""
    node = Node(task)
    now = patch_state(task).value
    if not (always or now.reboot_reason):
        return node.result(now)
    if now.has_fixed_kernel:
        start_anew(node, shutdown_seconds(task.nornir.inventory, [node.name], _STOP_SECONDS))
    else:
        start_reboot(node)
    return node.result(lambda: _wait_for_reboot(task, now.boot_id))


def useless_reboot_problems(booted: Mapping[str, PatchState]) -> list[str]:
    """Name the hosts that have just booted, and still need a reboot."""
    return [
        f"{host} has rebooted, and still needs a reboot: {state.reboot_reason}. Check what its boot loader and its units start."
        for host, state in booted.items()
        if state.reboot_reason
    ]


def reboot_after_exit(task: Task) -> None:
    """Reboot this machine when this process has written its report and ended, but in two minutes at the latest."""
    node = Node(task)
    script = f"timeout 120 tail --pid={os.getpid()} -f /dev/null; sleep 3; systemctl reboot"
    node.change("systemd-run", "--quiet", "sh", "-c", script, description="reboot", diff=f"+{node.name} reboots")


def wait_for_boot(task: Task) -> Result[PatchState]:
    """Wait until the host answers and its boot has ended."""
    return Node(task).result(_wait_for_reboot(task, boot_id=""))


def _wait_for_reboot(task: Task, boot_id: str) -> PatchState:
    """Wait until the next boot has ended. If only that takes too long, return what runs by then."""
    node = Node(task)
    now = PatchState(boot_id=boot_id)

    def has_booted() -> bool:
        nonlocal now
        with suppress(ConnectError, TimedOutError):
            now = patch_state(task).value
        return now.boot_id != boot_id and not now.booting

    timeout = boot_seconds(task.nornir.inventory, [node.name])
    node.wait_until("it has booted", has_booted, timeout=timeout, pause=2.0, check=False)
    if now.boot_id != boot_id:
        return now
    raise RefusedError(
        f"{node.name}: no answer {format_duration(timeout, roughly=True)} after the reboot. Look at its console."
        " If it is only slow, raise 'system: boot_timeout'."
    )
