"""Find the mounts and the swap that a change has lost, in the kernel and in /etc/fstab."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import PurePosixPath

from nornir_stack.tasks.system.disks import fstab

# Sessions, containers and OpenStack mount and unmount below these folders whenever they like.
_FOLDERS_OF_PROGRAMS = (
    *("/run", "/media", "/snap", "/tmp", "/var/tmp", "/var/snap"),  # noqa: S108  only compared
    *(f"/var/lib/{name}" for name in ("docker", "containerd", "containers", "kubelet", "lxc", "lxd", "incus", "machines")),
    *(f"/var/lib/{name}" for name in ("snapd", "nova", "cinder")),
)
_NETWORK_FILESYSTEMS = ("nfs", "nfs4", "cifs", "ceph")


@dataclass(frozen=True)
class Mount:
    """A mount in the kernel. `root` is the folder of the file system that it shows."""

    source: str
    root: str
    filesystem: str
    options: tuple[str, ...]


@dataclass(frozen=True)
class Mounts:
    """The mounts of a host.

    Attributes:
        active: The visible mount at each mount point.
        swaps: The priority of each active swap area. A negative one is the kernel's own choice.
        lines: Those of /etc/fstab.
    """

    active: Mapping[str, Mount]
    swaps: Mapping[str, int]
    lines: Sequence[str]


def parse_mounts(text: str, lines: Sequence[str]) -> Mounts:
    """Parse /proc/self/mountinfo, followed by /proc/swaps (proc(5))."""
    mountinfo, _, swaps = text.partition("\nFilename")
    rows = [[fstab.unescape(word) for word in line.split(" ")] for line in mountinfo.splitlines()]
    hidden = _find_hidden(rows)
    active: dict[str, Mount] = {}
    for number, _, _, root, point, options, *rest in rows:
        filesystem, source, *_ = rest[rest.index("-") + 1 :]
        if number not in hidden or filesystem == "autofs":
            active.setdefault(point, Mount(source, root, filesystem, tuple(options.split(","))))
    areas = [line.split() for line in swaps.splitlines()[1:]]
    return Mounts(active, {fstab.unescape(area[0]): int(area[-1]) for area in areas}, lines)


def _find_hidden(rows: Sequence[Sequence[str]]) -> set[str]:
    """Return the IDs of the mounts that are covered by another one, at their mount point or above it."""
    points = {row[0]: row[4] for row in rows}
    places = {(row[1], row[4]) for row in rows if row[0] != row[1]}  # the parent and the mount point
    hidden = set()
    for number, parent, _, _, point, *_ in rows:
        folders = [str(folder) for folder in PurePosixPath(point).parents if parent in points]
        if (number, point) in places or any((parent, folder) in places for folder in folders):
            hidden.add(number)
    return hidden


def find_losses(before: Mounts, after: Mounts, announced: str) -> list[str]:
    """List what the host has lost.

    Args:
        before: The mounts before the change.
        after: The mounts after it.
        announced: The mount point or swap file whose entry in /etc/fstab the dry run shows. It may get another source, and
            lose `noauto`, its duplicates, and the options of a former type of file system.
    """
    return [*_lost_mounts(before, after), *_lost_swaps(before, after), *_lost_entries(before, after, announced)]


def list_lasting(mounts: Mounts) -> dict[str, Mount]:
    """Return the mounts that are meant to stay: those of /etc/fstab, and the disks and shares that an operator has mounted."""
    declared = {entry.mount for entry in fstab.parse_fstab(list(mounts.lines)) if entry.at_boot}
    automatic = [point for point, mount in mounts.active.items() if mount.filesystem == "autofs"]
    lasting = {}
    for point, mount in mounts.active.items():
        if any(PurePosixPath(point).is_relative_to(folder) for folder in automatic):
            continue
        is_storage = mount.source.startswith("/dev/") or mount.filesystem in _NETWORK_FILESYSTEMS
        is_of_program = any(point.startswith(f"{folder}/") for folder in _FOLDERS_OF_PROGRAMS)
        if point in declared or (is_storage and mount.root == "/" and not is_of_program):
            lasting[point] = mount
    return lasting


def _lost_mounts(before: Mounts, after: Mounts) -> Iterator[str]:
    for point, old in list_lasting(before).items():
        new = after.active.get(point)
        if new is None or (new.source, new.root) != (old.source, old.root):
            yield f"the mount of {old.source} on {point}"
        elif options := [option for option in old.options if option not in new.options]:
            yield f"{','.join(options)} of the mount on {point}"


def _lost_swaps(before: Mounts, after: Mounts) -> Iterator[str]:
    for path, priority in before.swaps.items():
        if path not in after.swaps:
            yield f"the swap {path}"
        elif priority >= 0 and priority != after.swaps[path]:
            yield f"the priority {priority} of the swap {path}"


def _lost_entries(before: Mounts, after: Mounts, announced: str) -> Iterator[str]:
    remaining = fstab.parse_fstab(list(after.lines))
    entries = fstab.parse_fstab(list(before.lines))
    for old in entries:
        if old.name != announced and old not in remaining:
            yield f"'{old.line}' in {fstab.PATH}"
    old_own = [entry for entry in entries if entry.name == announced]
    new_own = [entry for entry in remaining if entry.name == announced]
    if old_own and not new_own:
        yield f"'{old_own[0].line}' in {fstab.PATH}"
    elif old_own and (options := _lost_options(old_own[0], new_own[0])):
        yield f"{','.join(options)} of {announced} in {fstab.PATH}"


def _lost_options(old: fstab.Entry, new: fstab.Entry) -> list[str]:
    lost = [option for option in old.options.split(",") if option not in {"defaults", "noauto", *new.options.split(",")}]
    if old.filesystem in {new.filesystem, "auto"}:
        return lost
    return [option for option in lost if option in fstab.MOUNT_FLAGS]
