"""A cloud with Open vSwitch on one host whose image has no OpenStack package, and an emulated instance with a complete Debian."""

from ipaddress import ip_network

import pytest
from nornir.core.inventory import ConnectionOptions, Group, Host, ParentGroups

from nornir_stack import Node, hosts, survey
from nornir_stack.inventory.roles import add_hostnames, known_roles
from nornir_stack.lab.host_system import wait_for
from nornir_stack.lab.images import IMAGES
from nornir_stack.lab.spec import CLOUD_PACKAGES, MIRRORED_PACKAGES
from nornir_stack.settings import Route
from nornir_stack.tasks.site import deploy_cloud
from tests.integration.cloud_lab import LIBVIRT, TAPS, asked, enter, renewed, well
from tests.integration.cloud_site import CINDER, NOTEBOOK, PROJECTS, PUBLIC, own_cloud
from tests.integration.one_host import KERNEL_CMDLINE, instance_image

# openstacksdk warns about its own calls and defaults
pytestmark = [pytest.mark.cloud, pytest.mark.filterwarnings("ignore::PendingDeprecationWarning")]
ROLES = {"controller": ["c1"], "network": ["c1"], "compute": ["c1"], "storage": ["c1"], "outside": ["out1"]}
INSTALLED = "dpkg-query -W -f '${db:Status-Abbrev} ${Package}\\n' | sed -n 's/^ii *//p'"
OUTSIDE = "ip address replace 203.0.113.1/24 dev ex1 && ip link set ex1 up && ethtool -K ex1 tx off >/dev/null"
WHY = "grep -E ' ERROR |libvirt' /var/log/nova/nova-compute.log | tail -n 60; tail -n 30 /var/log/libvirt/qemu/*.log || :"


@pytest.fixture(scope="module")
def lab(boot):
    cards = {"ex1": "outside"}
    offered = tuple(sorted({*MIRRORED_PACKAGES, *IMAGES["cloud"], *CLOUD_PACKAGES, "open-iscsi"}))
    lab = boot("c1", "out1", image={"out1": "network"}, nics={"c1": cards, "out1": cards}, offered=offered)
    enter(lab, "c1", LIBVIRT)
    enter(lab, "c1", TAPS)
    enter(lab, "out1", OUTSIDE)
    return lab


@pytest.fixture(scope="module")
def nr(lab):
    folder = instance_image()
    files = {"file": f"{folder}/disk.qcow2", "kernel": f"{folder}/vmlinuz", "initrd": f"{folder}/initrd.img"}
    defaults = {
        "openstack": {**NOTEBOOK, "compute_driver": "qemu"},
        "cinder": CINDER,
        "neutron": {"provider_networks": {"public": PUBLIC}, "projects": {"test": PROJECTS["test"]}},
        "nova": {
            "images": {"debian": {**files, "kernel_cmdline": KERNEL_CMDLINE}},
            "flavors": {"small": {"vcpus": 2, "ram": 768, "disk": 4}},
            "keypairs": {"ops": (lab.spec.state / "id_ed25519.pub").read_text().strip()},
        },
        "instance": {"project": "test", "image": "debian", "flavor": "small", "keypair": "ops"},
    }
    nr = own_cloud(lab, ROLES, {"defaults": defaults})
    add_instance(nr, lab)
    return nr


def add_instance(nr, lab):
    """Add the instance as a host. This machine reaches the provider network only through out1, as through a hypervisor."""
    nr.inventory.defaults.routes = (Route(ip_network(PUBLIC["cidr"]), "out1"),)
    extras = {
        "known_hosts": str(lab.spec.state / "known_instances"),
        "client_keys": [str(lab.spec.state / "id_ed25519")],
        "connect_timeout": 90,  # an emulated instance answers slowly
    }
    nr.inventory.hosts["web"] = Host(
        "web",
        username="debian",
        groups=ParentGroups([Group("instance")]),
        data={"instance": {"address": "10.1.0.77", "floating_ip": "203.0.113.210"}},
        connection_options={"ssh": ConnectionOptions(extras=extras)},
        defaults=nr.inventory.defaults,
    )
    add_hostnames(nr.inventory, known_roles()[0])


def read_name(task):
    """Read the host name of the instance, as root."""
    node = Node(task)
    return node.result(node.read("sh", "-c", "id -u; uname -n").text)


def used(cloud):
    """Return Gnocchi's measures of the instances' CPU time, in nanoseconds."""
    ask = {"service_type": "metric", "interface": "internal"}
    servers = cloud.session.get("/v1/resource/instance", endpoint_filter=ask).json()
    metrics = [each["metrics"]["cpu"] for each in servers if "cpu" in each["metrics"]]
    points = [cloud.session.get(f"/v1/metric/{one}/measures", endpoint_filter=ask).json() for one in metrics]
    return [value for each in points for _, _, value in each]


def test_a_plain_debian_becomes_a_cloud(lab, nr):
    """One chain installs all roles. Then the instance is a host of the inventory, and its host key is the one on the console."""
    assert not set(enter(lab, "c1", INSTALLED).split()) & {
        "keystone",
        "neutron-common",
        "nova-common",
        "swift",
        "mariadb-server",
    }
    report = deploy_cloud().run(nr)
    assert report.ok, report.to_json()[:3000] + enter(lab, "c1", WHY)
    names = asked(nr, lambda c: {one.name for one in c.identity.services()})
    assert {"keystone", "glance", "placement", "nova", "neutron", "swift", "gnocchi", "octavia"} <= names
    assert asked(nr, lambda c: c.network.find_router("test").external_gateway_info)
    assert [each for each in report.changed if "create instance web" in each]
    assert survey(nr, read_name, hosts("web"))["web"].split() == ["0", "web"]


def test_the_second_run_keeps_the_instance(nr):
    number = asked(nr, lambda c: c.compute.find_server("web", all_projects=True).id)
    assert well(deploy_cloud().run(nr)).changed == ()
    assert asked(nr, lambda c: c.compute.find_server("web", all_projects=True).id) == number


def test_what_an_instance_uses_is_measured(lab, nr):
    """Ceilometer's agent reads the CPU time from libvirt, at its start and then every five minutes. Gnocchi stores it."""
    renewed(nr)
    enter(lab, "c1", "systemctl restart ceilometer-agent-compute")
    wait_for(lambda: bool(asked(nr, used)), 240, "a measure of the instance's processor")
    assert max(asked(nr, used)) > 1e9
