"""Choose the images, volumes and instances to save, and compare them with the disks in Ceph. No host is contacted."""

from collections.abc import Collection, Sequence
from typing import Literal

from nornir_stack.tasks.openstack.door import CloudContents, CloudResource
from nornir_stack.text import did_you_mean


def select_resources(contents: CloudContents, projects: Literal["all"] | Sequence[str]) -> list[CloudResource]:
    """Return all images, and the volumes and instances of these projects."""
    names = contents.projects if projects == "all" else projects
    everything = projects == "all"  # also what a deleted project has left
    return [resource for resource in contents.resources if everything or resource.kind == "image" or resource.project in names]


def project_warnings(contents: CloudContents, projects: Literal["all"] | Sequence[str]) -> list[str]:
    """Name the selected projects that do not exist. The project that was meant is not saved."""
    unknown = [] if projects == "all" else [name for name in projects if name not in contents.projects]
    return [
        f"site_backup.projects: the cloud has no project {name!r}{did_you_mean(name, contents.projects)}" for name in unknown
    ]


def lost_resources(resources: Sequence[CloudResource], existing: Collection[str]) -> list[CloudResource]:
    """Return the resources that have no disk."""
    return [resource for resource in resources if resource.needs_disk and not resource.disks(existing)]


def unknown_disks(resources: Sequence[CloudResource], existing: Collection[str]) -> list[str]:
    """Return the disks that belong to no resource."""
    known = {disk for resource in resources for disk in resource.disks(existing)}
    return [disk for disk in existing if disk not in known]
