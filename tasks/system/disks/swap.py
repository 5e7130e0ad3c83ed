"""A swap file: complete, private, active, and in /etc/fstab."""

from dataclasses import dataclass
from functools import partial
from typing import Any

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, Size, UsageError, command, parses_arguments, read_script, sh
from nornir_stack.tasks.system.disks import fstab
from nornir_stack.tasks.system.disks.keep_mounts import keep_mounts
from nornir_stack.text import parse_pairs

_PROBE = read_script("swap_probe.sh")
_CREATE = read_script("swap_create.sh")
_MEGABYTE = Size.parse("1M")
_RESERVE = Size.parse("64M")  # stays free on the file system, and in memory after swapoff
# The kernel asks these for a map of the file's blocks (mm/swapfile.c).
_FILESYSTEMS = ("btrfs", "ext2", "ext3", "ext4", "f2fs", "xfs")


@dataclass(frozen=True)
class SwapState:
    """The file at the path and the space around it. Sizes are in bytes."""

    filesystem: str = ""  # empty: the directory does not exist
    mount: str = ""
    free: int = 0
    kind: str = ""  # `regular file` and others, as stat(1) names them; empty: no file
    size: int = 0
    allocated: int = 0  # less than `size`: the file has holes
    mode: str = ""
    signature: str = ""
    active: bool = False
    used: int = 0
    room: int = 0  # free memory and free space in other swap


@parses_arguments
def swap_file(task: Task, *, size: Size | str, path: str = "/swapfile") -> Result[str]:
    """Create an active swap file, even after a reboot.

    A file of another size is replaced when the new one is complete. Raises RefusedError if the file system cannot hold a swap
    file, if disk or memory is too small, or if `path` is something else.

    Args:
        size: Whole megabytes, such as `1G` (1024^3 bytes).
    """
    try:
        wanted = Size.parse(size)
    except ValueError as error:
        raise UsageError(f"size: {error}") from error
    if wanted < _MEGABYTE or wanted % _MEGABYTE:
        raise UsageError(f"size: {wanted} is not a number of whole megabytes, such as 512M")
    if not path.startswith("/") or len(path.split()) != 1:
        raise UsageError(f"path: {path!r} is not an absolute path without white space")
    node = Node(task)
    state = parse_swap(node.read(sh(_PROBE, path, label=f"read the state of {path}")).stdout)
    create = sh(_CREATE, path, str(int(wanted)), "active" if state.active else "")
    changes = {
        "create": (create, f"{'replace' if state.active else 'create'} the swap file {path}, size {wanted}"),
        "chmod": (sh('chown root:root -- "$1" && chmod 0600 -- "$1"', path), f"allow only root to read {path}"),
        "swapon": (command("swapon", "--", path), f"swapon {path}"),
    }
    steps = plan_swap(state, wanted, f"{node.name}: {path}")
    with keep_mounts(node, path):
        for step in steps:
            node.change(changes[step][0], description=changes[step][1])
        node.edit_lines(fstab.PATH, partial(fstab.with_swap, path=path), ignore_pending=True)
    return node.result(str(wanted))


def plan_swap(state: SwapState, size: Size, place: str) -> list[str]:
    """Choose the steps `create`, `chmod` and `swapon`. Raises RefusedError that begins with `place`, the host and the path."""
    if not state.filesystem:
        raise RefusedError(f"{place}: the directory does not exist. Create it, or choose another path.")
    if state.kind and not state.kind.startswith("regular"):
        raise RefusedError(f"{place} is a {state.kind}, not a file. Choose another path.")
    if state.size and state.signature != "swap":
        raise RefusedError(f"{place} has other data ({state.signature or 'unknown type'}), not swap. Choose another path.")
    swapon = [] if state.active else ["swapon"]
    if state.size == size <= state.allocated:
        return swapon if state.mode == "600 root" else ["chmod", *swapon]
    if state.filesystem not in _FILESYSTEMS:
        supported = ", ".join(_FILESYSTEMS)
        raise RefusedError(
            f"{place}: {state.filesystem} on {state.mount} cannot hold a swap file. Choose a path on {supported}."
        )
    if state.free < size + _RESERVE:  # the old file stays until the new one is complete
        raise RefusedError(
            f"{place}: {state.mount} has only {_round(state.free)} free, and {size} + {_RESERVE} are necessary. "
            "Delete files, or choose a smaller size."
        )
    if state.used + _RESERVE > state.room:
        raise RefusedError(
            f"{place}: the old swap file holds {_round(state.used)}, and only {_round(state.room)} of memory and other swap "
            "are free. Stop a program, or keep the size."
        )
    return ["create", *swapon]


def parse_swap(text: str) -> SwapState:
    """Parse the output of swap_probe.sh."""
    fields: dict[str, Any] = {**parse_pairs(text, "=")}
    fields |= {name: int(fields.get(name) or 0) for name in ("free", "size", "allocated", "used", "room")}
    return SwapState(**{**fields, "active": "active" in fields})


def _round(size: int) -> Size:
    return Size(size >> 20 << 20)
