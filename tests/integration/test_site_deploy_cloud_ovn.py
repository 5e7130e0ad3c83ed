"""OVN with three small instances, in the saved cloud of one controller. Later tests use what earlier ones created.

All packets come from the provider network, and pass the tunnel from the network node host1 to the compute node host2.
"""

import subprocess

import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks import nova, octavia, openstack, site
from nornir_stack.tasks.openstack.nova.nodes.list_cloud_hosts import list_cloud_hosts
from nornir_stack.tasks.openstack.octavia.load_balancers import load_balancer
from scripts.demo_cloud import ask_instance
from tests.integration.cloud_lab import address, enter, well
from tests.integration.cloud_site import MASTER
from tests.integration.tenant_cloud import deploy_cloud, wait_for_answer

pytestmark = [pytest.mark.cloud, pytest.mark.filterwarnings("ignore::PendingDeprecationWarning")]
MEMBERS = {"m1": 1, "m2": 2, "m3": 3}  # m1 has 10.1.0.21, and the floating IP 91 of the lab's network
VIRTUAL_IP, VIRTUAL_FLOATING_IP = "10.1.0.5", 90
TAKE_ADDRESS = f"ip address add {VIRTUAL_IP}/32 dev eth0 && arping -q -U -c 1 -I eth0 {VIRTUAL_IP}; echo done"
BALANCER = """    octavia:
      load_balancers:
        shell:
          project: main
          port: 23
          algorithm: SOURCE_IP_PORT
          floating_ip_network: public
          members: {10.1.0.21: 1, 10.1.0.22: 1, 10.1.0.23: 1}
    nova:
"""


@pytest.fixture(scope="module")
def cloud(boot, tmp_path_factory):
    return deploy_cloud(boot, tmp_path_factory.mktemp("cloud"))


def floating_ip(cloud, name):
    return cloud.address(90 + MEMBERS[name])


def answers(target, connections=1):
    """Connect from the provider network, and return the names of the instances that answer. '': a connection failed."""
    names = set()
    for _ in range(connections):
        names.add(ask_instance("hostname", address=target))
        if "" in names:
            break
    return names


def test_instances_answer_on_their_floating_ips(cloud):
    """After site.deploy_cloud, an instance has its address by DHCP. It answers ping, and TCP at the allowed port only."""
    admin = cloud.login("admin")
    admin(lambda c: c.compute.disable_service(*c.compute.services(host="host1", binary="nova-compute")))
    for name, number in MEMBERS.items():
        entry = f"project: main, image: tiny, flavor: tiny, address: 10.1.0.2{number}"
        entry += f", floating_ip_network: public, floating_ip: {floating_ip(cloud, name)}"
        if name != "m1":
            entry += f", virtual_ip: {VIRTUAL_IP}, virtual_floating_ip: {cloud.address(VIRTUAL_FLOATING_IP)}"
        cloud.edit("hosts", "      instances:\n", f"      instances:\n        {name}: {{{entry}}}\n")
    cloud.edit("hosts", "    nova:\n", BALANCER)
    cloud.edit("defaults", "    workers:", "    balancer_driver: ovn\n    workers:")
    report = well(cloud.run(site.deploy_cloud())).to_json()
    assert MASTER not in report
    assert "PRIVATE KEY" not in report
    for name in MEMBERS:
        wait_for_answer(floating_ip(cloud, name), "hostname", name)

    target = floating_ip(cloud, "m1")
    subprocess.run(["ping", "-c", "1", "-w", "60", target], check=True)
    wait_for_answer(target, "nc -ll -p 3307 -e hostname >/dev/null 2>&1 </dev/null & sleep 1; nc 10.1.0.21 3307", "m1")
    assert subprocess.run(["nc", "-z", "-w", "3", target, "3307"], check=False).returncode == 1
    assert admin(lambda c: {each.binary for each in c.network.agents()}) == {"ovn-controller", "neutron-ovn-metadata-agent"}
    roles = {name: set(host.roles) for name, host in admin(list_cloud_hosts).items()}
    assert roles == {"control1": {"controller"}, "host1": {"compute", "network"}, "host2": {"compute"}}


def test_the_second_run_changes_nothing(cloud):
    """A dry run finds nothing to change either."""
    assert well(cloud.run(site.deploy_cloud())).changed == ()
    assert cloud.run(openstack.deploy(), dry_run=True).exit_code == 0


