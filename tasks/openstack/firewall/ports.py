"""Which ports each host of a cloud has, and which addresses may use them. No host is contacted here."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network, summarize_address_range
from typing import get_args

from nornir.core.inventory import Host, Inventory

from nornir_stack import Selector, settings_of
from nornir_stack.inventory import addresses_of, networks_of
from nornir_stack.tasks.ceph.door import CEPH_PORTS, Ceph
from nornir_stack.tasks.galera.door import BINLOG_PORT, Galera
from nornir_stack.tasks.loadbalancer.door import BALANCER_PEER_PORT, LoadBalancer, health_check_ports
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD, CLOUD_BALANCERS, CLOUD_DB, INSTANCES
from nornir_stack.tasks.openstack.declared.neutron_settings import NeutronSettings, ProviderNetwork
from nornir_stack.tasks.openstack.declared.nova_settings import Instance, InstanceSettings, NovaSettings
from nornir_stack.tasks.openstack.hosts.systems import OPENSTACK_HOSTS
from nornir_stack.tasks.openstack.services.service_definition import Clients, Port
from nornir_stack.tasks.openstack.services.swift import OBJECT_STORE, SWIFT
from nornir_stack.tasks.openstack.services.topology_values import (
    CACHE_PROXY_PORT,
    MEMCACHED_PORT,
    PROXIED_HTTPS_PORT,
    RABBITMQ_TLS_PORT,
)
from nornir_stack.tasks.openstack.settings import OpenStackSettings
from nornir_stack.tasks.openstack.topology import CLOUD_CEPH, COMPUTE, CONTROLLER, NETWORK, STORAGE, Topology, get_topology
from nornir_stack.tasks.storage.door import TRANSFER_PORT
from nornir_stack.value_parsers import MYSQL_PORT, AnyNetwork

Address = IPv4Address | IPv6Address
DATABASE_HOSTS = CLOUD_DB | CLOUD_BALANCERS
CLOUD_HOSTS = OPENSTACK_HOSTS | CLOUD_CEPH | DATABASE_HOSTS
CLIENTS: tuple[Clients, ...] = get_args(Clients)
PUBLIC_PORTS = (80, 443, OBJECT_STORE.https_port)
ROLES: Mapping[str, Selector] = {
    "any": CLOUD_HOSTS,
    "controller": CONTROLLER,
    "compute": COMPUTE,
    "nodes": NETWORK | COMPUTE,
    "storage": STORAGE & OPENSTACK_HOSTS,
    "ceph": CLOUD_CEPH,
    "db": CLOUD_DB,
    "loadbalancer": CLOUD_BALANCERS,
}
_EVERYWHERE = (ip_network("0.0.0.0/0"), ip_network("::/0"))


@dataclass(frozen=True, kw_only=True)
class HostPorts:
    """The ports of a host.

    Attributes:
        sources: The networks of each kind of clients.
        addresses: Where the services of the cloud listen.
        public_address: The public virtual IP, if the host has it. There only PUBLIC_PORTS are open.
        has_network: The inventory declares the network of these addresses. If not, it may lack the clients too.
    """

    ports: tuple[Port, ...]
    sources: Mapping[Clients, tuple[AnyNetwork, ...]]
    addresses: tuple[Address, ...]
    public_address: Address | None = None
    has_network: bool = True

    def find(self, protocol: str, address: Address, number: int) -> list[Port]:
        """Return the declarations of a port. The list is empty if the port belongs to others."""
        same = [port for port in self.ports if port.protocol == protocol and number in port.range]
        return [port for port in same if port.all_addresses or address in self.addresses]

    def is_private(self, source: Address) -> bool:
        """Tell whether an address may use the ports that have a login, such as those of the APIs and the database."""
        return any(source in network for network in self.sources["private"])

    def allows(self, source: Address, address: Address, number: int) -> bool:
        """Tell whether the firewall is meant to let a TCP connection pass."""
        if address == self.public_address:
            return number in PUBLIC_PORTS
        declared = self.find("tcp", address, number)
        return not declared or any(source in network for port in declared for network in self.sources[port.clients])


def host_ports(inventory: Inventory, host: Host) -> HostPorts:
    """Collect the ports of all roles of a host."""
    topology = get_topology(inventory)
    ports = [*list_cloud_ports(topology), *_foundation_ports(inventory, host)]
    if topology.has_swift and not ROLES["storage"].matches(host):  # HAProxy has Swift's port at the virtual IP
        ports.append(Port(SWIFT.name, f"{OBJECT_STORE.port}/tcp", "controller", "private"))
    addresses = service_addresses(host)
    balancer = settings_of(host, LoadBalancer) if CLOUD_BALANCERS.matches(host) else None
    if balancer:
        addresses.add(balancer.virtual_address)
    sources = {clients: client_networks(inventory, clients) for clients in CLIENTS}
    declared = [network.cidr for network in networks_of(inventory.defaults).values()]
    return HostPorts(
        ports=tuple(port for port in ports if ROLES[port.on].matches(host)),
        sources=sources,
        addresses=_in_order(addresses),
        public_address=balancer.public.address if balancer and balancer.public else None,
        has_network=any(address in cidr for address in addresses for cidr in declared),
    )


def list_cloud_ports(topology: Topology) -> list[Port]:
    """List the ports of OpenStack's services, and of the programs that `openstack.deploy` installs for them."""
    ports = [Port("dashboard", "80/tcp", "controller", "anyone", all_addresses=True)]
    ports += [Port("HTTPS", f"{port}/tcp", "controller", "anyone", all_addresses=True) for port in PUBLIC_PORTS[1:]]
    ports.append(Port("HTTPS for HAProxy", f"{PROXIED_HTTPS_PORT}/tcp", "controller", "controller"))
    for service in topology.services:
        if entry := service.catalog_entry:
            ports.append(Port(service.name, f"{entry.port}/tcp", "controller", "private"))
        ports += service.ports(topology)
    if topology.has_swift:
        ports += SWIFT.ports(topology)

    messages = f"{RABBITMQ_TLS_PORT}/tcp"
    ports.append(Port("RabbitMQ", messages, "controller", "nodes"))
    ports.append(Port("RabbitMQ", messages, "controller", "controller"))
    ports += [Port("Erlang", f"{port}/tcp", "controller", "controller", all_addresses=True) for port in (4369, 25672)]
    if topology.volume_nodes:
        ports.append(Port("RabbitMQ", messages, "controller", "storage"))
    ports += [Port("memcached", f"{port}/tcp", "controller", "controller") for port in (MEMCACHED_PORT, CACHE_PROXY_PORT)]
    return ports


