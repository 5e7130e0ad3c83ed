"""A cloud with OVN on Debian 13: a controller, a network node, and a compute node with three small emulated instances.

All packets come from the provider network, and pass the tunnel between the two nodes. Later tests use what earlier ones created.
"""

from __future__ import annotations

import time
from base64 import b64decode
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks.openstack.deploy import deploy
from nornir_stack.tasks.openstack.nova.describe import list_cloud_hosts
from nornir_stack.tasks.openstack.nova.nodes import add_node, drain_node, remove_node
from nornir_stack.tasks.openstack.octavia.load_balancers import deploy_load_balancers, load_balancer
from nornir_stack.tasks.openstack.services.neutron import OVN_HOST
from nornir_stack.tasks.site import deploy_cloud
from tests.integration.cloud_lab import address, asked, cloud, enter, well
from tests.integration.cloud_site import MASTER, PROJECTS, PUBLIC, SETTINGS
from tests.integration.cluster_lab import measured
from tests.integration.test_site_deploy_cloud_real_instance import LIBVIRT, OUTSIDE, TAPS
from tests.vm.qemu import EMULATION_PARAMETERS, KERNEL_PARAMETERS

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir.core import Nornir

    from nornir_stack.lab import Lab

pytestmark = [
    pytest.mark.cloud,
    pytest.mark.filterwarnings("ignore::PendingDeprecationWarning"),
]
ROLES = {"controller": ["c1"], "network": ["n1"], "compute": ["n2"]}
OVN = {**SETTINGS, "compute_driver": "qemu", "telemetry": False, "network_driver": "ovn", "balancer_driver": "ovn"}
TUNNEL_ENDS = {"n1": "172.16.99.12", "n2": "172.16.99.13"}
MEMBERS = {"m1": "10.1.0.11", "m2": "10.1.0.12", "m3": "10.1.0.13"}
FLOATING_IP = "203.0.113.210"  # of m1
VIRTUAL_IP = {"virtual_ip": "10.1.0.5", "virtual_floating_ip": "203.0.113.211"}  # of m2 and m3
BALANCER = {"project": "test", "floating_ip_network": "public", "members": dict.fromkeys(MEMBERS.values(), 1)}
# Open vSwitch in userspace sends the packets of a tunnel only from one of its own bridges.
# The image has the controller's packages too, and the unit of nova-compute would start them.
NODE = r"""
set -e
systemctl mask keystone mariadb rabbitmq-server
systemctl start openvswitch-switch
ovs-vsctl --may-exist add-br br-data -- set bridge br-data datapath_type=netdev -- --may-exist add-port br-data data1
cd /etc/systemd/network
printf '[Match]\nName=br-data\n[Network]\nAddress=%s/24\n' "$1" >20-br-data.network
printf '[Match]\nName=data1\n[Link]\nARP=no\n[Network]\nLinkLocalAddressing=no\n' >20-data1.network
networkctl reload
"""
CONNECT = 'for _ in $(seq "$3"); do nc -d -w 3 "$1" "$2" | grep . || { echo none; break; }; done'


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    """Boot the hosts. The controller does not run Open vSwitch, so it also serves as the client in the provider network."""
    nics = {"c1": {"ex1": "outside"}, "n1": {"ex1": "outside", "data1": "data"}, "n2": {"data1": "data"}}
    lab = boot(*nics, image="cloud", nics=nics)
    enter(lab, "c1", f"dpkg -i /srv/mirror/ethtool_*.deb && {OUTSIDE}")
    for name, end in TUNNEL_ENDS.items():
        enter(lab, name, NODE, end)
    enter(lab, "n2", LIBVIRT)
    enter(lab, "n2", TAPS)
    return lab


