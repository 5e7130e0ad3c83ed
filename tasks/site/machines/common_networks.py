"""Test that the machines of a cloud reach each other on the networks between which its addresses move."""

from nornir.core.inventory import Host, Inventory
from nornir.core.task import Task

from nornir_stack import Node, Result, Survey, settings_of
from nornir_stack.inventory import addresses_of, networks_of
from nornir_stack.tasks.site.machines.network import find_neighbours
from nornir_stack.tasks.vm.settings import HYPERVISORS, HypervisorSettings
from nornir_stack.text import join_words


def expected_neighbours(inventory: Inventory, host: Host) -> dict[str, dict[str, str]]:
    """Map each bridge of a hypervisor to the addresses that other hypervisors have in its network, each with its host."""
    plan = networks_of(host.defaults)
    others = [inventory.hosts[name] for name in HYPERVISORS.resolve(inventory) if name != host.name]
    bridges: dict[str, dict[str, str]] = {}
    for name, virtual in settings_of(host, HypervisorSettings).networks.items():
        network = plan.get(virtual.network or name)
        if virtual.mode != "bridge" or network is None or not any(address in network.cidr for address in addresses_of(host)):
            continue
        neighbours = bridges.setdefault(str(virtual.bridge), {})
        for other in others:
            neighbours |= {str(address): other.name for address in addresses_of(other) if address in network.cidr}
    return bridges


def missing_neighbours(task: Task) -> Result[dict[str, list[str]]]:
    """List for each bridge the other hypervisors that do not answer an ARP request there."""
    node = Node(task)
    missing = {}
    for bridge, neighbours in expected_neighbours(task.nornir.inventory, task.host).items():
        answered = find_neighbours(node, bridge, list(neighbours))
        missing[bridge] = [name for address, name in neighbours.items() if address not in answered]
    return node.result(missing)


def common_network_problems(survey: Survey[dict[str, list[str]]]) -> list[str]:
    """Name the machines that do not reach each other."""
    problems = []
    for host, bridges in survey.items():
        problems += [
            f"{host} does not reach {join_words(names)} through {bridge}, but the machines need a common layer 2."
            " Check the cables, the switch and its VLANs."
            for bridge, names in bridges.items()
            if names
        ]
    return problems
