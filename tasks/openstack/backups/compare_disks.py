"""Compare the images, volumes and instances with the disks in Ceph. A backup and a restore both do this."""

import shlex
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Literal

from nornir_stack import BoundTask, Result, Run, bind, hosts
from nornir_stack.tasks.openstack.backups.ceph_disks import Disk, describe_disks
from nornir_stack.tasks.openstack.backups.resources import Resource, cloud_contents
from nornir_stack.text import shorten_list

_ANSWER_SECONDS = 300.0
_DELETE = {"image": "image delete", "volume": "volume delete --purge", "instance": "server delete"}


def lost_resources(resources: Sequence[Resource], existing: Collection[str]) -> list[Resource]:
    """Return the resources that have no disk."""
    return [resource for resource in resources if resource.needs_disk and not resource.disks(existing)]


def unknown_disks(resources: Sequence[Resource], existing: Collection[str]) -> list[str]:
    """Return the disks that belong to no resource."""
    known = {disk for resource in resources for disk in resource.disks(existing)}
    return [disk for disk in existing if disk not in known]


def loss_warnings(resources: Sequence[Resource], disks: Mapping[str, Disk]) -> list[str]:
    """Name what the restored cloud lists but Ceph does not have, and the opposite."""
    warnings = [
        f"Not restored: the {resource} ({resource.id}), because the backup does not have its disk."
        f" Run `openstack {_DELETE[resource.kind]} {resource.id}`."
        for resource in lost_resources(resources, disks)
    ]
    for disk in unknown_disks(resources, disks):
        warning = f"The restored cloud does not know the disk {disk}."
        if disk.startswith("images/"):
            warning += " If an instance was shelved after the backup, this image may be the only copy of its newer data."
        warnings.append(f"{warning} {unknown_disk_advice(disk, disks)}")
    return warnings


def unknown_disk_advice(name: str, disks: Mapping[str, Disk]) -> str:
    """Say how to copy a disk, and how to remove it without harm to its clones."""
    steps = [["rbd", "flatten", clone] for clone, disk in disks.items() if disk.parent == name]
    steps += [["rbd", "snap", "unprotect", f"{name}@{snapshot}"] for snapshot in disks[name].protected]
    if disks[name].snapshots:
        steps.append(["rbd", "snap", "purge", name])
    steps.append(["rbd", "remove", name])
    copy = shlex.join(["rbd", "export", name, f"{name.partition('/')[2]}.img"])
    return f"On a host of Ceph, copy it with `{copy}`, or remove it with `{' && '.join(map(shlex.join, steps))}`."


def choose_disks(
    run: Run, projects: Literal["all"] | Sequence[str], *, controller: str, ceph_host: str
) -> tuple[dict[str, str], dict[str, str]]:
    """Return the compute node of each instance, and the disks of these projects, each with its owner in words."""
    existing = _read(run, ceph_host, describe_disks, name="Ceph")
    contents = _read(run, controller, cloud_contents, name="resources")
    selected = contents.select_resources(projects)
    run.warn(contents.project_warnings(projects))
    for disk in unknown_disks(contents.resources, [name for name in existing if name not in contents.uploads]):
        run.warn([f"Not saved, because the cloud does not know it: {disk}. {unknown_disk_advice(disk, existing)}"])
    if left_out := [str(resource) for resource in contents.resources if resource not in selected]:
        run.explain([f"'site_backup: projects' leaves out: {shorten_list(left_out)}."])
    instances = {resource.id: resource.host for resource in contents.resources if resource.host}
    disks = {disk: str(resource) for resource in selected for disk in resource.disks(existing)}
    return instances, disks


def check_restored_disks(run: Run, *, controller: str, ceph_host: str) -> dict[str, str]:
    """Warn about resources without a disk, and the opposite. Return the compute node of each instance that should run."""
    resources = _read(run, controller, cloud_contents, name="resources").resources
    disks = _read(run, ceph_host, describe_disks, name="Ceph")
    run.warn(loss_warnings(resources, disks))
    lost = lost_resources(resources, disks)
    return {resource.id: resource.host for resource in resources if resource.is_active and resource not in lost}


def _read[T](run: Run, host: str, task: Callable[..., Result[T]], *, name: str) -> T:
    bound: BoundTask[T] = bind(task)
    return run.read(bound.with_timeout(_ANSWER_SECONDS), hosts(host), name=name).require_all()[host]
