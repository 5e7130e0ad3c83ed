"""The first check of `site.deploy_cloud`: do the machines suit the inventory? One refusal names all problems."""

from collections.abc import Callable, Mapping

from nornir.core.task import Task

from nornir_stack import Node, Result, Run, Selector, Survey, hosts
from nornir_stack.tasks.openstack.hardware import hardware_blockers, read_hardware
from nornir_stack.tasks.openstack.topology import CLOUD_CEPH, COMPUTE, NETWORK
from nornir_stack.tasks.site.machines.network import network_blockers, read_machine_network, virtual_ip_blockers
from nornir_stack.tasks.site.machines.space import read_space, space_blockers, space_warnings
from nornir_stack.tasks.vm.hypervisor.install import libvirt
from nornir_stack.tasks.vm.settings import HYPERVISORS, VMS


def check_machines(run: Run) -> list[str]:
    """Refuse machines whose name, hardware, network or free space does not fit. Return those that cannot try KVM yet."""
    blockers = hostname_blockers(_read_all(run, read_hostname, (NETWORK | COMPUTE) - VMS, name="host names"))
    hardware = _read_all(run, read_hardware, (HYPERVISORS | COMPUTE) - VMS, name="hardware")
    blockers += hardware_blockers(hardware)
    for name, network in _read_all(run, read_machine_network, HYPERVISORS - VMS, name="networks").items():
        blockers += network_blockers(run.inventory.hosts[name], network)
        if network.firewall:
            run.explain(
                [f"{name} has a firewall of {network.firewall}. Its rules stay, and the cloud's ports are opened in it."]
            )
    blockers += virtual_ip_blockers(run.inventory)
    warnings = []
    for name, systems in _read_all(run, read_space, (HYPERVISORS | CLOUD_CEPH) - VMS, name="space").items():
        blockers += space_blockers(name, systems)
        warnings += space_warnings(name, systems)
    run.refuse(blockers)
    run.warn(warnings)
    return [name for name, machine in hardware.items() if machine.kvm == "untried"]


def _read_all[T](run: Run, task: Callable[..., Result[T]], machines: Selector, *, name: str) -> Survey[T]:
    """Read machines, and refuse if one has no answer. It would pass every check."""
    answers = run.read(task, machines, name=name)
    run.refuse(answers.unreachable_problems())
    return answers


def check_kvm_again(run: Run, untried: list[str]) -> None:
    """Install QEMU on the hypervisors that could not try KVM without it, and try KVM before they get a VM."""
    if names := [name for name in HYPERVISORS.resolve(run.inventory) if name in untried]:
        run.stage("QEMU", [libvirt], hosts(*names))
        run.refuse(hardware_blockers(_read_all(run, read_hardware, hosts(*names), name="KVM")))


def read_hostname(task: Task) -> Result[str]:
    """Show the name that a host has itself."""
    node = Node(task)
    return node.result(node.read("uname", "-n").text)


def hostname_blockers(hostnames: Mapping[str, str]) -> list[str]:
    """Name the hosts with another name than in the inventory. Nova and Neutron know a host by its own name."""
    wrong = [f"{host} calls itself {name}" for host, name in hostnames.items() if name != host]
    if not wrong:
        return []
    return [f"{', '.join(wrong)}. Use this name in the inventory, or change it: system.hostname to=NAME --limit HOST"]
