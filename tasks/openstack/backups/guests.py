"""The guests of Nova, as libvirt has them on a compute node. Nova writes the owner, the flavor and the ports into each definition."""

from dataclasses import dataclass, field
from ipaddress import ip_address
from typing import Any, Literal
from xml.etree import ElementTree as ET

from nornir.core.task import Task

from nornir_stack import Node, Result, read_script, sh
from nornir_stack.tasks.openstack.ceph import pools
from nornir_stack.tasks.vm.door import ASK_LIBVIRT

_READ = ASK_LIBVIRT + read_script("read_guests.sh")
_READ_SECONDS = 900.0
_TAP_DIGITS = 11  # the device of a port is `tap` and the beginning of its ID
VOLUME_PREFIX = f"{pools.VOLUMES}/volume-"

type GuestState = Literal["active", "rescued", "paused", "suspended", "stopped", "off"]


@dataclass(frozen=True, kw_only=True)
class Flavor:
    """The name and the sizes of a flavor, with the field names of Nova."""

    name: str
    vcpus: int
    memory_mb: int
    root_gb: int
    ephemeral_gb: int = 0
    swap: int = 0


@dataclass(frozen=True, kw_only=True)
class GuestVolume:
    """A volume in a guest. `connection` says how the guest reaches it, in the format of Cinder's driver for Ceph."""

    id: str
    device: str
    bus: str = "virtio"
    connection: dict[str, Any] = field(default_factory=dict)


@dataclass(frozen=True, kw_only=True)
class GuestPort:
    """A NIC of a guest, with the port that Nova's metadata give for it."""

    id: str
    mac: str
    addresses: tuple[str, ...]


@dataclass(frozen=True, kw_only=True)
class Guest:
    """A VM that Nova has created.

    Attributes:
        number: The ID of its row in Nova's database, from which Nova makes the name of the VM.
        host: Its compute node. `node` is the name that the hypervisor reports.
        state: As Nova calls it. `off`: it does not run, but no shutdown is known. Its machine may have lost power.
        defined: When Nova has last written its definition.
        image: Its ID. A guest that boots from a volume has none.
        disks: The devices of the disks in Nova's pool, by the ends of their names: `disk`, `disk.config`, `disk.eph0`.
        hardware: The properties of an image that give a guest this hardware.
        nics: The MAC of each NIC, by its `tap_name`.
        ports: They may lack a NIC that was attached while the guest ran, because Nova notes that only until the guest stops.
    """

    id: str
    name: str
    number: int
    host: str
    node: str
    state: GuestState
    defined: str = ""
    project: str
    user: str
    flavor: Flavor
    image: str = ""
    root_device: str = "/dev/vda"
    disks: dict[str, str] = field(default_factory=dict)
    hardware: dict[str, str] = field(default_factory=dict)
    volumes: tuple[GuestVolume, ...] = ()
    nics: dict[str, str] = field(default_factory=dict)
    ports: tuple[GuestPort, ...] = ()

    @property
    def is_live(self) -> bool:
        """Whether it has its disks mounted. A suspended guest continues with the devices that it had."""
        return self.state not in {"stopped", "off"}


def tap_name(port: str) -> str:
    """Return the name that the NIC of a port has on the compute node."""
    return f"tap{port[:_TAP_DIGITS]}"


def list_guests(task: Task) -> Result[tuple[Guest, ...]]:
    """List the guests of Nova on this compute node, whether they run or not."""
    node = Node(task)
    output = node.read(sh(_READ, label="read the guests"), timeout=_READ_SECONDS, ignore_pending=True)
    return node.result(parse_guests(output.stdout, node.name))


def parse_guests(text: str, host: str) -> tuple[Guest, ...]:
    """Parse the output of read_guests.sh. Other VMs than those of Nova are left out."""
    document = ET.fromstring(text)  # noqa: S314  libvirt has written it
    guests = []
    for vm in document:
        # The namespace of Nova's metadata has a version.
        nova = vm.find("domain/metadata/{*}instance/{*}flavor/..")
        if nova is not None:
            guests.append(_parse_guest(vm, nova, host, document.attrib["name"]))
    return tuple(guests)


