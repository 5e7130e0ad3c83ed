"""Neutron: networks, on the controller, and with the agents of network and compute nodes.

Neutron needs no purge: it deletes rows immediately.
"""

from collections.abc import Sequence

from nornir_stack.tasks.openstack.services.account_names import DELEGATE
from nornir_stack.tasks.openstack.services.common_options import (
    AUTHORITY,
    BEHIND_PROXY,
    ONE_THREAD,
    authtoken,
    keystone_login,
    merge_sections,
    messaging,
    notifications,
    workers,
)
from nornir_stack.tasks.openstack.services.service_definition import (
    CatalogEntry,
    Database,
    Files,
    MigrationCommand,
    Port,
    RestartRule,
    Section,
    Service,
)
from nornir_stack.tasks.openstack.services.topology_values import TopologyValues
from nornir_stack.tasks.openstack.settings import Value
from nornir_stack.text import url_host

_API = CatalogEntry("network", "https://{}:9696")
NEUTRON_CONF, ML2_CONF = "/etc/neutron/neutron.conf", "/etc/neutron/plugins/ml2/ml2_conf.ini"
OVS_AGENT, L3_AGENT, DHCP_AGENT = "neutron-openvswitch-agent", "neutron-l3-agent", "neutron-dhcp-agent"
METADATA_AGENT, OVN_METADATA_AGENT = "neutron-metadata-agent", "neutron-ovn-metadata-agent"
OVN_METADATA_INI = "/etc/neutron/neutron_ovn_metadata_agent.ini"
# Agent to its own configuration file. All agents also read neutron.conf.
AGENT_FILES = {
    OVS_AGENT: "/etc/neutron/plugins/ml2/openvswitch_agent.ini",
    L3_AGENT: "/etc/neutron/l3_agent.ini",
    DHCP_AGENT: "/etc/neutron/dhcp_agent.ini",
    METADATA_AGENT: "/etc/neutron/metadata_agent.ini",
}
OVN_HOST, OVN_CONTROLLER = "ovn-host", "ovn-controller"  # a package with its unit, and the program that the unit starts
OVN_WORKER = "neutron-ovn-maintenance-worker"
_SERVER_UNITS = ("neutron-server|neutron-api", "neutron-rpc-server", "neutron-periodic-workers", OVN_WORKER)
NORTHBOUND_PORT, SOUTHBOUND_PORT = 6641, 6642  # of OVN's databases
# At SOUTHBOUND_PORT a chassis may change only its own rows. Controllers need a port without that limit.
SOUTHBOUND_ADMIN_PORT = 16642
CONTROLLER_PORTS = {"nb": NORTHBOUND_PORT, "sb": SOUTHBOUND_ADMIN_PORT}
TUNNEL_PORTS = {"openvswitch": 4789, "ovn": 6081}  # by network driver, for UDP
WIREGUARD_PORT = 6181  # not WireGuard's usual one, which the operator's own VPN may have
OVN_FOLDER = "/etc/nornir-stack/ovn"
OVN_AUTHORITIES = f"{OVN_FOLDER}/authorities.pem"  # on a controller: the CA of the controllers, and that of the chassis
# By network driver. The switch agent controls Open vSwitch on each network and compute node.
SWITCH_AGENT = {"openvswitch": OVS_AGENT, "ovn": OVN_CONTROLLER}
COMPUTE_PACKAGES = {"openvswitch": (OVS_AGENT, "openvswitch-switch"), "ovn": (OVN_HOST, "openvswitch-switch")}
NETWORK_PACKAGES = {"openvswitch": (*AGENT_FILES, "openvswitch-switch"), "ovn": COMPUTE_PACKAGES["ovn"]}
# The agent runs an HAProxy for each network, and iptables for Open vSwitch in userspace. Its package depends on neither.
OVN_METADATA_PACKAGES = (OVN_METADATA_AGENT, "haproxy", "iptables")
# With its default domain, `openstacklocal`, Neutron ignores the names of ports (dns_integration.py, _get_request_dns_domain).
DNS_DEFAULTS: Files = {NEUTRON_CONF: {"DEFAULT": {"dns_domain": "openstack.internal."}}}
# oslo.privsep runs the agents' commands as root, with a thread for each processor. The threads share locks of eventlet, which
# knows one thread only. Sometimes, on a busy node after a boot, its last log line is `cannot switch to a different thread`
# (eventlet's issue 662). The L3 agent still reports that it is alive, but no router gets an address.
_PRIVSEP: dict[str, Section] = {
    name: {"thread_pool_size": 1}
    for name in (
        "privsep",
        "privsep_conntrack",
        "privsep_dhcp_release",
        "privsep_link",
        "privsep_namespace",
        "privsep_ovs_vsctl",
    )
}
_ML2: dict[str, dict[str, Section]] = {
    "openvswitch": {
        "ml2": {
            "type_drivers": "flat,vlan,vxlan",
            "tenant_network_types": "vxlan",
            "mechanism_drivers": "openvswitch",
            "extension_drivers": "port_security,dns_domain_keywords",
        },
        "ml2_type_vxlan": {"vni_ranges": "1:1000"},
    },
    "ovn": {
        "ml2": {
            "type_drivers": "flat,vlan,geneve",
            "tenant_network_types": "geneve",
            "mechanism_drivers": "ovn",
            "extension_drivers": "port_security,dns_domain_keywords",
        },
        "ml2_type_geneve": {"vni_ranges": "1:1000", "max_header_size": 38},  # Neutron refuses a smaller header with OVN.
    },
}