def _foundation_ports(inventory: Inventory, host: Host) -> list[Port]:
    """List the ports of Ceph and Galera. Both have logins, and get new members by their own commands."""
    ports = [Port("Ceph", numbers, "ceph", "private") for numbers in CEPH_PORTS]
    ports.append(Port("MariaDB", f"{MYSQL_PORT}/tcp", "db", "private"))
    ports += [Port("Galera", numbers, "db", "private", all_addresses=True) for numbers in ("4444/tcp", "4567-4568/tcp")]
    ports += [Port("Galera's health endpoint", f"{port}/tcp", "db", "private") for port in health_check_ports(host, inventory)]
    # Any host can store the backups.
    ports += [Port("backups", f"{port}/tcp", "any", "private", all_addresses=True) for port in (TRANSFER_PORT, BINLOG_PORT)]
    if CLOUD_BALANCERS.matches(host):
        balancer = settings_of(host, LoadBalancer)
        listeners = balancer.listeners
        if balancer.keepalived:
            ports.append(Port("the load balancer's health endpoint", f"{BALANCER_PEER_PORT}/tcp", "loadbalancer", "private"))
        ports += [
            Port(f"listener {name}", f"{listener.port}/tcp", "loadbalancer", "private") for name, listener in listeners.items()
        ]
    return ports


def service_addresses(host: Host) -> set[Address]:
    """Return the addresses at which the roles of a host offer the services of the cloud."""
    addresses = {settings_of(host, OpenStackSettings).address} if OPENSTACK_HOSTS.matches(host) else set()
    if CLOUD_CEPH.matches(host):
        addresses.add(settings_of(host, Ceph).address)
    if CLOUD_DB.matches(host):
        addresses.add(settings_of(host, Galera).address)
    if CLOUD_BALANCERS.matches(host) and (balancer := settings_of(host, LoadBalancer)).keepalived:
        addresses.add(balancer.address)
    return {address for address in addresses if address}


def own_addresses(host: Host) -> set[Address]:
    """Return all addresses that the inventory gives to a host, except the public virtual IP."""
    static = {network.static.get(host.name) for network in networks_of(host.defaults).values()}
    if CLOUD_BALANCERS.matches(host) and (public := settings_of(host, LoadBalancer).public):
        static.discard(public.address)  # a bridged uplink lists it there. It must be neither hidden nor trusted
    return addresses_of(host) | service_addresses(host) | {address for address in static if address}


def client_networks(inventory: Inventory, clients: Clients) -> tuple[AnyNetwork, ...]:
    """Return the addresses of a kind of clients."""
    if clients == "anyone":
        return _EVERYWHERE
    if clients != "private":
        hosts = [inventory.hosts[name] for name in ROLES[clients].resolve(inventory)]
        return tuple(map(ip_network, _in_order(address for host in hosts for address in own_addresses(host))))
    return _without_tenants(inventory, _private_networks(inventory))


