"""The disks of the cloud as Ceph has them, and the commands that remove one."""

import json
from dataclasses import dataclass, field

from nornir.core.task import Task

from nornir_stack import Node, Result, observe
from nornir_stack.tasks.openstack.backups.resources import POOLS

_LIST_SECONDS = 900.0


@dataclass(frozen=True, kw_only=True)
class Disk:
    """A disk in Ceph.

    Attributes:
        size: In bytes.
        parent: The disk of which it is a clone, as POOL/NAME.
        snapshots: The name and the size of each one.
        protected: Those snapshots that cannot be removed as they are.
    """

    size: int
    parent: str = ""
    snapshots: dict[str, int] = field(default_factory=dict)
    protected: list[str] = field(default_factory=list)


def describe_disks(task: Task) -> Result[dict[str, Disk]]:
    """Show the disks of all images, volumes and instances by POOL/NAME. Run this on a host of Ceph."""
    node = Node(task)
    disks: dict[str, Disk] = {}
    for pool in POOLS:
        listing = observe(node, "rbd", "list", "--long", "--format=json", "--pool", pool, timeout=_LIST_SECONDS)
        disks |= parse_disks(listing.stdout, pool)
    return node.result(disks)


def parse_disks(text: str, pool: str) -> dict[str, Disk]:
    """Parse the output of `rbd list --long`, in which each disk is followed by its snapshots."""
    disks: dict[str, Disk] = {}
    for row in json.loads(text):
        name = f"{pool}/{row['image']}"
        if "snapshot" not in row:
            parent = row.get("parent")
            disks[name] = Disk(size=row["size"], parent=f"{parent['pool']}/{parent['image']}" if parent else "")
            continue
        disks[name].snapshots[row["snapshot"]] = row["size"]
        if row["protected"] == "true":
            disks[name].protected.append(row["snapshot"])
    return disks
