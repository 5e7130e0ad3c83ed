"""Plan the steps that give a disk the declared file system, or explain why that is not safe."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Literal

from nornir_stack import RefusedError, Size
from nornir_stack.tasks.system.disks import fstab
from nornir_stack.tasks.system.disks.read_disk import Disk, MountState, Partition, partition_path
from nornir_stack.text import require_confirmation

Filesystem = Literal["ext4", "xfs"]
# xfsprogs 5.19 and later refuse less than 300 MB. Both sizes include the partition table.
MIN_SIZE: dict[str, Size] = {"ext4": Size.parse("16M"), "xfs": Size.parse("304M")}
MAX_LABEL_LENGTH = {"ext4": 16, "xfs": 12}


@dataclass(frozen=True)
class DesiredDisk:
    """The declared file system and its mount point."""

    device: str
    mount: str
    filesystem: Filesystem
    label: str
    owner: str = "root:root"
    partition: bool = True

    @property
    def partition_name(self) -> str:
        """The name in the partition table. It identifies our partition if a run stopped before mkfs."""
        return f"nornir-stack:{self.label}"


@dataclass(frozen=True)
class DiskStep:
    """One change."""

    action: str  # wipe, partition, node, mkfs, label, fstab, mount or owner
    target: str  # a device or a directory
    arguments: tuple[str, ...] = ()


def plan_disk(disk: Disk, state: MountState, desired: DesiredDisk, *, uuid: str, confirm: str = "") -> list[DiskStep]:
    """Plan the steps in order. An empty list means that the disk is in the declared state.

    Raises RefusedError if the disk is in use or unsuitable, and if it has data and `confirm` is not the token of these data.

    Args:
        uuid: The UUID for a new file system.
    """
    disk.check_usable()
    _check_suitable(disk, desired)
    target = _find_target(disk, desired)
    if target and _is_desired(target, disk, state, desired):
        _check_mount_point(disk, state, desired, target.path)
        return _adoption_steps(target, state, desired, (*_network_mount_options(disk), *state.flags))
    disk.check_unused()
    _check_mount_point(disk, state, desired, "")
    # The fstab line is written after mkfs. So with this line, an empty partition of ours is not from an interrupted run.
    in_fstab = any(entry.mount == desired.mount for entry in fstab.parse_fstab(list(state.fstab)))
    is_damaged = target is not None and not target.signature and in_fstab
    if target and not target.signature and not is_damaged:
        return _creation_steps(disk, target, desired, uuid)
    hint = (
        f"/etc/fstab mounts {desired.mount} from here, so a damaged file system is possible, see fsck(8). "
        if is_damaged
        else ""
    )
    return [*wipe_steps([disk], confirm, hint), *_creation_steps(disk, None, desired, uuid)]


def _list_contents(disk: Disk) -> list[str]:
    """List what a wipe of the disk would delete. The list is empty if the disk is."""
    contents = [str(disk.signature)] if disk.signature else [f"signature of {kind}" for kind in disk.other_signatures]
    contents += [f"{part.path}: {part.signature or 'unknown data'}" for part in disk.partitions]
    if not contents and disk.data_checksum:
        return [f"data of an unknown type, checksum {disk.data_checksum}"]
    return contents


def wipe_steps(disks: Sequence[Disk], confirm: str, hint: str = "") -> list[DiskStep]:
    """Plan the wipe of the disks that are not empty. Raises RefusedError unless `confirm` is the token of all their contents."""
    used = [disk for disk in disks if disk.has_contents]
    if len(used) == 1:
        require_confirmation(confirm, f"{used[0]} is not empty. {hint}This deletes:", _list_contents(used[0]))
    elif used:
        contents = [f"{disk}: {content}" for disk in used for content in _list_contents(disk)]
        require_confirmation(confirm, f"{len(used)} disks are not empty. {hint}This deletes:", contents)
    return [DiskStep("wipe", disk.path) for disk in used]


def fstab_entry(desired: DesiredDisk, uuid: str, *options: str) -> fstab.Entry:
    """Return the line for /etc/fstab.

    With `nofail` a host without the disk still boots and can be repaired. `require_mount` keeps the server from starting.
    """
    check = "2" if desired.filesystem == "ext4" else "0"  # fsck.xfs does nothing
    all_options = ",".join(["defaults", "nofail", *options])
    return fstab.Entry(f"UUID={uuid}", desired.mount, desired.filesystem, all_options, check=check)


def _check_suitable(disk: Disk, desired: DesiredDisk) -> None:
    if disk.manual_iscsi_target:
        raise RefusedError(
            f"{disk} belongs to the iSCSI target {disk.manual_iscsi_target}, which is not connected at boot. Run `iscsiadm"
            f" -m node -T {disk.manual_iscsi_target} -o update -n node.startup -v automatic`."
        )
    smallest = MIN_SIZE[desired.filesystem]
    if disk.size < smallest:
        raise RefusedError(f"{disk} has {disk.size} bytes, and {desired.filesystem} needs {smallest}. Choose a larger disk.")
    if desired.partition and disk.is_partition:
        raise RefusedError(f"{disk} is a partition. Use the whole disk, or set partition=no.")
    if desired.partition and disk.path.startswith("/dev/dm-"):
        raise RefusedError(
            f"{disk} is a device of multipath, LVM or LUKS, where the kernel has no partitions. Set partition=no."
        )


def _find_target(disk: Disk, desired: DesiredDisk) -> Partition | None:
    """Find the place of the file system: the device itself, the mounted partition, or our partition."""
    if not desired.partition:
        return Partition(0, disk.path, signature=disk.signature) if disk.signature.kind else None
    mounted = {source for mount, source in disk.mounts if mount == desired.mount}
    for partition in disk.partitions:
        if partition.path in mounted or partition.signature.label == desired.label:
            return partition
    only = disk.partitions[0] if len(disk.partitions) == 1 else None
    return only if only and only.name == desired.partition_name else None


def _is_desired(target: Partition, disk: Disk, state: MountState, desired: DesiredDisk) -> bool:
    """Check for the declared type with the declared label, or at the declared mount point (now, or by fstab)."""
    found = target.signature
    names = {target.path, f"UUID={found.uuid}", f"/dev/disk/by-uuid/{found.uuid}", f"LABEL={found.label}"}
    entries = fstab.parse_fstab(list(state.fstab))
    return found.kind == desired.filesystem and (
        found.label == desired.label
        or any(entry.mount == desired.mount and entry.source in names for entry in entries)
        or (desired.mount, target.path) in disk.mounts
    )


def _network_mount_options(disk: Disk) -> tuple[str, ...]:
    """Return `_netdev` for a disk on the network.

    Else systemd unmounts the disk after the network is down: it sees only a local type of file system (systemd.mount(5)).
    """
    return (fstab.NETWORK_OPTION,) if disk.is_remote else ()


def _adoption_steps(target: Partition, state: MountState, desired: DesiredDisk, options: tuple[str, ...]) -> list[DiskStep]:
    lines = list(state.fstab)
    steps = [] if target.has_device_node or state.source else [DiskStep("node", target.path)]
    if target.signature.label != desired.label:
        mounted = desired.mount if state.source else ""
        steps.append(DiskStep("label", target.path, (desired.filesystem, desired.label, mounted)))
    if fstab.with_mount(lines, fstab_entry(desired, target.signature.uuid, *options)) != lines:
        steps.append(DiskStep("fstab", target.path, (target.signature.uuid, *options)))
    if not state.source:
        steps.append(DiskStep("mount", target.path, (desired.mount, desired.owner)))
    elif not f"{state.owner}:".startswith(f"{desired.owner.rstrip(':')}:"):  # the group is optional
        steps.append(DiskStep("owner", desired.mount, (desired.owner,)))
    return steps


def _check_mount_point(disk: Disk, state: MountState, desired: DesiredDisk, path: str) -> None:
    is_mounted = (desired.mount, path) in disk.mounts
    elsewhere = [mount for mount, source in disk.mounts if source == path and mount != desired.mount]
    if elsewhere and not is_mounted:
        raise RefusedError(f"{disk.host}: {path} is mounted on {elsewhere[0]}, not on {desired.mount}. Unmount it first.")
    if state.source and not is_mounted:
        raise RefusedError(
            f"{disk.host}: {state.source} is already mounted on {desired.mount}. Unmount it, or choose another mount point."
        )
    if state.has_files and not state.source:
        raise RefusedError(
            f"{disk.host}: the directory {desired.mount} has files, and a mount would hide them. Move them away. When the disk "
            "is mounted, put the data of a server into a directory below the mount point."
        )


def _creation_steps(disk: Disk, target: Partition | None, desired: DesiredDisk, uuid: str) -> list[DiskStep]:
    """Plan the steps on an empty disk, or on our empty partition `target`."""
    path = disk.path if not desired.partition else target.path if target else partition_path(disk.path, 1)
    steps = []
    if desired.partition and target is None:
        steps.append(DiskStep("partition", disk.path, (desired.partition_name,)))
    elif target and not target.has_device_node:
        steps.append(DiskStep("node", path))
    return [
        *steps,
        DiskStep("mkfs", path, (desired.filesystem, desired.label, uuid)),
        DiskStep("fstab", path, (uuid, *_network_mount_options(disk))),
        DiskStep("mount", path, (desired.mount, desired.owner)),
    ]
