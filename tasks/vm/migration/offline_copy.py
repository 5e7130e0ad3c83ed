"""Copy a VM that is off from another hypervisor, check the copies, and define and start it."""

import hashlib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from nornir.core.task import Task
lazy from libvirt import VIR_DOMAIN_XML_INACTIVE, VIR_DOMAIN_XML_SECURE, virConnect

from nornir_stack import LibvirtClient, Node, RefusedError, command, observe, read_script, settings_of, sh
from nornir_stack.tasks.keys.door import add_known_host
from nornir_stack.tasks.vm.disks.volumes import refresh_pools, stream_copy
from nornir_stack.tasks.vm.libvirt_xml.domain import host_key_of, migration_id_of, read_domain_xml, relocated_xml
from nornir_stack.tasks.vm.lifecycle import read_domains, set_autostart, with_domain
from nornir_stack.tasks.vm.migration.manifest import CHECKSUM_SECONDS, CHECKSUMS, STAMP_FORMAT, Manifest
from nornir_stack.tasks.vm.migration.preflight import PARTIAL_SUFFIX, check_resources, target_path, target_pool
from nornir_stack.tasks.vm.networks import vms_of
from nornir_stack.tasks.vm.settings import HypervisorSettings

_UNCOMMITTED = 'suffix=$1; shift; for path; do [ -e "$path" ] && [ ! -e "$path$suffix" ] || echo "$path"; done'
_COMMIT = read_script("commit_copies.sh")


@dataclass(frozen=True)
class FileCopy:
    """A file to copy: its path and checksum on the old hypervisor, and its path and pool on the new one."""

    path: str
    digest: str
    target: str
    pool: str


def import_vm(task: Task, *, vm: str, source: str, manifest: Manifest) -> None:
    """Copy the files of a VM from another hypervisor, and define it here with the same MAC addresses.

    Copies have a temporary name until their checksums are correct. The run continues an earlier one that was interrupted. On
    hypervisors other than the declared one, the task does nothing.

    Args:
        vm: Its name. The VM is off.
        source: The old hypervisor.
        manifest: Its files there.

    Raises:
        RefusedError: If the hypervisor cannot run the VM, has a different VM of this name, or got a damaged copy.
    """
    node = Node(task)
    declared = vms_of(node.name, task.nornir.inventory).get(vm)
    if declared is None:
        return
    virt = LibvirtClient(node)
    domains = virt.read("the VMs", read_domains)
    settings = settings_of(node.host, HypervisorSettings)
    disks = {path: target_path(settings, declared, vm, path) for path in manifest.disks}
    if vm in domains:
        if migration_id_of(domains[vm].config) != migration_id(manifest):
            raise RefusedError(
                f"{node.name} and {source} have different VMs named {vm}. Delete the outdated one with vm.delete."
            )
        _commit(node, virt, disks.values())
        return
    check_resources(node, virt, vm, manifest.config)
    new_paths = {path: _copy_image(node, source, path, digest) for path, digest in manifest.shared.items()}
    for path, digest in manifest.disks.items():
        _check_not_same_file(node, disks[path], manifest.stamps[path])
        _copy_partial(node, source, FileCopy(path, digest, disks[path], target_pool(settings, declared, vm, path)))
    new_paths |= disks
    _rebase(node, manifest, new_paths)
    origin = LibvirtClient(node, host=source)

    def define(link: virConnect) -> None:
        # The full definition contains the password of a console. No report shows it.
        link.defineXML(
            relocated_xml(origin.connection.change(lambda old: _full_definition(old, vm)), new_paths, migration_id(manifest))
        )

    virt.change(f"define {vm}", define, diff=f"+VM {vm}, from {source}\n")
    _commit(node, virt, disks.values())


def _full_definition(link: virConnect, vm: str) -> str:
    return read_domain_xml(link, link.lookupByName(vm), VIR_DOMAIN_XML_INACTIVE | VIR_DOMAIN_XML_SECURE)


def migration_id(manifest: Manifest) -> str:
    """Compute the ID of a migration from the checksums of the disks."""
    return hashlib.sha256("\n".join(sorted(manifest.disks.values())).encode()).hexdigest()


def finish_import(node: Node, virt: LibvirtClient, vm: str, host_key: str) -> None:
    """Set whether a migrated VM starts with libvirt, and add its SSH host key to known_hosts."""
    set_autostart(virt, vm, autostart=vms_of(node.name, node.inventory)[vm].autostart)
    if host_key:
        add_known_host(node, node.inventory.hosts[vm], host_key)


