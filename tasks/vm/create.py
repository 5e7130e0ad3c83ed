"""Create the declared VMs of a hypervisor, and bring existing ones to their declared sizes, NICs and disks."""

import uuid
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from ipaddress import ip_address

from nornir.core.inventory import Host
from nornir.core.task import Task
lazy from libvirt import VIR_DOMAIN_XML_INACTIVE, VIR_DOMAIN_XML_SECURE, virConnect

from nornir_stack import LibvirtClient, LibvirtError, Node, RefusedError, Result, Size, observe, read_script, settings_of, sh
from nornir_stack.tasks.keys.door import add_known_host, generate_host_key
from nornir_stack.tasks.system.door import product_notes
from nornir_stack.tasks.vm import hotplug
from nornir_stack.tasks.vm.disks import volumes
from nornir_stack.tasks.vm.disks.boot_loader import build_boot_loader, replace_fixed_kernel
from nornir_stack.tasks.vm.disks.volumes import Volume, VolumeSpec
from nornir_stack.tasks.vm.guest.addresses import declared_dns, nics_of
from nornir_stack.tasks.vm.guest.declared_disks import desired_disks, seed_pool, sizes_of
from nornir_stack.tasks.vm.guest.names_and_macs import mac_of, volume_of
from nornir_stack.tasks.vm.guest.seed_disk import GuestIdentity, seed_disk
from nornir_stack.tasks.vm.hypervisor import capacity
from nornir_stack.tasks.vm.hypervisor.kvm import boots_with_kvm
from nornir_stack.tasks.vm.images import image_files
from nornir_stack.tasks.vm.libvirt_xml.diff import parse_xml
from nornir_stack.tasks.vm.libvirt_xml.domain import (
    DiskAttachment,
    DomainSpec,
    DomainState,
    ImageFiles,
    check_not_nova,
    domain_xml,
    host_key_of,
    reservations,
    resize_xml,
)
from nornir_stack.tasks.vm.lifecycle import check_not_paused, read_domains, set_autostart, with_domain
from nornir_stack.tasks.vm.networks import vms_of
from nornir_stack.tasks.vm.settings import HypervisorSettings, Sizes, VirtualNetwork, VmSettings
from nornir_stack.text import did_you_mean

_SEED_SIZE = Size.parse("1M")
# Protection against the side channels of a real CPU only slows an emulated one.
_EMULATED_CMDLINE = "mitigations=off"
_NAME_SERVERS = read_script("guest/name_servers.sh")


@dataclass(frozen=True)
class HypervisorState:
    """The capacity of a hypervisor, its VMs, and its volumes by pool. `memory` is in bytes."""

    cpus: int
    memory: int
    domains: Mapping[str, DomainState]
    volumes: Mapping[str, Mapping[str, Volume]]

    def find_volume(self, disk: VolumeSpec) -> Volume | None:
        """Return the volume of a declared disk, if it exists."""
        return self.volumes.get(disk.pool, {}).get(disk.volume_name)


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
    inventory = task.nornir.inventory
    vms = vms_of(node.name, inventory)
    state = virt.read("the state of the hypervisor", _read_state)
    running = {name for name, domain in state.domains.items() if domain.running}
    if not running.issuperset(vms):
        others = _read_other_hypervisors(node)
        check_not_elsewhere(node.name, vms, domains=state.domains, others=others)
    _check_declarations(node, vms, state)

    for name, vm in vms.items():
        host = inventory.hosts[name]
        domain = state.domains.get(name)
        if domain:
            _update_vm(node, host, vm, state)
        else:
            _create_vm(node, host, vm, state)
        if domain is None or domain.autostart != vm.autostart:
            set_autostart(virt, name, autostart=vm.autostart)
        if name not in running:
            start = with_domain(name, lambda defined: defined.create())
            virt.change(f"start {name}", start, idempotent=True)
    return node.result(tuple(vms))


def _read_state(link: virConnect) -> HypervisorState:
    cpus, memory = capacity.host_capacity(link)
    return HypervisorState(cpus, memory, read_domains(link), volumes.list_volumes(link))


