"""Decide which OSDs a host gets, or explain why that is not safe."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from nornir_stack import RefusedError, Size, format_size
from nornir_stack.tasks.ceph.space_limits import FREE_PERCENT, SMALLEST_OSD
from nornir_stack.tasks.system.door import Disk, wipe_steps

FILE = "file"  # the place of an OSD that is not on a disk


@dataclass(frozen=True)
class Osd:
    """An OSD of a host.

    Attributes:
        number: Its ID in the cluster.
        fsid: The ID of its cluster.
        place: The path of its disk without links, or FILE.
        size: The bytes of a file that the OSD knows of. 0 for a disk.
    """

    number: int
    fsid: str
    place: str
    size: int = 0

    @property
    def unit(self) -> str:
        return f"ceph-osd@{self.number}.service"


@dataclass(frozen=True)
class HostStorage:
    """The storage of a host.

    Attributes:
        name: The host.
        disks: The state of the declared disks, by their declared paths.
        file_size: The declared size of its file in bytes, or 0.
        allocated: The bytes that this file has already, even after an interrupted run.
        free: Free bytes of the file system of /var/lib/ceph.
        total: All its bytes.
        other_clusters: The IDs of clusters that cephadm has installed here.
    """

    name: str
    osds: tuple[Osd, ...] = ()
    disks: Mapping[str, Disk] = field(default_factory=dict)
    file_size: int = 0
    allocated: int = 0
    free: int = 0
    total: int = 0
    other_clusters: tuple[str, ...] = ()

    @property
    def file(self) -> Osd | None:
        """The OSD in a file."""
        return next((osd for osd in self.osds if osd.place == FILE), None)

    def find(self, number: int) -> Osd | None:
        """Return the OSD with this number, if this host has it."""
        return next((osd for osd in self.osds if osd.number == number), None)

    def declares(self, osd: Osd) -> bool:
        """Tell whether the inventory declares the disk or the file of an OSD."""
        if osd.place == FILE:
            return bool(self.file_size)
        return any(disk.path == osd.place for disk in self.disks.values())

    @property
    def new_disks(self) -> dict[str, Disk]:
        """The declared disks without an OSD."""
        used = {osd.place for osd in self.osds}
        return {path: disk for path, disk in self.disks.items() if disk.path not in used}


def check_storage(host: HostStorage, fsid: str) -> None:
    """Raise RefusedError if the host has another Ceph, or if a declared disk or the file cannot be used."""
    others = {*host.other_clusters, *(osd.fsid for osd in host.osds)} - {fsid}
    if others:
        raise RefusedError(f"{host.name} has data of the Ceph cluster {min(others)} in /var/lib/ceph. Use another host.")
    paths = [disk.path for disk in host.disks.values()]
    for disk in host.new_disks.values():
        disk.check_usable()
        disk.check_unused()
        if paths.count(disk.path) > 1:
            raise RefusedError(f"{disk} is declared twice, by two names. Remove one from 'ceph: disks'.")
        if disk.size < SMALLEST_OSD:
            raise RefusedError(
                f"{disk} has {format_size(disk.size, precisely=True)}, but an OSD needs {SMALLEST_OSD}. Choose a larger disk."
            )
    if host.file_size:
        _check_file(host)


def single_copy_blockers(hosts: Mapping[str, HostStorage]) -> list[str]:
    """Refuse a further OSD on the only host. Each disk of a user would have parts on all OSDs, and no second copy."""
    if len(hosts) != 1:
        return []
    (host,) = hosts.values()
    places = len(host.disks) + bool(host.file_size)
    if places <= max(len(host.osds), 1):
        return []
    problem = f"{host.name} would get {places} OSDs. One host keeps one copy, so the loss of any of them would lose all data."
    remedy = (
        "Join the disks in a RAID with redundancy, and declare only that device. ceph.replace_disk moves existing data there."
    )
    return [f"{problem} {remedy} Or add two hosts."]


def _check_file(host: HostStorage) -> None:
    if host.file_size < host.allocated and host.file:
        raise RefusedError(
            f"{host.name}: the file of Ceph has {Size(host.allocated)} and cannot shrink. Declare this file_size."
        )
    missing = host.file_size - host.allocated
    usable = host.free - host.total * FREE_PERCENT // 100
    if missing > max(usable, 0):
        raise RefusedError(
            f"{host.name}: the file of Ceph needs {format_size(missing, precisely=True)} in /var/lib/ceph,"
            f" but only {format_size(max(usable, 0), precisely=True)} are"
            f" available, because the monitor needs {FREE_PERCENT} % of free space. Use a smaller file_size, or a disk."
        )


def list_disks_to_wipe(hosts: Mapping[str, HostStorage], confirm: str) -> dict[str, list[str]]:
    """List the new disks of each host that have data. Raise RefusedError unless `confirm` is the token of all these data."""
    new = [disk for host in hosts.values() for disk in host.new_disks.values()]
    wipe_steps(new, confirm)
    return {name: [path for path, disk in host.new_disks.items() if disk.has_contents] for name, host in hosts.items()}


def undeclared_osd_warnings(host: HostStorage) -> list[str]:
    """Name the OSDs that the inventory no longer declares. They have data, so they stay."""
    return [
        f"{host.name}: the inventory does not declare osd.{osd.number} ({osd.place}), which stays in use. Declare it again, or"
        f" run ceph.replace_disk osd={osd.number}."
        for osd in host.osds
        if not host.declares(osd)
    ]
