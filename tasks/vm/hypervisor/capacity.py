"""The capacity of a hypervisor, and the share of each VM."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

lazy from libvirt import virConnect

from nornir_stack import RefusedError, Size, format_size
from nornir_stack.tasks.vm.libvirt_xml.diff import parse_xml
from nornir_stack.tasks.vm.settings import CPU_ALLOCATION_RATIO, DEFAULT_SIZES, SIZES_BY_ROLE, Sizes


def sizes_of(roles: Iterable[str], cpus: int | None, memory: Size | None, disk: Size | None) -> Sizes:
    """Return the sizes of a VM. A size that is None is the largest of its roles."""
    found = [SIZES_BY_ROLE[each] for each in roles if each in SIZES_BY_ROLE] or [DEFAULT_SIZES]
    return Sizes(
        cpus or max(each.cpus for each in found),
        memory or max(each.memory for each in found),
        disk or max(each.disk for each in found),
    )


@dataclass(frozen=True)
class Reservation:
    """What a running VM uses of its hypervisor. `memory` is in bytes, and 0 for a VM in huge pages."""

    vm: str
    cpus: int
    memory: int


def host_capacity(link: virConnect) -> tuple[int, int]:
    """Return the CPUs of a hypervisor and its memory in bytes, without huge pages."""
    info = link.getInfo()
    return info[2], (info[1] << 20) - huge_page_memory(link.getCapabilities())


def huge_page_memory(capabilities: str) -> int:
    """Return the bytes in huge pages on all NUMA nodes (https://libvirt.org/formatcaps.html)."""
    found = 0
    for cell in parse_xml(capabilities).iterfind("host/topology/cells/cell"):
        pages = [(int(each.get("size", "0")), int(each.text or 0)) for each in cell.iterfind("pages")]  # in KiB
        smallest = min((size for size, _ in pages), default=0)
        found += sum(size * count << 10 for size, count in pages if size > smallest)
    return found


def check_capacity(hypervisor: str, cpus: int, memory: int, reserved: int, reservations: Sequence[Reservation]) -> None:
    """Raise RefusedError if a hypervisor cannot run all of these VMs.

    Args:
        hypervisor: Its name.
        cpus: Its CPUs.
        memory: Its memory in bytes.
        reserved: Bytes of memory that the hypervisor keeps for itself.
        reservations: VMs that run, that start with the hypervisor, and that are planned.
    """
    needed = sum(each.memory for each in reservations)
    if needed > memory - reserved:
        listed = ", ".join(f"{each.vm} {_size(each.memory)}" for each in reservations)
        raise RefusedError(
            f"{hypervisor}: not enough memory. The VMs need {_size(needed)} ({listed}), and {_size(memory - reserved)} are "
            f"available: {_size(memory)}, less {_size(reserved)} for the hypervisor. The hypervisor does not overcommit memory. "
            f"Reduce the memory of the VMs by {_size(needed + reserved - memory)}, or move one to another hypervisor."
        )
    for each in reservations:
        if each.cpus > cpus:
            raise RefusedError(
                f"{hypervisor}: {each.vm} needs {each.cpus} CPUs, and the hypervisor has {cpus}. Give it 'vm: cpus: {cpus}'."
            )
    total = sum(each.cpus for each in reservations)
    if total > CPU_ALLOCATION_RATIO * cpus:
        raise RefusedError(
            f"{hypervisor}: the VMs need {total} CPUs. The hypervisor has {cpus}, and gives at most {CPU_ALLOCATION_RATIO} "
            "virtual CPUs for each. Reduce the CPUs of a VM, or move one to another hypervisor."
        )


def _size(size: int) -> str:
    return format_size(size, precisely=True)