def _read_other_hypervisors(node: Node) -> dict[str, Mapping[str, DomainState]]:
    """Read the VMs of all other hypervisors. Raises ConnectError: otherwise two VMs could get the same address."""
    others: dict[str, Mapping[str, DomainState]] = {}
    for name, host in node.inventory.hosts.items():
        if name == node.name or not host.has_parent_group("hypervisor"):
            continue
        others[name] = LibvirtClient(node, host=name).read(f"the VMs of {name}", read_domains)
    return others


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
        for other, other_domains in others.items():
            if name not in other_domains:
                continue
            if name not in domains:
                command = f"vm.migrate vm={name}"
                raise RefusedError(f"{name} is on {other}, not on {hypervisor}. To move it: {command}", run=command)
            if not domains[name].running:
                raise RefusedError(f"{name} is on {other} too, and is off on {hypervisor}. Start the newer one with vm.start.")


def _check_declarations(node: Node, vms: Mapping[str, VmSettings], state: HypervisorState) -> None:
    """Check everything that can be checked before the first change."""
    settings = settings_of(node.host, HypervisorSettings)
    for name, vm in vms.items():
        host = node.inventory.hosts[name]
        domain = state.domains.get(name)
        check_not_nova(name, domain.config if domain else "")
        if domain and not host.get("skip"):  # vm.deploy waits for its answer
            check_not_paused(domain)
        _check_names(name, vm, node.name, settings)
        disks = desired_disks(host, vm, node.host)
        paths = [_path(node, disk) for disk in disks.values()]
        hotplug.check_disks_unused(name, paths, state.domains)
        hotplug.check_macs_unused(name, vm.networks, state.domains)

    needed = [reservation for reservation in reservations(state.domains) if reservation.vm not in vms]
    for name, vm in vms.items():
        sizes = sizes_of(node.inventory.hosts[name], vm)
        needed.append(_reservation(name, sizes, state.domains.get(name)))
    capacity.check_capacity(
        hypervisor=node.name, cpus=state.cpus, memory=state.memory, reserved=settings.reserved, reservations=needed
    )


def _check_names(name: str, vm: VmSettings, hypervisor: str, settings: HypervisorSettings) -> None:
    """Raise RefusedError if a VM names an image, a pool or a network that its hypervisor does not declare."""

    def require_declared(kind: str, wanted: str, declared: Collection[str]) -> None:
        if wanted not in declared:
            hint = did_you_mean(wanted, declared)
            raise RefusedError(f"{name}: the inventory declares no {kind} {wanted!r} for {hypervisor}{hint}")

    require_declared("image", vm.image, settings.images)
    for pool in (vm.pool, *vm.disk_pools.values()):
        require_declared("pool", pool, settings.pools)
    for network in vm.networks:
        require_declared("network", network, settings.networks)


def _reservation(name: str, sizes: Sizes, domain: DomainState | None) -> capacity.Reservation:
    """Return what a declared VM uses now, or from its next start: the larger."""
    if domain is None:
        domain = DomainState(name, "<domain/>")
    elif not domain.running:
        domain = DomainState(name, domain.config)
    cpus = max(domain.cpus, sizes.cpus)
    memory = 0 if domain.has_huge_pages else max(domain.memory, sizes.memory)
    return capacity.Reservation(name, cpus, memory)


