"""The steps of `maintenance.patch` on one host."""

import os
from contextlib import suppress
from typing import Any

from nornir.core.task import Task

from nornir_stack import ConnectError, Node, RefusedError, Result, TimedOutError, read_script, sh
from nornir_stack.tasks.galera.member.observe import member_status
from nornir_stack.tasks.galera.member.service import wait_for_mariadb_upgrade
from nornir_stack.tasks.galera.steps.rolling import restart_member
from nornir_stack.tasks.maintenance.pending_updates import PendingUpdates, pending_updates
from nornir_stack.tasks.system.facts import get_family
from nornir_stack.tasks.system.packages import LOCK_SECONDS, MANAGERS, TRANSACTION_SECONDS
from nornir_stack.tasks.system.reboot import REBOOT_SECONDS, start_reboot
from nornir_stack.tasks.system.services import service
from nornir_stack.text import format_diff, format_duration

_LISTS_ARE_FRESH = read_script("lists_are_fresh.sh")


def refresh_package_lists(task: Task) -> Result[None]:
    """Refresh the package lists, if they are older than six hours."""
    node = Node(task)
    if "fresh" not in node.read(sh(_LISTS_ARE_FRESH, label="age of the package lists")).lines:
        refresh = MANAGERS[get_family(node).manager].refresh_command(LOCK_SECONDS)
        node.change(refresh, description="refresh the package lists", idempotent=True)
    return node.result()


def upgrade_packages(task: Task) -> Result[PendingUpdates]:
    """Install all updates. No package is removed, changed configuration files stay, and no service restarts by itself."""
    node = Node(task)
    packages = pending_updates(task).value.packages
    if packages:
        node.change(
            MANAGERS[get_family(node).manager].upgrade_command(LOCK_SECONDS),
            description=f"upgrade {len(packages)} packages",
            diff=format_diff("packages", added=packages),
            timeout=TRANSACTION_SECONDS,
        )
    return node.result(lambda: pending_updates(task).value)


def reboot_host(task: Task) -> Result[PendingUpdates]:
    """Reboot the host if it needs a reboot, and wait for it, at most ten minutes."""
    node = Node(task)
    now = pending_updates(task).value
    if not now.reboot_reason:
        return node.result(now)
    start_reboot(node)
    return node.result(lambda: _wait_for_reboot(task, now.boot_id))


def reboot_after_exit(task: Task) -> Result[None]:
    """Reboot this machine when this process has written its report and ended, but in two minutes at the latest."""
    node = Node(task)
    script = f"timeout 120 tail --pid={os.getpid()} -f /dev/null; sleep 3; systemctl reboot"
    node.change("systemd-run", "--quiet", "sh", "-c", script, description="reboot", diff=f"+{node.name} reboots")
    return node.result()


def wait_for_boot(task: Task) -> Result[PendingUpdates]:
    """Wait until the host answers and its boot has ended, at most ten minutes."""
    return Node(task).result(_wait_for_reboot(task, boot_id=""))


def _wait_for_reboot(task: Task, boot_id: str) -> PendingUpdates:
    """Wait until the next boot has ended. If only that takes too long, return what runs by then."""
    node = Node(task)
    now = PendingUpdates(boot_id=boot_id)

    def has_booted() -> bool:
        nonlocal now
        with suppress(ConnectError, TimedOutError):
            now = pending_updates(task).value
        return now.boot_id != boot_id and not now.booting

    node.wait_until("it has booted", has_booted, timeout=REBOOT_SECONDS, pause=2.0, check=False)
    if now.boot_id != boot_id:
        return now
    raise RefusedError(
        f"{node.name}: no answer {format_duration(REBOOT_SECONDS, roughly=True)} after the reboot. Look at its console."
    )


def start_upgraded_member(task: Task) -> Result[Any]:
    """Start the member, unless systemd did. Wait until mariadb-upgrade has updated its system tables."""
    now = member_status(task)
    if not now.value.synced:
        return restart_member(task)
    wait_for_mariadb_upgrade(Node(task))
    return now


def set_keepalived(task: Task, *, running: bool) -> Result[Any]:
    """Start or stop keepalived. Without it another load balancer takes the virtual IP."""
    return service(task, unit="keepalived.service", state="started" if running else "stopped")
