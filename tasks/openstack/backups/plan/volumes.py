"""Volumes and their snapshots that were created, extended, transferred or deleted after the backup."""

import math
import re
from collections.abc import Mapping

from nornir_stack.tasks.openstack.backups.ceph_disks import Disk
from nornir_stack.tasks.openstack.backups.guests import VOLUME_PREFIX, Guest
from nornir_stack.tasks.openstack.backups.plan.changes import Changes, NewSnapshot, NewVolume
from nornir_stack.tasks.openstack.backups.records import Records, Volume

_ID = "([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})"
# Cinder adds `.deleted` to the name of a deleted volume that has clones.
_VOLUME, _SNAPSHOT = re.compile(VOLUME_PREFIX + _ID), re.compile(f"snapshot-{_ID}")


def plan_volumes(changes: Changes, records: Records, guests: Mapping[str, Guest], disks: Mapping[str, Disk]) -> None:
    """Give each disk in Cinder's pool a volume with its size and its snapshots."""
    known = {volume.disk_id: volume for volume in records.volumes.values()}
    for name, disk in disks.items():
        match = _VOLUME.fullmatch(name)
        if not match:
            continue
        volume, size = known.get(match[1]), _gibibytes(disk.size)
        if volume is None:
            _adopt(changes, records, guests, match[1], size)
            _plan_snapshots(changes, records, match[1], disk)
        elif not volume.is_deleted:
            # Otherwise the next extension could make the disk smaller.
            if size > volume.size:
                changes.sizes[volume.id] = size
                changes.notes.append(f"The volume {volume.id} now has {size} GiB.")
            _follow_transfer(changes, records, guests, volume)
            _plan_snapshots(changes, records, volume.id, disk)


def _gibibytes(size: int) -> int:
    return math.ceil(size / (1 << 30))


def _find_holder(guests: Mapping[str, Guest], uuid: str) -> Guest | None:
    """Return the guest that has a volume. The live guests come first."""
    for guest in guests.values():
        if any(volume.id == uuid for volume in guest.volumes):
            return guest
    return None


def _follow_transfer(changes: Changes, records: Records, guests: Mapping[str, Guest], volume: Volume) -> None:
    """Move a volume to the project of the guest that has it. Otherwise its old owner would get the data of the new one."""
    guest = _find_holder(guests, volume.id)
    if guest is None or guest.project == volume.project:
        return
    # An administrator can attach a volume to an instance of another project.
    if any((attachment.instance, attachment.volume) == (guest.id, volume.id) for attachment in records.attachments):
        return
    project = records.owner(guest.project)
    changes.volume_owners[volume.id] = project
    changes.notes.append(
        f"The volume {volume.id} is now in the project {records.projects[project]}, because {guest.name} uses it."
    )


def _adopt(changes: Changes, records: Records, guests: Mapping[str, Guest], uuid: str, size: int) -> None:
    """Create the volume in the project of the guest that has it. Ceph does not know an owner."""
    if guest := _find_holder(guests, uuid):
        project = records.owner(guest.project)
        is_root = any((volume.id, volume.device) == (uuid, guest.root_device) for volume in guest.volumes)
        changes.volumes.append(NewVolume(id=uuid, project=project, size=size, is_bootable=is_root))
        changes.notes.append(
            f"The volume {uuid} was created after the backup. It is now in the project {records.projects[project]}."
        )
        return
    changes.volumes.append(NewVolume(id=uuid, project=records.admin_project, size=size))
    changes.warnings.append(
        f"The volume {uuid} was created after the backup. Its owner is unknown, so it is now in the project admin. Offer it to"
        f" the owner with `openstack volume transfer request create {uuid}`, or run `openstack volume delete --purge {uuid}`."
    )


def _plan_snapshots(changes: Changes, records: Records, volume: str, disk: Disk) -> None:
    for name, size in disk.snapshots.items():
        match = _SNAPSHOT.fullmatch(name)
        if match and match[1] not in records.snapshots:
            changes.snapshots.append(NewSnapshot(id=match[1], volume=volume, size=_gibibytes(size)))
            changes.notes.append(f"The volume {volume} now has the snapshot {match[1]}.")
    for uuid, snapshot in records.snapshots.items():
        if (snapshot.volume, snapshot.status) == (volume, "available") and f"snapshot-{uuid}" not in disk.snapshots:
            changes.lost_snapshots.append(uuid)
            changes.warnings.append(
                f"The snapshot {uuid} of the volume {volume} was deleted after the backup, and has no data."
                f" Run `openstack volume snapshot delete {uuid}`."
            )
