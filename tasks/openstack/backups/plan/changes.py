"""The changes that bring restored databases into agreement with the guests and the disks that have survived."""

from dataclasses import dataclass, field

from nornir_stack.tasks.openstack.backups.guests import Guest, GuestVolume


@dataclass(frozen=True, kw_only=True)
class InstanceChange:
    """An instance takes the host and the flavor of its guest, or is created for it.

    Attributes:
        state: Its `vm_state` afterwards.
        image: The properties of the guest's image. None: the instance keeps its image.
        number: The ID for the row of a new instance. 0: the database chooses it.
    """

    guest: Guest
    project: str
    state: str
    image: dict[str, str] | None = None
    is_new: bool = False
    number: int = 0


@dataclass(frozen=True, kw_only=True)
class NewVolume:
    """A volume for a disk that Cinder does not know. `size` is in GiB."""

    id: str
    project: str
    size: int
    is_bootable: bool = False


@dataclass(frozen=True, kw_only=True)
class NewSnapshot:
    """A snapshot that Cinder does not know. It belongs to the owner of its volume. `size` is in GiB."""

    id: str
    volume: str
    size: int


@dataclass(frozen=True, kw_only=True)
class NewAttachment:
    """A volume that a guest has. Nova and Cinder both get a record of it."""

    id: str
    instance: str
    host: str
    volume: GuestVolume
    is_root: bool = False


@dataclass(frozen=True, kw_only=True)
class NewPort:
    """A port for a NIC that Neutron does not know. Without `addresses`, Neutron chooses them.

    `taken` are those addresses of the NIC that other ports have.
    """

    id: str
    instance: str
    project: str
    network: str
    mac: str
    addresses: tuple[str, ...]
    taken: tuple[str, ...] = ()


@dataclass(kw_only=True)
class Changes:
    """All changes of the databases. None of them touches a guest or a disk.

    Attributes:
        next_number: The lowest number for new instances. Lower ones may give the name of a guest.
        stopped: The instances without a guest that Nova must not start.
        reallocated: The instances for which Placement must count other resources.
        sizes: The new size of each extended volume, in GiB.
        volume_owners: The new project of each transferred volume and its snapshots.
        lost_snapshots: Those that Ceph does not have.
        old_attachments: The records to delete in Cinder, each with its volume.
        old_block_devices: The records to delete in Nova, each as an instance and a volume.
        kept_volumes: The records in Nova, in the same form, whose volume must outlast the deletion of the instance.
        port_owners: The new instance of each port, or '' for none.
        nics: The ports of each instance that has got one, with their MACs, in the order of its guest.
        notes: What now agrees again.
        warnings: What needs the operator.
    """

    next_number: int = 0
    instances: list[InstanceChange] = field(default_factory=list)
    stopped: list[str] = field(default_factory=list)
    reallocated: list[str] = field(default_factory=list)
    volumes: list[NewVolume] = field(default_factory=list)
    sizes: dict[str, int] = field(default_factory=dict)
    volume_owners: dict[str, str] = field(default_factory=dict)
    snapshots: list[NewSnapshot] = field(default_factory=list)
    lost_snapshots: list[str] = field(default_factory=list)
    old_attachments: dict[str, str] = field(default_factory=dict)
    old_block_devices: list[tuple[str, str]] = field(default_factory=list)
    kept_volumes: list[tuple[str, str]] = field(default_factory=list)
    attachments: list[NewAttachment] = field(default_factory=list)
    port_owners: dict[str, str] = field(default_factory=dict)
    ports: list[NewPort] = field(default_factory=list)
    nics: dict[str, list[tuple[str, str]]] = field(default_factory=dict)
    notes: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
