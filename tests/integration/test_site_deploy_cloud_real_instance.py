"""An instance with a complete Debian. Nova starts it under emulation, and a host outside of the cloud logs in by ssh."""

from __future__ import annotations

import shutil
import subprocess
from ipaddress import ip_network
from typing import TYPE_CHECKING, Any

import pytest
from nornir.core.inventory import ConnectionOptions, Group, Host, ParentGroups

from nornir_stack import Node, Result, hosts, survey
from nornir_stack.connections.routes import RoutedDefaults
from nornir_stack.inventory.roles import add_hostnames, known_roles
from nornir_stack.lab.host_system import wait_for
from nornir_stack.settings import Route
from nornir_stack.tasks.site import deploy_cloud
from nornir_stack.tasks.vm.images import BASE_PACKAGES
from nornir_stack.vm_image import mmdebstrap_command
from tests.integration.cloud_lab import asked, cloud, enter, renewed, well
from tests.integration.cloud_site import PUBLIC, SETTINGS
from tests.vm.image import write_ext4
from tests.vm.qemu import EMULATION_PARAMETERS, KERNEL_PARAMETERS

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from pathlib import Path

    from nornir.core import Nornir
    from nornir.core.task import Task
    from openstack.connection import Connection

    from nornir_stack.lab import Lab

pytestmark = [
    pytest.mark.cloud,
    pytest.mark.filterwarnings("ignore::PendingDeprecationWarning"),
]
ROLES = {"controller": ["c1"], "network": ["c1"], "compute": ["c1"]}
# In a container, QEMU can use neither control groups nor its own namespaces.
LIBVIRT = "printf '%s\n' 'security_driver = \"none\"' 'cgroup_controllers = [ ]' 'namespaces = [ ]' >>/etc/libvirt/qemu.conf"
# Open vSwitch in userspace sets a NIC's flags to values that it read earlier. Sometimes this undoes libvirt's "up", also on an
# idle machine. With this file, systemd-networkd sets the NIC up again.
TAPS = r"""
printf '[Match]\nName=tap*\n[Link]\nActivationPolicy=always-up\n[Network]\nLinkLocalAddressing=no\nIPv6AcceptRA=no\n' \
    >/etc/systemd/network/20-instances.network
networkctl reload
"""
OUTSIDE = """
ip address replace 203.0.113.1/24 dev ex1 && ip link set ex1 up && ethtool -K ex1 tx off >/dev/null
"""
WHY = "grep -E ' ERROR |libvirt' /var/log/nova/nova-compute.log | tail -n 60; tail -n 30 /var/log/libvirt/qemu/*.log || :"
# The instance needs no locale, no package index and no data of a vendor, and only the config drive of cloud-init's sources. Its
# NIC must compute checksums itself, because Open vSwitch in userspace does not.
CLOUD_INIT = """datasource_list: [ConfigDrive]
locale: false
package_update: false
"""
NO_OFFLOAD = """[Match]
OriginalName=eth*
[Link]
TransmitChecksumOffload=no
TCPSegmentationOffload=no
GenericSegmentationOffload=no
"""


@pytest.fixture(scope="module")
def disk(tmp_path_factory: pytest.TempPathFactory) -> Mapping[str, str]:
    """Build a Debian with cloud-init. Return the paths of its image, kernel and initrd."""
    folder = tmp_path_factory.mktemp("image")
    tree, image = folder / "tree", folder / "debian.raw"
    words = (*BASE_PACKAGES, "cloud-init")
    subprocess.run(
        mmdebstrap_command(str(tree), "bookworm", words, "http://deb.debian.org/debian"),
        check=True,
        stdin=subprocess.DEVNULL,
        timeout=900,
    )
    (tree / "etc/cloud/cloud.cfg.d/99-trial.cfg").write_text(CLOUD_INIT)
    (tree / "etc/systemd/network/10-plain.link").write_text(NO_OFFLOAD)
    for key in tree.glob("etc/ssh/ssh_host_*"):
        key.unlink()
    (tree / "etc/machine-id").write_text("")
    wants = tree / "etc/systemd/system/multi-user.target.wants"
    (wants / "systemd-networkd.service").symlink_to("/lib/systemd/system/systemd-networkd.service")
    found = {"kernel": str(folder / "vmlinuz"), "initrd": str(folder / "initrd"), "file": str(image)}
    shutil.copy(tree / "vmlinuz", found["kernel"])
    shutil.copy(tree / "initrd.img", found["initrd"])
    write_ext4(tree, image, 1400)
    shutil.rmtree(tree)
    return found


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    cards = {"ex1": "outside"}
    lab = boot("c1", "out1", image={"c1": "cloud", "out1": "network"}, nics={"c1": cards, "out1": cards})
    enter(lab, "c1", LIBVIRT)
    enter(lab, "c1", TAPS)
    return lab


