"""The addresses, the gateway and the name servers of a VM. seed_disk.py passes them to a new VM."""

from ipaddress import ip_interface

from nornir.core.inventory import Host, Inventory

from nornir_stack import Selector, settings_of
from nornir_stack.inventory import Network, addresses_of, networks_of
from nornir_stack.tasks.networking.door import DnsConfig
from nornir_stack.tasks.vm.guest.names_and_macs import mac_of
from nornir_stack.tasks.vm.guest.seed_disk import GuestNic
from nornir_stack.tasks.vm.settings import VMS, HypervisorSettings, VmSettings, contains, hidden_networks


def nics_of(host: Host, vm: VmSettings, hypervisor: Host) -> list[GuestNic]:
    """Return the NICs of a VM in order. For each IP version, the first network with a gateway gives the default route."""
    plan = networks_of(host.defaults)
    virtual = settings_of(hypervisor, HypervisorSettings).networks
    nics = []
    routed: set[int] = set()  # IP versions
    for name, address in vm.networks.items():
        network = plan.get(virtual[name].network or name)
        if address is None or network is None:
            nics.append(GuestNic(mac_of(host.name, name), None if address is None else ip_interface(str(address))))
            continue
        gateway = str(network.gateway) if network.gateway not in {None, address} and address.version not in routed else ""
        if gateway:
            routed.add(address.version)
        nics.append(GuestNic(mac_of(host.name, name), ip_interface(f"{address}/{network.cidr.prefixlen}"), gateway))
    return nics


def declared_dns(host: Host, vm: VmSettings, hypervisor: Host) -> DnsConfig:
    """Return the declared DNS configuration of a VM: its own, or that of all networks in which it has an address."""
    plan = networks_of(host.defaults)
    virtual = settings_of(hypervisor, HypervisorSettings).networks
    names = [virtual[name].network or name for name, address in vm.networks.items() if address is not None]
    networks = [plan[name] for name in names if name in plan]
    servers = vm.name_servers or [server for network in networks for server in network.name_servers]
    search = vm.search_domains or [domain for network in networks for domain in network.search_domains]
    return DnsConfig(tuple(dict.fromkeys(map(str, servers))), tuple(dict.fromkeys(search)))


def address_for_clients(inventory: Inventory, host: Host, clients: Selector) -> str:
    """Return the hostname. If that of a VM ends at its hypervisor, prefer a network that the VM shares with all `clients`."""
    hostname = host.hostname or host.name
    if not VMS.matches(host):
        return hostname
    vm = settings_of(host, VmSettings)
    hidden = hidden_networks(inventory.hosts[vm.hypervisor])
    if not any(contains(cidr, hostname) for cidr in hidden.values()):
        return hostname
    others = [inventory.hosts[name] for name in clients.resolve(inventory)]
    for name, network in networks_of(inventory.defaults).items():
        address = vm.networks.get(name)
        if address and name not in hidden and all(_is_in(network, other) for other in others):
            return str(address)
    return hostname


def _is_in(network: Network, host: Host) -> bool:
    return any(address in network.cidr for address in addresses_of(host))
