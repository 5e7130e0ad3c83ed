"""The complete cloud of the tests: its inventory, and the state that must not change on a second run."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from nornir_stack.secret import Secret
from tests.integration.cloud_lab import ADMIN, asked, cloud, endpoints, enter

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

    from nornir.core import Nornir

    from nornir_stack.lab import Lab

ROLES = {"controller": ["c1"], "network": ["n1"], "compute": ["n1", "n2"], "storage": ["n1"]}
MASTER, ALICE = "the-one-secret-of-the-trial", "alice-her-word"
SETTINGS = {
    "https": True,
    "secret": Secret(literal=MASTER),
    "admin_password": Secret(literal=ADMIN),
    "workers": 1,
    "compute_driver": "fake",
    "telemetry": True,
    "balancer_driver": "fake",
}
# Cinder and Nova use fake drivers: this kernel has no device mapper, and volumes exist only in the database.
CINDER = {"volume_group": "cinder-volumes", "backend": "fake"}
PUBLIC = {
    "physical_network": "physnet1",
    "bridge": "br-ex",
    "nic": "ex1",
    "cidr": "203.0.113.0/24",
    "gateway": "203.0.113.1",
    "allocation_pool": {"start": "203.0.113.100", "end": "203.0.113.200"},
}
SECOND = {
    "physical_network": "physnet2",
    "bridge": "br-ex2",
    "nic": "ex2",
    "cidr": "198.51.100.0/24",
    "gateway": "198.51.100.1",
    "allocation_pool": {"start": "198.51.100.50", "end": "198.51.100.60"},
    "dns": ["198.51.100.2"],
}
# A VLAN on the same cable as the second network, which is untagged.
TAGGED = {
    **SECOND,
    "vlan": 100,
    "cidr": "192.0.2.0/24",
    "gateway": "192.0.2.1",
    "allocation_pool": {"start": "192.0.2.50", "end": "192.0.2.60"},
    "dns": [],
}
PROJECTS: dict[str, dict[str, Any]] = {
    "test": {
        "cidr": "10.1.0.0/24",
        "provider_network": "public",
        "users": {"alice": Secret(literal=ALICE)},
        "quotas": {"instances": 7, "floating_ips": 3},
        "allow_tcp": [3306],
    },
    "production": {"cidr": "10.2.0.0/24", "provider_network": "second"},
    "development": {"cidr": "10.3.0.0/24", "provider_network": "tagged"},
}
# The gateways outside of the cloud, one on each segment.
OUTSIDE = r"""
ip address replace 203.0.113.1/24 dev ex1 && ip address replace 198.51.100.1/24 dev ex2
ip link set ex1 up && ip link set ex2 up
"""
# The other end of the VLAN. Open vSwitch creates it, because this kernel has no VLANs. The NIC is not named ex2,
# because the compute node would then connect it to the provider network.
TAGGED_END = r"""
set -e
ovs-vsctl --may-exist add-br br-far -- set bridge br-far datapath_type=netdev -- --may-exist add-port br-far far \
    -- --may-exist add-port br-far vlan100 tag=100 -- set interface vlan100 type=internal
ip address replace 192.0.2.1/24 dev vlan100
ip link set far up
ip link set vlan100 up
"""
UNITS = (
    "keystone glance-api placement-api nova-api nova-conductor nova-scheduler neutron-api neutron-rpc-server apache2"
    " rabbitmq-server mariadb cinder-api cinder-scheduler cinder-volume neutron-openvswitch-agent"
    " neutron-l3-agent neutron-dhcp-agent nova-compute swift-proxy gnocchi-api gnocchi-metricd octavia-api octavia-worker"
    " ceilometer-agent-central ceilometer-agent-notification"
)


def site(lab: Lab, folder: Path, external: Mapping[str, object], **more: object) -> Nornir:
    mine = {name: project for name, project in PROJECTS.items() if project["provider_network"] in external}
    data = {"openstack": SETTINGS, "cinder": CINDER, "neutron": {"provider_networks": external, "projects": mine}, **more}
    return cloud(lab, folder, ROLES, {"defaults": data})


def ids(nr: Nornir) -> dict[str, Any]:
    """Return the IDs of the cloud's objects."""

    def look(c: Any) -> dict[str, Any]:
        return {
            "users": {each.name: each.id for each in c.identity.users()},
            "projects": {each.name: each.id for each in c.identity.projects()},
            "agents": {(each.host, each.binary): each.id for each in c.network.agents()},
            "networks": {each.name: each.id for each in c.network.networks()},
            "subnets": {each.cidr: each.id for each in c.network.subnets()},
            "routers": {each.name: each.id for each in c.network.routers()},
        }

    return {**asked(nr, look), "endpoints": endpoints(nr)}


def standing(lab: Lab) -> str:
    """Return the start time of each unit, and the checksums of all configuration files."""
    script = (
        'for u; do systemctl show -p Id,ActiveEnterTimestampMonotonic -- "$u.service"; done;'
        " find $(ls -d /etc/apache2 /etc/nornir-stack) /etc/keystone /etc/glance /etc/nova /etc/neutron /etc/cinder"
        " /etc/placement /etc/swift /etc/openstack-dashboard /etc/gnocchi /etc/ceilometer /etc/octavia -type f | sort | xargs md5sum"
    )
    return "\n".join(enter(lab, node, script, *UNITS.split()) for node in ("c1", "n1"))
