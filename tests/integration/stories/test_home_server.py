"""A machine as Debian 13's installer leaves it in a home network: ifupdown, dhcpcd, a reserved lease, and a name with dots.

Each test continues where the last one ended.
"""

import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks import vm
from tests.integration.cloud_lab import address, enter, well
from tests.integration.conftest import nornir
from tests.integration.link_trials import WITHIN, run

SERVER = "host1.home.example"
# The lease is as short as dnsmasq allows.
DHCP_SERVER = """systemd-run --quiet dnsmasq --keep-in-foreground --port=0 --interface=host0 --dhcp-authoritative \\
    --dhcp-range="$1,static" --dhcp-host="$2,$3,2m" --dhcp-option="option:router,$4"
"""
AS_INSTALLED = r"""set -e
printf 'source /etc/network/interfaces.d/*\n\nauto lo\niface lo inet loopback\n\nauto host0\niface host0 inet dhcp\n' \
    >/etc/network/interfaces
systemctl disable systemd-networkd.service systemd-networkd.socket
rm /etc/systemd/network/*
systemctl enable networking.service
"""
LEASES = "ip -o -4 address show dynamic | awk '{ print $2, $4 }'; ip -4 route show default | cut -d ' ' -f 3,5"


@pytest.fixture(scope="module")
def lab(boot):
    lab = boot(SERVER, "router", image="ifupdown")
    mac = enter(lab, SERVER, "cat /sys/class/net/host0/address").strip()
    enter(lab, "router", DHCP_SERVER, str(lab.spec.network[0]), mac, address(lab, SERVER), lab.spec.gateway)
    enter(lab, SERVER, AS_INSTALLED)
    lab.stop(SERVER)
    lab.start(SERVER)
    assert_only_lease(lab, "host0")
    return lab


def assert_only_lease(lab, link):
    """The link has the reserved address and the default route, and no client runs for another link."""
    expected = [f"{link} {lab.spec.host(SERVER).address}", f"{lab.spec.gateway} {link}"]
    wait_for(lambda: enter(lab, SERVER, LEASES).splitlines() == expected, 60, f"a lease on {link}")
    assert enter(lab, SERVER, "cd /run/dhcpcd && ls *.pid").split() == [f"{link}.pid"]
    enter(lab, "router", 'nc -z -w 5 "$1" 22', address(lab, SERVER))


def deploy_uplink(lab):
    """Apply what `init --cloud` writes for a machine in a LAN."""
    network = lab.spec.network
    floating = [{"first": str(network[100]), "last": str(network[120])}]
    public = {"cidr": str(network), "kind": "public", "gateway": lab.spec.gateway, "floating": floating}
    data = {
        "uplinks": {"networks": {"public": {"mode": "bridged", "interface": "host0", "bridge": "br-public"}}},
        "networking": {"links": {"br-public": {"kind": "bridge", "dhcp": True}}},
    }
    with nornir(lab, {"hypervisor": [SERVER]}, {"defaults": {"networks": {"public": public}}, SERVER: data}) as nr:
        return well(vm.deploy_uplinks().run(nr))


def test_a_rollback_gives_the_lease_back(lab):
    bridge = {"kind": "bridge", "ports": ["host0"], "addresses": ["192.0.2.7/24"]}
    _, told = run(lab, SERVER, {"links": {"br-public": bridge}}, within=WITHIN)
    assert "the network change was rolled back" in told.error
    assert_only_lease(lab, "host0")


def test_the_uplink_takes_over_the_lease(lab):
    """The bridge asks with the MAC address of the NIC, so the router's reservation holds."""
    deploy_uplink(lab)
    assert_only_lease(lab, "br-public")
    assert deploy_uplink(lab).changed == ()


def test_reboot(lab):
    lab.stop(SERVER)
    lab.start(SERVER)
    assert_only_lease(lab, "br-public")
    assert deploy_uplink(lab).changed == ()
