"""Find out which hypervisor has a VM, and which one the inventory declares."""

from collections.abc import Mapping
from dataclasses import dataclass

from nornir.core.task import Task

from nornir_stack import LibvirtClient, Node, RefusedError, Result, Survey
from nornir_stack.tasks.vm.libvirt_xml.domain import DomainState
from nornir_stack.tasks.vm.lifecycle import read_domains
from nornir_stack.tasks.vm.networks import vms_of


@dataclass(frozen=True)
class HostDomains:
    """The VMs that a hypervisor has, and the names of its declared VMs."""

    domains: Mapping[str, DomainState]
    declared: tuple[str, ...]


def list_domains(task: Task) -> Result[HostDomains]:
    """Show the VMs of a hypervisor, and the names of those that the inventory declares for it."""
    node = Node(task)
    declared = tuple(vms_of(node.name, task.nornir.inventory))
    return node.result(HostDomains(LibvirtClient(node).read("the VMs", read_domains), declared))


def locate(survey: Survey[HostDomains], vm: str) -> tuple[str, str]:
    """Return the declared hypervisor of a VM, and another one that has it too, or ''.

    Raises:
        RefusedError: If a hypervisor is unreachable, if the VM is not declared, or if you must stop or delete one first.
    """
    survey.require_all()
    target = next((host for host, each in survey.items() if vm in each.declared), "")
    if not target:
        raise RefusedError(f"The inventory has no VM {vm!r} on a hypervisor.")
    others = [host for host, each in survey.items() if vm in each.domains and host != target]
    if len(others) > 1:
        raise RefusedError(f"{vm} is on {', '.join(others)}, and belongs to {target}. Delete all but one with vm.delete.")
    source = others[0] if others else ""
    if source and vm in survey[target].domains and all(survey[host].domains[vm].running for host in (target, source)):
        paused = [host for host in (target, source) if survey[host].domains[vm].paused]
        which = f"the one on {paused[0]}: an interrupted live migration left it paused" if len(paused) == 1 else "one of them"
        raise RefusedError(f"{vm} runs on {target} and on {source}, with the same address. Stop {which} (vm.stop).")
    return target, source


def misplaced_vms(survey: Survey[HostDomains]) -> list[str]:
    """Find VMs that are not, or may not be, on their declared hypervisor."""
    return [
        problem for host, each in survey.items() for vm in each.declared if (problem := _placement_problem(survey, host, vm))
    ]


def _placement_problem(survey: Survey[HostDomains], host: str, vm: str) -> str:
    domains = survey[host].domains
    others = [other for other, each in survey.items() if vm in each.domains and other != host]
    running = [other for other in others if survey[other].domains[vm].running]
    if vm not in domains and others:
        return f"{vm} is on {others[0]}, and the inventory declares {host}. To move it: vm.migrate vm={vm}"
    if running:
        return f"{vm} runs on {running[0]}, and belongs to {host}. Stop it there first: vm.stop vm={vm}"
    if others and not domains[vm].running:
        return (
            f"{vm} is on {host} and on {', '.join(others)}, and runs on none of them. To continue an interrupted migration: "
            f"vm.migrate vm={vm}. Otherwise start the newer one with vm.start."
        )
    if vm not in domains and survey.missing:
        return f"{vm} is not on {host}, and may be on {', '.join(survey.missing)}, which did not answer."
    return ""
