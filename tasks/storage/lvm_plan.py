"""Plan the changes of volume groups and logical volumes, or explain why they are not safe."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from nornir_stack import RefusedError, Size
from nornir_stack.tasks.system.door import Disk, wipe_steps

_EXTENT = 4 << 20  # LVM's default. Logical volumes have whole extents.


@dataclass(frozen=True)
class LvmState:
    """The LVM configuration of a host."""

    physical_volumes: Mapping[str, str]  # device to its volume group, which can be empty
    free_bytes: Mapping[str, int]  # by volume group
    logical_volumes: Mapping[str, Size]  # by `GROUP/VOLUME`


@dataclass(frozen=True)
class LvmStep:
    """One change. `action` is wipe, create or extend."""

    action: str
    devices: tuple[str, ...]


def parse_lvm(text: str) -> LvmState:
    """Parse the output of lvm_probe.sh."""
    rows = [[word.strip() for word in line.split("|")] for line in text.splitlines() if "|" in line]
    return LvmState(
        physical_volumes={row[1]: row[2] for row in rows if row[0] == "pv"},
        free_bytes={row[1]: int(row[2]) for row in rows if row[0] == "vg"},
        logical_volumes={f"{row[1]}/{row[2]}": Size(int(row[3])) for row in rows if row[0] == "lv"},
    )


def plan_volume_group(group: str, disks: Sequence[Disk], current: LvmState, confirm: str = "") -> list[LvmStep]:
    """Plan the steps in order. An empty list means that the group has all these disks.

    Raises RefusedError for a disk that is in use or in another group, and for one with data unless `confirm` is their token.
    """
    unclaimed, new = [], []
    for disk in disks:
        disk.check_usable()
        if disk.path in current.physical_volumes:
            other = current.physical_volumes[disk.path]
            if other == group:
                continue
            if other:
                raise RefusedError(
                    f"{disk} is in the volume group {other}. Remove it there (vgreduce), or choose another disk."
                )
        else:
            disk.check_unused()
            unclaimed.append(disk)
        new.append(disk.path)
    if not new:
        return []
    wipes = [LvmStep("wipe", (step.target,)) for step in wipe_steps(unclaimed, confirm)]
    return [*wipes, LvmStep("extend" if group in current.free_bytes else "create", tuple(new))]


def plan_logical_volume(name: str, size: Size, current: LvmState, host: str = "") -> str:
    """Return `create`, `extend` or nothing for the volume `GROUP/VOLUME`.

    Raises RefusedError if the volume is larger than declared, or if the group is too small.
    """
    wanted = -(-int(size) // _EXTENT) * _EXTENT
    existing = current.logical_volumes.get(name)
    if existing is not None and existing > wanted:
        raise RefusedError(
            f"{host}: {name} has {existing}, more than the declared {size}. Volumes never shrink. Declare {existing}."
        )
    if existing == wanted:
        return ""
    group = name.partition("/")[0]
    missing = wanted - (existing or 0)
    free = current.free_bytes.get(group, 0)
    if missing > free:
        raise RefusedError(
            f"{host}: {name} needs {Size(missing)} more, and {group} has {Size(free >> 20 << 20)} free. Add a disk to it."
        )
    return "create" if existing is None else "extend"
