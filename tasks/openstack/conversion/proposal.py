"""What the inventory and clouds.yaml of an old cloud need: addresses, names and roles."""

from collections.abc import Iterator, Mapping
from ipaddress import IPv4Address, IPv6Address, ip_address
from itertools import islice
from typing import Any

from nornir.core.inventory import Host, Inventory
from nornir.core.task import Task

from nornir_stack import Node, OpenStackClient, RefusedError, Result, settings_of
from nornir_stack.inventory import networks_of
from nornir_stack.tasks.loadbalancer.door import LOADBALANCER, LoadBalancer
from nornir_stack.tasks.openstack.conversion.old_cloud import OldCloud
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD
from nornir_stack.tasks.openstack.proxies.access_files import access_folder
from nornir_stack.tasks.openstack.services.topology_values import VirtualIps
from nornir_stack.tasks.openstack.topology import address_of, get_topology, get_virtual_ips
from nornir_stack.value_parsers import as_address

DATADIR = "/var/lib/mysql"  # of Debian's MariaDB. Galera takes the data over where they are
_PLACEHOLDERS = ("FREE_ADDRESS", "ANOTHER_FREE_ADDRESS")


def is_declared(inventory: Inventory, old: OldCloud) -> bool:
    """Tell whether the inventory has the virtual IPs, and nothing that only an old cloud had."""
    controller = inventory.hosts[old.controller]
    return get_virtual_ips(controller) is not None and not _old_settings(controller).get("dns_name")


def find_addresses(inventory: Inventory, old: OldCloud) -> VirtualIps:
    """Return the declared virtual IPs, or else propose some. Users keep the name that they know."""
    controller = inventory.hosts[old.controller]
    if declared := get_virtual_ips(controller):
        return declared
    cloud = next(iter(CLOUD.resolve(inventory)), "cloud")
    internal, public = islice(_free_addresses(inventory, controller), 2)
    internal_name = f"services.{cloud}.internal"
    if LOADBALANCER.matches(controller):
        balancer = settings_of(controller, LoadBalancer)
        internal, internal_name = str(balancer.virtual_address), balancer.name or internal_name
    return VirtualIps(
        internal_address=internal,
        internal_name=internal_name,
        public_address=public,
        public_name=_old_settings(controller).get("dns_name") or f"{cloud}.internal",
    )


def _old_settings(controller: Host) -> Mapping[str, Any]:
    """Return the key `openstack` as it is written. Its settings have other keys and defaults now."""
    settings = dict(controller.defaults.data.get("openstack") or {})
    for source in (*reversed(controller.extended_groups()), controller):
        settings |= source.data.get("openstack") or {}
    return settings


def _find_network(inventory: Inventory, controller: Host) -> str | None:
    address = ip_address(address_of(controller))
    for name, network in networks_of(inventory.defaults).items():
        if address in network.cidr:
            return name
    return None


def _free_addresses(inventory: Inventory, controller: Host) -> Iterator[str]:
    """Yield the addresses of the controller's network that the inventory does not mention, and then placeholders."""
    if name := _find_network(inventory, controller):
        network = networks_of(inventory.defaults)[name]
        taken = set(_addresses_in(inventory.defaults.data))
        for host in inventory.hosts.values():
            taken.update(_addresses_in([host.hostname, host.data, *(group.data for group in host.extended_groups())]))
        ranges = (*network.pools, *network.floating)
        for address in network.cidr.hosts():
            if address not in taken and not any(address in pool for pool in ranges):
                yield str(address)
    yield from _PLACEHOLDERS


def _addresses_in(value: object) -> Iterator[IPv4Address | IPv6Address]:
    if isinstance(value, Mapping):
        value = [*value, *value.values()]
    if isinstance(value, list | tuple):
        for item in value:
            yield from _addresses_in(item)
    elif isinstance(value, str) and (address := as_address(value.partition("/")[0])):
        yield address


def describe_proposal(inventory: Inventory, old: OldCloud, addresses: VirtualIps) -> str:
    """Return the lines that the inventory needs, as YAML."""
    controller = inventory.hosts[old.controller]
    settings = _old_settings(controller)
    network = _find_network(inventory, controller)
    network_name = network or "data"
    roles = ["loadbalancer", "db"] if old.has_local_database else ["loadbalancer"]
    groups = dict.fromkeys([*(group.name for group in controller.groups), *roles])
    lines = [
        "The inventory does not describe the converted cloud yet. Make sure that the addresses are free, and add these lines:",
        "# groups.yaml",
        *(f"{role}: {{}}" for role in roles),
        "# hosts.yaml",
        f"{old.controller}:",
        f"  groups: [{', '.join(groups)}]",
        "  data:",
        "    loadbalancer:",
        f"      network: {network_name}",
        f"      virtual_address: {addresses.internal_address}",
        f"      name: {addresses.internal_name}",
        f"      public: {{name: {addresses.public_name}, address: {addresses.public_address}}}",
        f"      listeners: {{{settings.get('listener', 'writes')}: {{port: 3306, mode: single-writer}}}}",
    ]
    if old.has_local_database:
        lines += [
            "    galera:",
            "      cluster_name: openstack",
            f"      network: {network_name}",
            f"      address: {address_of(controller)}",
            f"      datadir: {DATADIR}",
            "      buffer_pool_size: 512M",
            "      max_connections: 1000",
        ]
    lines += ["# defaults.yaml", "data:"]
    if network is None:
        lines.append(f"  networks: {{{network_name}: {{cidr: NETWORK_OF_THE_CONTROLLER}}}}")
    lines += ["  openstack:", f"    network_driver: {'ovn' if old.has_ovn else 'openvswitch'}"]
    if not settings.get("https"):
        lines.append("    https: true")
    if name := settings.get("dns_name"):
        lines.append(f"# Remove openstack.dns_name, and {name} from system.extra_hosts.")
    return "\n".join(lines)


def check_clouds_file(task: Task) -> Result[None]:
    """Check that this machine would reach the converted cloud. Otherwise the conversion would fail when the APIs are down.

    Raises:
        RefusedError: clouds.yaml describes the old cloud.
    """
    node = Node(task)
    url = f"{get_topology(task.nornir.inventory).keystone_url}/v3"
    folder = access_folder(task)
    if folder is None:
        raise RefusedError(f"{node.name}: set 'clouds_file' in its connection options. The cloud's CA is written next to it.")
    config = OpenStackClient(node).read("clouds.yaml", lambda cloud: cloud.config.config)
    has_url = config["auth"].get("auth_url", "").rstrip("/") == url
    if not (has_url and config.get("cacert") and config.get("interface") == "internal"):
        lines = [
            f"{node.name}: clouds.yaml describes the old cloud. Keep a copy of it, and set these lines for the cloud:",
            "interface: internal",
            f"cacert: {folder / 'ca.pem'}",
            "auth:",
            f"  auth_url: {url}",
        ]
        raise RefusedError("\n".join(lines))
    return node.result()
