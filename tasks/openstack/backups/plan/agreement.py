"""Decide how restored databases come to agree with what has survived. No host is contacted.

Guests and disks are newer than the databases, so they are right. Where nothing has survived, the backup is.
"""

from collections.abc import Collection, Iterable, Mapping

from nornir_stack import join_words
from nornir_stack.tasks.openstack.backups.ceph_disks import Disk
from nornir_stack.tasks.openstack.backups.guests import Guest
from nornir_stack.tasks.openstack.backups.plan.attachments import plan_attachments
from nornir_stack.tasks.openstack.backups.plan.changes import Changes
from nornir_stack.tasks.openstack.backups.plan.instances import plan_instances, plan_missing_guests
from nornir_stack.tasks.openstack.backups.plan.ports import plan_ports
from nornir_stack.tasks.openstack.backups.plan.volumes import plan_volumes
from nornir_stack.tasks.openstack.backups.records import Records


def plan_agreement(
    records: Records, guests: Collection[Guest], disks: Mapping[str, Disk], survivors: Collection[str]
) -> Changes:
    """Return the changes of the databases. `survivors` are the compute nodes that still have their guests."""
    changes = Changes(next_number=max((guest.number + 1 for guest in guests), default=0))
    # Nova removes the guest of an instance that its owner had deleted before the backup.
    current = current_guests(guest for guest in guests if guest.id not in records.deleted_instances)
    plan_instances(changes, records, current)
    plan_volumes(changes, records, current, disks)
    plan_attachments(changes, records, current, disks)
    plan_missing_guests(changes, records, current, disks, survivors)
    plan_ports(changes, records, current)
    return changes


def current_guests(guests: Iterable[Guest]) -> dict[str, Guest]:
    """Return one guest for each instance, the live ones first. A node keeps the old definition until a resize is confirmed."""
    current: dict[str, Guest] = {}
    for guest in sorted(guests, key=lambda guest: (guest.is_live, guest.defined), reverse=True):
        current.setdefault(guest.id, guest)
    return current


def twin_blockers(guests: Iterable[Guest]) -> list[str]:
    """Refuse to choose between two running copies of an instance. Both write to the same disk."""
    hosts: dict[str, list[str]] = {}
    for guest in guests:
        if guest.is_live:
            hosts.setdefault(guest.id, []).append(guest.host)
    return [
        f"The instance {uuid} runs on {join_words(names)}. If it is migrating, wait. Otherwise run `virsh destroy {uuid}` on the"
        " node with the wrong copy. Then run site.restore again."
        for uuid, names in hosts.items()
        if len(names) > 1
    ]
