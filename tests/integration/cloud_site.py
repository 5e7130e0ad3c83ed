"""Clouds that the library deploys for tests, and the saved one: the notebook's layout with Open vSwitch, LVM and Swift."""

import socket
import subprocess

from nornir_stack.inventory import declared_names
from nornir_stack.secret import Secret
from nornir_stack.tasks import site as site_chains
from tests.integration import saved_labs
from tests.integration.cloud_lab import ADMIN, add_api, asked, endpoints, enter, mask_controller_services, well
from tests.integration.cluster_lab import measured
from tests.integration.conftest import nornir

INTERNAL_NAME, PUBLIC_NAME = "services.lab.internal", "lab.internal"
ROLES = {"controller": ["c1"], "network": ["net1"], "storage": ["s1", "s2"], "compute": ["n1", "n2"]}
NODES = ("net1", "s1", "s2", "n1", "n2")
MASTER, ALICE = "the-one-secret-of-the-trial", "alice-her-word"
SETTINGS = {
    "secret": Secret(literal=MASTER),
    "admin_password": Secret(literal=ADMIN),
    "workers": 1,
    "compute_driver": "fake",
}
NOTEBOOK = {**SETTINGS, "network_driver": "openvswitch", "telemetry": True, "balancer_driver": "fake"}
GALERA = {"cluster_name": "openstack", "buffer_pool_size": "256M"}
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
PROJECTS = {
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
    " ceilometer-agent-central ceilometer-agent-notification haproxy haproxy-openstack swift-account swift-container"
    " swift-object swift-object-replicator rsync"
)


def virtual_ips(lab):
    """Map the names of a cloud to their addresses."""
    return {INTERNAL_NAME: str(lab.spec.network[10]), PUBLIC_NAME: str(lab.spec.network[20])}


def authority(lab):
    """Return the file of the CA on this machine. The deployment writes it."""
    return lab.spec.state / "access/ca.pem"


def own_cloud(lab, roles, data, *, interface="internal"):
    """Return the inventory of a cloud whose controller c1 has the virtual IPs, and by default the databases."""
    addresses = virtual_ips(lab)
    balancer = {
        "virtual_address": addresses[INTERNAL_NAME],
        "name": INTERNAL_NAME,
        "public": {"name": PUBLIC_NAME, "address": addresses[PUBLIC_NAME]},
        "listeners": {"writes": {"port": 3306, "mode": "single-writer"}},
    }
    defaults = {"networks": {"data": {"cidr": str(lab.spec.network)}}, "openstack": SETTINGS, **data.get("defaults", {})}
    nr = nornir(
        lab,
        {"db": ["c1"], "loadbalancer": ["c1"], **roles},
        {**data, "defaults": defaults, "db": {"galera": GALERA}, "loadbalancer": {"loadbalancer": balancer}},
    )
    keystone = {"internal": f"https://{INTERNAL_NAME}:5000/v3", "public": f"https://{PUBLIC_NAME}/identity/v3"}
    add_api(nr, lab.spec.state / f"{interface}.yaml", keystone[interface], interface=interface, cacert=str(authority(lab)))
    nr.inventory.defaults.names = declared_names(nr.inventory)
    return nr


def resolve_names(lab, monkeypatch):
    """Let other clients than the library resolve the names of the cloud, in this process."""
    resolve, names = socket.getaddrinfo, virtual_ips(lab)
    monkeypatch.setattr(socket, "getaddrinfo", lambda host, *rest, **more: resolve(names.get(host, host), *rest, **more))


def run_with_names(lab, *command, **options):
    """Run a program on this machine, with a private /etc/hosts that has the names of the cloud. Assert that it succeeds."""
    hosts = lab.spec.state / "names"
    names = {"localhost": "127.0.0.1", **virtual_ips(lab)}
    hosts.write_text("".join(f"{address} {name}\n" for name, address in names.items()))
    words = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', hosts, *command]
    done = subprocess.run(words, check=False, capture_output=True, text=True, timeout=1800, **options)
    assert done.returncode == 0, done.stdout + done.stderr


def site(lab, external, *, members=("c1",), interface="internal", **more):
    """Return the inventory of the saved cloud, with these provider networks and their projects."""
    projects = {name: project for name, project in PROJECTS.items() if project["provider_network"] in external}
    defaults = {"openstack": NOTEBOOK, "neutron": {"provider_networks": external, "projects": projects}, **more}
    data = {"defaults": defaults, "s1": {"cinder": CINDER}}
    return own_cloud(lab, {**ROLES, "db": list(members)}, data, interface=interface)


def boot_site(boot):
    """Load the saved cloud, or boot its empty hosts. out1 is outside of it, and db1 and db2 can join its Galera cluster."""
    cards = {"ex1": "outside", "ex2": "second"}
    images = {**dict.fromkeys(("c1", *NODES), "cloud"), "out1": "directory", "db1": "db", "db2": "db"}
    lab = boot(*images, image=images, nics={"net1": cards, "out1": cards, "n2": {"far": "second"}}, saved="notebook")
    mask_controller_services(lab, *NODES)
    enter(lab, "out1", OUTSIDE)
    return lab


def deploy_site(lab):
    """Deploy the cloud with one provider network, or bring its saved lab to the present code. Return the report."""
    saved_labs.wait_for_boot(lab)
    report = well(site_chains.deploy_cloud().run(site(lab, {"public": PUBLIC})))
    measured(f"the deployment on {'saved' if saved_labs.is_saved(lab) else 'empty'} hosts: {report.duration:.0f} s")
    saved_labs.save(lab)
    return report


def ids(nr):
    """Return the IDs of the cloud's objects."""

    def look(c):
        return {
            "users": {each.name: each.id for each in c.identity.users()},
            "projects": {each.name: each.id for each in c.identity.projects()},
            "agents": {(each.host, each.binary): each.id for each in c.network.agents()},
            "networks": {each.name: each.id for each in c.network.networks()},
            "subnets": {each.cidr: each.id for each in c.network.subnets()},
            "routers": {each.name: each.id for each in c.network.routers()},
        }

    return {**asked(nr, look), "endpoints": endpoints(nr)}


def standing(lab):
    """Return the start time of each unit, and the checksums of all configuration files."""
    script = (
        'for u; do systemctl show -p Id,ActiveEnterTimestampMonotonic -- "$u.service"; done;'
        " find $(ls -d /etc/apache2 /etc/nornir-stack) /etc/keystone /etc/glance /etc/nova /etc/neutron /etc/cinder"
        " /etc/placement /etc/swift /etc/openstack-dashboard /etc/gnocchi /etc/ceilometer /etc/octavia -type f | sort | xargs md5sum"
    )
    return "\n".join(enter(lab, node, script, *UNITS.split()) for node in ("c1", *NODES))
