"""Compare the images, volumes and instances with the disks in Ceph. No host is contacted."""

from collections.abc import Collection, Sequence

from nornir_stack.tasks.openstack.door import CloudResource


def lost_resources(resources: Sequence[CloudResource], existing: Collection[str]) -> list[CloudResource]:
    """Return the resources that have no disk."""
    return [resource for resource in resources if resource.needs_disk and not resource.disks(existing)]


def unknown_disks(resources: Sequence[CloudResource], existing: Collection[str]) -> list[str]:
    """Return the disks that belong to no resource."""
    known = {disk for resource in resources for disk in resource.disks(existing)}
    return [disk for disk in existing if disk not in known]
