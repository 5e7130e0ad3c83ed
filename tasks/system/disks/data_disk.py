"""A disk for the data of a server: partition, file system, label, /etc/fstab, mount and owner."""

import re
from functools import partial
from uuid import uuid4

from nornir.core.task import Task

from nornir_stack import Command, Node, RefusedError, Result, UsageError, observe, parses_arguments, read_script, sh
from nornir_stack.tasks.system.disks import fstab
from nornir_stack.tasks.system.disks.data_disk_plan import (
    MAX_LABEL_LENGTH,
    DesiredDisk,
    DiskStep,
    Filesystem,
    fstab_entry,
    plan_disk,
)
from nornir_stack.tasks.system.disks.keep_mounts import keep_mounts
from nornir_stack.tasks.system.disks.read_disk import partition_path, read_disk
from nornir_stack.tasks.system.facts import get_family
from nornir_stack.tasks.system.software.packages import packages

WIPE = read_script("wipe.sh")
_PARTITION = read_script("partition.sh")
_MOUNT = read_script("mount.sh")
_MKFS = read_script("mkfs.sh")
_LABEL = read_script("label.sh")
PACKAGES = {
    "sfdisk": {"debian": "fdisk", "redhat": "util-linux"},
    "mkfs.ext4": {"debian": "e2fsprogs", "redhat": "e2fsprogs"},
    "mkfs.xfs": {"debian": "xfsprogs", "redhat": "xfsprogs"},
}
_DRY_RUN_UUID = "OF-THE-NEW-FILE-SYSTEM"


@parses_arguments
def data_disk(
    task: Task,
    *,
    device: str,
    mount: str,
    filesystem: Filesystem = "ext4",
    label: str,
    owner: str = "root:root",
    partition: bool = True,
    confirm: str = "",
) -> Result[str]:
    """Format a disk and mount it by UUID, even after a reboot. Return the UUID.

    A disk that already has this file system is adopted, and an interrupted run continues. A disk in use is never formatted.

    Args:
        device: A path in /dev.
        partition: False formats the whole device, without a partition table.
        confirm: The token that the refusal printed. Necessary if the disk is not empty: all its data are deleted.
    """
    desired = DesiredDisk(device, mount.rstrip("/"), filesystem, label, owner, partition)
    _check_arguments(desired)
    node = Node(task)
    real = observe(node, "readlink", "-m", "--", desired.mount).text
    if real != desired.mount:  # the kernel lists a mount by its real path
        raise RefusedError(f"{node.name}: the mount point {desired.mount} leads to {real}. Set mount={real}.")
    disk, state = read_disk(node, device, desired.mount)
    steps = plan_disk(disk, state, desired, uuid=_DRY_RUN_UUID if node.dry_run else str(uuid4()), confirm=confirm)
    _install_tools(task, steps, state.tools)
    with keep_mounts(node, desired.mount):
        for step in steps:
            _run_step(node, disk.path, desired, step)
    return node.result(lambda: _read_uuid(node, desired))


def _check_arguments(desired: DesiredDisk) -> None:
    if desired.filesystem not in MAX_LABEL_LENGTH:
        raise UsageError(f"filesystem: {desired.filesystem!r} is neither ext4 nor xfs")
    longest = MAX_LABEL_LENGTH[desired.filesystem]
    if not re.fullmatch(r"[A-Za-z0-9][\w.-]*", desired.label) or len(desired.label) > longest:
        raise UsageError(f"label: {desired.label!r} is not valid. Use up to {longest} letters, digits, '_', '.' and '-'.")
    if not desired.device.startswith("/dev/"):
        raise UsageError(f"device: {desired.device!r} is not a path in /dev")
    if not re.fullmatch(r"/[^\s]+", desired.mount):
        raise UsageError(f"mount: {desired.mount!r} is not an absolute path without white space")


def _install_tools(task: Task, steps: list[DiskStep], installed: tuple[str, ...]) -> None:
    tools = {"sfdisk" for step in steps if step.action == "partition"}
    tools |= {f"mkfs.{step.arguments[0]}" for step in steps if step.action == "mkfs"}
    if missing := tools.difference(installed):
        family = get_family(Node(task)).name
        packages(task, present=sorted(PACKAGES[tool][family] for tool in missing))


def _run_step(node: Node, disk: str, desired: DesiredDisk, step: DiskStep) -> None:
    if step.action == "fstab":
        edit = partial(fstab.with_mount, wanted=fstab_entry(desired, *step.arguments))
        node.edit_lines(fstab.PATH, edit, ignore_pending=True)
    else:
        command, description = _step_command(disk, step)
        node.change(command, description=description)


def _step_command(disk: str, step: DiskStep) -> tuple[Command, str]:  # noqa: PLR0911  one case a step
    """Return the command of a step and its description."""
    target = step.target
    match step.action, *step.arguments:
        case "wipe", *_:
            return sh(WIPE, target), f"wipe {target}, as confirmed"
        case "partition", name:
            return sh(_PARTITION, disk, partition_path(disk, 1), name), f"create a GPT with the partition '{name}' on {target}"
        case "mkfs", filesystem, label, uuid:
            return sh(_MKFS, target, filesystem, label, uuid), f"format {target} with {filesystem}, label '{label}'"
        case "label", filesystem, label, mount:
            return sh(_LABEL, target, filesystem, label, mount), f"set the label of {target} to '{label}'"
        case "mount", mount, owner:
            return sh(_MOUNT, mount, owner), f"mount {target} on {mount}, owner {owner}"
        case "owner", owner:
            return sh('chown -- "$2" "$1"', target, owner), f"set the owner of {target} to {owner}"
        case _:
            return sh(_PARTITION, disk, target, ""), f"create the device node {target}"


def _read_uuid(node: Node, desired: DesiredDisk) -> str:
    """Read the UUID of the mounted file system. Raises RefusedError if it is not mounted."""
    found = node.read("findmnt", "-n", "-o", "UUID,FSTYPE", "-M", desired.mount, exit_codes=None).text.split()
    if not found:
        raise RefusedError(
            f"{node.name}: {desired.mount} is not mounted after all steps. See `findmnt {desired.mount}` and `journalctl -k`."
        )
    if len(found) > 1 and found[-1] == desired.filesystem:
        return found[0]
    # In a container findmnt has no UUID, because udev does not run. /etc/fstab has the UUID.
    entries = fstab.parse_fstab((node.read_file(fstab.PATH) or "").splitlines())
    return next((entry.source.removeprefix("UUID=") for entry in entries if entry.mount == desired.mount), "")
