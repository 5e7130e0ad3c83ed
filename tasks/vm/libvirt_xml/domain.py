"""The XML of VMs, which libvirt calls domains: write it, read facts from it, and change it."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from importlib.resources import files
from xml.etree import ElementTree as ET

from jinja2 import Environment, StrictUndefined
lazy from libvirt import libvirtError, virConnect, virDomain
lazy from markupsafe import Markup

from nornir_stack import RefusedError
from nornir_stack.stored_formats import StoredFormat
from nornir_stack.tasks.vm.guest.names_and_macs import is_nova_name, mac_of
from nornir_stack.tasks.vm.hypervisor.capacity import Reservation
from nornir_stack.tasks.vm.libvirt_xml.diff import parse_xml
from nornir_stack.tasks.vm.settings import Sizes

# The metadata of every VM that this library creates. It stays the same, or existing VMs are no longer recognized.
NAMESPACE = "https://nornir-stack.example/machine"
_METADATA = f"{{{NAMESPACE}}}machine"
_FORMAT = StoredFormat("the metadata of the VM")
_HOST_KEY, _MIGRATION = f"{{{NAMESPACE}}}host_key", f"{{{NAMESPACE}}}arrived"
_NOVA_NAMESPACE = "http://openstack.org/xmlns/libvirt/nova/"
# A running q35 VM accepts a device only if a PCI port is free (libvirt's pci-hotplug.html).
_PORTS_IN_USE, _SPARE_PORTS = 4, 8
_SERIAL_LENGTH = 20  # of virtio-blk (VIRTIO_BLK_ID_BYTES)


@dataclass(frozen=True)
class DiskAttachment:
    """A disk of a VM. The guest finds it by its `serial`. `source` is a path on the hypervisor."""

    serial: str
    source: str
    format: str = "qcow2"
    readonly: bool = False

    @property
    def is_block(self) -> bool:
        return self.source.startswith("/dev/")


@dataclass(frozen=True)
class Backing:
    """The backing file of a volume, with the formats of the volume and of the backing file."""

    path: str
    format: str
    backing_format: str


@dataclass(frozen=True)
class ImageFiles:
    """The files of an image in its pool. `kernel` and `initrd` are '' if the disk has a boot loader."""

    disk: str
    kernel: str = ""
    initrd: str = ""
    kernel_cmdline: str = ""


@dataclass(frozen=True)
class DomainSpec:
    """Everything that defines a new VM. `nics` are libvirt networks, in order. `boot_loader` is '' if the disk has one."""

    name: str
    uuid: str
    host_key: str
    sizes: Sizes
    boot_loader: str
    disks: Sequence[DiskAttachment]
    nics: Sequence[str]
    console: str = "spice"
    kvm: bool = False


@dataclass(frozen=True)
class DomainState:
    """A VM in libvirt. `config` is its definition, `live` its running XML or ''. `memory` is in bytes.

    A `paused` VM counts as running: it keeps its memory, its disks and its addresses, but it does not answer.
    A `saved` VM is off, and its next start restores its memory with its old devices and sizes (virsh(1), managedsave).
    """

    name: str
    config: str
    live: str = ""
    autostart: bool = False
    cpus: int = 0
    memory: int = 0
    paused: bool = False
    saved: bool = False

    @property
    def running(self) -> bool:
        return bool(self.live)

    @property
    def definitions(self) -> tuple[str, str]:
        """Return the definition and the running XML."""
        return self.config, self.live

    @property
    def has_huge_pages(self) -> bool:
        """Tell whether its memory is in huge pages."""
        return parse_xml(self.live or self.config).find("memoryBacking/hugepages") is not None


def is_nova_instance(name: str, xml: str = "") -> bool:
    """Tell whether a VM is an instance of Nova, by its name or by Nova's metadata."""
    return is_nova_name(name) or (bool(xml) and any(_NOVA_NAMESPACE in each.tag for each in parse_xml(xml).iter()))


def check_not_nova(name: str, xml: str = "") -> None:
    """Raise RefusedError for an instance of Nova. Only Nova may change its instances."""
    if is_nova_instance(name, xml):
        raise RefusedError(f"{name} is an instance of Nova. Use 'openstack server' for it.")


def domain_xml(spec: DomainSpec) -> str:
    """Write the XML of a VM (https://libvirt.org/formatdomain.html) from templates/domain.xml."""
    template = files("nornir_stack.tasks.vm").joinpath("templates/domain.xml").read_text(encoding="utf-8")
    environment = Environment(undefined=StrictUndefined, autoescape=True)
    # NICs and disks are XML already.
    disks = [disk_xml(disk, _target(number)) for number, disk in enumerate(spec.disks)]
    nics = [nic_xml(spec.name, network) for network in spec.nics]
    return environment.from_string(template).render(
        namespace=NAMESPACE,
        format=_FORMAT.version,
        name=spec.name,
        uuid=spec.uuid,
        host_key=spec.host_key,
        memory_kib=spec.sizes.memory // 1024,
        cpus=spec.sizes.cpus,
        boot_loader=spec.boot_loader,
        console=spec.console,
        ports=len(disks) + len(nics) + _PORTS_IN_USE + _SPARE_PORTS,
        kvm=spec.kvm,
        disks=[Markup(xml) for xml in disks],  # noqa: S704  written by ElementTree
        nics=[Markup(xml) for xml in nics],  # noqa: S704  written by ElementTree
    )


