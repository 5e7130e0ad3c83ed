"""The memory of a compute node that Nova must not give to instances."""

from nornir_stack import Node, format_size, observe, read_script, settings_of, sh
from nornir_stack.tasks.ceph.door import Ceph
from nornir_stack.tasks.vm.door import HypervisorSettings, reserved_memory

_READ = read_script("read_memory.sh")
_MIB = 1 << 20
_SYSTEM = 1 << 30  # for the host without Ceph
_NOVA_DEFAULT = 512 * _MIB  # of reserved_host_memory_mb
_LEAST_FOR_INSTANCES = 2 << 30


def memory_to_reserve(node: Node) -> int:
    """Return the bytes for the host itself, for its VMs and for Ceph. 0 leaves this to Nova.

    `hypervisor: reserved` includes Ceph. If Ceph needs more, it gets more, but none of the memory that instances have already.
    Placement refuses to migrate instances from a node that has promised too much.
    """
    host = node.host
    declared = for_host = 0
    if host.has_parent_group("hypervisor"):
        declared = reserved_memory(host, node.task.nornir.inventory)
        for_host = settings_of(host, HypervisorSettings).reserved
    if not host.has_parent_group("ceph"):
        return declared
    for_ceph = settings_of(host, Ceph).memory
    needed = declared - for_host + _SYSTEM + for_ceph
    if needed <= declared:
        return declared

    total, *instances = (int(line) * _MIB for line in observe(node, sh(_READ, label="read the memory of instances")).lines)
    available = max(total - max(sum(instances), _LEAST_FOR_INSTANCES), declared, _NOVA_DEFAULT)
    if available < needed:
        problem = f"{node.name}: Ceph needs {format_size(for_ceph)} of memory, and {format_size(needed - available)} of it"
        remedy = "Add memory, lower 'ceph: osd_memory', or remove instances. Then run this command again."
        node.explain([f"{problem} stay with the instances. If they use it, the kernel kills an instance or an OSD. {remedy}"])
    return min(needed, available)
