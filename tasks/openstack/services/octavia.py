"""Octavia: load balancers for instances.

With the driver `ovn`, OVN balances the connections. With `fake`, load balancers only exist in Octavia's database. Octavia starts no
instance (amphora) for them.
"""

from nornir_stack.tasks.openstack.services.common_options import BEHIND_PROXY, authtoken, keystone_login, messaging, workers
from nornir_stack.tasks.openstack.services.neutron import ovn_connections
from nornir_stack.tasks.openstack.services.service_definition import (
    CatalogEntry,
    Database,
    Files,
    MigrationCommand,
    RestartRule,
    Section,
    Service,
)
from nornir_stack.tasks.openstack.services.topology_values import TopologyValues

_API = CatalogEntry("load-balancer", "https://{}:9876")
CERTIFICATES = "/etc/octavia/certs"
_UNITS = ("octavia-api", "octavia-worker", "octavia-health-manager", "octavia-housekeeping", "octavia-driver-agent")
OVN_PACKAGES = ("octavia-driver-agent", "python3-ovn-octavia-provider")


def _configuration(topology: TopologyValues) -> Files:
    return {
        "/etc/octavia/octavia.conf": {
            "DEFAULT": {"transport_url": topology.private_transport_url},
            "database": {"connection": topology.database_url("octavia")},
            "oslo_messaging": {"topic": "octavia_prov"},
            "keystone_authtoken": authtoken(topology, "octavia", _API),
            "service_auth": {**keystone_login(topology, "octavia"), "valid_interfaces": "internal"},
            **BEHIND_PROXY,
            **messaging(topology),
            **(_ovn_driver(topology) if topology.balancer_driver == "ovn" else _fake_driver(topology)),
        }
    }


def _ovn_driver(topology: TopologyValues) -> dict[str, Section]:
    return {
        "api_settings": {"enabled_provider_drivers": "ovn:OVN", "default_provider_driver": "ovn"},
        "driver_agent": {"enabled_provider_agents": "ovn"},
        # The provider ignores the interface, and would use the public endpoint (ovn_octavia_provider/common/clients.py).
        "neutron": {
            **keystone_login(topology, "octavia"),
            "endpoint_override": f"https://{topology.internal_host}:9696",
        },
        **ovn_connections(topology, "octavia"),
    }


def _fake_driver(topology: TopologyValues) -> dict[str, Section]:
    return {
        "api_settings": {"enabled_provider_drivers": "amphora:amphora", "default_provider_driver": "amphora"},
        "neutron": {"endpoint_type": "internalURL"},
        "controller_worker": {
            "amphora_driver": "amphora_noop_driver",
            "compute_driver": "compute_noop_driver",
            "image_driver": "image_noop_driver",
            "network_driver": "network_noop_driver",
            "amp_image_tag": "amphora",
            "client_ca": f"{CERTIFICATES}/ca.crt",
            **workers(topology, "workers"),
        },
        "certificates": {
            "ca_certificate": f"{CERTIFICATES}/ca.crt",
            "ca_private_key": f"{CERTIFICATES}/ca.key",
            "ca_private_key_passphrase": topology.lasting_password("octavia ca"),
            "server_certs_key_passphrase": topology.lasting_password("octavia certificates"),
        },
        "haproxy_amphora": {"client_cert": f"{CERTIFICATES}/client.pem", "server_ca": f"{CERTIFICATES}/ca.crt"},
        "health_manager": {"heartbeat_key": topology.password("octavia heartbeat")},
    }


OCTAVIA = Service(
    name="octavia",
    restart_rules=(RestartRule(("/etc/octavia/octavia.conf",), _UNITS, _UNITS),),
    needed=lambda topology: topology.balancer_driver is not None,
    packages=("octavia-api",),
    units=("octavia-api",),
    driver_packages=lambda topology: OVN_PACKAGES if topology.balancer_driver == "ovn" else ("octavia-worker",),
    driver_units=lambda topology: ("octavia-driver-agent" if topology.balancer_driver == "ovn" else "octavia-worker",),
    configuration=_configuration,
    # The address of a load balancer is a real port of Neutron, which the API creates. The API reads this file after
    # octavia.conf. The worker does not read it.
    own_files={
        "/etc/octavia/octavia.conf.d/nornir-stack.conf": (
            "[controller_worker]\nnetwork_driver = allowed_address_pairs_driver\n"
        )
    },
    uwsgi=("/etc/octavia/octavia-api-uwsgi.ini",),
    catalog_entry=_API,
    databases=(Database("octavia", "octavia/db/migration/alembic_migrations/versions"),),
    migrations=(MigrationCommand(("octavia-db-manage", "--config-file=/etc/octavia/octavia.conf", "upgrade", "head")),),
)
