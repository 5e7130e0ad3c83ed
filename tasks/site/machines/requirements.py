"""The first check of `site.deploy_cloud`: do the machines suit the inventory? One refusal names all problems."""

from collections.abc import Callable, Mapping

from nornir.core.task import Task

from nornir_stack import Node, Result, Run, Selector, Survey
from nornir_stack.tasks.openstack.topology import CLOUD_CEPH, COMPUTE, NETWORK, get_topology
from nornir_stack.tasks.site.machines.public_address import virtual_ip_blockers
from nornir_stack.tasks.site.machines.space import read_space, space_blockers, space_warnings
from nornir_stack.tasks.vm.hypervisor.hardware import check_hardware
from nornir_stack.tasks.vm.hypervisor.network_check import check_networks
from nornir_stack.tasks.vm.settings import HYPERVISORS, VMS


def check_machines(run: Run) -> list[str]:
    """Refuse machines whose name, hardware, network or free space does not fit. Return those that cannot try KVM yet."""
    blockers = hostname_blockers(_read_all(run, read_hostname, (NETWORK | COMPUTE) - VMS, name="host names"))
    topology = get_topology(run.inventory)
    kvm_hosts = COMPUTE.resolve(run.inventory) if topology.compute_driver == "kvm" else []
    problems, untried_kvm = check_hardware(run, (HYPERVISORS | COMPUTE) - VMS, kvm_hosts, name="hardware")
    blockers += problems
    blockers += check_networks(run, [topology.virtual_ips.public_address])
    blockers += virtual_ip_blockers(run.inventory)
    warnings = []
    for name, systems in _read_all(run, read_space, (HYPERVISORS | CLOUD_CEPH) - VMS, name="space").items():
        blockers += space_blockers(name, systems)
        warnings += space_warnings(name, systems)
    run.refuse(blockers)
    run.warn(warnings)
    return untried_kvm


def _read_all[T](run: Run, task: Callable[..., Result[T]], machines: Selector, *, name: str) -> Survey[T]:
    """Read machines, and refuse if one has no answer. It would pass every check."""
    answers = run.read(task, machines, name=name)
    run.refuse(answers.unreachable_problems())
    return answers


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
