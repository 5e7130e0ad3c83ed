"""Keep a backup from filling the disk of its store. The control VM and Ceph may have their files on the same one.

A check in advance cannot know how much has changed on the other disks and in Swift. So the server of the store watches the reserve too.
"""

import json
from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, Run, format_size, sh
from nornir_stack.tasks.openstack.door import CLOUD_POOLS
from nornir_stack.tasks.site.backups.catalog import StoreContents
from nornir_stack.tasks.site.backups.store import MEASURE_SPACE, Store, get_store, present_repository, read_from, store_contents

_READ_SPACE = MEASURE_SPACE + 'measure_space "$1" && echo "$free $reserve"'
_REMEDY = "Make room there, or change 'site_backup' in the inventory: another place, fewer 'projects', or fewer 'keep_days'."
_UNFINISHED = 256 << 20  # bytes of the files that the server was writing, and has removed again
_MEASURE_SECONDS = 900.0


@dataclass(frozen=True, kw_only=True)
class Space:
    """The free bytes of a file system, and how many of them no backup may take."""

    free: int
    reserve: int

    @property
    def is_full(self) -> bool:
        """Whether hardly more than the reserve is free."""
        return self.free < self.reserve + _UNFINISHED


def require_space(run: Run, store: Store, disks: Collection[str]) -> None:
    """Refuse a backup whose new disks do not fit into its folder."""
    if store.bucket:
        return
    contents = read_from(run, store.manager, store_contents, name="saved disks") or StoreContents()
    present = [backup for backup in contents.backups if backup.repository == present_repository(run.inventory)]
    saved = {disk for backup in present for disk in backup.disks}
    sizes = read_from(run, store.manager, disk_sizes, name="sizes")
    new = sum(sizes.get(disk, 0) for disk in disks if disk not in saved)
    run.refuse(space_blockers(store, space=read_from(run, store.host, free_space, name="free space"), new=new))


def space_blockers(store: Store, *, space: Space, new: int) -> list[str]:
    """Compare the free bytes of the store with the used bytes of the disks that it does not have yet."""
    if space.free >= new + space.reserve:
        return []
    need = f"New disks need up to {format_size(new)}, and {format_size(space.reserve)} must stay free."
    return [f"{store} has {format_size(space.free)} free. {need} {_REMEDY}"]


def disk_sizes(task: Task) -> Result[dict[str, int]]:
    """Show the used bytes of each disk (POOL/NAME), including its snapshots."""
    node = Node(task)
    sizes: Counter[str] = Counter()
    for pool in CLOUD_POOLS:
        usage = json.loads(node.read("rbd", "du", "--format=json", "--pool", pool, timeout=_MEASURE_SECONDS).stdout)
        for row in usage["images"]:
            sizes[f"{pool}/{row['name']}"] += row["used_size"]
    return node.result(dict(sizes))


def free_space(task: Task) -> Result[Space]:
    """Show the space in the folder of the store."""
    node = Node(task)
    folder = get_store(task.nornir.inventory).folder
    free, reserve = node.read(sh(_READ_SPACE, folder, label="measure the space of the store")).text.split()
    return node.result(Space(free=int(free), reserve=int(reserve)))


def check_reserve(task: Task) -> None:
    """Say why a backup has failed, if the store has stopped it. restic reports only an error of the server.

    Raises:
        RefusedError: Hardly more than the reserve is free.
    """
    store, space = get_store(task.nornir.inventory), free_space(task).value
    if space.is_full:
        raise RefusedError(f"{store} has stopped taking data, because {format_size(space.reserve)} must stay free. {_REMEDY}")
