"""Check that the machines can carry their VMs and the instances of a cloud, before anything is installed."""

from collections.abc import Sequence
from dataclasses import dataclass

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, Run, Selector, Survey, bind, observe, settings_of, sh
from nornir_stack.tasks.system.door import product_notes
from nornir_stack.tasks.vm.guest.declared_disks import sizes_of
from nornir_stack.tasks.vm.hypervisor.capacity import Reservation, check_capacity
from nornir_stack.tasks.vm.hypervisor.kvm import KvmState, describe_kvm_problem, read_kvm
from nornir_stack.tasks.vm.networks import vms_of
from nornir_stack.tasks.vm.settings import HypervisorSettings

_READ = r"getconf _NPROCESSORS_ONLN; sed -n 's/^MemTotal: *\([0-9]*\).*/\1/p' /proc/meminfo"


@dataclass(frozen=True, kw_only=True)
class Hardware:
    """The hardware of a machine, and the needs of the inventory.

    Attributes:
        cpus: Its processors.
        memory: Its memory in bytes.
        kvm: Whether KVM works. None: the inventory does not need it there.
        reserved: Bytes of memory that it keeps for itself.
        vms: Its declared VMs.
    """

    cpus: int
    memory: int
    kvm: KvmState | None = None
    reserved: int = 0
    vms: tuple[Reservation, ...] = ()


def check_hardware(run: Run, machines: Selector, kvm_hosts: Sequence[str], *, name: str) -> tuple[list[str], list[str]]:
    """Return the problems of these machines, and those of `kvm_hosts` that cannot try KVM yet."""
    survey = run.read(bind(read_hardware, kvm_hosts=kvm_hosts), machines, name=name)
    run.refuse(survey.unreachable_problems())
    return hardware_blockers(survey), [host for host, machine in survey.items() if machine.kvm == "untried"]


def read_hardware(task: Task, *, kvm_hosts: Sequence[str]) -> Result[Hardware]:
    """Show the processors and the memory of a machine. If it is one of `kvm_hosts`, also show whether KVM works."""
    node, inventory = Node(task), task.nornir.inventory
    cpus, kib = observe(node, sh(_READ, label="read processors and memory")).lines
    needs_kvm = node.name in kvm_hosts
    sizes = {name: sizes_of(inventory.hosts[name], vm) for name, vm in vms_of(node.name, inventory).items()}
    hardware = Hardware(
        cpus=int(cpus),
        memory=int(kib) << 10,
        kvm=read_kvm(node) if needs_kvm else None,
        reserved=settings_of(task.host, HypervisorSettings).reserved if sizes else 0,
        vms=tuple(Reservation(name, each.cpus, each.memory) for name, each in sizes.items()),
    )
    if needs_kvm:
        node.explain(product_notes("KVM"))
    return node.result(hardware)


def hardware_blockers(survey: Survey[Hardware]) -> list[str]:
    """Name the machines that are too small for their VMs, and the compute nodes without working KVM."""
    blockers = []
    for host, machine in survey.items():
        try:
            check_capacity(host, machine.cpus, machine.memory, machine.reserved, machine.vms)
        except RefusedError as error:
            blockers.append(str(error))
        if machine.kvm and describe_kvm_problem(machine.kvm):
            trial = "For a trial with slow instances, set 'openstack: compute_driver: qemu'."
            blockers.append(f"{host}: {describe_kvm_problem(machine.kvm)} {trial}")
    return blockers
