"""What the restored databases say about instances, volumes and ports. They are read on a member of Galera, while no service runs."""

import json
from collections import defaultdict
from dataclasses import dataclass, field

from nornir.core.task import Task

from nornir_stack import MySqlClient, Node, Result
from nornir_stack.tasks.openstack.backups.guests import Flavor

_PROJECTS = "SELECT id, name, domain_id FROM keystone.project WHERE is_domain = 0"
_INSTANCES = """SELECT uuid, display_name, project_id, host, vm_state, task_state, image_ref, flavor
FROM nova.instances JOIN nova.instance_extra ON instance_uuid = uuid WHERE instances.deleted = 0"""
_DELETED_INSTANCES = "SELECT uuid FROM nova.instances WHERE deleted <> 0"
_NUMBERS = "SELECT id FROM nova.instances UNION SELECT id FROM nova.shadow_instances"
_MAPPINGS = """SELECT instance_uuid, volume_id, device_name, boot_index, attachment_id FROM nova.block_device_mapping
WHERE deleted = 0 AND volume_id IS NOT NULL"""
_VOLUMES = "SELECT id, COALESCE(_name_id, id) AS disk_id, project_id, size, multiattach, deleted FROM cinder.volumes"
_ATTACHMENTS = "SELECT id, volume_id, instance_uuid, attach_status FROM cinder.volume_attachment WHERE deleted = 0"
_SNAPSHOTS = "SELECT id, volume_id, status FROM cinder.snapshots"
_IMAGES = "SELECT id, disk_format, container_format FROM glance.images WHERE deleted = 0"
_PROPERTIES = "SELECT image_id, name, value FROM glance.image_properties WHERE deleted = 0"
_PORTS = "SELECT id, device_id, device_owner FROM neutron.ports"
_ADDRESSES = "SELECT network_id, ip_address FROM neutron.ipallocations"
_SUBNETS = "SELECT network_id, cidr, ipv6_address_mode, ipv6_ra_mode FROM neutron.subnets"
_AUTOMATIC_MODES = {"slaac", "dhcpv6-stateless"}  # neutron/common/ipv6_utils.py
_NETWORK_USERS = """SELECT id, project_id FROM neutron.networks
UNION SELECT object_id, target_project FROM neutron.networkrbacs WHERE action = 'access_as_shared'"""


@dataclass(frozen=True, kw_only=True)
class Instance:
    """An instance in Nova. `state` and `task` are its `vm_state` and `task_state`. One that boots from a volume has no `image`."""

    id: str
    name: str
    project: str
    host: str
    state: str
    task: str = ""
    flavor: Flavor
    image: str = ""


@dataclass(frozen=True, kw_only=True)
class BlockDevice:
    """Nova's record that an instance has a volume. `attachment` is the ID of Cinder's record."""

    instance: str
    volume: str
    device: str
    attachment: str
    is_root: bool = False


@dataclass(frozen=True, kw_only=True)
class Attachment:
    """Cinder's record that an instance has a volume."""

    id: str
    instance: str
    volume: str
    is_complete: bool = True


@dataclass(frozen=True, kw_only=True)
class Volume:
    """A volume in Cinder. `size` is in GiB, and `disk_id` is part of the name of its disk."""

    id: str
    disk_id: str
    project: str
    size: int
    is_shared: bool = False
    is_deleted: bool = False


@dataclass(frozen=True, kw_only=True)
class Snapshot:
    """A snapshot of a volume in Cinder."""

    volume: str
    status: str


@dataclass(frozen=True, kw_only=True)
class Network:
    """A network in Neutron, with the projects that may use it (`*`: all), and the addresses that its ports have.

    In the `automatic` ones of its `cidrs`, Neutron gives each port the address that follows from its MAC.
    """

    projects: set[str] = field(default_factory=set)
    cidrs: list[str] = field(default_factory=list)
    automatic: list[str] = field(default_factory=list)
    taken: set[str] = field(default_factory=set)


@dataclass(frozen=True, kw_only=True)
class Records:
    """The restored databases. All mappings are by ID.

    Attributes:
        projects: Their names.
        admin_project: It gets what has no known owner.
        numbers: The IDs of the rows of all instances, even deleted and archived ones.
        images: Their properties.
        ports: The instance of each port, or ''.
    """

    projects: dict[str, str] = field(default_factory=dict)
    admin_project: str = ""
    instances: dict[str, Instance] = field(default_factory=dict)
    deleted_instances: frozenset[str] = frozenset()
    numbers: frozenset[int] = frozenset()
    block_devices: tuple[BlockDevice, ...] = ()
    volumes: dict[str, Volume] = field(default_factory=dict)
    attachments: tuple[Attachment, ...] = ()
    snapshots: dict[str, Snapshot] = field(default_factory=dict)
    images: dict[str, dict[str, str]] = field(default_factory=dict)
    ports: dict[str, str] = field(default_factory=dict)
    networks: dict[str, Network] = field(default_factory=dict)

    def owner(self, project: str) -> str:
        """Return this project, or that of the administrator if it is younger than the backup."""
        return project if project in self.projects else self.admin_project


