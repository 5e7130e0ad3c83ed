"""Show, start, stop and delete VMs. Instances of Nova are never changed."""

from collections.abc import Callable, Mapping, Sequence
from functools import partial

from nornir.core.task import Task
lazy from libvirt import (
    VIR_DOMAIN_PAUSED,
    VIR_DOMAIN_UNDEFINE_CHECKPOINTS_METADATA,
    VIR_DOMAIN_UNDEFINE_MANAGED_SAVE,
    VIR_DOMAIN_UNDEFINE_NVRAM,
    VIR_DOMAIN_UNDEFINE_SNAPSHOTS_METADATA,
    VIR_DOMAIN_XML_INACTIVE,
    VIR_ERR_NO_DOMAIN,
    libvirtError,
    virConnect,
    virDomain,
)

from nornir_stack import (
    ConnectError,
    Duration,
    LibvirtClient,
    Node,
    RefusedError,
    Result,
    observe,
    parses_arguments,
    read_script,
    role,
    settings_of,
    sh,
)
from nornir_stack.tasks.vm.disks.volumes import backing_files, map_volumes
from nornir_stack.tasks.vm.guest.names_and_macs import volume_of
from nornir_stack.tasks.vm.libvirt_xml.diff import parse_xml
from nornir_stack.tasks.vm.libvirt_xml.domain import (
    DomainState,
    check_not_nova,
    disk_paths,
    image_paths,
    is_nova_instance,
    read_domain_xml,
    source_of,
)
from nornir_stack.tasks.vm.settings import HYPERVISORS, VmSettings
from nornir_stack.text import did_you_mean, require_confirmation

_POLL_SECONDS = 0.5
_CHECKPOINTS = 5_006_000  # the first version of libvirt with checkpoints
# Their clusters need a majority of all members, even of those that have stopped in order.
_VOTERS = (role("controller"), role("ceph"))
DISK_LOCKS = read_script("disks/disk_locks.sh")
IMAGE_FILES = read_script("disks/image_files.sh")


def status(task: Task) -> Result[dict[str, DomainState]]:
    """Show all VMs of a hypervisor, also instances of Nova."""
    node = Node(task)
    return node.result(LibvirtClient(node).read("the VMs", read_domains))


def read_domains(link: virConnect) -> dict[str, DomainState]:
    """Read all VMs by name. Skip those that disappear meanwhile, as instances of Nova do."""
    found = {}
    for each in sorted(link.listAllDomains(), key=lambda domain: str(domain.name())):
        try:
            found[str(each.name())] = _read_domain(link, each)
        except libvirtError as error:
            if error.get_error_code() != VIR_ERR_NO_DOMAIN:
                raise
    return found


def _read_domain(link: virConnect, domain: virDomain) -> DomainState:
    live = read_domain_xml(link, domain) if domain.isActive() else ""
    info = domain.info()
    return DomainState(
        name=domain.name(),
        config=read_domain_xml(link, domain, VIR_DOMAIN_XML_INACTIVE),
        live=live,
        autostart=bool(domain.autostart()) if domain.isPersistent() else False,
        cpus=info[3],
        memory=info[1] << 10,
        paused=info[0] == VIR_DOMAIN_PAUSED,
        saved=not live and bool(domain.hasManagedSaveImage()),
    )


def get_domain(node: Node, vm: str) -> DomainState:
    """Read a VM that may be changed. Raises RefusedError if it does not exist, or is an instance of Nova."""
    check_not_nova(vm)
    domains = LibvirtClient(node).read("the VMs", read_domains)
    if vm not in domains:
        ours = [name for name, each in domains.items() if not is_nova_instance(name, each.config)]
        raise RefusedError(f"{node.name} has no VM {vm!r}{did_you_mean(vm, ours)}")
    check_not_nova(vm, domains[vm].config)
    return domains[vm]


def with_domain(vm: str, act: Callable[[virDomain], object]) -> Callable[[virConnect], None]:
    """Return a function that calls `act` with a VM. For `LibvirtClient.change`."""

    def run(link: virConnect) -> None:
        act(link.lookupByName(vm))

    return run