def ovn_certificate(user: str) -> str:
    """Return the path of the certificate, with its key, by which a Unix user of a controller reaches OVN's databases."""
    return f"{OVN_FOLDER}/{user}.pem"


def ovn_connections(topology: TopologyValues, user: str) -> dict[str, Section]:
    """Return the section by which a service on the controller reaches OVN's databases."""
    options: dict[str, Value] = {}
    for database, port in CONTROLLER_PORTS.items():
        options[f"ovn_{database}_connection"] = ovn_remote(topology.addresses, port)
        options[f"ovn_{database}_private_key"] = options[f"ovn_{database}_certificate"] = ovn_certificate(user)
        options[f"ovn_{database}_ca_cert"] = OVN_AUTHORITIES
    return {"ovn": {**options, **ovn_probe_option(topology)}}


def ovn_remote(addresses: Sequence[str], port: int) -> str:
    """Return the list of all members of a database of OVN. A client chooses one itself."""
    return ",".join(f"ssl:{url_host(address)}:{port}" for address in addresses)


def ovn_probe(topology: TopologyValues) -> int:
    """Return the milliseconds after which a client probes a silent database of OVN. After as many again it gives that member up.

    A gateway cannot take over a router while it waits for a dead member. A client that is only busy finds the answer when it
    continues, so a short interval does not disconnect it. Without another member, it would gain nothing.
    """
    return 2000 if topology.is_redundant else 60000


def ovn_probe_option(topology: TopologyValues) -> Section:
    """Return that interval as an option of Neutron, unless it is Neutron's default."""
    return {"ovsdb_probe_interval": ovn_probe(topology)} if topology.is_redundant else {}


def _driver_programs(topology: TopologyValues) -> tuple[str, ...]:
    return (OVN_WORKER,) if topology.network_driver == "ovn" else ()


def _configuration(topology: TopologyValues) -> Files:
    ml2 = _ML2[topology.network_driver]
    if topology.network_driver == "ovn":
        # Unless OVN owns the names of instances, it passes their IPv6 queries on. A name server that is down then hides them.
        ovn: Section = {"ovn_metadata_enabled": True, "dns_records_ovn_owned": True}
        ml2 = merge_sections(ml2, ovn_connections(topology, "neutron"), {"ovn": ovn})
    router = "ovn-router" if topology.network_driver == "ovn" else "router"
    return {
        # This file comes first: the driver is final when neutron.conf has the database (`server_driver`).
        ML2_CONF: ml2,
        NEUTRON_CONF: {
            "DEFAULT": {
                "core_plugin": "ml2",
                "service_plugins": f"{router},port_forwarding",
                "transport_url": topology.transport_url,
                # Without these options Nova waits five minutes for the port of each instance, and then gives up.
                "notify_nova_on_port_status_changes": True,
                "notify_nova_on_port_data_changes": True,
                "rpc_state_report_workers": 0,
                # OVN has no DHCP agents. Neutron would look for one for each network and port, and warn.
                **({"dhcp_agent_notification": False} if topology.network_driver == "ovn" else {}),
                **workers(topology, "api_workers", "rpc_workers"),
            },
            "database": {"connection": topology.database_url("neutron")},
            "keystone_authtoken": authtoken(topology, "neutron", _API),
            "nova": {**keystone_login(topology, DELEGATE), "endpoint_type": "internal"},
            # With OVN, Neutron tells Placement of each deleted network. Without a login it writes a traceback to its log.
            "placement": {**keystone_login(topology, "neutron"), "endpoint_type": "internal"},
            **BEHIND_PROXY,
            **messaging(topology),
            **notifications(topology),
            **_PRIVSEP,
        },
    }


