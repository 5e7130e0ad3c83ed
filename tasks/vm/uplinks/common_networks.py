"""Test that the machines of a cloud reach each other on the networks between which its addresses move."""

from collections.abc import Mapping

from nornir.core.inventory import Host, Inventory
from nornir.core.task import Task

from nornir_stack import Node, Result, Survey, join_words, settings_of
from nornir_stack.inventory import addresses_of, networks_of
from nornir_stack.tasks.networking.door import UplinkSettings
from nornir_stack.tasks.vm.hypervisor.network_check import find_neighbours
from nornir_stack.tasks.vm.settings import HYPERVISORS, VMS, HypervisorSettings, VmSettings

_FROM_NAT = (
    "Their public addresses cannot move to a bridged uplink. Begin a new cloud with `init --cloud` on a block of your LAN."
)
_FROM_ROUTED = (
    "Before you add the other machines, your router must take over the gateway of that network. Set 'mode: bridged' under 'uplinks',"
    " give its networks under 'hypervisor' 'mode: bridge' and no address, and run site.deploy_cloud. The floating IPs pause meanwhile."
)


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


def tied_network_blockers(inventory: Inventory, controllers: Mapping[str, str]) -> list[str]:
    """Name the uplinks that depend on one machine, and such networks of `controllers`, which has the address of each one."""
    blockers = []
    for name in HYPERVISORS.resolve(inventory):
        for network, uplink in settings_of(inventory.hosts[name], UplinkSettings).networks.items():
            if uplink.mode != "bridged":
                problem = f"with the uplink {uplink.mode}, all addresses of the network {network} depend on this machine"
                blockers.append(f"{name}: {problem}. {_FROM_NAT if uplink.mode == 'nat' else _FROM_ROUTED}")
    for name, address in controllers.items():
        blockers += _local_network_blockers(inventory, name, address)
    return blockers


def _local_network_blockers(inventory: Inventory, name: str, service_address: str) -> list[str]:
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
        if str(address) != host.hostname or str(address) == service_address:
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