def set_autostart(virt: LibvirtClient, vm: str, *, autostart: bool) -> None:
    """Set whether a VM starts with libvirt."""
    description = f"start {vm} {'with libvirt' if autostart else 'only by hand'}"
    virt.change(description, with_domain(vm, lambda found: found.setAutostart(int(autostart))), idempotent=True)


def check_not_paused(domain: DomainState) -> None:
    """Raise RefusedError for a paused VM. Only the operator knows why it was paused: by hand, or by a full disk."""
    if domain.paused:
        raise RefusedError(
            f"{domain.name} is paused, and does not answer. Continue it (virsh resume {domain.name}), or switch it off "
            f"(vm.stop vm={domain.name} force=yes)."
        )


@parses_arguments
def start(task: Task, *, vm: str, confirm: str = "") -> Result[bool]:
    """Start a VM.

    Args:
        vm: Its name.
        confirm: The token that the refusal shows if another hypervisor does not answer.

    Raises:
        RefusedError: If the VM is paused, if the inventory has it on another hypervisor, or if another hypervisor may run it.
    """
    node = Node(task)
    domain = get_domain(node, vm)
    check_not_paused(domain)
    if not domain.running:
        declared = task.nornir.inventory.hosts.get(vm)
        if declared and declared.has_parent_group("vm"):
            home = settings_of(declared, VmSettings).hypervisor
            if home != node.name:
                raise RefusedError(
                    f"{vm} belongs to {home} in the inventory. The VM on {node.name} is the old one that a migration kept."
                )
            _check_off_elsewhere(node, vm, confirm)
        LibvirtClient(node).change(f"start {vm}", with_domain(vm, lambda found: found.create()), idempotent=True)
    return node.result(True)


def _check_off_elsewhere(node: Node, vm: str, confirm: str) -> None:
    """Raise RefusedError if another hypervisor runs the VM. For one that does not answer, the operator must vouch."""
    unreachable = []
    for other in HYPERVISORS.resolve(node.inventory):
        if other == node.name:
            continue
        try:
            is_running = LibvirtClient(node, host=other).read(f"whether {vm} runs on {other}", partial(_is_running, vm=vm))
        except ConnectError:
            unreachable.append(other)
            continue
        if is_running:
            raise RefusedError(
                f"{vm} runs on {other}, and the VM on {node.name} is older. To move it here: vm.migrate vm={vm}",
                run=f"vm.migrate vm={vm}",
            )
    if unreachable:
        question = f"{node.name}: start {vm} only if you know that it is off on these hypervisors, which do not answer:"
        require_confirmation(confirm, question, unreachable)


@parses_arguments
def stop(task: Task, *, vm: str, timeout: Duration = 120.0, force: bool = False) -> Result[bool]:
    """Shut down a VM. One of several controllers or hosts of Ceph stops only while the others work.

    Args:
        vm: Its name.
        timeout: Seconds for the guest to shut down.
        force: Switch the VM off if it is paused or does not shut down in time. This can damage its file systems. Also
            skip the check of the other members.

    Raises:
        RefusedError: If the VM is paused, its cluster needs it, or it still runs after the timeout.
    """
    node = Node(task)
    domain = get_domain(node, vm)
    if not domain.running:
        return node.result(False)
    if not force:
        check_not_paused(domain)
        if _is_one_of_several_voters(task, vm):
            node.wait_for_turn()
    virt = LibvirtClient(node)
    if not domain.paused:
        virt.change(f"shut down {vm}", with_domain(vm, lambda found: found.shutdown()), idempotent=True)
    if domain.paused or (not node.dry_run and not _wait_until_off(node, virt, vm, timeout)):
        if not force:
            raise RefusedError(
                f"{vm} still runs {timeout:.0f} s after the request to shut down. Look at its console, or switch it off with "
                "force=yes, which can damage its file systems."
            )
        virt.change(f"switch off {vm}", with_domain(vm, lambda found: found.destroy()))
    return node.result(False)