def _create_vm(node: Node, host: Host, vm: VmSettings, state: HypervisorState) -> None:
    """Create the disks of a new VM, then its definition. If libvirt refuses one of them, delete the new disks again."""
    virt = LibvirtClient(node)
    settings = settings_of(node.host, HypervisorSettings)
    image_folder = str(settings.pools[settings.image_pool].path)
    image = image_files(settings.images[vm.image], image_folder)
    disks = desired_disks(host, vm, node.host, image)
    _check_disks_are_new(host.name, disks.values(), state)
    image_volumes = state.volumes.get(settings.image_pool, {})
    check_disk_fits_image(host.name, disks["root"], image_volumes.values())

    identity = _new_identity(node, host, vm)
    seed = volumes.VolumeSpec(seed_pool(settings, vm), volume_of(host.name, "seed"), _SEED_SIZE, raw=True)
    seed_path = _path(node, seed)
    hotplug.check_disks_unused(host.name, [seed_path], state.domains)  # an existing file is replaced below
    attachments = [DiskAttachment(serial, _path(node, disk), disk.format) for serial, disk in disks.items()]
    attachments.append(DiskAttachment("seed", seed_path, "raw", readonly=True))
    kvm = _has_kvm(node, settings.accelerator, image)
    boot_loader = ""
    if image.kernel:
        cmdline = image.kernel_cmdline if kvm else f"{image.kernel_cmdline} {_EMULATED_CMDLINE}"
        boot_loader = build_boot_loader(node, image_folder, cmdline)
    spec = DomainSpec(
        name=host.name,
        uuid=identity.instance_id,
        host_key=identity.host_public_key,
        sizes=sizes_of(host, vm),
        boot_loader=boot_loader,
        disks=attachments,
        nics=list(vm.networks),
        console=vm.console,
        kvm=kvm,
    )
    if spec.kvm:
        node.explain(product_notes("KVM"))
    xml = domain_xml(spec)

    def define(link: virConnect) -> None:
        link.defineXML(xml)

    created = []
    try:
        for disk in disks.values():
            volumes.create_volume(virt, disk)
            created.append(disk)
        # An interrupted run may have left a seed disk. It has no data of the VM.
        volumes.create_volume(virt, seed, seed_disk(identity), replace=True)
        virt.change(f"define {host.name}", define, diff=_summary(spec))
    except LibvirtError:  # the new disks are empty, and would stop the next run
        for disk in created:
            volumes.delete_volume(virt, disk)
        raise
    add_known_host(node, host, identity.host_public_key, is_new=True)


def _check_disks_are_new(vm: str, disks: Iterable[VolumeSpec], state: HypervisorState) -> None:
    """Raise RefusedError if a disk of a new VM exists. It may have data."""
    matches = [state.find_volume(disk) for disk in disks]
    existing = [volume.path for volume in matches if volume]
    if existing:
        raise RefusedError(f"{vm}: {', '.join(existing)} exists already. Move or delete this disk.")


def _new_identity(node: Node, host: Host, vm: VmSettings) -> GuestIdentity:
    """Return the name, the addresses and new keys for the seed disk of a VM."""
    private_key, public_key = generate_host_key()
    nics = nics_of(host, vm, node.host)
    dns = declared_dns(host, vm, node.host)
    name_servers = dns.servers
    has_gateway = any(nic.gateway for nic in nics)
    if has_gateway and not name_servers:
        name_servers = _name_servers(node, vm)
    return GuestIdentity(
        name=host.name,
        instance_id=str(uuid.uuid4()),
        nics=nics,
        authorized_keys=vm.authorized_keys,
        host_key=private_key,
        host_public_key=public_key,
        name_servers=name_servers,
        search_domains=dns.search,
    )


def _name_servers(node: Node, vm: VmSettings) -> tuple[str, ...]:
    servers = observe(node, sh(_NAME_SERVERS, label="read the name servers")).lines
    networks = settings_of(node.host, HypervisorSettings).networks
    return usable_name_servers(servers, [networks[name] for name in vm.networks])


def usable_name_servers(servers: Sequence[str], networks: Iterable[VirtualNetwork]) -> tuple[str, ...]:
    """Return the name servers of a hypervisor that a VM can ask too. A loopback address is the VM's own there.

    If the hypervisor asks only itself, the VM asks libvirt's dnsmasq, at the hypervisor's address in their network.

    Args:
        servers: The name servers of the hypervisor.
        networks: The virtual networks of the VM.
    """
    usable = tuple(address for address in servers if "%" not in address and not ip_address(address).is_loopback)
    if usable:
        return usable
    for network in networks:
        if network.mode in {"nat", "route"}:
            return (str(network.address),)
    return ()