def test_a_virtual_ip_moves_between_instances(cloud):
    """The floating IP of a virtual IP leads to the instance that has the address at the moment."""
    for name in ("m3", "m2", "m3"):
        assert ask_instance(TAKE_ADDRESS, address=floating_ip(cloud, name)) == "done"
        wait_for_answer(cloud.address(VIRTUAL_FLOATING_IP), "hostname", name)
        wait_for_answer(floating_ip(cloud, name), f"ip address del {VIRTUAL_IP}/32 dev eth0; echo done", "done")


def test_the_databases_need_a_certificate(cloud):
    """Other hosts reach only the southbound database, and only with a certificate of the cloud."""
    lab = cloud.lab
    controller, folder = address(lab, "control1"), "/etc/nornir-stack/ovn"
    enter(lab, "host2", "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=host2 -keyout /root/own.pem -out /root/own.pem")
    ask = f'ovsdb-client --timeout=60 -p "$2" -c "$2" -C {folder}/ca.pem list-dbs "$1" || echo refused'
    assert "OVN_Southbound" in enter(lab, "host2", ask, f"ssl:{controller}:6642", f"{folder}/host.pem")
    for target in (f"ssl:{controller}:6642", f"tcp:{controller}:6642", f"tcp:{controller}:6641"):
        assert enter(lab, "host2", ask, target, "/root/own.pem") == "refused\n"


def test_the_driver_stays(cloud):
    """An inventory with the other driver is refused before any change, on the controller and on a node."""
    defaults = cloud.folder / "defaults.yaml"
    text = defaults.read_text()
    cloud.edit("defaults", "network_driver: ovn", "network_driver: openvswitch")
    cloud.edit("defaults", "    balancer_driver: ovn\n", "")
    reports = [cloud.run(chain) for chain in (openstack.deploy(), nova.add_node(node="host2"))]
    defaults.write_text(text)
    for report in reports:
        assert (report.ok, report.changed) == (False, ())
        assert "the cloud uses the network driver 'ovn'" in report.to_json()


def test_a_load_balancer_balances(cloud):
    """Connections to the floating IP reach all members. A dead member gets none until it returns. Round robin is refused."""
    lab, admin = cloud.lab, cloud.login("admin")
    enter(lab, "control1", "systemctl restart octavia-api")  # The driver agent must keep its sockets.
    wait_for(lambda: lab.enter("control1", "curl", "-sf", "http://127.0.0.1:9876").returncode == 0, 300, "Octavia's API")
    cloud.edit("hosts", "SOURCE_IP_PORT", "ROUND_ROBIN")
    refused = cloud.run(octavia.deploy_load_balancers())
    cloud.edit("hosts", "ROUND_ROBIN", "SOURCE_IP_PORT")
    assert (refused.changed, "Set algorithm to 'SOURCE_IP_PORT'" in refused.to_json()) == ((), True)
    target = well(cloud.run(octavia.deploy_load_balancers())).value(load_balancer, "demo").floating_ip
    wait_for(lambda: answers(target, 40) == set(MEMBERS), 300, "answers of all members")
    assert well(cloud.run(octavia.deploy_load_balancers())).changed == ()
    server = admin(lambda c: c.compute.find_server("m3", all_projects=True))
    admin(lambda c: c.compute.pause_server(server))
    wait_for(lambda: answers(target, 40) == {"m1", "m2"}, 300, "answers without m3")
    admin(lambda c: c.compute.unpause_server(server))
    wait_for(lambda: answers(target, 40) == set(MEMBERS), 300, "answers of m3")


def test_the_network_node_returns_after_a_power_cut(cloud):
    """The floating IP works again without a command."""
    cloud.lab.kill("host1")
    assert answers(floating_ip(cloud, "m1")) == {""}
    cloud.lab.start("host1")
    wait_for_answer(floating_ip(cloud, "m1"), "hostname", "m1")


def test_a_compute_node_leaves_and_returns(cloud):
    """nova.remove_node removes the chassis from Neutron, and nova.add_node registers it again."""
    admin = cloud.login("admin")

    def delete_instances(c):
        for server in list(c.compute.servers(all_projects=True)):
            c.compute.delete_server(server)
        wait_for(lambda: not list(c.compute.servers(all_projects=True)), 600, "a cloud without instances")

    def chassis():
        return set(admin(lambda c: [each.host for each in c.network.agents()]))

    admin(delete_instances)
    well(cloud.run(nova.drain_node(node="host2")))
    well(cloud.run(nova.remove_node(node="host2")))
    wait_for(lambda: chassis() == {"host1"}, 120, "Neutron without host2")
    well(cloud.run(nova.add_node(node="host2")))
    assert chassis() == {"host1", "host2"}
