"""The disks of a VM as volumes, and the memory that the declared VMs take. The default sizes are in vm/settings.py."""

from nornir.core.inventory import Host, Inventory

from nornir_stack import Size, settings_of
from nornir_stack.tasks.vm.disks.volumes import VolumeSpec
from nornir_stack.tasks.vm.guest.names_and_macs import volume_of
from nornir_stack.tasks.vm.hypervisor import capacity
from nornir_stack.tasks.vm.libvirt_xml.domain import ImageFiles
from nornir_stack.tasks.vm.networks import vms_of
from nornir_stack.tasks.vm.settings import HypervisorSettings, Sizes, VmSettings


def sizes_of(host: Host, vm: VmSettings) -> Sizes:
    """Return the sizes of a VM."""
    roles = [group.name for group in host.extended_groups()]
    return capacity.sizes_of(roles, vm.cpus, vm.memory, vm.disk)


def reserved_memory(hypervisor: Host, inventory: Inventory) -> Size:
    """Return the memory that a hypervisor needs for itself and for its declared VMs. Nova must not offer it to instances."""
    vms = vms_of(hypervisor.name, inventory)
    used = sum(sizes_of(inventory.hosts[name], vm).memory for name, vm in vms.items())
    return Size(settings_of(hypervisor, HypervisorSettings).reserved + used)


def desired_disks(host: Host, vm: VmSettings, hypervisor: Host, image: ImageFiles | None = None) -> dict[str, VolumeSpec]:
    """Map the serial of each disk to its volume. The root disk is the first.

    Args:
        host: The VM.
        vm: Its settings.
        hypervisor: The host with the pools.
        image: The image of a new VM.
    """
    pools = settings_of(hypervisor, HypervisorSettings).pools
    found = {}
    for serial, size in {"root": sizes_of(host, vm).disk, **vm.disks}.items():
        pool = vm.disk_pools.get(serial, vm.pool)
        logical, raw = pools[pool].volume_group is not None, pools[pool].format == "raw"
        origin = image.disk if image and serial == "root" else ""
        found[serial] = VolumeSpec(
            pool=pool,
            name=volume_of(host.name, serial),
            size=size,
            logical=logical,
            backing="" if logical or raw else origin,
            copy_of=origin if logical or raw else "",
            raw=raw,
        )
    return found


def seed_pool(settings: HypervisorSettings, vm: VmSettings) -> str:
    """Return the pool of a seed disk, which is a file: the pool of the other disks, or that of the images."""
    return vm.pool if settings.pools[vm.pool].path else settings.image_pool