def start_anew(node: Node, timeout: float) -> None:
    """Shut down the VM that `node` is, and start it. Unlike a reboot from inside, that applies its present definition."""
    vm, hypervisor = node.name, settings_of(node.host, VmSettings).hypervisor
    virt = LibvirtClient(node, host=hypervisor)
    virt.change(f"shut down {vm}", with_domain(vm, lambda found: found.shutdown()), idempotent=True)
    if not node.dry_run and not _wait_until_off(node, virt, vm, timeout):
        command = f"vm.start vm={vm} --limit {hypervisor}"
        raise RefusedError(
            f"{vm} still runs {timeout:.0f} s after the request to shut down. When it is off: {command}", run=command
        )
    virt.change(f"start {vm}", with_domain(vm, lambda found: found.create()), idempotent=True)


def _is_one_of_several_voters(task: Task, vm: str) -> bool:
    clusters = [voters.resolve(task.nornir.inventory) for voters in _VOTERS]
    return any(vm in members and len(members) > 1 for members in clusters)


def _wait_until_off(node: Node, virt: LibvirtClient, vm: str, timeout: float) -> bool:
    def is_off() -> bool:
        return not virt.read(f"whether {vm} runs", lambda link: _is_running(link, vm))

    return node.wait_until(f"{vm} is off", is_off, timeout=timeout, pause=_POLL_SECONDS, check=False)


def _is_running(link: virConnect, vm: str) -> bool:
    # A VM without a definition disappears when it ends.
    return any(each.name() == vm and each.isActive() for each in link.listAllDomains())


@parses_arguments
def delete(task: Task, *, vm: str, confirm: str = "") -> Result[tuple[str, ...]]:
    """Delete a VM with its disks. Its image stays.

    Args:
        vm: Its name.
        confirm: The token that the refusal shows.

    Returns:
        The paths of the deleted disks.

    Raises:
        RefusedError: Without the token, or if the VM is off and another VM has its disks open.
    """
    node = Node(task)
    check_not_nova(vm)
    virt = LibvirtClient(node)
    domains = virt.read("the VMs", read_domains)
    if vm not in domains:
        return node.result(())
    domain = get_domain(node, vm)
    disks = exclusive_disks(node, domain, domains)
    if not domain.running:
        check_disks_not_open(node, vm, disks)
    extra = virt.read(f"the snapshots and saved state of {vm}", lambda link: extra_state(link, vm))
    volumes = virt.read("the volumes", lambda link: map_volumes(link, lambda each: each.path()))
    kept = kept_files(domain.config, disks, volumes)
    require_confirmation(confirm, f"{node.name}: this deletes {vm} and all data on its disks:", [*disks, *extra, *kept])
    delete_domain(virt, domain, disks)
    return node.result(tuple(disks))


def kept_files(config: str, deleted: Sequence[str], volumes: Sequence[str]) -> list[str]:
    """List the disks and backing files of a VM that its deletion keeps, each with the reason."""

    def reason(path: str) -> str:
        if path not in disk_paths(config):
            return "it is a backing file"
        if path not in volumes:
            return "no running pool lists it (virsh pool-start, virsh pool-refresh)"
        return "other VMs or volumes use it"

    return [f"{path} stays: {reason(path)}" for path in image_paths(config) if path not in deleted]


def check_disks_not_open(node: Node, vm: str, disks: Sequence[str]) -> None:
    """Raise RefusedError if a running VM has these disks open: the same VM on another hypervisor, on shared storage."""
    if not disks:
        return
    lines = node.read(sh(DISK_LOCKS, *disks, label=f"look for open disks of {vm}")).lines
    if used := [line.split(" ", 3)[3] for line in lines if line.startswith("held ")]:
        raise RefusedError(
            f"{node.name}: a running VM has {', '.join(used)} open, but {vm} is off here. Another hypervisor runs it from the "
            f"same disks. Remove only the definition: virsh undefine {vm}"
        )