def metadata_options(topology: TopologyValues) -> Section:
    """Return the options by which an agent passes the requests of instances to Nova's metadata service."""
    return {
        "nova_metadata_host": topology.internal_host,
        "nova_metadata_protocol": "https",
        "metadata_proxy_shared_secret": topology.password("metadata"),
        "auth_ca_cert": AUTHORITY,
    }


def agent_configuration(topology: TopologyValues, address: str, *, kernel: bool, network: bool, controller: bool) -> Files:
    """Return the options of a host with Neutron's agents.

    Args:
        topology: The cloud.
        address: The host's address, for tunnels between hosts.
        kernel: The host has the kernel module of Open vSwitch.
        network: The host is a network node. Otherwise the host has the Open vSwitch agent only.
        controller: The host is the controller, whose neutron.conf has more options already.
    """
    files: Files = {
        AGENT_FILES[OVS_AGENT]: {
            "ovs": {"local_ip": address, "datapath_type": "system" if kernel else "netdev"},
            "agent": {"tunnel_types": "vxlan"},
            "securitygroup": {"firewall_driver": "openvswitch"},
        }
    }
    if not controller:
        files[NEUTRON_CONF] = {
            "DEFAULT": {"core_plugin": "ml2", "transport_url": topology.transport_url},
            **messaging(topology),
            **_PRIVSEP,
        }
    if network:
        files[AGENT_FILES[L3_AGENT]] = {
            "DEFAULT": {"interface_driver": "openvswitch"},
            "agent": {"extensions": "port_forwarding"},
        }
        files[AGENT_FILES[DHCP_AGENT]] = {
            "DEFAULT": {
                "interface_driver": "openvswitch",
                "dhcp_driver": "neutron.agent.linux.dhcp.Dnsmasq",
            }
        }
        files[AGENT_FILES[METADATA_AGENT]] = {
            "DEFAULT": {**metadata_options(topology), **workers(topology, "metadata_workers")}
        }
    return files


def _ports(topology: TopologyValues) -> tuple[Port, ...]:
    tunnels = f"{TUNNEL_PORTS[topology.network_driver]}/udp"
    encrypted = Port("WireGuard", f"{WIREGUARD_PORT}/udp", "nodes", "nodes", all_addresses=True)
    if topology.network_driver != "ovn":
        return (Port("VXLAN tunnels", tunnels, "nodes", "nodes", all_addresses=True), encrypted)
    return (
        Port("Geneve tunnels", tunnels, "nodes", "nodes", all_addresses=True),
        encrypted,
        Port("OVN southbound", f"{SOUTHBOUND_PORT}/tcp", "controller", "nodes", all_addresses=True),
        Port("OVN", f"{NORTHBOUND_PORT}/tcp", "controller", "controller", all_addresses=True),
        Port("OVN", f"{SOUTHBOUND_ADMIN_PORT}/tcp", "controller", "controller", all_addresses=True),
        Port("OVN clusters", "6643-6644/tcp", "controller", "controller"),
    )


NEUTRON = Service(
    name="neutron",
    restart_rules=(
        RestartRule(
            (NEUTRON_CONF, "/etc/neutron/api-paste.ini"),
            (*_SERVER_UNITS, *AGENT_FILES, OVN_METADATA_AGENT),
            ("neutron-server", *AGENT_FILES, OVN_METADATA_AGENT),
        ),
        RestartRule(
            ("/etc/neutron/plugin.ini", "/etc/neutron/plugins/ml2/ml2_conf*.ini"),
            _SERVER_UNITS,
            ("neutron-server",),
        ),
        *(RestartRule((file,), (agent,), (agent,)) for agent, file in AGENT_FILES.items()),
        RestartRule((OVN_METADATA_INI,), (OVN_METADATA_AGENT,), (OVN_METADATA_AGENT,)),
    ),
    needed=lambda topology: topology.runs_instances,
    packages=("neutron-api", "neutron-rpc-server", "neutron-periodic-workers"),
    units=("neutron-api", "neutron-rpc-server", "neutron-periodic-workers"),
    driver_packages=_driver_programs,
    driver_units=_driver_programs,
    configuration=_configuration,
    defaults=DNS_DEFAULTS,
    uwsgi=("/etc/neutron/neutron-api-uwsgi.ini",),
    threads=ONE_THREAD,
    catalog_entry=_API,
    ports=_ports,
    private_files=("neutron.conf", "api-paste.ini", "rootwrap.conf"),
    databases=(Database("neutron", "neutron/db/migration/alembic_migrations/versions"),),
    migrations=(
        MigrationCommand(
            ("neutron-db-manage", f"--config-file={NEUTRON_CONF}", f"--config-file={ML2_CONF}", "upgrade", "head")
        ),
    ),
)
