"""Create the declared VMs of a hypervisor, and bring existing ones to their declared sizes, NICs and disks."""

from __future__ import annotations

import uuid
from dataclasses import dataclass
from ipaddress import ip_address
from pathlib import Path
from typing import TYPE_CHECKING

from nornir_stack import LibvirtClient, LibvirtError, Node, RefusedError, settings_of, sh
from nornir_stack.settings import Size
from nornir_stack.tasks.system import known_hosts as hostkeys
from nornir_stack.tasks.vm import capacity, hotplug, volumes
from nornir_stack.tasks.vm.addresses import declared_dns, nics_of
from nornir_stack.tasks.vm.images import ImageFiles, image_files
from nornir_stack.tasks.vm.libvirt_xml.diff import parse_xml
from nornir_stack.tasks.vm.libvirt_xml.domain import (
    DiskAttachment,
    DomainSpec,
    DomainState,
    check_not_nova,
    domain_xml,
    host_key_of,
    reservations,
    resize_xml,
)
from nornir_stack.tasks.vm.lifecycle import check_not_paused, read_domains, set_autostart, with_domain
from nornir_stack.tasks.vm.naming import mac_of, volume_of
from nornir_stack.tasks.vm.networks import vms_of
from nornir_stack.tasks.vm.seed_disk import GuestIdentity, seed_disk
from nornir_stack.tasks.vm.settings import HypervisorSettings, VmSettings
from nornir_stack.tasks.vm.specs import desired_disks, seed_pool, sizes_of
from nornir_stack.text import did_you_mean

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from libvirt import virConnect
    from nornir.core.inventory import Host, Inventory
    from nornir.core.task import Task

    from nornir_stack import Result
    from nornir_stack.tasks.vm.settings import VirtualNetwork

_SEED_SIZE = Size.parse("1M")
KVM_PROBE = Path(__file__).with_name("kvm_probe.sh").read_text(encoding="utf-8")
_NAME_SERVERS = Path(__file__).with_name("name_servers.sh").read_text(encoding="utf-8")
_KVM_TIMEOUT = 90.0  # seconds. The probe ends itself after 20 s.


@dataclass(frozen=True)
class HypervisorState:
    """The capacity of a hypervisor, its VMs, and its volumes by pool. `memory` is in bytes."""

    cpus: int
    memory: int
    domains: Mapping[str, DomainState]
    volumes: Mapping[str, Mapping[str, volumes.Volume]]


def create(task: Task) -> Result[tuple[str, ...]]:
    """Create and start the declared VMs of a hypervisor.

    A new VM gets its disks, and a seed disk with its name, addresses and keys. Its SSH host key is added to known_hosts before
    the first login. An existing VM gets missing NICs and disks while it runs, and other sizes at its next start. Additional
    devices stay. Nothing is created if the hypervisor cannot run all of its VMs, or if another hypervisor has one of them.

    Returns:
        The names of the declared VMs.
    """
    node = Node(task)
    virt = LibvirtClient(node)
    vms = vms_of(node.name, task.nornir.inventory)
    state = virt.read("the state of the hypervisor", _read_state)
    if not all(name in state.domains and state.domains[name].running for name in vms):
        check_not_elsewhere(node.name, vms, state.domains, _read_other_hypervisors(node))
    _check_declarations(node, task.nornir.inventory, vms, state)
    for name, vm in vms.items():
        host, domain = task.nornir.inventory.hosts[name], state.domains.get(name)
        if domain:
            _update_vm(node, host, vm, state)
        else:
            _create_vm(node, host, vm, state)
        if domain is None or domain.autostart != vm.autostart:
            set_autostart(virt, name, autostart=vm.autostart)
        if domain is None or not domain.running:
            virt.change(f"start {name}", with_domain(name, lambda found: found.create()), idempotent=True)
    return node.result(tuple(vms))


def _read_state(link: virConnect) -> HypervisorState:
    cpus, memory = capacity.host_capacity(link)
    return HypervisorState(cpus, memory, read_domains(link), volumes.list_volumes(link))


def _read_other_hypervisors(node: Node) -> dict[str, Mapping[str, DomainState]]:
    """Read the VMs of all other hypervisors. Raises ConnectError: otherwise two VMs could get the same address."""
    return {
        name: LibvirtClient(node, host=name).read(f"the VMs of {name}", read_domains)
        for name, host in node.task.nornir.inventory.hosts.items()
        if name != node.name and host.has_parent_group("hypervisor")
    }


def check_not_elsewhere(
    hypervisor: str,
    vms: Iterable[str],
    domains: Mapping[str, DomainState],
    others: Mapping[str, Mapping[str, DomainState]],
) -> None:
    """Raise RefusedError if another hypervisor has a VM that must be created or started.

    Args:
        hypervisor: The name of this hypervisor.
        vms: Its declared VMs.
        domains: Its existing VMs.
        others: The VMs of each other hypervisor.
    """
    for name in vms:
        for other in (host for host, each in others.items() if name in each):
            if name not in domains:
                raise RefusedError(
                    f"{name} is on {other}, not on {hypervisor}. To move it: vm.migrate vm={name}", run=f"vm.migrate vm={name}"
                )
            if not domains[name].running:
                raise RefusedError(f"{name} is on {other} too, and is off on {hypervisor}. Start the newer one with vm.start.")


