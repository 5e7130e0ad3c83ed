"""Whether the machines of an inventory can replace each other. No host is contacted."""

from ipaddress import ip_address

from nornir.core.inventory import Inventory

from nornir_stack.inventory import networks_of
from nornir_stack.tasks.openstack.topology import Topology
from nornir_stack.tasks.vm.settings import HYPERVISORS, machine_of
from nornir_stack.tasks.vm.uplinks.common_networks import (
    tied_network_blockers,
)


def growth_blockers(inventory: Inventory, topology: Topology) -> list[str]:
    """Name what ties a cloud with several controllers to one machine."""
    if not topology.is_redundant:
        return []
    blockers = _shared_machine_blockers(inventory, topology)
    is_spread = len({machine_of(inventory, name) for name in topology.controllers}) > 1
    blockers += tied_network_blockers(inventory, topology.controllers if is_spread else {})
    return [*blockers, *_distant_controller_blockers(inventory, topology)]


def _shared_machine_blockers(inventory: Inventory, topology: Topology) -> list[str]:
    """Name the control VMs that share a machine while another has none. A copied entry inherits the first one from its group."""
    machines = {name: machine_of(inventory, name) for name in topology.controllers}
    free = [machine for machine in HYPERVISORS.resolve(inventory) if machine not in machines.values()]
    first_on: dict[str, str] = {}
    blockers = []
    for name, machine in machines.items():
        first = first_on.setdefault(machine, name)
        if first != name and free:
            remedy = f"Set 'hypervisor: {free.pop(0)}' under its 'vm'."
            blockers.append(f"{name} would stop together with {first}, because both are on {machine}. {remedy}")
    return blockers


def _distant_controller_blockers(inventory: Inventory, topology: Topology) -> list[str]:
    """Name the controllers outside of the first one's network. Clients know the CA for that network only."""
    first = ip_address(topology.address)
    cidr = next((network.cidr for network in networks_of(inventory.defaults).values() if first in network.cidr), None)
    return [
        f"{name}: its address {address} is not in {cidr}, where the other services of the cloud are. Set openstack.address."
        for name, address in topology.controllers.items()
        if cidr and ip_address(address) not in cidr
    ]