def read_records(task: Task) -> Result[Records]:
    """Read the databases of all services on this member."""
    node = Node(task)
    sql = MySqlClient(node)
    projects = sql.read(_PROJECTS)
    admin = [row["id"] for row in projects if (row["name"], row["domain_id"]) == ("admin", "default")]
    ports = {}
    for row in sql.read(_PORTS):
        ports[row["id"]] = row["device_id"] if row["device_owner"].startswith("compute:") else ""
    records = Records(
        projects={row["id"]: row["name"] for row in projects},
        admin_project="".join(admin),
        instances=_read_instances(sql),
        deleted_instances=frozenset(row["uuid"] for row in sql.read(_DELETED_INSTANCES)),
        numbers=frozenset(row["id"] for row in sql.read(_NUMBERS)),
        block_devices=_read_block_devices(sql),
        volumes=_read_volumes(sql),
        attachments=_read_attachments(sql),
        snapshots={row["id"]: Snapshot(volume=row["volume_id"], status=row["status"]) for row in sql.read(_SNAPSHOTS)},
        images=_read_images(sql),
        ports=ports,
        networks=_read_networks(sql),
    )
    return node.result(records)


def _read_instances(sql: MySqlClient) -> dict[str, Instance]:
    instances = {}
    for row in sql.read(_INSTANCES):
        flavor = json.loads(row["flavor"])["cur"]["nova_object.data"]
        sizes = {name: flavor[name] or 0 for name in ("vcpus", "memory_mb", "root_gb", "ephemeral_gb", "swap")}
        instances[row["uuid"]] = Instance(
            id=row["uuid"],
            name=row["display_name"],
            project=row["project_id"],
            host=row["host"] or "",
            state=row["vm_state"],
            task=row["task_state"] or "",
            flavor=Flavor(name=flavor["name"], **sizes),
            image=row["image_ref"] or "",
        )
    return instances


def _read_block_devices(sql: MySqlClient) -> tuple[BlockDevice, ...]:
    return tuple(
        BlockDevice(
            instance=row["instance_uuid"],
            volume=row["volume_id"],
            device=row["device_name"] or "",
            attachment=row["attachment_id"] or "",
            is_root=row["boot_index"] == 0,
        )
        for row in sql.read(_MAPPINGS)
    )


def _read_volumes(sql: MySqlClient) -> dict[str, Volume]:
    volumes = {}
    for row in sql.read(_VOLUMES):
        volumes[row["id"]] = Volume(
            id=row["id"],
            disk_id=row["disk_id"],
            project=row["project_id"],
            size=row["size"],
            is_shared=bool(row["multiattach"]),
            is_deleted=bool(row["deleted"]),
        )
    return volumes


def _read_attachments(sql: MySqlClient) -> tuple[Attachment, ...]:
    return tuple(
        Attachment(
            id=row["id"],
            instance=row["instance_uuid"] or "",
            volume=row["volume_id"],
            is_complete=row["attach_status"] == "attached",
        )
        for row in sql.read(_ATTACHMENTS)
    )


def _read_images(sql: MySqlClient) -> dict[str, dict[str, str]]:
    images = {}
    for row in sql.read(_IMAGES):
        images[row["id"]] = {name: row[name] for name in ("disk_format", "container_format") if row[name]}
    for row in sql.read(_PROPERTIES):
        if row["image_id"] in images:
            images[row["image_id"]][row["name"]] = row["value"]
    return images


def _read_networks(sql: MySqlClient) -> dict[str, Network]:
    networks: defaultdict[str, Network] = defaultdict(Network)
    for row in sql.read(_NETWORK_USERS):
        networks[row["id"]].projects.add(row["project_id"])
    for row in sql.read(_SUBNETS):
        networks[row["network_id"]].cidrs.append(row["cidr"])
        if _AUTOMATIC_MODES & {row["ipv6_address_mode"], row["ipv6_ra_mode"]}:
            networks[row["network_id"]].automatic.append(row["cidr"])
    for row in sql.read(_ADDRESSES):
        networks[row["network_id"]].taken.add(row["ip_address"])
    return dict(networks)
