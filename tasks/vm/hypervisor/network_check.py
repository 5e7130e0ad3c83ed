"""Compare the network of a machine with the uplinks and the virtual networks that the inventory gives it."""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import islice

from nornir.core.inventory import Host, Inventory
from nornir.core.task import Task

from nornir_stack import Node, Result, Run, bind, read_script, settings_of, sh
from nornir_stack.inventory import networks_of
from nornir_stack.tasks.networking.door import (
    NetworkState,
    Uplink,
    UplinkSettings,
    list_wireless_nics,
    nic_blockers,
    read_network,
)
from nornir_stack.tasks.vm.settings import HYPERVISORS, VMS, HypervisorSettings, VirtualNetwork
from nornir_stack.text import shorten_list

_BRIDGE_KINDS = ("bridge", "openvswitch", "tun")  # the last is a bridge of Open vSwitch in userspace
_FIND_NEIGHBOURS = read_script("find_neighbours.sh")
_FIND_FIREWALL = read_script("find_firewall.sh")
_MOST_ADDRESSES = 256  # that are asked for


@dataclass(frozen=True)
class MachineNetwork:
    """The network of a machine.

    Attributes:
        wireless: The names of its wireless NICs.
        taken: The public addresses that other machines have.
        firewall: The program that manages its firewall, or ''.
    """

    state: NetworkState
    wireless: tuple[str, ...] = ()
    taken: tuple[str, ...] = ()
    firewall: str = ""


def check_networks(run: Run, virtual_ips: Sequence[str]) -> list[str]:
    """Name what does not fit in the networks of the machines. `virtual_ips` are public addresses that must be free too."""
    networks = run.read(bind(read_machine_network, virtual_ips=virtual_ips), HYPERVISORS - VMS, name="networks")
    run.refuse(networks.unreachable_problems())
    blockers = []
    for name, network in networks.items():
        blockers += network_blockers(run.inventory.hosts[name], network)
        if network.firewall:
            run.explain(
                [f"{name} has a firewall of {network.firewall}. Its rules stay, and the cloud's ports are opened in it."]
            )
    return blockers


def read_machine_network(task: Task, *, virtual_ips: Sequence[str]) -> Result[MachineNetwork]:
    """Show the network of a hypervisor, if the inventory adds something to it."""
    node = Node(task)
    if not settings_of(task.host, HypervisorSettings).networks and not settings_of(task.host, UplinkSettings).networks:
        return node.result(MachineNetwork(NetworkState()))
    state = read_network(node)
    taken = []
    for interface, addresses in new_public_addresses(task.nornir.inventory, task.host, state, virtual_ips).items():
        taken += find_neighbours(node, interface, addresses)
    return node.result(MachineNetwork(state, list_wireless_nics(node), tuple(taken), find_firewall(node)))


def find_neighbours(node: Node, interface: str, addresses: Sequence[str]) -> list[str]:
    """Return those of the addresses for which another machine answers ARP requests at an interface."""
    return list(node.read(sh(_FIND_NEIGHBOURS, interface, *addresses, label=f"ask who has addresses at {interface}")).lines)


def find_firewall(node: Node) -> str:
    """Return the program that manages the firewall of a machine, or ''."""
    return node.read(sh(_FIND_FIREWALL, label="find the firewall")).text


def new_public_addresses(
    inventory: Inventory, host: Host, state: NetworkState, virtual_ips: Sequence[str]
) -> dict[str, list[str]]:
    """List the addresses that a new cloud would take at each NIC. A cloud that may run already would answer for them itself."""
    if len(HYPERVISORS.resolve(inventory)) > 1:
        return {}
    addresses: dict[str, list[str]] = {}
    for name, uplink in settings_of(host, UplinkSettings).networks.items():
        if uplink.interface in state.links and uplink.bridge not in state.links:
            addresses.setdefault(uplink.interface, []).extend(_outside_addresses(inventory, name, uplink, virtual_ips))
    return addresses


def _outside_addresses(inventory: Inventory, name: str, uplink: Uplink, virtual_ips: Sequence[str]) -> list[str]:
    if uplink.mode == "nat":
        return list(map(str, uplink.addresses))
    network = networks_of(inventory.defaults).get(name)
    if network is None:  # the uplinks refuse that
        return []
    if uplink.mode != "bridged":
        return list(map(str, islice(network.cidr.hosts(), _MOST_ADDRESSES)))
    # The rest of a bridged network belongs to others.
    addresses = list(virtual_ips)
    for pool in network.floating:
        count = min(int(pool.last) - int(pool.first) + 1, _MOST_ADDRESSES)
        addresses += [str(pool.first + offset) for offset in range(count)]
    return addresses


def network_blockers(host: Host, network: MachineNetwork) -> list[str]:
    """Name the uplinks that do not suit their NIC, and the new virtual networks whose addresses the machine already uses."""
    problems = []
    for name, virtual in settings_of(host, HypervisorSettings).networks.items():
        problems.append(_collision(host, virtual.network or name, virtual, network.state))
    if network.taken:
        problems.append(
            f"other machines already have the public addresses {shorten_list(network.taken)}. Give the cloud free addresses,"
            " or switch these machines off."
        )
    blockers = [f"{host.name}: {problem}" for problem in problems if problem]
    return [*nic_blockers(host, network.state, network.wireless), *blockers]


def _collision(host: Host, name: str, virtual: VirtualNetwork, state: NetworkState) -> str:
    """Say which route a new virtual network would hide. A network that runs already has its own routes."""
    planned = networks_of(host.defaults).get(name)
    if planned is None or virtual.address is None:
        return ""
    for link in state.links_with(virtual.address):
        if state.links[link].kind in _BRIDGE_KINDS:
            return ""
    # A public or routed network may be a part of the LAN. The machine then passes its packets on.
    may_be_part = planned.kind == "public" or virtual.mode == "route"
    for target, link in state.used_networks.items():
        if target.version != planned.cidr.version or not target.overlaps(planned.cidr):
            continue
        if not may_be_part or target.prefixlen >= planned.cidr.prefixlen:
            return (
                f"the network {name} ({planned.cidr}) collides with {target} on {link or 'this machine'}. Give it other"
                " addresses in the inventory. `init --cloud` chooses free ones if it can read the machine."
            )
    return ""