def _check_declarations(node: Node, inventory: Inventory, vms: Mapping[str, VmSettings], state: HypervisorState) -> None:
    """Check everything that can be checked before the first change."""
    settings = settings_of(node.host, HypervisorSettings)
    for name, vm in vms.items():
        domain = state.domains.get(name)
        check_not_nova(name, domain.config if domain else "")
        if domain and not inventory.hosts[name].get("skip"):  # vm.deploy waits for its answer
            check_not_paused(domain)
        for kind, names, known in (
            ("image", [vm.image], settings.images),
            ("pool", [vm.pool, *vm.disk_pools.values()], settings.pools),
            ("network", list(vm.networks), settings.networks),
        ):
            if missing := [each for each in names if each not in known]:
                hint = did_you_mean(missing[0], known)
                raise RefusedError(f"{name}: the inventory declares no {kind} {missing[0]!r} for {node.name}{hint}")
        disks = desired_disks(inventory.hosts[name], vm, node.host)
        hotplug.check_disks_unused(name, [_path(node, disk) for disk in disks.values()], state.domains)
        hotplug.check_macs_unused(name, vm.networks, state.domains)
    needed = [each for each in reservations(state.domains) if each.vm not in vms]
    needed += [_reservation(name, sizes_of(inventory.hosts[name], vm), state.domains.get(name)) for name, vm in vms.items()]
    capacity.check_capacity(
        hypervisor=node.name, cpus=state.cpus, memory=state.memory, reserved=settings.reserved, reservations=needed
    )


def _reservation(name: str, sizes: capacity.Sizes, domain: DomainState | None) -> capacity.Reservation:
    """Return what a declared VM uses now, or from its next start: the larger."""
    if domain is None or not domain.running:
        domain = DomainState(name, domain.config if domain else "<domain/>")
    memory = 0 if domain.has_huge_pages else max(domain.memory, sizes.memory)
    return capacity.Reservation(name, max(domain.cpus, sizes.cpus), memory)


def _create_vm(node: Node, host: Host, vm: VmSettings, state: HypervisorState) -> None:
    """Create the disks of a new VM, then its definition. If libvirt refuses one of them, delete the new disks again."""
    virt = LibvirtClient(node)
    settings = settings_of(node.host, HypervisorSettings)
    image = image_files(settings.images[vm.image], str(settings.pools[settings.image_pool].path))
    disks = desired_disks(host, vm, node.host, image)
    existing = (state.volumes.get(disk.pool, {}).get(disk.volume_name) for disk in disks.values())
    if found := [volume.path for volume in existing if volume]:
        raise RefusedError(f"{host.name}: {', '.join(found)} exists already. Move or delete this disk.")
    check_disk_fits_image(host.name, disks["root"], state.volumes.get(settings.image_pool, {}).values())
    private, public = hostkeys.generate_host_key()
    nics = nics_of(host, vm, node.host)
    dns = declared_dns(host, vm, node.host)
    identity = GuestIdentity(
        name=host.name,
        instance_id=str(uuid.uuid4()),
        nics=nics,
        authorized_keys=vm.authorized_keys,
        host_key=private,
        host_public_key=public,
        name_servers=dns.servers or (_name_servers(node, vm) if any(nic.gateway for nic in nics) else ()),
        search_domains=dns.search,
    )
    seed = volumes.VolumeSpec(seed_pool(settings, vm), volume_of(host.name, "seed"), _SEED_SIZE, raw=True)
    hotplug.check_disks_unused(host.name, [_path(node, seed)], state.domains)  # an existing file is replaced below
    spec = DomainSpec(
        name=host.name,
        uuid=identity.instance_id,
        host_key=public,
        sizes=sizes_of(host, vm),
        image=image,
        disks=[
            *(DiskAttachment(serial, _path(node, disk), disk.format) for serial, disk in disks.items()),
            DiskAttachment("seed", _path(node, seed), "raw", readonly=True),
        ],
        nics=list(vm.networks),
        console=vm.console,
        kvm=_has_kvm(node, settings.accelerator, image),
    )
    xml = domain_xml(spec)
    created = []
    try:
        for disk in disks.values():
            volumes.create_volume(virt, disk)
            created.append(disk)
        # An interrupted run may have left a seed disk. It has no data of the VM.
        volumes.create_volume(virt, seed, seed_disk(identity), replace=True)
        virt.change(f"define {host.name}", lambda link: link.defineXML(xml) and None, diff=_summary(spec))
    except LibvirtError:  # the new disks are empty, and would stop the next run
        for disk in created:
            volumes.delete_volume(virt, disk)
        raise
    hostkeys.add_known_host(node, host, public)