def start_on_target(task: Task, *, vm: str, source: str) -> None:
    """Start a VM that was copied here. On hypervisors other than the declared one, do nothing.

    Raises:
        RefusedError: If the VM runs on the old hypervisor again.
    """
    node = Node(task)
    if vm not in vms_of(node.name, task.nornir.inventory):
        return
    virt = LibvirtClient(node)
    domain = virt.read("the VMs", read_domains).get(vm)
    if domain is None and not node.dry_run:
        raise RefusedError(f"{node.name} does not have {vm}. Repeat the command.")
    old = LibvirtClient(node, host=source).read(f"{vm} on {source}", read_domains).get(vm)
    if old and old.running:
        raise RefusedError(f"{vm} runs on {source} again, and was not started on {node.name}. Both have the same address.")
    finish_import(node, virt, vm, host_key_of(domain.config) if domain else "")
    if not (domain and domain.running):
        virt.change(f"start {vm}", with_domain(vm, lambda found: found.create()), idempotent=True)


def _copy_image(node: Node, source: str, path: str, digest: str) -> str:
    """Copy an image or a kernel, unless the hypervisor has it.

    If a different file has its name, the name of the copy begins with the checksum.
    """
    settings = settings_of(node.host, HypervisorSettings)
    folder = settings.pools[settings.image_pool].folder
    name = path.rpartition("/")[2]
    for target in (f"{folder}/{name}", f"{folder}/{digest[:12]}-{name}"):
        existing = _checksum(node, target)
        if existing == digest:
            return target
        if existing == "absent":
            _copy_partial(node, source, FileCopy(path, digest, target, settings.image_pool))
            _rename_copies(node, [target])
            return target
    raise RefusedError(f"{node.name}: a different file {folder}/{digest[:12]}-{name} exists. Move or delete it.")


def _copy_partial(node: Node, source: str, copy: FileCopy) -> None:
    """Copy a file to its temporary name. A complete copy from an interrupted run is kept."""
    if _checksum(node, copy.target) != "absent":
        raise RefusedError(f"{node.name}: a different file {copy.target} exists. Move or delete it.")
    partial = f"{copy.target}{PARTIAL_SUFFIX}"
    if _checksum(node, partial) == copy.digest:
        return
    origin, virt = LibvirtClient(node, host=source), LibvirtClient(node)
    name = partial.rpartition("/")[2]
    virt.change(
        f"copy {copy.path} from {source} to {copy.target}",
        lambda link: origin.connection.change(lambda old: stream_copy(old, copy.path, link, copy.pool, name)),
        diff=f"+{copy.target}\n",
    )
    if not node.dry_run and _checksum(node, partial) != copy.digest:
        virt.change(f"delete {partial}", lambda link: link.storageVolLookupByPath(partial).delete() and None)
        raise RefusedError(
            f"{node.name}: the copy of {copy.path} has another SHA-256 checksum, and was deleted. Repeat the command."
        )


def _commit(node: Node, virt: LibvirtClient, disks: Iterable[str]) -> None:
    """Give complete copies their final names. Some may have them from an interrupted run."""
    paths = [*disks]
    if not node.gate.pending:
        paths = node.read(sh(_UNCOMMITTED, PARTIAL_SUFFIX, *paths, label="look for copies with temporary names")).lines
    if paths:
        _rename_copies(node, paths)
        refresh_pools(node, virt)


def _rename_copies(node: Node, paths: Iterable[str]) -> None:
    node.change(sh(_COMMIT, PARTIAL_SUFFIX, *paths, label=f"rename the copies of {', '.join(paths)}"), idempotent=True)


def _check_not_same_file(node: Node, path: str, stamp: str) -> None:
    """Raise RefusedError if both hypervisors have the same file. Then the deletion of the old VM would delete the new one."""
    if observe(node, "stat", "-c", STAMP_FORMAT, path, exit_codes=None).text == stamp:
        raise RefusedError(
            f"{path} is the same file on both hypervisors, on shared storage. Nothing was changed. Start the VM, then migrate "
            "it with live=yes."
        )


def _checksum(node: Node, path: str) -> str:
    script = sh(CHECKSUMS, path, label=f"checksum {path}")
    return observe(node, script, timeout=CHECKSUM_SECONDS).text.partition(" ")[0]


def _rebase(node: Node, manifest: Manifest, new_paths: Mapping[str, str]) -> None:
    """Write the new path of the backing file into each disk. Its data do not change."""
    for path, backing in manifest.backings.items():
        target = new_paths[backing.path]
        if target == backing.path:
            continue
        if path not in manifest.disks:
            raise RefusedError(
                f"{node.name}: {path} needs its backing file at {backing.path}, which would be {target} here. Declare "
                "pools with the same paths on both hypervisors."
            )
        if not backing.backing_format:
            raise RefusedError(
                f"{path} does not name the format of its backing file {backing.path}. Set it: qemu-img rebase -u -F"
            )
        formats = ("-f", backing.format, "-F", backing.backing_format)
        node.change(
            command("qemu-img", "rebase", "-u", *formats, "-b", target, f"{new_paths[path]}{PARTIAL_SUFFIX}"),
            description=f"set the backing file of {new_paths[path]} to {target}",
            idempotent=True,
        )