def check_disk_fits_image(vm: str, disk: VolumeSpec, images: Iterable[Volume]) -> None:
    """Raise RefusedError if a disk would be smaller than its image. QEMU would cut off the rest."""
    for image in images:
        if image.path in {disk.backing, disk.copy_of} and disk.size < image.capacity:
            raise RefusedError(f"{vm}: its root disk has {disk.size}, and its image has {image.capacity}. Increase 'disk'.")


def _path(node: Node, disk: VolumeSpec) -> str:
    pool = settings_of(node.host, HypervisorSettings).pools[disk.pool]
    return f"{pool.folder}/{disk.volume_name}"


def _summary(spec: DomainSpec) -> str:
    sizes = spec.sizes
    accelerator = "KVM" if spec.kvm else "emulated"
    lines = [f"VM {spec.name}: {sizes.cpus} CPUs, {sizes.memory} of memory, {accelerator}"]
    lines += [f"disk {disk.serial}: {disk.source}" for disk in spec.disks]
    lines += [f"NIC on {network}: {mac_of(spec.name, network)}" for network in spec.nics]
    return "".join(f"+{line}\n" for line in lines)


def _has_kvm(node: Node, accelerator: str, image: ImageFiles) -> bool:
    """Tell whether to use KVM: as declared, or if KVM boots the kernel of the image.

    The kernel of a finished cloud image is inside its disk. Then the probe boots the hypervisor's own.
    """
    if accelerator != "auto":
        return accelerator == "kvm"
    kernel = image.kernel
    if not kernel:
        release = observe(node, "uname", "-r").text
        kernel = f"/boot/vmlinuz-{release}"

    def probe() -> bool:
        capabilities = LibvirtClient(node).read("its QEMU", lambda link: link.getCapabilities(), ignore_pending=True)
        return boots_with_kvm(node, kernel, emulator_of(capabilities))

    return node.cached(f"hypervisor.kvm {kernel}", probe)


def emulator_of(capabilities: str) -> str:
    """Return the program that runs VMs. Red Hat's is /usr/libexec/qemu-kvm, which is not in PATH."""
    return parse_xml(capabilities).findtext("guest/arch[@name='x86_64']/emulator") or "qemu-system-x86_64"


def _update_vm(node: Node, host: Host, vm: VmSettings, state: HypervisorState) -> None:
    """Bring an existing VM to its declaration."""
    virt = LibvirtClient(node)
    domain = state.domains[host.name]
    if key := host_key_of(domain.config):
        add_known_host(node, host, key)
    replace_fixed_kernel(node, domain)
    disks = []
    for serial, spec in desired_disks(host, vm, node.host).items():
        volume = state.find_volume(spec)
        disks.append(hotplug.DesiredDisk(serial, spec, volume, _path(node, spec)))
    for disk in disks:
        hotplug.enlarge_disk(node, domain, disk)
    sizes = sizes_of(host, vm)
    _, lines = resize_xml(domain.config, sizes, vm.console)
    if lines:
        when = ""
        if domain.running:
            when = " (from its next start)"
        elif domain.saved:
            when = hotplug.AFTER_SAVED
        diff = "\n".join([f"--- {host.name}", f"+++ {host.name}", *lines, ""])
        virt.change(
            f"change the definition of {host.name}{when}",
            partial(_resize, name=host.name, sizes=sizes, console=vm.console),
            diff=diff,
        )
    for network in vm.networks:
        hotplug.ensure_nic(virt, domain, network)
    for disk in disks:
        hotplug.ensure_disk(virt, domain, disk)


def _resize(link: virConnect, *, name: str, sizes: Sizes, console: str) -> None:
    # Only a connection that may change something returns the password of a console.
    flags = VIR_DOMAIN_XML_INACTIVE | VIR_DOMAIN_XML_SECURE
    current = link.lookupByName(name).XMLDesc(flags)
    resized, _ = resize_xml(current, sizes, console)
    link.defineXML(resized)