def _name_servers(node: Node, vm: VmSettings) -> tuple[str, ...]:
    found = node.read(sh(_NAME_SERVERS, label="read the name servers"), ignore_pending=True).lines
    return usable_name_servers(found, [settings_of(node.host, HypervisorSettings).networks[name] for name in vm.networks])


def usable_name_servers(found: Sequence[str], networks: Iterable[VirtualNetwork]) -> tuple[str, ...]:
    """Return the name servers of a hypervisor that a VM can ask too. A loopback address is the VM's own there.

    If the hypervisor asks only itself, the VM asks libvirt's dnsmasq, at the hypervisor's address in their network.

    Args:
        found: The name servers of the hypervisor.
        networks: The virtual networks of the VM.
    """
    usable = tuple(address for address in found if "%" not in address and not ip_address(address).is_loopback)
    own = [str(network.address) for network in networks if network.mode in {"nat", "route"}]
    return usable or tuple(own[:1])


def check_disk_fits_image(vm: str, disk: volumes.VolumeSpec, images: Iterable[volumes.Volume]) -> None:
    """Raise RefusedError if a disk would be smaller than its image. QEMU would cut off the rest."""
    for image in images:
        if image.path in {disk.backing, disk.copy_of} and disk.size < image.capacity:
            raise RefusedError(f"{vm}: its root disk has {disk.size}, and its image has {image.capacity}. Increase 'disk'.")


def _path(node: Node, disk: volumes.VolumeSpec) -> str:
    return f"{settings_of(node.host, HypervisorSettings).pools[disk.pool].folder}/{disk.volume_name}"


def _summary(spec: DomainSpec) -> str:
    sizes = spec.sizes
    lines = [f"VM {spec.name}: {sizes.cpus} CPUs, {sizes.memory} of memory, {'KVM' if spec.kvm else 'emulated'}"]
    lines += [f"disk {each.serial}: {each.source}" for each in spec.disks]
    lines += [f"NIC on {network}: {mac_of(spec.name, network)}" for network in spec.nics]
    return "".join(f"+{line}\n" for line in lines)


def _has_kvm(node: Node, accelerator: str, image: ImageFiles) -> bool:
    """Tell whether to use KVM: as declared, or if KVM boots the kernel of the image.

    The kernel of a finished cloud image is inside its disk. Then the probe boots the hypervisor's own.
    """
    if accelerator != "auto":
        return accelerator == "kvm"
    kernel = image.kernel or f"/boot/vmlinuz-{node.read('uname', '-r', ignore_pending=True).text}"

    def probe() -> bool:
        program = LibvirtClient(node).read("its QEMU", lambda link: emulator_of(link.getCapabilities()), ignore_pending=True)
        script = sh(KVM_PROBE, kernel, program, label="boot a kernel with KVM")
        return "Kernel panic" in node.read(script, exit_codes=None, ignore_pending=True, timeout=_KVM_TIMEOUT).stdout

    return node.cached(f"hypervisor.kvm {kernel}", probe)


def emulator_of(capabilities: str) -> str:
    """Return the program that runs VMs. Red Hat's is /usr/libexec/qemu-kvm, which is not in PATH."""
    return parse_xml(capabilities).findtext("guest/arch[@name='x86_64']/emulator") or "qemu-system-x86_64"


def _update_vm(node: Node, host: Host, vm: VmSettings, state: HypervisorState) -> None:
    """Bring an existing VM to its declaration."""
    virt = LibvirtClient(node)
    domain = state.domains[host.name]
    if key := host_key_of(domain.config):
        hostkeys.add_known_host(node, host, key)
    disks = [
        hotplug.DesiredDisk(serial, disk, state.volumes.get(disk.pool, {}).get(disk.volume_name), _path(node, disk))
        for serial, disk in desired_disks(host, vm, node.host).items()
    ]
    for disk in disks:
        hotplug.enlarge_disk(node, domain, disk)
    sizes = sizes_of(host, vm)
    _, lines = resize_xml(domain.config, sizes, vm.console)
    if lines:
        when = " (from its next start)" if domain.running else hotplug.AFTER_SAVED if domain.saved else ""
        diff = "\n".join([f"--- {host.name}", f"+++ {host.name}", *lines, ""])
        virt.change(f"change the definition of {host.name}{when}", _resize(host.name, sizes, vm.console), diff=diff)
    for network in vm.networks:
        hotplug.ensure_nic(virt, domain, network)
    for disk in disks:
        hotplug.ensure_disk(virt, domain, disk)


def _resize(name: str, sizes: capacity.Sizes, console: str) -> Callable[[virConnect], None]:
    def resize(link: virConnect) -> None:
        import libvirt  # noqa: PLC0415  an extra

        # Only a connection that may change something returns the password of a console.
        flags = libvirt.VIR_DOMAIN_XML_INACTIVE | libvirt.VIR_DOMAIN_XML_SECURE
        link.defineXML(resize_xml(link.lookupByName(name).XMLDesc(flags), sizes, console)[0])

    return resize
