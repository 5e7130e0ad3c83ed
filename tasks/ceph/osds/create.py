"""Create, enlarge and start the OSDs of a host. They are prepared by hand, because ceph-volume cannot use a file."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, Size, observe, read_script, settings_of, sh
from nornir_stack.tasks import system
from nornir_stack.tasks.ceph.cluster.options import set_options
from nornir_stack.tasks.ceph.osds.choose_disks import FILE, HostStorage, Osd
from nornir_stack.tasks.ceph.settings import Ceph
from nornir_stack.tasks.ceph.users.clients import require_own_config
from nornir_stack.tasks.system.door import WIPE_DISK_SCRIPT, read_disk, read_facts

_READ = read_script("read_osds.sh")
_CREATE = read_script("create_osd.sh")
_ENLARGE = read_script("enlarge_osd.sh")


def host_storage(task: Task) -> Result[HostStorage]:
    """Show the OSDs of this host, and the state of its declared disks.

    Raises:
        RefusedError: The host does not have Debian 13, or its ceph.conf names another cluster.
    """
    node = Node(task)
    facts = read_facts(node)
    if (facts.os, facts.version) != ("debian", "13"):
        raise RefusedError(f"{node.name} has {facts.os} {facts.version}. This library installs Ceph only on Debian 13.")
    require_own_config(node)
    settings = settings_of(task.host, Ceph)
    disks = {path: read_disk(node, path)[0] for path in settings.disks}
    return node.result(replace(_read_storage(node), disks=disks, file_size=settings.file_size or 0))


def _read_storage(node: Node) -> HostStorage:
    return parse_storage(node.name, observe(node, sh(_READ, label="list the OSDs")).lines)


def parse_storage(host: str, lines: Sequence[str]) -> HostStorage:
    """Parse the output of read_osds.sh."""
    rows: dict[str, list[list[str]]] = {"osd": [], "cephadm": [], "allocated": []}
    for kind, *words in map(str.split, lines):
        rows.setdefault(kind, []).append(words)
    free, total, block = map(int, rows["space"][0])
    return HostStorage(
        host,
        osds=tuple(Osd(int(number), fsid, place, int(size)) for number, fsid, place, size in rows["osd"]),
        allocated=sum(int(size) for (size,) in rows["allocated"]),
        free=free * block,
        total=total * block,
        other_clusters=tuple(fsid for (fsid,) in rows["cephadm"]),
    )


def enlarge_file(task: Task, *, planned: Mapping[str, HostStorage]) -> None:
    """Give the file of this host its declared size. Its OSD stops for that."""
    node = Node(task)
    host = planned[node.name]
    size = Size(host.file_size)
    if host.file and host.file.size < size:
        node.wait_for_turn()
        description = f"stop osd.{host.file.number} for a moment, and enlarge its file to {size}"
        node.change(sh(_ENLARGE, str(host.file.number), str(int(size))), description=description, idempotent=True)


def osds(task: Task, *, planned: Mapping[str, HostStorage], to_wipe: Mapping[str, Sequence[str]]) -> None:
    """Create the missing OSDs of this host, start all OSDs, and limit their memory.

    Args:
        planned: The storage of each host, as it was checked.
        to_wipe: The disks of each host whose data the operator has given up.

    Raises:
        RefusedError: A new disk has changed since it was checked.
    """
    node = Node(task)
    host = planned[node.name]
    for path, checked in host.new_disks.items():
        if not node.dry_run and read_disk(node, path)[0] != checked:
            raise RefusedError(f"{checked} has changed since the beginning of this run. Run ceph.deploy again.")
        if path in to_wipe[node.name]:
            node.change(sh(WIPE_DISK_SCRIPT, checked.path), description=f"wipe {path}, as confirmed")
        node.change(sh(_CREATE, path, "0"), description=f"create an OSD on {path}")

    size = Size(host.file_size)
    if host.file is None and size:
        node.change(sh(_CREATE, FILE, str(int(size))), description=f"create an OSD in a file of {size}")

    own = _read_storage(node).osds
    for osd in own:
        node.run_task(system.service, unit=osd.unit, state="started", enabled=True)
    if own:
        # Not for the whole host. A new OSD ignores such an option until its restart, because it is not in the CRUSH map yet.
        memory = str(int(settings_of(task.host, Ceph).osd_memory))
        set_options(node, {(f"osd.{osd.number}", "osd_memory_target"): memory for osd in own})
