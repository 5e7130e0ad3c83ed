"""Attach and detach NICs and disks of a VM. The change applies to the running VM, and to its definition."""

import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from xml.etree import ElementTree as ET

from nornir.core.task import Task
lazy from libvirt import VIR_DOMAIN_AFFECT_CONFIG, VIR_DOMAIN_AFFECT_LIVE, virConnect

from nornir_stack import LibvirtClient, Node, RefusedError, Result, Size, UsageError, parses_arguments, settings_of
from nornir_stack.tasks.vm.disks import volumes
from nornir_stack.tasks.vm.guest.names_and_macs import DISK_NAME, RESERVED_DISKS, mac_of, volume_of
from nornir_stack.tasks.vm.libvirt_xml.diff import parse_xml
from nornir_stack.tasks.vm.libvirt_xml.domain import (
    DiskAttachment,
    DomainState,
    disk_targets,
    disk_xml,
    free_target,
    macs_of,
    nic_xml,
    source_of,
    target_of,
)
from nornir_stack.tasks.vm.lifecycle import exclusive_disks, get_domain, read_domains, used_by_others
from nornir_stack.tasks.vm.settings import HypervisorSettings, VmSettings
from nornir_stack.text import did_you_mean, require_confirmation

_DETACH_SECONDS = 15
AFTER_SAVED = " (only after its next shutdown: it starts from saved memory)"


@dataclass(frozen=True)
class DesiredDisk:
    """A disk that a VM must have. `volume` is the existing volume at its path, if there is one."""

    serial: str
    spec: volumes.VolumeSpec
    volume: volumes.Volume | None
    path: str


@dataclass(frozen=True)
class DeviceChange:
    """Attach or detach a device: in the definition (`config`), in the running VM (`live`), or in both."""

    device: str
    config: bool
    live: bool
    detach: bool = False


@parses_arguments
def attach_nic(task: Task, *, vm: str, network: str) -> Result[str]:
    """Attach a NIC to a VM, also while it runs.

    Args:
        vm: Its name.
        network: A libvirt network. A VM has at most one NIC on each.

    Returns:
        The MAC address of the NIC.
    """
    node = Node(task)
    virt = LibvirtClient(node)
    networks = virt.read("the networks", lambda link: [each.name() for each in link.listAllNetworks()])
    if network not in networks:
        raise RefusedError(f"{node.name} has no network {network!r}{did_you_mean(network, networks)}")
    domain = get_domain(node, vm)
    check_macs_unused(vm, [network], virt.read("the VMs", read_domains))
    ensure_nic(virt, domain, network)
    return node.result(mac_of(vm, network))


@parses_arguments
def detach_nic(task: Task, *, vm: str, network: str) -> Result[bool]:
    """Detach a NIC from a VM, also while it runs.

    Args:
        vm: Its name.
        network: The libvirt network of the NIC.

    Raises:
        RefusedError: For the only NIC, for the one with the management address, or if the running VM does not release it.
    """
    node = Node(task)
    virt = LibvirtClient(node)
    domain = get_domain(node, vm)
    mac = mac_of(vm, network)
    attached = [bool(xml) and mac in macs_of(xml) for xml in domain.definitions]
    if not any(attached):
        return node.result(False)
    host = task.nornir.inventory.hosts.get(vm)
    if host and host.has_parent_group("vm"):
        address = settings_of(host, VmSettings).networks.get(network)
        if address is not None and str(address) == host.hostname:
            raise RefusedError(f"{vm}: the NIC on {network} has the management address {address}, and was not detached.")
    if set(macs_of(domain.config)) == {mac}:
        raise RefusedError(f"{vm}: the NIC on {network} is the only one, and was not detached. The VM would be unreachable.")
    device = f"NIC on {network}"
    _change_device(virt, domain, nic_xml(vm, network), DeviceChange(device, attached[0], attached[1], detach=True))
    _wait_for_detach(node, virt, vm, device, lambda xml: mac not in macs_of(xml))
    return node.result(True)


