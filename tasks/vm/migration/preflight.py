"""Check, before anything is stopped or copied, whether a VM can migrate to another hypervisor."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from xml.etree import ElementTree as ET

from nornir.core.task import Task
lazy from libvirt import VIR_STORAGE_VOL_GET_PHYSICAL, virConnect

from nornir_stack import LibvirtClient, Node, RefusedError, Result, read_script, settings_of, sh
from nornir_stack.tasks.vm.disks.volumes import map_volumes
from nornir_stack.tasks.vm.guest.declared_disks import seed_pool, sizes_of
from nornir_stack.tasks.vm.guest.names_and_macs import volume_of
from nornir_stack.tasks.vm.hypervisor import capacity
from nornir_stack.tasks.vm.libvirt_xml.diff import parse_xml
from nornir_stack.tasks.vm.libvirt_xml.domain import (
    DomainState,
    boot_files,
    disk_paths,
    macs_of,
    reservations,
    source_of,
    target_of,
)
from nornir_stack.tasks.vm.lifecycle import extra_state, get_domain, read_domains
from nornir_stack.tasks.vm.networks import vms_of
from nornir_stack.tasks.vm.settings import HypervisorSettings, VmSettings
from nornir_stack.text import did_you_mean, format_size

# The end of a copy's name until its checksum is correct.
PARTIAL_SUFFIX = ".nornir-stack-moving"
_FREE_SPACE = read_script("free_space.sh")
# Devices with state or hardware that does not move with the disks.
_IMMOVABLE = {
    "hostdev": "it uses a device of the hypervisor",
    "filesystem": "it shares a folder with the hypervisor",
    "tpm": "it has a TPM, whose state is not on its disks",
    "shmem": "it shares memory with other VMs",
}


@dataclass(frozen=True)
class VmFiles:
    """The definition of a VM, and the sizes of its files in bytes by path. Other VMs may use the `shared` files too."""

    config: str
    disks: Mapping[str, int]
    shared: Mapping[str, int]


def preflight_source(task: Task, *, vm: str) -> Result[VmFiles]:
    """List the files of a VM that must be copied.

    Raises:
        RefusedError: If the VM has state outside its disks, or disks outside the pools.
    """
    node = Node(task)
    virt = LibvirtClient(node)
    config = get_domain(node, vm).config
    extra = virt.read(f"the snapshots and saved state of {vm}", lambda link: extra_state(link, vm))
    if problems := source_problems(config, extra):
        raise RefusedError(f"{vm} cannot migrate, and was not changed: {'; '.join(problems)}.")
    disks = disk_paths(config)
    sizes, unknown, backings = virt.read("its disks", lambda link: _file_sizes(link, [*disks, *boot_files(config)]))
    if unknown:
        raise RefusedError(
            f"{vm} cannot migrate, and was not changed: {', '.join(unknown)} is in no active pool of {node.name}. If the "
            "file is new, run virsh pool-refresh."
        )
    shared = [path for path in [*backings, *boot_files(config)] if path not in disks]
    return node.result(VmFiles(config, {path: sizes[path] for path in disks}, {path: sizes[path] for path in shared}))


def source_problems(config: str, extra: Sequence[str]) -> list[str]:
    """Find what a copy of the disks would lose. `extra` is the state that `extra_state` found."""
    root = parse_xml(config)
    found = [f"{each} would be lost" for each in extra]
    found += [text for tag, text in _IMMOVABLE.items() if root.find(f"devices/{tag}") is not None]
    for disk in root.iterfind("devices/disk"):
        source = disk.find("source")
        if source is not None and source.attrib and not source_of(disk):
            found.append(f"its disk {target_of(disk)} is neither a file nor a device ({' '.join(source.attrib.values())})")
        if disk.find("shareable") is not None:
            found.append("it shares a disk with other VMs")
    for nic in root.iterfind("devices/interface"):
        source = nic.find("source")
        if source is None or not source.get("network"):
            found.append("one of its NICs is not on a libvirt network")
    return list(dict.fromkeys(found))


def _file_sizes(link: virConnect, paths: Iterable[str]) -> tuple[dict[str, int], list[str], list[str]]:
    """Return the sizes of volumes and of their backing files, the paths in no pool, and the backing files."""
    volumes = dict(map_volumes(link, lambda each: (each.path(), each)))
    sizes: dict[str, int] = {}
    unknown: list[str] = []
    backings: list[str] = []
    todo = list(paths)
    while todo:
        path = todo.pop(0)
        if path in sizes or path in unknown:
            continue
        if path not in volumes:
            unknown.append(path)
            continue
        sizes[path] = volumes[path].infoFlags(VIR_STORAGE_VOL_GET_PHYSICAL)[2]
        if backing := parse_xml(volumes[path].XMLDesc()).findtext("backingStore/path"):
            backings.append(backing)
            todo.append(backing)
    return sizes, unknown, list(dict.fromkeys(backings))


def preflight_target(task: Task, *, vm: str, files: VmFiles) -> None:
    """Check that a VM can run on this hypervisor.

    Raises:
        RefusedError: If the hypervisor does not have the capacity, disk space, networks or CPU model of the VM, or if
            another VM has its UUID or a MAC address.
    """
    node = Node(task)
    virt = LibvirtClient(node)
    domains = virt.read("the VMs", read_domains)
    check_resources(node, virt, vm, files.config)
    settings = settings_of(node.host, HypervisorSettings)
    declared = vms_of(node.name, node.inventory)[vm]
    pools = {target_pool(settings, declared, vm, path) for path in files.disks} | {settings.image_pool for _ in files.shared}
    problems = virt.read("what the VM needs", lambda link: _libvirt_problems(link, files.config, pools))
    problems += identity_problems(vm, files.config, domains)
    sizes = {target_path(settings, declared, vm, path): size for path, size in files.disks.items()}
    disks = frozenset(sizes)
    sizes |= {target_path(settings, declared, vm, path, shared=True): size for path, size in files.shared.items()}
    lines = node.read(sh(_FREE_SPACE, PARTIAL_SUFFIX, *sizes, label=f"look for free space for {vm}")).lines
    problems += space_problems(sizes, frozenset() if vm in domains else disks, lines)
    if problems:
        raise RefusedError(f"{vm} cannot migrate to {node.name}, and was not stopped: {'; '.join(problems)}.")


def target_path(settings: HypervisorSettings, declared: VmSettings, vm: str, path: str, *, shared: bool = False) -> str:
    """Return the path that a file of a VM gets on this hypervisor.

    Args:
        settings: Those of this hypervisor.
        declared: Those of the VM.
        vm: Its name.
        path: The path on the old hypervisor.
        shared: The file is an image or a kernel.

    Raises:
        RefusedError: If a file would become a logical volume, or the other way round.
    """
    name = path.rpartition("/")[2]
    pool = settings.image_pool if shared else target_pool(settings, declared, vm, path)
    if pool not in settings.pools:
        raise RefusedError(f"{vm}: the inventory declares no pool {pool!r}{did_you_mean(pool, settings.pools)}")
    is_logical = settings.pools[pool].path is None
    if path.startswith("/dev/") != is_logical:
        kinds = ("a file", "logical volumes") if is_logical else ("a logical volume", "files")
        raise RefusedError(f"{vm}: {path} is {kinds[0]}, and pool {pool} contains {kinds[1]}. Declare a pool of the same type.")
    return f"{settings.pools[pool].folder}/{name}"


def target_pool(settings: HypervisorSettings, declared: VmSettings, vm: str, path: str) -> str:
    """Return the pool that a disk of a VM gets on this hypervisor."""
    if path.endswith(f"/{vm}-seed.raw"):
        return seed_pool(settings, declared)
    volume = path.rpartition("/")[2].removesuffix(".qcow2").removesuffix(".raw")
    return next((pool for disk, pool in declared.disk_pools.items() if volume_of(vm, disk) == volume), declared.pool)


def space_problems(sizes: Mapping[str, int], disks: frozenset[str], lines: Sequence[str]) -> list[str]:
    """Find missing disk space, and disks whose path is in use.

    Args:
        sizes: The planned files and their sizes in bytes.
        disks: Those whose path must be free.
        lines: The output of free_space.sh.
    """
    found = []
    needed: dict[str, int] = {}
    free: dict[str, int] = {}
    split = [line.split(" ", 2) for line in lines]
    existing, partial = ({path: int(size) for word, size, path in split if word == each} for each in ("there", "part"))
    for line in lines:
        if not line.startswith("room "):
            continue
        if line.startswith("room  "):  # stat(1) or vgs(8) failed
            found.append(f"the folder or volume group of {line.removeprefix('room').strip()} does not exist")
            continue
        _, device, blocks, width, path = line.split(" ", 4)
        if path.startswith("/dev/") and sizes[path] % int(width):
            found.append(f"{path} needs {sizes[path]} bytes, which is not a multiple of the extents of {device}")
        free[device] = int(blocks) * int(width)
        # An existing image of another size is a different image. The new one is copied next to it.
        missing = 0 if existing.get(path) == sizes[path] else max(0, sizes[path] - partial.get(path, 0))
        needed[device] = needed.get(device, 0) + missing
    found += [
        f"{path} exists already (on storage that both hypervisors share, use live=yes; otherwise move or delete the file)"
        for path in sorted(disks & set(existing))
    ]
    found += [
        f"its disks need {format_size(needed[each], precisely=True)}, and {format_size(free[each], precisely=True)} are free"
        for each in needed
        if needed[each] > free[each]
    ]
    return found


def identity_problems(vm: str, config: str, domains: Mapping[str, DomainState]) -> list[str]:
    """Find other VMs with the same UUID or MAC address."""
    found = []
    uuid, macs = parse_xml(config).findtext("uuid"), set(macs_of(config))
    for name, each in domains.items():
        if name == vm:
            continue
        if parse_xml(each.config).findtext("uuid") == uuid:
            found.append(f"{name} has the same UUID")
        found += [f"{name} has the same MAC address {mac}" for mac in sorted(macs & set(macs_of(each.config)))]
    return found


def _libvirt_problems(link: virConnect, config: str, pools: set[str]) -> list[str]:
    networks = {each.name() for each in link.listAllNetworks() if each.isActive()}
    found = [f"network {each} does not run" for each in sorted(set(macs_of(config).values()) - networks)]
    active = {each.name() for each in link.listAllStoragePools() if each.isActive()}
    found += [f"pool {each} does not run" for each in sorted(pools - active)]
    found += platform_problems(config, link.getCapabilities())
    if (cpu := cpu_model(config)) and not link.compareCPU(cpu):
        found.append("the CPU of the hypervisor is not compatible with the CPU model of the VM")
    return found


def cpu_model(config: str) -> str:
    """Return the XML of the CPU model that a VM needs with KVM, or '' if any CPU can run it."""
    root = parse_xml(config)
    cpu = root.find("cpu")
    named = cpu is not None and cpu.find("model") is not None and cpu.get("mode", "custom") == "custom"
    return ET.tostring(cpu, encoding="unicode") if cpu is not None and named and root.get("type") == "kvm" else ""


def platform_problems(config: str, capabilities: str) -> list[str]:
    """Find what a VM needs of QEMU and the hypervisor does not have (https://libvirt.org/formatcaps.html)."""
    root = parse_xml(config)
    kind = root.find("os/type")
    arch, machine = (kind.get("arch", ""), kind.get("machine", "")) if kind is not None else ("", "")
    accelerator, emulator = root.get("type", ""), root.findtext("devices/emulator")
    for each in parse_xml(capabilities).iterfind("guest/arch"):
        if each.get("name") != arch:
            continue
        found = []
        machines = [*each.iterfind("machine"), *each.iterfind("domain/machine")]
        if machine not in {name for one in machines for name in (one.text, one.get("canonical"))}:
            found.append(f"its QEMU does not know the machine type {machine}")
        if accelerator not in {one.get("type") for one in each.iterfind("domain")}:
            found.append(f"it does not have {accelerator.upper()}")
        paths = {one.text for one in [*each.iterfind("emulator"), *each.iterfind("domain/emulator")]}
        if emulator and emulator not in paths:
            found.append(f"{emulator} does not exist")
        return found
    return [f"it cannot run VMs for {arch}"]


def check_resources(node: Node, virt: LibvirtClient, vm: str, config: str) -> None:
    """Raise RefusedError if a hypervisor does not have the networks or the capacity for another VM."""
    inventory, settings = node.inventory, settings_of(node.host, HypervisorSettings)
    for network in set(macs_of(config).values()) - set(settings.networks):
        hint = did_you_mean(network, settings.networks)
        raise RefusedError(f"{vm} has a NIC on {network}, and the inventory declares no such network for {node.name}{hint}")
    cpus, memory = virt.read("the capacity of the hypervisor", capacity.host_capacity)
    root, sizes = parse_xml(config), sizes_of(inventory.hosts[vm], vms_of(node.name, inventory)[vm])
    incoming = capacity.Reservation(  # it arrives as it is, and gets its declared sizes at its next start
        vm,
        cpus=max(int(root.findtext("vcpu") or 0), sizes.cpus),
        memory=max(int(root.findtext("memory") or 0) << 10, sizes.memory),
    )
    others = [each for each in reservations(virt.read("the VMs", read_domains)) if each.vm != vm]
    capacity.check_capacity(
        hypervisor=node.name, cpus=cpus, memory=memory, reserved=settings.reserved, reservations=[*others, incoming]
    )
