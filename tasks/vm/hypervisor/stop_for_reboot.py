"""Shut down the VMs of a machine before its reboot, and start them again. Like the rest of patching, this needs only a shell."""

from collections.abc import Sequence

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, join_words, read_script, sh
from nornir_stack.tasks.system.door import shutdown_seconds
from nornir_stack.tasks.vm.hypervisor.virsh import ASK_LIBVIRT

LIST_VMS = ASK_LIBVIRT + read_script("list_vms.sh")
_VIRSH = ("virsh", "-q", "-c", "qemu:///system")
# libvirt may start the VM at the same moment.
_START = 'virsh -q -c qemu:///system start "$1" || virsh -q -c qemu:///system list --name | grep -qxF -e "$1"'


def active_vms(task: Task) -> Result[dict[str, str]]:
    """Show the VMs that are on, each with its kind: `running`, `paused`, `transient` or `instance`."""
    node = Node(task)
    return node.result(_read_vms(node))


def _read_vms(node: Node) -> dict[str, str]:
    rows = [line.split(" ", 1) for line in node.read(sh(LIST_VMS, label="list the VMs that are on")).lines]
    return {name: kind for kind, name in rows}


def shut_down_vms(task: Task, *, vms: Sequence[str]) -> None:
    """Ask VMs to shut down, and wait until no VM is on. None is switched off by force.

    Raises:
        RefusedError: A VM is still on. A reboot could damage its file systems.
    """
    node = Node(task)
    for vm in _read_vms(node):
        if vm in vms:
            node.change(*_VIRSH, "shutdown", vm, description=f"shut down {vm}", idempotent=True)
    if node.dry_run:
        return
    timeout = shutdown_seconds(task.nornir.inventory, [node.name, *vms])
    left = node.wait_until(
        "its VMs are off", lambda: _read_vms(node), lambda active: not active, timeout=timeout, pause=2.0, check=False
    )
    if left:
        raise RefusedError(
            f"{node.name} does not stop, because these VMs are still on: {join_words(list(left))}. Run maintenance.resume."
            " Then shut them down from inside or raise 'system: shutdown_timeout', and repeat your first command.",
            run="maintenance.resume",
        )


def start_vms(task: Task, *, vms: Sequence[str]) -> None:
    """Start those of these VMs that libvirt did not start at boot."""
    node = Node(task)
    active = _read_vms(node)
    for vm in vms:
        if vm not in active:
            node.change(sh(_START, vm, label=f"start {vm}"), idempotent=True)
