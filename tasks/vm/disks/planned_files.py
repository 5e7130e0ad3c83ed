"""The files that the disks of the declared VMs will be, and the space that they take."""

from dataclasses import dataclass

from nornir.core.inventory import Host, Inventory

from nornir_stack import settings_of
from nornir_stack.tasks.vm.guest.declared_disks import sizes_of
from nornir_stack.tasks.vm.networks import vms_of
from nornir_stack.tasks.vm.settings import FIRST_SPACE, HypervisorSettings


@dataclass(frozen=True, kw_only=True)
class PlannedFile:
    """A file in `folder` that takes `first` bytes during the deployment, and can grow to `size`. Only a disk has a `vm`."""

    folder: str
    first: int
    size: int
    vm: str = ""


def plan_disk_files(hypervisor: Host, inventory: Inventory) -> list[PlannedFile]:
    """List the disks of the declared VMs that are files."""
    pools = settings_of(hypervisor, HypervisorSettings).pools
    files = []
    for name, vm in vms_of(hypervisor.name, inventory).items():
        for disk, size in {"root": sizes_of(inventory.hosts[name], vm).disk, **vm.disks}.items():
            pool = pools.get(vm.disk_pools.get(disk, vm.pool))
            first = min(size, FIRST_SPACE) if disk == "root" else 0
            if pool and pool.path:
                files.append(PlannedFile(folder=pool.folder, first=first, size=size, vm=name))
    return files
