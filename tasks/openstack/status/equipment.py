"""What the programs of a host need to serve tenants: virtual IPs, provider NICs, the connection to OVN, and Swift's devices."""

from dataclasses import dataclass

from nornir_stack import Node, read_script, settings_of, sh
from nornir_stack.tasks.loadbalancer.door import LoadBalancer
from nornir_stack.tasks.openstack.firewall.ports import list_provider_networks
from nornir_stack.tasks.openstack.services.neutron import OVN_CONTROLLER
from nornir_stack.tasks.openstack.settings import SwiftSettings
from nornir_stack.tasks.openstack.topology import COMPUTE, CONTROLLER, NETWORK, STORAGE, get_topology

_READ = read_script("read_equipment.sh")
# By kind and state: the problem, and the chain that solves it.
_FAULTS = {
    ("address", "missing"): ("the virtual IP {} is gone.", "loadbalancer.deploy"),
    ("nic", "down"): ("{}, the NIC of the floating IPs, is down.", "neutron.deploy_networks"),
    ("nic", "unplugged"): ("{}, the NIC of the floating IPs, has no link. Check its cable and its switch.", ""),
    ("nic", "missing"): ("{}, the NIC of the floating IPs, does not exist. Check its name with `ip link`.", ""),
    ("chassis", "disconnected"): (
        "{} has no connection to its database, so networks cannot change. /var/log/ovn has the cause.",
        "",
    ),
    ("folder", "closed"): ("Swift cannot write to {}. Check its disk with `dmesg`, its mount, and its owner and mode.", ""),
}


@dataclass(frozen=True)
class EquipmentFault:
    """Something that is broken. `kind` is a word such as `nic`, and `remedy` is a chain, if one helps."""

    kind: str
    problem: str
    remedy: str


def find_equipment_faults(node: Node) -> list[EquipmentFault]:
    """Read all of it in one round trip."""
    arguments = [word for pair in _list_equipment(node) for word in pair]
    if not arguments:
        return []
    faults = []
    for kind, name, state in map(str.split, node.read(sh(_READ, *arguments, label="read addresses, NICs and devices")).lines):
        problem, remedy = _FAULTS[kind, state]
        faults.append(EquipmentFault(kind, f"{node.name}: {problem.format(name)}", remedy))
    return faults


def _list_equipment(node: Node) -> list[tuple[str, str]]:
    equipment = []
    # keepalived notices by itself that an address is gone.
    if CONTROLLER.matches(node.host) and not settings_of(node.host, LoadBalancer).keepalived:
        virtual_ips = get_topology(node.inventory).virtual_ips
        equipment += [("address", virtual_ips.internal_address), ("address", virtual_ips.public_address)]
    if NETWORK.matches(node.host):
        equipment += [("nic", network.nic) for network in list_provider_networks(node.inventory)]
    if (NETWORK | COMPUTE).matches(node.host) and get_topology(node.inventory).network_driver == "ovn":
        equipment.append(("chassis", OVN_CONTROLLER))
    if STORAGE.matches(node.host):
        equipment += [("folder", f"/srv/node/{device}") for device in settings_of(node.host, SwiftSettings).devices]
    return list(dict.fromkeys(equipment))