def exclusive_disks(node: Node, domain: DomainState, domains: Mapping[str, DomainState]) -> list[str]:
    """Return the disks that belong only to this VM, and can be deleted with it.

    These do not belong to it: disks of another VM, backing files of other disks, CD images, and disks that the VM only reads or
    shares. Its seed disk does. Files are compared by their inode, because a file can have several paths.
    """
    virt = LibvirtClient(node)
    volumes = set(virt.read("the volumes", lambda link: map_volumes(link, lambda each: each.path()), ignore_pending=True))
    candidates = [path for path in candidate_disks(domain.config, volume_of(domain.name, "seed")) if path in volumes]
    if not candidates:
        return []
    others = {*used_by_others(domain.name, domains), *virt.read("the backing files", backing_files, ignore_pending=True)}
    command = sh(IMAGE_FILES, *candidates, *sorted(others), label=f"look for other users of the disks of {domain.name}")
    files: dict[str, list[str]] = {}
    for line in observe(node, command).lines:
        file, _, path = line.partition(" ")
        if file == "unreadable" and path in others:
            raise RefusedError(
                f"{node.name}: qemu-img cannot read {path}, which may need a disk of {domain.name} as its backing file."
                f" Repair or remove it. This shows the reason: qemu-img info --force-share --backing-chain {path}"
            )
        files.setdefault(path, []).append(file)
    used = {file for path in others for file in files.get(path, [])}
    return [path for path in candidates if path not in others and used.isdisjoint(files.get(path, [])[:1])]


def used_by_others(vm: str, domains: Mapping[str, DomainState]) -> dict[str, str]:
    """Map each disk of the other VMs to its VM, from their definitions and their running XML."""
    return {
        path: name
        for name, each in domains.items()
        if name != vm
        for xml in each.definitions
        if xml
        for path in image_paths(xml)
    }


def candidate_disks(config: str, seed: str) -> list[str]:
    """Return the disks that may belong only to this VM, by its definition. `seed` is the name of its seed volume."""
    found = []
    for disk in parse_xml(config).iterfind("devices/disk"):
        path = source_of(disk)
        readonly = disk.find("readonly") is not None and not path.rpartition("/")[2].startswith(f"{seed}.")
        if path and disk.get("device", "disk") == "disk" and disk.find("shareable") is None and not readonly:
            found.append(path)
    return found


def extra_state(link: virConnect, vm: str) -> list[str]:
    """List what a VM has in addition to its disks: snapshots, checkpoints, saved memory, firmware variables."""
    domain = link.lookupByName(vm)
    found = [f"snapshot {name}" for name in sorted(each.getName() for each in domain.listAllSnapshots())]
    if link.getLibVersion() >= _CHECKPOINTS:
        found += [f"checkpoint {name}" for name in sorted(each.getName() for each in domain.listAllCheckpoints())]
    found += ["its saved memory"] if domain.hasManagedSaveImage() else []
    nvram = parse_xml(domain.XMLDesc()).findtext("os/nvram")
    return found + ([f"its firmware variables {nvram}"] if nvram else [])


def delete_domain(virt: LibvirtClient, domain: DomainState, disks: Sequence[str]) -> None:
    """Switch off a VM, delete these disks, then its definition. The caller has checked the confirmation.

    After an interruption the definition still exists, so that the next run deletes the remaining disks.
    """
    flags = VIR_DOMAIN_UNDEFINE_SNAPSHOTS_METADATA | VIR_DOMAIN_UNDEFINE_MANAGED_SAVE | VIR_DOMAIN_UNDEFINE_NVRAM

    def act(link: virConnect) -> None:
        found = link.lookupByName(domain.name)
        persistent, has_checkpoints = found.isPersistent(), link.getLibVersion() >= _CHECKPOINTS
        if found.isActive():
            found.destroy()
        for path in disks:
            link.storageVolLookupByPath(path).delete()
        if persistent:
            found.undefineFlags(flags | (VIR_DOMAIN_UNDEFINE_CHECKPOINTS_METADATA if has_checkpoints else 0))

    diff = "".join([f"-VM {domain.name}\n", *(f"-{path}\n" for path in disks)])
    virt.change(f"delete {domain.name} with {len(disks)} disks", act, diff=diff)
