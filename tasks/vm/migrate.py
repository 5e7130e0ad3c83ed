"""Move a VM to the hypervisor that the inventory declares. The old VM is kept until the operator confirms its deletion."""

from collections.abc import Sequence

from nornir.core.task import Task

from nornir_stack import Duration, LibvirtClient, Node, RefusedError, Result, Run, bind, chain, hosts
from nornir_stack.tasks.vm.guest.ssh_check import ssh_check
from nornir_stack.tasks.vm.libvirt_xml.domain import disk_paths
from nornir_stack.tasks.vm.lifecycle import (
    check_disks_not_open,
    delete_domain,
    exclusive_disks,
    get_domain,
    read_domains,
    set_autostart,
    stop,
)
from nornir_stack.tasks.vm.migration.live import move_running_vm
from nornir_stack.tasks.vm.migration.location import list_domains, locate
from nornir_stack.tasks.vm.migration.manifest import ALREADY_THERE, checksum_files
from nornir_stack.tasks.vm.migration.offline_copy import import_vm, start_on_target
from nornir_stack.tasks.vm.migration.preflight import preflight_source, preflight_target
from nornir_stack.tasks.vm.settings import HYPERVISORS
from nornir_stack.text import confirmation_token, require_confirmation


@chain("vm.migrate", hosts=HYPERVISORS, needs=[LibvirtClient])
def migrate(run: Run, *, vm: str, live: bool = False, timeout: Duration = 600.0, confirm: str = "") -> None:
    """Migrate a VM with its disks to the hypervisor that the inventory declares now. Its addresses stay.

    Both hypervisors are checked first. Then the VM is shut down, copied, started, and must answer by SSH. The old VM stays on
    its hypervisor, switched off, until you confirm its deletion. After an interruption, run the same command again.

    Args:
        vm: Its name.
        live: Migrate the VM while it runs. Both hypervisors must have its disks on shared storage. Nothing is copied or kept.
        timeout: Seconds for the VM to shut down, and again to answer on its new hypervisor.
        confirm: The token that the last run printed. It deletes the old VM with its disks.
    """
    if live:
        hypervisors = run.read(list_domains, HYPERVISORS, name="live", allow_missing=True)
        move_running_vm(run, hypervisors, vm=vm, timeout=timeout)
        return
    # Each part reads the hypervisors again, so an interrupted run continues.
    _stop_old_vm(run, vm=vm, timeout=timeout)
    _copy_vm(run, vm=vm, timeout=timeout)
    _delete_old_vm(run, vm=vm, timeout=timeout, confirm=confirm)


def _stop_old_vm(run: Run, *, vm: str, timeout: float) -> None:
    """Check both hypervisors and shut the VM down, unless it runs on its declared hypervisor."""
    hypervisors = run.read(list_domains, HYPERVISORS, name="preflight", allow_missing=True)
    target, source = locate(hypervisors, vm)
    is_on_target = vm in hypervisors[target].domains
    if is_on_target and (not source or hypervisors[target].domains[vm].running):
        run.explain([f"{vm} is on {target}."])
        return
    if not source:
        raise RefusedError(f"No hypervisor has {vm}. Create it with vm.deploy.", run="vm.deploy")
    if is_on_target and hypervisors[source].domains[vm].running:
        raise RefusedError(
            f"{vm} runs on {source}, and {target} has an outdated one that is off. Delete it there: vm.delete vm={vm}"
        )
    run.explain([f"{vm} migrates from {source} to {target}."])

    files = run.read(bind(preflight_source, vm=vm), hosts(source), name="source").require_all()
    run.stage("target", [bind(preflight_target, vm=vm, files=files[source])], hosts(target))
    run.stage("stop", [bind(shut_down_for_migration, vm=vm, timeout=timeout)], hosts(source))


def _copy_vm(run: Run, *, vm: str, timeout: float) -> None:
    """Copy the VM and start it on the new hypervisor, then wait until it answers by SSH."""
    manifests = run.read(bind(checksum_files, vm=vm), HYPERVISORS, name="checksums").require_all()
    sources = [host for host, manifest in manifests.items() if manifest is not None]
    if not sources or ALREADY_THERE in manifests.values():
        return
    source = sources[0]
    others = hosts(*[host for host in manifests if host not in sources])
    run.stage("copy", [bind(import_vm, vm=vm, source=source, manifest=manifests[source])], others)
    run.stage("start", [bind(start_on_target, vm=vm, source=source)], others, after=ssh_check(hosts(vm), timeout=timeout))


def _delete_old_vm(run: Run, *, vm: str, timeout: float, confirm: str) -> None:
    """Delete the old VM if that is confirmed, and the new one answers by SSH. Without `confirm`, show the token."""
    hypervisors = run.read(list_domains, HYPERVISORS, name="cleanup", allow_missing=True)
    target, source = locate(hypervisors, vm)
    if not source:
        run.explain([f"Only {target} has {vm}."])
        return
    question = f"{source}: this deletes the old {vm} and all data on its disks:"
    disks = disk_paths(hypervisors[source].domains[vm].config)
    if not confirm:
        token = confirmation_token([question, *disks])
        kept = f"{source} keeps the old {vm}, switched off, with its disks ({', '.join(disks) or 'none'})."
        run.explain([f"{kept} To delete it, repeat the command with confirm={token}"])
        return
    new_vm = hypervisors[target].domains.get(vm)
    if new_vm is None or not new_vm.running:
        raise RefusedError(f"{vm} does not run on {target}. The old one was not deleted.")
    require_confirmation(confirm, question, disks)
    new_vm_answers = ssh_check(hosts(vm), timeout=timeout)
    run.stage("delete", [bind(delete_old, vm=vm, confirmed=disks)], hosts(source), before=new_vm_answers)


def shut_down_for_migration(task: Task, *, vm: str, timeout: float) -> None:
    """Shut down a VM, and never start it with libvirt again."""
    node = Node(task)
    domain = get_domain(node, vm)
    node.run_task(stop, vm=vm, timeout=timeout)
    if domain.autostart:
        set_autostart(LibvirtClient(node), vm, autostart=False)


def delete_old(task: Task, *, vm: str, confirmed: Sequence[str]) -> Result[tuple[str, ...]]:
    """Delete the old VM after a migration, and return its disks.

    Raises:
        RefusedError: If it runs, if its disks are open, or if it has a disk that is not `confirmed`.
    """
    node = Node(task)
    domain = get_domain(node, vm)
    if domain.running:
        raise RefusedError(f"{vm} runs on {node.name} again. Stop it first.")
    virt = LibvirtClient(node)
    domains = virt.read("the VMs", read_domains)
    disks = exclusive_disks(node, domain, domains)
    if added := [path for path in disks if path not in confirmed]:
        raise RefusedError(
            f"{node.name}: {vm} got {', '.join(added)} after the confirmation. Repeat the command without confirm="
        )
    check_disks_not_open(node, vm, disks)  # an interrupted live migration leaves the old definition of a running VM
    delete_domain(virt, domain, disks)
    return node.result(tuple(disks))