def _target(number: int) -> str:
    return f"vd{chr(ord('a') + number)}"


def disk_xml(disk: DiskAttachment, target: str) -> str:
    """Write the XML of a virtio disk."""
    root = ET.Element("disk", type="block" if disk.is_block else "file", device="disk")
    ET.SubElement(root, "driver", name="qemu", type=disk.format, discard="unmap")
    ET.SubElement(root, "source", {"dev" if disk.is_block else "file": disk.source})
    ET.SubElement(root, "target", dev=target, bus="virtio")
    ET.SubElement(root, "serial").text = disk.serial[:_SERIAL_LENGTH]
    if disk.readonly:
        ET.SubElement(root, "readonly")
    return ET.tostring(root, encoding="unicode")


def nic_xml(vm: str, network: str) -> str:
    """Write the XML of a virtio NIC on a libvirt network."""
    root = ET.Element("interface", type="network")
    ET.SubElement(root, "mac", address=mac_of(vm, network))
    ET.SubElement(root, "source", network=network)
    ET.SubElement(root, "model", type="virtio")
    return ET.tostring(root, encoding="unicode")


def reservations(domains: Mapping[str, DomainState]) -> list[Reservation]:
    """List what VMs use of a hypervisor: those that run, and those that start with it."""
    return [
        Reservation(name, each.cpus, 0 if each.has_huge_pages else each.memory)
        for name, each in domains.items()
        if each.running or each.autostart
    ]


def host_key_of(xml: str) -> str:
    """Return the public SSH host key that a VM was created with, or '' if this library did not create it."""
    return _read_metadata(xml, _HOST_KEY)


def migration_id_of(xml: str) -> str:
    """Return the ID that `relocated_xml` wrote, or '' for a VM that was not copied from another hypervisor."""
    return _read_metadata(xml, _MIGRATION)


def _read_metadata(xml: str, tag: str) -> str:
    domain = parse_xml(xml)
    metadata = domain.find(f"metadata/{_METADATA}")
    if metadata is None:
        return ""
    _FORMAT.check_version(int(metadata.get("format", "1")), where=domain.findtext("name", ""))
    return metadata.findtext(tag, "").strip()


def disk_targets(xml: str) -> dict[str, str]:
    """Map the serial of each disk to its target, such as `vda`. A disk without a serial has its target as the key."""
    return {each.findtext("serial", "") or target_of(each): target_of(each) for each in parse_xml(xml).iterfind("devices/disk")}


def target_of(disk: ET.Element) -> str:
    """Return the target of a disk element, such as `vda`, or ''."""
    target = disk.find("target")
    return target.get("dev", "") if target is not None else ""


def source_of(disk: ET.Element) -> str:
    """Return the path of a disk element, or '' if it has none."""
    source = disk.find("source")
    return "" if source is None else source.get("file") or source.get("dev") or ""


def disk_paths(xml: str, *, writable: bool = False) -> list[str]:
    """Return the paths of all disks, or only of the `writable` ones."""
    disks = parse_xml(xml).iterfind("devices/disk")
    return [path for each in disks if (path := source_of(each)) and not (writable and each.find("readonly") is not None)]


def image_paths(xml: str) -> list[str]:
    """Return the paths of all disks, and of the backing files and copies that libvirt lists with them."""
    sources = parse_xml(xml).iterfind("devices/disk//source")
    return [path for each in sources if (path := each.get("file") or each.get("dev"))]


def read_domain_xml(link: virConnect, domain: virDomain, flags: int = 0) -> str:
    """Read the XML of a VM. Disks that it names by pool and volume are written as files or devices, with their paths.

    The attribute `pool` stays. libvirt ignores it for files and devices.
    """
    xml = str(domain.XMLDesc(flags))
    if "<disk type='volume'" not in xml:
        return xml
    root = parse_xml(xml)
    for disk in root.iterfind("devices/disk[@type='volume']"):
        source = disk.find("source")
        if source is not None and (path := _volume_path(link, source.get("pool", ""), source.get("volume", ""))):
            is_block = path.startswith("/dev/")
            disk.set("type", "block" if is_block else "file")
            source.set("dev" if is_block else "file", path)
    return ET.tostring(root, encoding="unicode")


def pools_of(xml: str) -> set[str]:
    """Return the pools without which a VM does not start, because it names disks by pool and volume."""
    return {source.get("pool", "") for source in parse_xml(xml).iterfind("devices/disk/source[@pool]")}


def _volume_path(link: virConnect, pool_name: str, volume: str) -> str:
    """Return the path of a volume, even if its pool does not run. Return '' if libvirt does not have the pool."""
    pool = next((each for each in link.listAllStoragePools() if each.name() == pool_name), None)
    if pool is None:
        return ""
    try:
        return str(pool.storageVolLookupByName(volume).path())
    except libvirtError:
        return f"{parse_xml(pool.XMLDesc()).findtext('target/path', '')}/{volume}"


