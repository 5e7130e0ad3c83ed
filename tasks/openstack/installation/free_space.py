"""Compare the free space of a machine with the disks of its new VMs and the file of Ceph, which may share a file system."""

from collections.abc import Sequence
from dataclasses import dataclass

from nornir.core.task import Task

from nornir_stack import Node, Result, format_size, read_script, settings_of, sh
from nornir_stack.tasks.ceph.door import CEPH, CEPH_FREE_PERCENT, SMALLEST_OSD, Ceph
from nornir_stack.tasks.vm.door import PlannedFile, plan_disk_files

_READ = read_script("read_space.sh")
_CEPH_FOLDER = "/var/lib/ceph/osd"


@dataclass(frozen=True, kw_only=True)
class FileSystem:
    """A file system with its `free` and `total` bytes, and the files that it does not have yet."""

    free: int
    total: int
    files: tuple[PlannedFile, ...]

    @property
    def reserve(self) -> int:
        """The bytes that must stay free for the monitor of Ceph."""
        return 0 if all(file.vm for file in self.files) else self.total * CEPH_FREE_PERCENT // 100


def read_space(task: Task) -> Result[tuple[FileSystem, ...]]:
    """Show the file systems of a machine that get new disks or the file of Ceph."""
    node = Node(task)
    disks = plan_disk_files(task.host, task.nornir.inventory)
    ceph_size = (settings_of(task.host, Ceph).file_size or 0) if CEPH.matches(task.host) else 0
    if not disks and not ceph_size:
        return node.result(())
    folders = sorted({_CEPH_FOLDER, *(disk.folder for disk in disks)})
    rows: dict[str, list[list[str]]] = {"space": [], "vm": [], "osd": []}
    for kind, *words in map(str.split, node.read(sh(_READ, *folders, label="read the free space")).lines):
        rows[kind].append(words)

    files = [disk for disk in disks if [disk.vm] not in rows["vm"]]
    missing = ceph_size - sum(int(size) for (size,) in rows["osd"])
    if missing > 0:
        files.append(PlannedFile(folder=_CEPH_FOLDER, first=missing, size=missing))
    spaces = dict(zip(folders, rows["space"], strict=True))
    systems: dict[str, FileSystem] = {}
    for file in files:
        device, free, total, block = spaces[file.folder]
        earlier = systems[device].files if device in systems else ()
        systems[device] = FileSystem(free=int(free) * int(block), total=int(total) * int(block), files=(*earlier, file))
    return node.result(tuple(systems.values()))


def space_blockers(host: str, systems: Sequence[FileSystem]) -> list[str]:
    """Name the file systems that the deployment would fill."""
    blockers = []
    for system in systems:
        needed = sum(file.first for file in system.files) + system.reserve
        if needed > system.free:
            blockers.append(f"{host}: the deployment needs {format_size(needed, precisely=True)} {_describe(system)}")
    return blockers


def space_warnings(host: str, systems: Sequence[FileSystem]) -> list[str]:
    """Name the file systems that the new disks can fill later."""
    warnings = []
    for system in systems:
        size = sum(file.size for file in system.files) + system.reserve
        if size > system.free:
            warnings.append(f"{host}: full disks will need {format_size(size, precisely=True)} {_describe(system)}")
    return warnings


def _describe(system: FileSystem) -> str:
    owners = dict.fromkeys(file.vm or "Ceph" for file in system.files)
    folders = dict.fromkeys(file.folder for file in system.files)
    text = f"for {', '.join(owners)} in {' and '.join(folders)}, but only {format_size(system.free, precisely=True)} are free."
    if any(file.vm for file in system.files):
        text += " Make room, or give the pool another 'path' under 'hypervisor: pools'."
    if system.reserve:
        text += f" Of the needed space, {format_size(system.reserve, precisely=True)} must stay free for Ceph's monitor."
        text += f" Set 'ceph: disks', or reduce 'ceph: file_size', down to {SMALLEST_OSD}."
    return text
