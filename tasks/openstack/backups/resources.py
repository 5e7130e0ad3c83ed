"""The images, volumes and instances in the databases of the cloud, and their disks in Ceph."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Literal

from nornir.core.task import Task

from nornir_stack import Node, Result
from nornir_stack.tasks.openstack.ceph import pools
from nornir_stack.tasks.openstack.mariadb.databases import query_as_service
from nornir_stack.tasks.openstack.topology import get_topology
from nornir_stack.text import did_you_mean

POOLS = (pools.IMAGES, pools.VOLUMES, pools.INSTANCES)
_PROJECTS = "SELECT id, name FROM project WHERE is_domain = 0"
_IMAGES = "SELECT id, name, owner FROM images WHERE deleted = 0 AND status IN ('active', 'deactivated') AND size > 0"
# Their disks are incomplete. Glance also keeps that of an upload which it has refused, until the image is deleted.
_UPLOADS = "SELECT id FROM images WHERE deleted = 0 AND status NOT IN ('active', 'deactivated')"
_VOLUMES = """SELECT COALESCE(_name_id, id), display_name, project_id FROM volumes
WHERE deleted = 0 AND host IS NOT NULL AND status <> 'creating'"""
# An instance that boots from a volume has no image, and a shelved one has no host.
# nova-compute turns 'active' into 'error' if it cannot start an instance after a restore.
_INSTANCES = """SELECT uuid, display_name, project_id, host,
vm_state IN ('active', 'error') AND launched_at IS NOT NULL, image_ref <> '' FROM instances
WHERE deleted = 0 AND host IS NOT NULL"""
_COMPUTE_IDS = "SELECT host, uuid FROM compute_nodes WHERE deleted = 0"


@dataclass(frozen=True, kw_only=True)
class Resource:
    """An image, a volume or an instance.

    Attributes:
        prefix: The beginning of the names of its disks, as POOL/NAME.
        needs_disk: False for an instance that boots from a volume.
        host: The compute node of an instance.
        is_active: The instance should run. One that has an error counts too, unless it has never run.
    """

    kind: Literal["image", "volume", "instance"]
    id: str
    name: str
    project: str
    prefix: str
    needs_disk: bool = True
    host: str = ""
    is_active: bool = False

    def disks(self, existing: Collection[str]) -> list[str]:
        """Return those of the existing disks that belong to this resource."""
        return [disk for disk in existing if disk.startswith(self.prefix)]

    def __str__(self) -> str:
        return f"{self.kind} {self.name or self.id} of {self.project}"


@dataclass(frozen=True)
class CloudContents:
    """The names of all projects, all resources with disks, and the disks of the images that are not finished."""

    projects: tuple[str, ...]
    resources: tuple[Resource, ...]
    uploads: tuple[str, ...] = ()

    def select_resources(self, projects: Literal["all"] | Sequence[str]) -> list[Resource]:
        """Return all images, and the volumes and instances of these projects."""
        names = self.projects if projects == "all" else projects
        everything = projects == "all"  # also what a deleted project has left
        return [resource for resource in self.resources if everything or resource.kind == "image" or resource.project in names]

    def project_warnings(self, projects: Literal["all"] | Sequence[str]) -> list[str]:
        """Name the selected projects that do not exist. The project that was meant is not saved."""
        unknown = [] if projects == "all" else [name for name in projects if name not in self.projects]
        return [
            f"site_backup.projects: the cloud has no project {name!r}{did_you_mean(name, self.projects)}" for name in unknown
        ]


def cloud_contents(task: Task) -> Result[CloudContents]:
    """Read the projects and resources from the databases. Run this on the controller. No API needs to answer."""
    node, topology = Node(task), get_topology(task.nornir.inventory)
    names = dict(query_as_service(node, topology, "keystone", _PROJECTS))
    resources = []
    for uuid, name, owner in query_as_service(node, topology, "glance", _IMAGES):
        prefix = f"{pools.IMAGES}/{uuid}"
        resources.append(Resource(kind="image", id=uuid, name=name, project=names.get(owner, owner), prefix=prefix))
    for uuid, name, owner in query_as_service(node, topology, "cinder", _VOLUMES):
        prefix = f"{pools.VOLUMES}/volume-{uuid}"
        resources.append(Resource(kind="volume", id=uuid, name=name, project=names.get(owner, owner), prefix=prefix))
    for uuid, name, owner, host, is_active, has_image in query_as_service(node, topology, "nova", _INSTANCES):
        instance = Resource(
            kind="instance",
            id=uuid,
            name=name,
            project=names.get(owner, owner),
            prefix=f"{pools.INSTANCES}/{uuid}_disk",
            needs_disk=bool(has_image),
            host=host,
            is_active=bool(is_active),
        )
        resources.append(instance)
    uploads = tuple(f"{pools.IMAGES}/{uuid}" for (uuid,) in query_as_service(node, topology, "glance", _UPLOADS))
    return node.result(CloudContents(tuple(names.values()), tuple(resources), uploads))


def compute_ids(task: Task) -> Result[dict[str, str]]:
    """Show the UUID under which Nova knows each compute node. Run this on the controller."""
    node = Node(task)
    return node.result(dict(query_as_service(node, get_topology(task.nornir.inventory), "nova", _COMPUTE_IDS)))