def _private_networks(inventory: Inventory) -> list[AnyNetwork]:
    return [network.cidr for network in networks_of(inventory.defaults).values() if network.kind == "private"]


def _without_tenants(inventory: Inventory, networks: Sequence[AnyNetwork]) -> tuple[AnyNetwork, ...]:
    """Remove each address that an instance could get from the networks, and add the addresses of the hosts."""
    hosts = [host for host in inventory.hosts.values() if not INSTANCES.matches(host) and not CLOUD.matches(host)]
    addresses = _in_order(address for host in hosts for address in own_addresses(host))
    named = [address for address in _named_addresses(inventory) if any(address in cidr for cidr in networks)]
    projects = [cidr for cidr in _project_networks(inventory) if not any(address in cidr for address in addresses)]
    for taken in (*projects, *_tenant_networks(inventory)):
        networks = [rest for network in networks for rest in _without(network, taken)]
    singles = [address for address in _in_order([*addresses, *named]) if not any(address in cidr for cidr in networks)]
    return (*networks, *map(ip_network, singles))


def _named_addresses(inventory: Inventory) -> list[Address]:
    """List the addresses in provider networks that belong to others than instances: gateways, and those under `static`."""
    providers = list_provider_networks(inventory)
    named: list[Address] = [provider.gateway for provider in providers]
    for network in networks_of(inventory.defaults).values():
        named += network.static.values()
        if network.cidr.num_addresses == 1:
            named.append(network.cidr.network_address)
    floating = _declared_floating_ips(inventory)
    candidates = [address for address in named if isinstance(address, IPv4Address) and address not in floating]
    others: list[Address] = []
    for provider in providers:
        others += [address for address in candidates if address in provider.cidr and address not in provider.allocation_pool]
    return others


def list_provider_networks(inventory: Inventory) -> list[ProviderNetwork]:
    """List the networks from which instances get floating IPs."""
    clouds = [settings_of(inventory.hosts[name], NeutronSettings) for name in CLOUD.resolve(inventory)]
    return [network for neutron in clouds for network in neutron.provider_networks.values()]


def is_shared_with_instances(inventory: Inventory, address: Address) -> bool:
    """Tell whether an address is in a private network that is also a provider network."""
    is_provided = any(address in provider.cidr for provider in list_provider_networks(inventory))
    return is_provided and any(address in cidr for cidr in _private_networks(inventory))


def _project_networks(inventory: Inventory) -> list[AnyNetwork]:
    clouds = [settings_of(inventory.hosts[name], NeutronSettings) for name in CLOUD.resolve(inventory)]
    return [project.cidr for neutron in clouds for project in neutron.projects.values()]


def _tenant_networks(inventory: Inventory) -> list[AnyNetwork]:
    """List the addresses that instances can have. On request, Neutron also gives out those outside of the pool."""
    networks: list[AnyNetwork] = [provider.cidr for provider in list_provider_networks(inventory)]
    for network in networks_of(inventory.defaults).values():
        networks += [part for pool in network.floating for part in summarize_address_range(pool.first, pool.last)]
    return [*networks, *map(ip_network, _declared_floating_ips(inventory))]


def _declared_floating_ips(inventory: Inventory) -> list[Address]:
    instances: list[Instance] = [settings_of(inventory.hosts[name], InstanceSettings) for name in INSTANCES.resolve(inventory)]
    for name in CLOUD.resolve(inventory):
        instances += settings_of(inventory.hosts[name], NovaSettings).instances.values()
    return [address for one in instances for address in (one.floating_ip, one.virtual_floating_ip) if address]


def has_private_floating_ips(inventory: Inventory) -> bool:
    """Tell whether a declared floating IP is in a private network. The rules then have to name it, or they would admit it."""
    private = _private_networks(inventory)
    return any(address in cidr for address in _declared_floating_ips(inventory) for cidr in private)


def _without(network: AnyNetwork, taken: AnyNetwork) -> list[AnyNetwork]:
    if not network.overlaps(taken):
        return [network]
    if taken.prefixlen <= network.prefixlen:
        return []
    return sorted(network.address_exclude(taken))  # type: ignore[arg-type]  # networks that overlap have one version


def _in_order(addresses: Iterable[Address]) -> tuple[Address, ...]:
    return tuple(sorted(set(addresses), key=lambda address: (address.version, int(address))))


def parse_address(text: str) -> Address:
    """Parse an address that may have a zone, as in `fe80::1%eth0`."""
    return ip_address(text.partition("%")[0])