@parses_arguments
def attach_disk(task: Task, *, vm: str, disk: str, size: Size | str, pool: str = "default") -> Result[str]:
    """Attach a disk to a VM, also while it runs. Create or enlarge its volume if necessary.

    Args:
        vm: Its name.
        disk: The name of the disk.
        size: Its size, such as 20G.
        pool: The storage pool of its volume.

    Returns:
        The path of the disk in the VM.
    """
    node = Node(task)
    if not re.fullmatch(DISK_NAME, disk):
        raise UsageError(f"disk={disk}: use a lowercase letter, then up to 19 lowercase letters, digits and -")
    if disk in RESERVED_DISKS:
        raise UsageError(f"disk={disk}: every VM has a disk of this name already. Choose another name.")
    try:
        parsed_size = Size.parse_large(size)
    except ValueError as error:
        raise UsageError(f"size={size}: {error}") from None
    virt = LibvirtClient(node)
    domain = get_domain(node, vm)
    declared = settings_of(task.host, HypervisorSettings).pools
    if pool not in declared:
        raise RefusedError(f"{node.name}: the inventory declares no pool {pool!r}{did_you_mean(pool, declared)}")
    logical, raw = declared[pool].volume_group is not None, declared[pool].format == "raw"
    spec = volumes.VolumeSpec(pool, volume_of(vm, disk), parsed_size, logical, raw=raw)
    volume = virt.read("the volumes", volumes.list_volumes).get(pool, {}).get(spec.volume_name)
    path = f"{declared[pool].folder}/{spec.volume_name}"
    check_disks_unused(vm, [path], virt.read("the VMs", read_domains))
    desired = DesiredDisk(disk, spec, volume, path)
    enlarge_disk(node, domain, desired)
    ensure_disk(virt, domain, desired)
    return node.result(f"/dev/disk/by-id/virtio-{disk}")


@parses_arguments
def detach_disk(task: Task, *, vm: str, disk: str, delete: bool = False, confirm: str = "") -> Result[bool]:
    """Detach a disk from a VM, also while it runs. Its volume and data stay, unless `delete` is set.

    Args:
        vm: Its name.
        disk: The name of the disk.
        delete: Also delete the volume.
        confirm: The token that the refusal shows. The hypervisor cannot know whether the guest still uses the disk.
    """
    node = Node(task)
    virt = LibvirtClient(node)
    domain = get_domain(node, vm)
    if disk in RESERVED_DISKS:
        raise UsageError(f"disk={disk}: the VM does not run without this disk.")
    attached = [bool(xml) and disk in disk_targets(xml) for xml in domain.definitions]
    if not any(attached):
        return node.result(False)
    xml = domain.config if attached[0] else domain.live
    target = disk_targets(xml)[disk]
    element = next(each for each in parse_xml(xml).iterfind("devices/disk") if target_of(each) == target)
    path = source_of(element)
    if delete and path not in exclusive_disks(node, replace(domain, config=xml), virt.read("the VMs", read_domains)):
        raise RefusedError(f"{path} is not a volume, or others use it too. It cannot be deleted: repeat without delete=")
    effect = "deletes the disk and all its data" if delete else "detaches the disk, and keeps its data"
    require_confirmation(confirm, f"{vm} may use disk {disk}. Unmount it in the VM first. This {effect}:", [path])
    device = f"disk {disk}"
    _change_device(
        virt, domain, ET.tostring(element, encoding="unicode"), DeviceChange(device, attached[0], attached[1], detach=True)
    )
    _wait_for_detach(node, virt, vm, device, lambda live: disk not in disk_targets(live))
    if delete:
        virt.change(f"delete {path}", lambda link: link.storageVolLookupByPath(path).delete() and None, diff=f"-{path}\n")
    return node.result(True)


def ensure_nic(virt: LibvirtClient, domain: DomainState, network: str) -> None:
    """Attach a NIC if the definition or the running VM does not have it."""
    mac = mac_of(domain.name, network)
    missing = [bool(xml) and mac not in macs_of(xml) for xml in domain.definitions]
    if any(missing):
        _change_device(virt, domain, nic_xml(domain.name, network), DeviceChange(f"NIC on {network}", missing[0], missing[1]))


def enlarge_disk(node: Node, domain: DomainState, disk: DesiredDisk) -> None:
    """Enlarge the volume of a disk, if it exists. Raises RefusedError if the VM writes to another file now."""
    disks = parse_xml(domain.live or domain.config).iterfind("devices/disk")
    source = next((source_of(each) for each in disks if each.findtext("serial") == disk.serial), "")
    if disk.volume is None:
        if source:
            _check_large_enough(node, domain.name, disk, source)
        return
    if disk.spec.size > disk.volume.capacity and source not in {"", disk.path, disk.volume.path}:
        raise RefusedError(
            f"{domain.name}: disk {disk.serial} was not enlarged, because the VM writes to {source}, not to {disk.path}. "
            "Merge its external snapshots (virsh blockcommit), or correct the inventory."
        )
    volumes.enlarge(node, disk.spec, disk.volume, domain.name)


def _check_large_enough(node: Node, vm: str, disk: DesiredDisk, source: str) -> None:
    """Raise RefusedError if a disk must grow, but is not in its declared pool."""
    pools = LibvirtClient(node).read("the volumes", volumes.list_volumes, ignore_pending=True)
    for pool, found in pools.items():
        if any(each.path == source and each.capacity < disk.spec.size for each in found.values()):
            raise RefusedError(
                f"{vm}: disk {disk.serial} was not enlarged, because it is {source} in pool {pool!r}, not {disk.path}. "
                "Declare the pool that it is in."
            )


