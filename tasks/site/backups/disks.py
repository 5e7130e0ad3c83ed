"""Save and restore the disks in Ceph. All tasks run on one host of Ceph."""

from collections.abc import Mapping, Sequence

from nornir.core.task import Task

from nornir_stack import Node, Result, observe, read_script, sh
from nornir_stack.tasks.openstack.door import CLOUD_POOLS, INSTANCE_POOL
from nornir_stack.tasks.site.backups.catalog import DISK, Identity, locate
from nornir_stack.tasks.site.backups.store import run_restic

SNAPSHOT = "nornir-stack-backup"
_CLONES = f"{INSTANCE_POOL}/{SNAPSHOT}-"  # snapshot_disks.sh creates them
_LIST = read_script("list_disks.sh")
_FIND_SNAPSHOTS = read_script("find_snapshots.sh")
_FIND_TRASH = read_script("find_trash.sh")
_SNAPSHOT = read_script("snapshot_disks.sh")
_SAVE = read_script("save_disk.sh")
_RESTORE = read_script("restore_disk.sh")
_LIST_SECONDS = 900.0


def list_disks(task: Task) -> Result[tuple[str, ...]]:
    """List the disks of all images, volumes and instances, each as POOL/NAME."""
    node = Node(task)
    return node.result(tuple(node.read(sh(_LIST, *CLOUD_POOLS, label="list the disks"), timeout=_LIST_SECONDS).lines))


def remove_snapshots(task: Task) -> None:
    """Remove the snapshots and clones of a backup, and the disks that Cinder and Glance could only move to the trash because of them."""
    node = Node(task)
    find = sh(_FIND_SNAPSHOTS, SNAPSHOT, *CLOUD_POOLS, label="find the snapshots of a backup")
    for snapshot in observe(node, find, timeout=_LIST_SECONDS).lines:
        node.change("rbd", "snap", "remove", "--no-progress", "--", snapshot, description=f"remove {snapshot}")
    for clone in observe(node, sh(_LIST, INSTANCE_POOL, label="list the disks"), timeout=_LIST_SECONDS).lines:
        if clone.startswith(_CLONES):
            node.change("rbd", "remove", "--no-progress", "--", clone, description=f"remove {clone}", timeout=_LIST_SECONDS)
    find = sh(_FIND_TRASH, SNAPSHOT, *CLOUD_POOLS, label="find them in the trash")
    for line in observe(node, find, timeout=_LIST_SECONDS).lines:
        pool, disk, name = line.split(" ", 2)
        words = ("--no-progress", "--pool", pool, "--image-id", disk)
        node.change("rbd", "snap", "remove", *words, "--snap", SNAPSHOT, description=f"remove {pool}/{name}@{SNAPSHOT}")
        # This fails for a disk that still has clones. It would be in the trash without a backup too.
        description = f"finish the deletion of {pool}/{name}"
        node.change("rbd", "trash", "remove", *words, description=description, exit_codes=None, timeout=_LIST_SECONDS)


def snapshot_disks(task: Task, *, disks: Sequence[str]) -> None:
    """Take the snapshots of all disks first, so that they show nearly the same moment as the databases."""
    Node(task).change(sh(_SNAPSHOT, SNAPSHOT, INSTANCE_POOL, *disks), description="take a snapshot of each disk")


def save_disks(task: Task, *, disks: Mapping[str, str], identity: Identity) -> None:
    """Send the snapshots of disks to the store. `disks` maps each POOL/NAME to its owner in words."""
    node = Node(task)
    for number, (disk, owner) in enumerate(disks.items(), 1):
        description = f"save the {owner} ({number} of {len(disks)})"
        pool, _, name = disk.partition("/")
        source = _CLONES + name if pool == INSTANCE_POOL else disk
        run_restic(node, _SAVE, source, SNAPSHOT, identity.tags(DISK + disk), description=description)


def restore_disks(task: Task, *, disks: Mapping[str, str]) -> None:
    """Restore the disks that Ceph does not have. An existing disk has newer data, and stays as it is.

    Args:
        disks: Each POOL/NAME, and the ID of its snapshot in the store.
    """
    node = Node(task)
    existing = list_disks(task).value
    missing = [disk for disk in disks if disk not in existing]
    for number, disk in enumerate(missing, 1):
        repository, snapshot = locate(disks[disk])
        description = f"restore {disk} ({number} of {len(missing)})"
        run_restic(node, _RESTORE, disk, SNAPSHOT, snapshot, repository=repository, description=description)
    if len(missing) < len(disks):
        node.explain([f"Ceph already has {len(disks) - len(missing)} of the {len(disks)} disks. They stay as they are."])
