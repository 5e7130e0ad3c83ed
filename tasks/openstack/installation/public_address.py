"""Whether users in the LAN reach the public virtual IP. The library itself uses only the internal one, and would not notice."""

from ipaddress import ip_address

from nornir.core.inventory import Host, Inventory
from nornir.core.task import Task

from nornir_stack import Node, Result, Selector, Survey, find_open_ports, hosts, join_words, settings_of
from nornir_stack.inventory import addresses_of, networks_of
from nornir_stack.tasks.networking.door import UplinkSettings
from nornir_stack.tasks.openstack.topology import COMPUTE, get_topology
from nornir_stack.tasks.vm.door import HYPERVISORS

_HTTPS_PORT = 443


def select_neighbours(inventory: Inventory) -> Selector:
    """Select the machines that have an address in the LAN of the public virtual IP. No router stands between them and it."""
    virtual_ips = get_topology(inventory).virtual_ips
    machines = (HYPERVISORS & COMPUTE).resolve(inventory)
    return hosts(*(name for name in machines if _is_neighbour(inventory.hosts[name], virtual_ips.public_address)))


def _is_neighbour(machine: Host, public_address: str) -> bool:
    declared = networks_of(machine.defaults)
    for name, uplink in settings_of(machine, UplinkSettings).networks.items():
        if uplink.mode == "bridged" and ip_address(public_address) in declared[name].cidr:
            return any(address in declared[name].cidr for address in addresses_of(machine))
    return False


def reaches_public_address(task: Task) -> Result[bool]:
    """Connect to the port of the dashboard at the public virtual IP."""
    node = Node(task)
    address = get_topology(task.nornir.inventory).virtual_ips.public_address
    return node.result(bool(find_open_ports(node, [(address, _HTTPS_PORT)])))


def public_address_problems(machines: Survey[bool]) -> list[str]:
    """Check that the public virtual IP answers each machine."""
    denied = [name for name, is_reached in machines.items() if not is_reached]
    if not denied:
        return []
    remedy = "Check the uplink of the machine that has it, and that its switch allows several MAC addresses at a port."
    return [f"The public virtual IP does not answer {join_words(denied)}, so users do not reach the cloud. {remedy}"]