def _parse_guest(vm: ET.Element, nova: ET.Element, host: str, node: str) -> Guest:
    is_rescued = len(vm) > 1
    if is_rescued:  # the second definition has the devices that it gets back
        vm.remove(vm[0])
    uuid = vm.findtext("domain/uuid", "")
    own_prefix = f"{pools.INSTANCES}/{uuid}_"
    disks, volumes, buses = {}, [], {}
    for disk in vm.iterfind("domain/devices/disk"):
        source, device = _attribute(disk, "source", "name"), f"/dev/{_attribute(disk, 'target', 'dev')}"
        buses[device] = _attribute(disk, "target", "bus")
        if source.startswith(own_prefix):
            disks[source.removeprefix(own_prefix)] = device
        elif source.startswith(VOLUME_PREFIX):
            volume = disk.findtext("serial") or source.removeprefix(VOLUME_PREFIX)
            volumes.append(GuestVolume(id=volume, device=device, bus=buses[device], connection=_parse_connection(disk, volume)))
    root_device = disks.get("disk") or (volumes[0].device if volumes else "/dev/vda")
    nics = {
        _attribute(nic, "target", "dev"): _attribute(nic, "mac", "address") for nic in vm.iterfind("domain/devices/interface")
    }
    digits = vm.findtext("domain/name", "").removeprefix("instance-")
    return Guest(
        id=uuid,
        name=nova.findtext("{*}name", uuid),
        number=int(digits, 16) if set(digits) <= set("0123456789abcdef") else 0,  # the operator may have another template
        host=host,
        node=node,
        state=_parse_state(vm.attrib["state"], is_rescued=is_rescued),
        defined=nova.findtext("{*}creationTime", ""),
        project=_attribute(nova, "{*}owner/{*}project", "uuid"),
        user=_attribute(nova, "{*}owner/{*}user", "uuid"),
        flavor=_parse_flavor(nova),
        image=_attribute(nova, "{*}root[@type='image']", "uuid"),
        root_device=root_device,
        disks=disks,
        hardware=_parse_hardware(vm, buses.get(root_device, "virtio")),
        volumes=tuple(volumes),
        nics=nics,
        ports=_parse_ports(nova, nics),
    )


def _attribute(element: ET.Element, path: str, name: str) -> str:
    child = element.find(path)
    return "" if child is None else child.get(name, "")


def _parse_state(text: str, *, is_rescued: bool) -> GuestState:
    if text in {"shut off (shutdown)", "shut off (destroyed)"}:
        return "stopped"
    if text == "saved":
        return "suspended"
    if text.startswith(("shut off", "crashed")):
        return "off"
    if text == "paused (user)":
        return "paused"
    return "rescued" if is_rescued else "active"


def _parse_flavor(nova: ET.Element) -> Flavor:
    def size(name: str) -> int:
        return int(nova.findtext(f"{{*}}flavor/{{*}}{name}", "0"))

    return Flavor(
        name=_attribute(nova, "{*}flavor", "name"),
        vcpus=size("vcpus"),
        memory_mb=size("memory"),
        root_gb=size("disk"),
        ephemeral_gb=size("ephemeral"),
        swap=size("swap"),
    )


def _parse_hardware(vm: ET.Element, bus: str) -> dict[str, str]:
    hardware = {"hw_disk_bus": bus}
    if "q35" in _attribute(vm, "domain/os/type", "machine"):
        hardware["hw_machine_type"] = "q35"
    if vm.find("domain/os/loader") is not None:
        hardware["hw_firmware_type"] = "uefi"
    if vm.find("domain/devices/controller[@model='virtio-scsi']") is not None:
        hardware["hw_scsi_model"] = "virtio-scsi"
    return hardware


def _parse_connection(disk: ET.Element, volume: str) -> dict[str, Any]:
    """Return what `initialize_connection` has answered (cinder/volume/drivers/rbd.py)."""
    monitors = disk.findall("source/host")
    return {
        "name": _attribute(disk, "source", "name"),
        "hosts": [monitor.get("name") for monitor in monitors],
        "ports": [monitor.get("port") for monitor in monitors],
        "cluster_name": "ceph",
        "auth_enabled": True,
        "auth_username": _attribute(disk, "auth", "username"),
        "secret_type": "ceph",
        "secret_uuid": _attribute(disk, "auth/secret", "uuid"),
        "volume_id": volume,
        "discard": True,
        "access_mode": "rw" if disk.find("readonly") is None else "ro",
    }


def _parse_ports(nova: ET.Element, nics: dict[str, str]) -> tuple[GuestPort, ...]:
    ports = []
    for port in nova.iterfind("{*}ports/{*}port"):
        uuid = port.attrib["uuid"]
        addresses = tuple(str(ip_address(ip.attrib["address"])) for ip in port.iterfind("{*}ip[@type='fixed']"))
        if mac := nics.get(tap_name(uuid)):
            ports.append(GuestPort(id=uuid, mac=mac, addresses=addresses))
    return tuple(ports)