def ensure_disk(virt: LibvirtClient, domain: DomainState, disk: DesiredDisk) -> None:
    """Create and attach a disk if the definition or the running VM does not have it."""
    serial = disk.serial
    missing = [bool(xml) and serial not in disk_targets(xml) for xml in domain.definitions]
    if not any(missing):
        return
    if serial == "root":
        raise RefusedError(
            f"{domain.name}: no disk has the serial 'root'. This VM was not created by vm.create. Remove it from the inventory."
        )
    if disk.volume is None:
        volumes.create_volume(virt, disk.spec)
    elif disk.path in virt.read("the backing files", volumes.backing_files, ignore_pending=True):
        raise RefusedError(f"{domain.name}: {disk.path} is the backing file of other disks. A write would damage them.")
    xml = disk_xml(DiskAttachment(serial, disk.path, disk.spec.format), free_target(*domain.definitions))
    _change_device(virt, domain, xml, DeviceChange(f"disk {serial}", missing[0], missing[1]))


def check_macs_unused(vm: str, networks: Iterable[str], domains: Mapping[str, DomainState]) -> None:
    """Raise RefusedError if another VM has a MAC address that this VM gets on these networks."""
    for network in networks:
        mac = mac_of(vm, network)
        for name, each in domains.items():
            if name != vm and any(mac in macs_of(xml) for xml in each.definitions if xml):
                raise RefusedError(
                    f"{vm}: {name} already has the MAC address {mac} of its NIC on {network}. Change that of {name}."
                )


def check_disks_unused(vm: str, paths: Iterable[str], domains: Mapping[str, DomainState]) -> None:
    """Raise RefusedError if another VM has a disk at one of these paths."""
    others = used_by_others(vm, domains)
    for path in paths:
        if path in others:
            raise RefusedError(f"{vm}: its disk would be {path}, and {others[path]} uses that. Choose another name.")


def free_pcie_ports(live: str) -> int | None:
    """Return how many devices a running q35 VM can still get, or None for another machine type.

    Each device needs its own PCIe root port (libvirt's pci-hotplug.html).
    """
    root = parse_xml(live)
    controllers = [*root.iterfind("devices/controller[@type='pci']")]
    if not any(each.get("model") == "pcie-root" for each in controllers):
        return None
    ports = {int(each.get("index", "0")) for each in controllers if each.get("model") == "pcie-root-port"}
    used = {int(each.get("bus", "0"), 16) for each in root.iterfind("devices/*/address[@type='pci']")}
    return len(ports - used)


def check_free_port(vm: str, live: str, device: str) -> None:
    """Raise RefusedError if a running VM cannot get another device."""
    if free_pcie_ports(live) == 0:
        raise RefusedError(
            f"{vm}: no PCI port is free for the {device}. Shut down the VM (vm.stop) and repeat this. Then it gets more ports."
        )


def _wait_for_detach(node: Node, virt: LibvirtClient, vm: str, device: str, is_gone: Callable[[str], bool]) -> None:
    """Wait until the guest releases a device. libvirt only asks the guest for it."""
    if node.dry_run:
        return

    def is_released() -> bool:
        live = virt.read(f"whether {vm} has the {device}", read_domains)[vm].live
        return not live or is_gone(live)

    if node.wait_until(f"{vm} has released the {device}", is_released, timeout=_DETACH_SECONDS, check=False):
        return
    raise RefusedError(
        f"{vm} did not release the {device} within {_DETACH_SECONDS} s. It is removed when the VM starts again. Repeat "
        "this to ask the guest again."
    )


def _change_device(virt: LibvirtClient, domain: DomainState, xml: str, change: DeviceChange) -> None:
    needs_port = change.live and not change.detach
    if needs_port:
        check_free_port(domain.name, domain.live, change.device)

    def act(link: virConnect) -> None:
        found = link.lookupByName(domain.name)
        if needs_port:  # an earlier change may have used the last port
            check_free_port(domain.name, found.XMLDesc(), change.device)
        flags = VIR_DOMAIN_AFFECT_CONFIG if change.config else 0
        flags |= VIR_DOMAIN_AFFECT_LIVE if change.live else 0
        if change.detach:
            found.detachDeviceFlags(xml, flags)
        else:
            found.attachDeviceFlags(xml, flags)

    verb, sign = ("detach", "-") if change.detach else ("attach", "+")
    when = " while it runs" if change.live else AFTER_SAVED if domain.saved else ""
    virt.change(f"{domain.name}: {verb} {change.device}{when}", act, diff=f"{sign}{domain.name}: {change.device}\n")