@pytest.fixture(scope="module")
def nr(lab: Lab, disk: Mapping[str, str], tmp_path_factory: pytest.TempPathFactory) -> Nornir:
    words = f"root=/dev/vda rw {KERNEL_PARAMETERS} {EMULATION_PARAMETERS}"
    wanted = {
        "images": {"debian": {**disk, "format": "raw", "kernel_cmdline": words}},
        "flavors": {"small": {"vcpus": 2, "ram": 768, "disk": 2}},
        "keypairs": {"ops": (lab.spec.state / "id_ed25519.pub").read_text().strip()},
    }
    data: dict[str, Any] = {
        "openstack": {**SETTINGS, "compute_driver": "qemu"},
        "neutron": {
            "provider_networks": {"public": PUBLIC},
            "projects": {"test": {"cidr": "10.1.0.0/24", "provider_network": "public", "allow_tcp": [3306]}},
        },
        "nova": wanted,
        "instance": {"project": "test", "image": "debian", "flavor": "small", "keypair": "ops"},
    }
    folder = tmp_path_factory.mktemp("site")
    nr = cloud(lab, folder, {**ROLES, "outside": ["out1"]}, {"defaults": data})
    add_instance(nr, lab, folder / "known_hosts")
    return nr


def add_instance(nr: Nornir, lab: Lab, known_hosts: Path) -> None:
    """Add the instance as a host. This machine reaches the provider network only through out1, as through a hypervisor."""
    enter(lab, "out1", OUTSIDE)
    defaults = RoutedDefaults(data=nr.inventory.defaults.data)
    defaults.hosts, defaults.routes = nr.inventory.hosts, (Route(ip_network(PUBLIC["cidr"]), "out1"),)  # type: ignore[arg-type]
    extras = {
        "known_hosts": str(known_hosts),
        "client_keys": [str(lab.spec.state / "id_ed25519")],
        "connect_timeout": 90,  # an emulated instance answers slowly
    }
    nr.inventory.hosts["web"] = Host(
        "web",
        username="debian",
        groups=ParentGroups([Group("instance")]),
        data={"instance": {"address": "10.1.0.77", "floating_ip": "203.0.113.210"}},
        connection_options={"ssh": ConnectionOptions(extras=extras)},
    )
    for host in nr.inventory.hosts.values():
        host.defaults = defaults
    add_hostnames(nr.inventory, known_roles()[0])


def read_name(task: Task) -> Result[str]:
    """Read the host name of the instance, as root."""
    node = Node(task)
    return node.result(node.read("sh", "-c", "id -u; uname -n").text)


def used(cloud: Connection) -> list[float]:
    """Return Gnocchi's measures of the instances' CPU time, in nanoseconds."""
    ask = {"service_type": "metric", "interface": "internal"}  # clouds.yaml was written before the cloud had a CA
    servers = cloud.session.get("/v1/resource/instance", endpoint_filter=ask).json()
    metrics = [each["metrics"]["cpu"] for each in servers if "cpu" in each["metrics"]]
    points = [cloud.session.get(f"/v1/metric/{one}/measures", endpoint_filter=ask).json() for one in metrics]
    return [value for each in points for _, _, value in each]


def test_open_for_business(lab: Lab, nr: Nornir) -> None:
    """After one chain, the instance is a host of the inventory. This machine logs in through a host that reaches its floating IP.

    The host key is the one on the console. A second run changes nothing and keeps the instance.
    """
    report = deploy_cloud().run(nr)
    assert report.ok, report.to_json()[:3000] + enter(lab, "c1", WHY)
    assert [each for each in report.changed if "create instance web" in each]
    assert survey(nr, read_name, hosts("web"))["web"].split() == ["0", "web"]
    number = asked(nr, lambda c: c.compute.find_server("web", all_projects=True).id)
    assert well(deploy_cloud().run(nr)).changed == ()
    assert asked(nr, lambda c: c.compute.find_server("web", all_projects=True).id) == number


def test_what_an_instance_uses_is_measured(lab: Lab, nr: Nornir) -> None:
    """Ceilometer's agent reads the CPU time from libvirt, at its start and then every five minutes. Gnocchi stores it."""
    renewed(nr)
    enter(lab, "c1", "systemctl restart ceilometer-agent-compute")
    wait_for(lambda: bool(asked(nr, used)), 240, "a measure of the instance's processor")
    assert max(asked(nr, used)) > 1e9
