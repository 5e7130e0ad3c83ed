"""The units that the inventory gives to a host of the cloud, in the order in which they start. No host is contacted."""

from nornir.core.inventory import Host, Inventory

from nornir_stack import settings_of
from nornir_stack.tasks.galera.door import HEALTH_SOCKET, MEMBER_UPKEEP
from nornir_stack.tasks.loadbalancer.door import LAN_WATCH_UNIT, VIRTUAL_IP_UNITS, LoadBalancer
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD_BALANCERS, CLOUD_DB
from nornir_stack.tasks.openstack.neutron.ovn import CENTRAL_UNITS
from nornir_stack.tasks.openstack.neutron.ovn_cluster import OVN_UNIT
from nornir_stack.tasks.openstack.neutron.tunnel_encryption import TUNNELS_UNIT
from nornir_stack.tasks.openstack.nova.nodes.migration_access import UNIT as MIGRATION_UNIT
from nornir_stack.tasks.openstack.proxies.haproxy import PROXY_UNIT
from nornir_stack.tasks.openstack.rabbitmq.cluster import RABBITMQ_UNIT
from nornir_stack.tasks.openstack.services import ceilometer, cinder, neutron
from nornir_stack.tasks.openstack.services.registry import SERVICES, all_units
from nornir_stack.tasks.openstack.status import redundancy
from nornir_stack.tasks.openstack.status.redundancy import has_ovn
from nornir_stack.tasks.openstack.swift.rings import SERVERS, get_layout
from nornir_stack.tasks.openstack.swift.storage import BACKGROUND_PROGRAMS
from nornir_stack.tasks.openstack.topology import COMPUTE, CONTROLLER, NETWORK, Topology, get_topology

_OPEN_VSWITCH = ("ovsdb-server", "ovs-vswitchd", "openvswitch-switch")
# They count only where they start at boot. Most come with the package of another service.
_HELPERS = (*VIRTUAL_IP_UNITS, LAN_WATCH_UNIT, "ceph-crash", "virtlockd", "iscsid", "tgt", MIGRATION_UNIT, TUNNELS_UNIT)
# The part of the cloud that a host cannot serve without the unit. Other units only work in the background.
_PARTS = {
    redundancy.VIRTUAL_IPS: (*VIRTUAL_IP_UNITS, "haproxy", "keepalived", PROXY_UNIT),
    redundancy.APIS: (
        *("apache2", "memcached", "nova-api-metadata"),
        *(service.units[0] for service in SERVICES.values() if service.catalog_entry and service.units),
    ),
    redundancy.DATABASE: (*MEMBER_UPKEEP.cluster_units, HEALTH_SOCKET),
    redundancy.MESSAGES: (RABBITMQ_UNIT.name, "epmd"),
    redundancy.NETWORKS: ("ovn-ovsdb-server-nb", "ovn-ovsdb-server-sb"),
    redundancy.GATEWAYS: ("ovs-vswitchd", neutron.OVN_CONTROLLER, neutron.L3_AGENT, TUNNELS_UNIT),
    redundancy.INSTANCES: ("nova-compute", "libvirtd"),
    redundancy.DISKS: ("ceph-mon@", "ceph-osd@"),
    redundancy.OBJECTS: ("swift-proxy", *(f"swift-{kind}" for kind in SERVERS)),
}


def unit_name(name: str) -> str:
    """Add `.service`, unless the name has a type."""
    return name if name.endswith((".service", ".socket")) else f"{name}.service"


def kind_of(unit: str) -> str:
    """Return the name that the unit has on all hosts.

    >>> kind_of("ceph-osd@3.service"), kind_of("keystone.service")
    ('ceph-osd', 'keystone')
    """
    return unit.removesuffix(".service").partition("@")[0]


def part_of(unit: str) -> str:
    """Return the part of the cloud that needs this unit, or ''."""
    return next((part for part, units in _PARTS.items() if kind_of(unit) in map(kind_of, units)), "")


def is_database(unit: str) -> bool:
    return unit in MEMBER_UPKEEP.cluster_units


def is_openstack(unit: str) -> bool:
    """Tell whether this is one of OpenStack's own programs, which need the clusters."""
    return unit in all_units("debian")


def optional_units() -> list[str]:
    """Return the units that must work if they start at boot."""
    return [unit_name(name) for name in (*_HELPERS, *all_units("debian"))]


def database_units(host: Host) -> list[str]:
    """Return the units of all database products. The one that a member has must work."""
    return [unit_name(name) for name in sorted(MEMBER_UPKEEP.cluster_units)] if CLOUD_DB.matches(host) else []


def required_units(host: Host, inventory: Inventory) -> list[str]:
    """Return the units that must work, apart from those of Ceph and the database server."""
    topology = get_topology(inventory).on(host.name)
    layout = get_layout(inventory)
    units: list[str] = []
    if CLOUD_BALANCERS.matches(host):
        units += ["haproxy", "keepalived"] if settings_of(host, LoadBalancer).keepalived else ["haproxy"]
    if CLOUD_DB.matches(host):
        units.append(HEALTH_SOCKET)
    if CONTROLLER.matches(host):
        units += _controller_units(topology)
    if (NETWORK | COMPUTE).matches(host):
        units += _network_units(host, topology)
    if COMPUTE.matches(host):
        units += ["nova-compute"] if topology.compute_driver == "fake" else ["virtlogd", "libvirtd", "nova-compute"]
        if topology.measures_instances:
            units.append(ceilometer.COMPUTE_AGENT)
    if volumes := topology.volume_nodes.get(host.name):
        units += ["tgt", "cinder-volume"] if volumes.backend == "lvm" else ["cinder-volume"]
        if volumes.backend == "lvm" and topology.has_backups:
            units.append(cinder.BACKUP)
    if host.name in layout.nodes:
        units += ["memcached", PROXY_UNIT, "rsync"] if len(layout.devices) > 1 else ["memcached", PROXY_UNIT]
        units += [f"swift-{name}" for name in (*SERVERS, *BACKGROUND_PROGRAMS, "object-expirer", "proxy")]
    return list(dict.fromkeys(map(unit_name, units)))


def _controller_units(topology: Topology) -> list[str]:
    units = [PROXY_UNIT, "memcached", "epmd", RABBITMQ_UNIT.name, "apache2"]
    if has_ovn(topology):
        units += [OVN_UNIT.name, *CENTRAL_UNITS]
    for service in topology.own_services:
        units += [*service.units, *service.driver_units(topology)]
    return units


def _network_units(host: Host, topology: Topology) -> list[str]:
    if not has_ovn(topology):
        return [*_OPEN_VSWITCH, *(neutron.AGENT_FILES if NETWORK.matches(host) else [neutron.OVS_AGENT])]
    units = [*_OPEN_VSWITCH, neutron.OVN_HOST, neutron.OVN_CONTROLLER]
    return [*units, neutron.OVN_METADATA_AGENT] if COMPUTE.matches(host) else units
