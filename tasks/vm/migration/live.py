"""Migrate a VM while it runs. Both hypervisors must have its disks on shared storage."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from nornir.core.inventory import Host
from nornir.core.task import Task
lazy from libvirt import (
    VIR_MIGRATE_AUTO_CONVERGE,
    VIR_MIGRATE_LIVE,
    VIR_MIGRATE_PARAM_TLS_DESTINATION,
    VIR_MIGRATE_PARAM_URI,
    VIR_MIGRATE_PERSIST_DEST,
    VIR_MIGRATE_TLS,
    VIR_MIGRATE_UNDEFINE_SOURCE,
    VIR_MIGRATE_UNSAFE,
    virConnect,
)

from nornir_stack import LibvirtClient, Node, RefusedError, Result, Run, Survey, bind, hosts, sh
from nornir_stack.tasks.vm.disks.volumes import refresh_pools
from nornir_stack.tasks.vm.guest.ssh_check import ssh_check
from nornir_stack.tasks.vm.libvirt_xml.domain import backing_chain, boot_files, disk_paths, host_key_of
from nornir_stack.tasks.vm.lifecycle import DISK_LOCKS, check_not_paused, get_domain, read_domains
from nornir_stack.tasks.vm.migration.location import HostDomains, locate
from nornir_stack.tasks.vm.migration.manifest import STAMP_FORMAT
from nornir_stack.tasks.vm.migration.offline_copy import finish_import
from nornir_stack.tasks.vm.migration.preflight import check_resources
from nornir_stack.tasks.vm.migration.tls import (
    TEMPORARY_NAME,
    lend_certificate,
    mixed_blockers,
    new_certificate,
    read_tls_name,
    remove_certificate,
)
from nornir_stack.tasks.vm.networks import vms_of
from nornir_stack.text import url_host


@dataclass(frozen=True)
class SharedFiles:
    """The definition of a running VM, the disks that it writes, and the files that it only reads, each with its stamp."""

    config: str
    written: Mapping[str, str]
    read_only: Mapping[str, str]


def move_running_vm(run: Run, hypervisors: Survey[HostDomains], *, vm: str, timeout: float) -> None:
    """Migrate a VM to its declared hypervisor, and wait until it answers by SSH. Refuse if the VM does not run."""
    target, source = locate(hypervisors, vm)
    if vm in hypervisors[target].domains:
        if source and hypervisors[source].domains[vm].running:
            raise RefusedError(
                f"{vm} runs on {source}, and {target} has an outdated one that is off. Delete that one: vm.delete"
            )
        run.explain([f"{vm} is on {target}."])
        run.stage("finish", [bind(finish_migration, vm=vm)], hosts(target))
        run.stage("remove certificates", [remove_certificate], hosts(*hypervisors))
        return
    if not source:
        raise RefusedError(f"No hypervisor has {vm}. Create it with vm.deploy.", run="vm.deploy")
    domain = hypervisors[source].domains[vm]
    if not domain.running:
        raise RefusedError(f"{vm} is off on {source}. Migrate it without live=")
    check_not_paused(domain)
    run.explain([f"{vm} migrates from {source} to {target}."])

    files = run.read(bind(read_shared_files, vm=vm), hosts(source), name="files").require_all()
    both = hosts(source, target)
    run.stage("target", [bind(check_target, vm=vm, files=files[source])], hosts(target))
    names = run.read(read_tls_name, both, name="TLS").require_all()
    run.refuse(mixed_blockers(names))
    if not names[target]:
        run.stage("certificates", [bind(lend_certificate, certificate=new_certificate())], both)
    migration = bind(migrate_live, vm=vm, source=source, files=files[source], tls_name=names[target] or TEMPORARY_NAME)
    run.stage("migrate", [migration], hosts(target))
    run.stage("remove certificates", [remove_certificate], both, after=ssh_check(hosts(vm), timeout=timeout))


def read_shared_files(task: Task, *, vm: str) -> Result[SharedFiles]:
    """List the disks of a running VM, their backing files, and its kernel."""
    node = Node(task)
    config = get_domain(node, vm).config
    disks, written = disk_paths(config), disk_paths(config, writable=True)
    chain = LibvirtClient(node).read("the backing files", lambda link: backing_chain(link, disks))
    others = [*(path for path in disks if path not in written), *(each.path for each in chain.values()), *boot_files(config)]
    paths = [*dict.fromkeys([*written, *others])]
    stamps = dict(zip(paths, node.read("stat", "-L", "-c", STAMP_FORMAT, "--", *paths).lines, strict=True))
    return node.result(SharedFiles(config, {path: stamps[path] for path in written}, {path: stamps[path] for path in others}))


def check_target(task: Task, *, vm: str, files: SharedFiles) -> None:
    """Check that a running VM can migrate to this hypervisor.

    Raises:
        RefusedError: If this hypervisor does not have the capacity or the networks, or does not see the same files.
    """
    node = Node(task)
    virt = LibvirtClient(node)
    if vm in virt.read("the VMs", read_domains):
        return
    check_resources(node, virt, vm, files.config)
    lines = node.read(sh(DISK_LOCKS, *files.written, *files.read_only, label=f"look for the files of {vm}")).lines
    if problems := file_problems(files, lines):
        raise RefusedError(
            f"{vm} cannot migrate to {node.name} while it runs: {'; '.join(problems)}. Without live=, its disks are copied."
        )


def migrate_live(task: Task, *, vm: str, source: str, files: SharedFiles, tls_name: str) -> None:
    """Migrate a running VM to this hypervisor. Its memory is sent with TLS. After a failure the VM still runs on the old one.

    Args:
        vm: Its name.
        source: The old hypervisor.
        files: The files of the VM there.
        tls_name: A name in the certificate of QEMU on this hypervisor.
    """
    node = Node(task)
    virt = LibvirtClient(node)
    if vm in virt.read("the VMs", read_domains):
        return
    origin, uri = LibvirtClient(node, host=source), migration_uri(task.host)
    virt.change(
        f"migrate {vm} from {source}",
        lambda link: origin.connection.change(lambda old: _migrate(old, link, vm, uri, tls_name)),
        diff=f"+VM {vm}, running, from {source}\n",
    )
    refresh_pools(node, virt)
    finish_import(node, virt, vm, host_key_of(files.config))


def finish_migration(task: Task, *, vm: str) -> None:
    """Set whether a migrated VM starts with libvirt, if an interrupted run did not. libvirt does not migrate this setting."""
    node = Node(task)
    domain = get_domain(node, vm)
    if domain.autostart != vms_of(node.name, task.nornir.inventory)[vm].autostart:
        virt = LibvirtClient(node)
        refresh_pools(node, virt)
        finish_import(node, virt, vm, host_key_of(domain.config))


def file_problems(files: SharedFiles, lines: Sequence[str]) -> list[str]:
    """Find files that are not the same on both hypervisors.

    The mtime of a written disk changes. So its inode is compared, and the new hypervisor must see the lock of the running VM.

    Args:
        files: The files on the old hypervisor.
        lines: The output of disk_locks.sh on the new one.
    """
    found = []
    for line in lines:
        lock, inode, modified, path = line.split(" ", 3)
        stamp = files.written.get(path) or files.read_only[path]
        if inode == "absent":
            found.append(f"{path} does not exist there")
        elif inode != stamp.partition(" ")[0] or (path in files.read_only and f"{inode} {modified}" != stamp):
            found.append(f"{path} is a different file there")
        elif path in files.written and lock != "held":
            found.append(f"{path} is not locked by the running VM there")
    return found


def migration_uri(host: Host) -> str:
    """Return the address that receives the memory of a VM, or '' for libvirt's default, the hypervisor's own hostname."""
    return f"tcp:{url_host(host.hostname)}" if host.hostname else ""


def _migrate(source: virConnect, target: virConnect, vm: str, uri: str, tls_name: str) -> None:
    flags = (
        VIR_MIGRATE_LIVE
        | VIR_MIGRATE_TLS
        | VIR_MIGRATE_PERSIST_DEST
        | VIR_MIGRATE_UNDEFINE_SOURCE  # two definitions could start two VMs on one disk
        | VIR_MIGRATE_AUTO_CONVERGE
        # libvirt recognizes shared storage only by the type of the file system. `file_problems` has checked the files.
        | VIR_MIGRATE_UNSAFE
    )
    parameters = {VIR_MIGRATE_PARAM_TLS_DESTINATION: tls_name}
    if uri:
        parameters[VIR_MIGRATE_PARAM_URI] = uri
    source.lookupByName(vm).migrate3(target, parameters, flags)
