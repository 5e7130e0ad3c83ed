"""The addresses, the gateway and the name servers of a VM. seed_disk.py passes them to a new VM."""

from ipaddress import ip_interface

from nornir.core.inventory import Host

from nornir_stack import settings_of
from nornir_stack.inventory import networks_of
from nornir_stack.tasks.networking.planning.dns import DnsConfig
from nornir_stack.tasks.vm.guest.naming import mac_of
from nornir_stack.tasks.vm.guest.seed_disk import GuestNic
from nornir_stack.tasks.vm.settings import HypervisorSettings, VmSettings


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