def backing_chain(link: virConnect, paths: Sequence[str]) -> dict[str, Backing]:
    """Map each volume to its backing file, for these volumes and for the backing files themselves."""
    found: dict[str, Backing] = {}
    todo = list(paths)
    while todo:
        path = todo.pop()
        xml = parse_xml(link.storageVolLookupByPath(path).XMLDesc())
        backing = xml.findtext("backingStore/path")
        if backing and path not in found:
            formats = [xml.find("target/format"), xml.find("backingStore/format")]
            own, other = ("" if each is None else each.get("type", "") for each in formats)
            found[path] = Backing(backing, own, other)
            todo.append(backing)
    return found


def boot_files(xml: str) -> list[str]:
    """Return the files of the hypervisor that a VM starts from. A VM whose disk has a boot loader has none."""
    root = parse_xml(xml)
    return [path for tag in ("kernel", "initrd") if (path := root.findtext(f"os/{tag}"))]


def relocated_xml(xml: str, new_paths: Mapping[str, str], migration_id: str) -> str:
    """Replace the paths of files in a definition. Everything else stays, also the MAC addresses.

    Args:
        xml: The definition on the old hypervisor.
        new_paths: Old path to new path.
        migration_id: Is written into the metadata. A later run recognizes by it the definition of an interrupted migration.
    """
    root = parse_xml(xml)
    element = root
    for tag in ("metadata", _METADATA, _MIGRATION):
        child = element.find(tag)
        element = ET.SubElement(element, tag) if child is None else child
    element.text = migration_id
    for source in root.iterfind("devices/disk/source"):
        for key in ("file", "dev"):
            if (path := source.get(key)) in new_paths:
                source.set(key, new_paths[str(path)])
    for tag in ("kernel", "initrd"):
        found = root.find(f"os/{tag}")
        if found is not None and found.text in new_paths:
            found.text = new_paths[str(found.text)]
    return ET.tostring(root, encoding="unicode")


def macs_of(xml: str) -> dict[str, str]:
    """Map the MAC address of each NIC to its libvirt network."""
    found = {}
    for nic in parse_xml(xml).iterfind("devices/interface"):
        mac, source = nic.find("mac"), nic.find("source")
        if mac is not None and source is not None:
            found[mac.get("address", "").lower()] = source.get("network") or source.get("bridge") or ""
    return found


def free_target(*documents: str) -> str:
    """Return the first virtio target that is free in all these definitions of one VM. Raises RefusedError."""
    taken = {target_of(disk) for xml in documents if xml for disk in parse_xml(xml).iterfind("devices/disk")}
    found = next((name for number in range(26) if (name := _target(number)) not in taken), "")
    if not found:
        raise RefusedError("The VM has 26 disks, vda to vdz. It cannot have more.")
    return found


def resize_xml(config: str, sizes: Sizes, console: str) -> tuple[str, tuple[str, ...]]:
    """Set the memory, the CPUs and the console of a definition.

    Returns:
        The new XML, and the differences. The PCI addresses of devices stay.

    Raises:
        RefusedError: If the memory is divided among NUMA cells.
    """
    root = parse_xml(config)
    graphics = root.find("devices/graphics")
    current = {
        "memory": f"{root.findtext('memory', '')} KiB",
        "cpus": root.findtext("vcpu", ""),
        "console": graphics.get("type", "") if graphics is not None else "none",
    }
    desired = {"memory": f"{sizes.memory // 1024} KiB", "cpus": str(sizes.cpus), "console": console}
    changed = [key for key in desired if current[key] != desired[key]]
    if not changed:
        return config, ()
    if "memory" in changed and root.find("cpu/numa") is not None:
        raise RefusedError(
            "The memory of the VM is divided among NUMA cells. Only 'virsh edit' can change it: correct the inventory."
        )
    memory = str(sizes.memory // 1024)
    for tag, value in (("memory", memory), ("currentMemory", memory), ("vcpu", str(sizes.cpus))):
        found = root.find(tag)
        if found is not None:
            found.text = value
            found.attrib.pop("current", None)
    devices = root.find("devices")
    if "console" in changed and devices is not None:
        _replace_console(devices, console)
    lines = [line for key in changed for line in (f"-{key} {current[key]}", f"+{key} {desired[key]}")]
    return ET.tostring(root, encoding="unicode"), tuple(lines)


def _replace_console(devices: ET.Element, console: str) -> None:
    # libvirt adds a channel and an audio device for SPICE. QEMU does not start with these and without SPICE.
    spice = [*devices.iterfind("channel[@type='spicevmc']"), *devices.iterfind("audio[@type='spice']")]
    for each in [*devices.iterfind("graphics"), *spice]:
        devices.remove(each)
    if console != "none":
        ET.SubElement(devices, "graphics", type=console, autoport="yes", listen="127.0.0.1")
