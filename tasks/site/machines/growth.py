"""Whether the machines of an inventory can replace each other. No host is contacted."""

from ipaddress import ip_address

from nornir.core.inventory import Inventory

from nornir_stack import settings_of
from nornir_stack.inventory import networks_of
from nornir_stack.tasks.maintenance.redundancy import machine_of
from nornir_stack.tasks.networking.uplink_settings import UplinkSettings
from nornir_stack.tasks.openstack.topology import Topology, address_of
from nornir_stack.tasks.vm.settings import HYPERVISORS, VMS, HypervisorSettings, VmSettings

_FROM_NAT = (
    "Their public addresses cannot move to a bridged uplink. Begin a new cloud with `init --cloud` on a block of your LAN."
)
_FROM_ROUTED = (
    "Before you add the other machines, your router must take over the gateway of that network. Set 'mode: bridged' under 'uplinks',"
    " give its networks under 'hypervisor' 'mode: bridge' and no address, and run site.deploy_cloud. The floating IPs pause meanwhile."
)


def growth_blockers(inventory: Inventory, topology: Topology) -> list[str]:
    """Name what ties a cloud with several controllers to one machine."""
    if not topology.is_redundant:
        return []
    blockers = _shared_machine_blockers(inventory, topology)
    for name in HYPERVISORS.resolve(inventory):
        for network, uplink in settings_of(inventory.hosts[name], UplinkSettings).networks.items():
            if uplink.mode != "bridged":
                problem = f"with the uplink {uplink.mode}, all addresses of the network {network} depend on this machine"
                blockers.append(f"{name}: {problem}. {_FROM_NAT if uplink.mode == 'nat' else _FROM_ROUTED}")
    if len({machine_of(inventory, name) for name in topology.controllers}) > 1:
        for name in topology.controllers:
            blockers += _local_network_blockers(inventory, name)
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


def _local_network_blockers(inventory: Inventory, name: str) -> list[str]:
    """Name the networks of a control VM that end at its machine. The one for SSH may, because its hypervisor is the jump host."""
    host = inventory.hosts[name]
    if not VMS.matches(host):
        return []
    vm = settings_of(host, VmSettings)
    machine = inventory.hosts[vm.hypervisor]
    networks = settings_of(machine, HypervisorSettings).networks
    blockers = []
    for network, address in vm.networks.items():
        if network not in networks or networks[network].mode == "bridge":
            continue
        if str(address) != host.hostname or str(address) == address_of(host):
            blockers.append(
                f"{name}: its network {network} exists only inside {machine.name}, but the controllers need a common layer 2. Declare"
                " a bridge with a NIC or a VLAN under 'networking: links', and give the network 'mode: bridge' under"
                " 'hypervisor: networks'."
            )
        elif str(networks[network].address) == machine.hostname:
            blockers.append(
                f"{machine.name}: the other machines do not reach its hostname {machine.hostname}. Set its address in the LAN, and"
                " remove 'connection: local'."
            )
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