@pytest.fixture(scope="module")
def site(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Callable[..., Nornir]:
    """Return a function that builds the inventory, with another algorithm or other settings of `openstack`."""
    folder = tmp_path_factory.mktemp("site")
    enter(lab, "n1", '[ -s /root/guest/initrd ] || sh -c "$1"', Path(__file__).with_name("small_guest.sh").read_text())
    for name in ("vmlinuz", "initrd"):
        (folder / name).write_bytes(b64decode(enter(lab, "n1", f"base64 /root/guest/{name}")))
    (folder / "disk").write_bytes(bytes(1 << 20))
    files = {"file": f"{folder}/disk", "kernel": f"{folder}/vmlinuz", "initrd": f"{folder}/initrd"}
    instances = {name: {"project": "test", "image": "tiny", "flavor": "tiny", "address": one} for name, one in MEMBERS.items()}
    instances["m1"] |= {"floating_ip_network": "public", "floating_ip": FLOATING_IP}
    instances["m2"] |= VIRTUAL_IP
    instances["m3"] |= VIRTUAL_IP
    nova = {
        "images": {
            "tiny": {**files, "format": "raw", "kernel_cmdline": f"{KERNEL_PARAMETERS} {EMULATION_PARAMETERS} no_timer_check"}
        },
        "flavors": {"tiny": {"vcpus": 1, "ram": 192, "disk": 1}},
        "instances": instances,
    }

    def build(algorithm: str = "SOURCE_IP_PORT", **settings: object) -> Nornir:
        defaults = {
            "openstack": {**OVN, **settings},
            "neutron": {"provider_networks": {"public": PUBLIC}, "projects": {"test": PROJECTS["test"]}},
            "nova": nova,
            "octavia": {"load_balancers": {"db": {**BALANCER, "algorithm": algorithm}}},
        }
        ends = {name: {"openstack": {"address": end}} for name, end in TUNNEL_ENDS.items()}
        return cloud(lab, folder, ROLES, {"defaults": defaults, **ends})

    return build


def answers(lab: Lab, target: str, *, port: int = 3306, connections: int = 1) -> set[str]:
    """Connect from the provider network, and return the addresses of the instances that answer. `none`: a connection failed."""
    return set(enter(lab, "c1", CONNECT, target, str(port), str(connections)).split())


def test_an_instance_answers_on_its_floating_ip(lab: Lab, site: Callable[..., Nornir]) -> None:
    """After site.deploy_cloud, an instance has its address by DHCP. It answers ping, and TCP at the allowed port only."""
    nr, began = site(), time.monotonic()
    done = well(deploy_cloud().run(nr))
    assert any(" n2: download " in line and OVN_HOST in line for line in done.changed)
    assert not done.stage("neutron.deploy_networks/server").changed  # a restart would take a minute
    report = done.to_json()
    assert MASTER not in report
    assert "PRIVATE KEY" not in report
    wait_for(lambda: answers(lab, FLOATING_IP) == {MEMBERS["m1"]}, 600, "an answer of m1")
    measured(f"from empty hosts to the answer of an instance: {time.monotonic() - began:.0f} s")
    enter(lab, "c1", f"ping -c 1 -w 60 {FLOATING_IP}")
    assert answers(lab, FLOATING_IP, port=3307) == {"none"}
    assert asked(nr, lambda c: {each.binary for each in c.network.agents()}) == {"ovn-controller", "neutron-ovn-metadata-agent"}
    assert {host.roles: [name] for name, host in asked(nr, list_cloud_hosts).items()} == {(k,): v for k, v in ROLES.items()}


def test_the_second_run_changes_nothing(site: Callable[..., Nornir]) -> None:
    """A dry run finds nothing to change either."""
    assert well(deploy_cloud().run(site())).changed == ()
    assert deploy().run(site(), dry_run=True).exit_code == 0


def test_a_virtual_ip_moves_between_instances(lab: Lab, site: Callable[..., Nornir]) -> None:
    """The floating IP of a virtual IP leads to the instance that has the address at the moment."""
    nr, target = site(), VIRTUAL_IP["virtual_floating_ip"]
    wait_for(lambda: answers(lab, target) == {MEMBERS["m3"]}, 600, "an answer of m3")
    server = asked(nr, lambda c: c.compute.find_server("m3", all_projects=True))
    asked(nr, lambda c: c.compute.pause_server(server))
    wait_for(lambda: answers(lab, target) == {MEMBERS["m2"]}, 300, "an answer of m2")
    asked(nr, lambda c: c.compute.unpause_server(server))
    wait_for(lambda: answers(lab, target) == {MEMBERS["m3"]}, 300, "an answer of m3")


def test_the_databases_need_a_certificate(lab: Lab) -> None:
    """Other hosts reach only the southbound database, and only with a certificate of the cloud."""
    controller, folder = address(lab, "c1"), "/etc/nornir-stack/ovn"
    enter(lab, "n1", "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=n1 -keyout /root/own.pem -out /root/own.pem")
    ask = f'ovsdb-client --timeout=60 -p "$2" -c "$2" -C {folder}/ca.pem list-dbs "$1" || echo refused'
    assert "OVN_Southbound" in enter(lab, "n1", ask, f"ssl:{controller}:6642", f"{folder}/host.pem")
    for target in (f"ssl:{controller}:6642", f"tcp:{controller}:6642", f"tcp:{controller}:6641"):
        assert enter(lab, "n1", ask, target, "/root/own.pem") == "refused\n"


def test_the_driver_stays(site: Callable[..., Nornir]) -> None:
    """An inventory with the other driver is refused before any change, on the controller and on a node."""
    for chain in (deploy(), add_node(node="n2")):
        report = chain.run(site(network_driver="openvswitch", balancer_driver=None))
        assert (report.ok, report.changed) == (False, ())
        assert "the cloud uses the network driver 'ovn'" in report.to_json()


def test_a_load_balancer_balances(lab: Lab, site: Callable[..., Nornir]) -> None:
    """Connections to the floating IP reach all members. A dead member gets none until it returns. Round robin is refused."""
    enter(lab, "c1", "systemctl restart octavia-api")  # The driver agent must keep its sockets.
    wait_for(lambda: lab.enter("c1", "curl", "-sf", "http://127.0.0.1:9876").returncode == 0, 300, "Octavia's API")
    refused = deploy_load_balancers().run(site("ROUND_ROBIN"))
    assert (refused.changed, "Set algorithm to 'SOURCE_IP_PORT'" in refused.to_json()) == ((), True)
    nr, everyone = site(), set(MEMBERS.values())
    target = well(deploy_load_balancers().run(nr)).value(load_balancer, "cloud1").floating_ip
    wait_for(lambda: answers(lab, target, connections=40) == everyone, 300, "answers of all members")
    assert well(deploy_load_balancers().run(nr)).changed == ()
    server = asked(nr, lambda c: c.compute.find_server("m3", all_projects=True))
    asked(nr, lambda c: c.compute.pause_server(server))
    wait_for(lambda: answers(lab, target, connections=40) == everyone - {MEMBERS["m3"]}, 300, "answers without m3")
    asked(nr, lambda c: c.compute.unpause_server(server))
    wait_for(lambda: answers(lab, target, connections=40) == everyone, 300, "answers of m3")


def test_the_network_node_returns_after_a_power_cut(lab: Lab) -> None:
    """The floating IP works again without a command."""
    lab.kill("n1")
    assert answers(lab, FLOATING_IP) == {"none"}
    lab.start("n1")
    wait_for(lambda: answers(lab, FLOATING_IP) == {MEMBERS["m1"]}, 300, "an answer of m1")


def test_a_compute_node_leaves_and_returns(site: Callable[..., Nornir]) -> None:
    """nova.remove_node removes the chassis from Neutron, and nova.add_node registers it again."""

    def delete_instances(c: Any) -> None:
        for server in list(c.compute.servers(all_projects=True)):
            c.compute.delete_server(server)
        wait_for(lambda: not list(c.compute.servers(all_projects=True)), 600, "a cloud without instances")

    def chassis() -> set[str]:
        return set(asked(nr, lambda c: [each.host for each in c.network.agents()]))

    nr = site()
    asked(nr, delete_instances)
    well(drain_node(node="n2").run(nr))
    well(remove_node(node="n2").run(nr))
    wait_for(lambda: chassis() == {"n1"}, 120, "Neutron without n2")
    well(add_node(node="n2").run(nr))
    assert chassis() == {"n1", "n2"}
