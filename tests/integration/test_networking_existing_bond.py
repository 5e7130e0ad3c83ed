"""A bond that an operator defined for ifupdown and ifenslave, in a VM with its own kernel."""

import pytest

from nornir_stack.lab.host_system import wait_for
from tests.integration import usermode
from tests.integration.conftest import nornir
from tests.integration.test_system_with_own_kernel import FILES, NO_MANAGER, boot_anew, good, inside, linked

INTERFACES = """
cat >/etc/network/interfaces <<END
source /etc/network/interfaces.d/*
auto lo eth0 bond0
iface lo inet loopback
iface eth0 inet static
    address $(ip -o -4 address show dev eth0 | grep -o '[0-9./]*/24')
iface bond0 inet static
    address 192.0.2.10/24
    bond-slaves eth1 eth2
    bond-mode 802.3ad
    bond-miimon 100
    bond-lacp-rate fast
    bond-xmit-hash-policy layer3+4
END
systemctl enable networking
"""
OPTIONS = "cd /sys/class/net/bond0/bonding && cut -d ' ' -f 1 mode lacp_rate xmit_hash_policy && cat ../lower_*/operstate"
PING = "ip -n outside address replace 192.0.2.1/24 dev switch && ping -c 1 -W 2 -I br-ex 192.0.2.1; :"


@pytest.fixture(scope="module")
def nr(boot, tmp_path_factory):
    lab = boot("n1")  # the VM uses its bridge and its keys
    files = {path: text.replace("{number}", "0") for path, text in FILES.items()}
    machine = usermode.made(lab, tmp_path_factory.mktemp("bond"), "node1", ("ifupdown", "ifenslave"), files=files)
    networks = {"public": {"cidr": "192.0.2.0/24", "kind": "public"}}
    with nornir(lab, {}, {"defaults": {"networks": networks}}) as nr, usermode.running(lab, machine, memory_mib=512, cards=2):
        uplink = {"mode": "bridged", "interface": "bond0", "bridge": "br-ex"}
        usermode.known(nr, lab, machine, ["hypervisor"], {"uplinks": {"networks": {"public": uplink}}})
        inside(nr, "node1", NO_MANAGER + INTERFACES)
        boot_anew(nr, "node1")
        yield nr
        nr.close_connections()


def assert_bond_works(nr) -> None:
    assert inside(nr, "node1", OPTIONS).split() == ["802.3ad", "fast", "layer3+4", "up", "up"]
    assert inside(nr, "node1", "ls /sys/class/net/br-ex/brif") == "bond0"
    wait_for(lambda: " 1 received" in inside(nr, "node1", PING), 60, "an answer through the bond")
    assert not good(linked("node1").run(nr)).changed


@pytest.mark.parametrize("links", [{}, {"bond0": {"kind": "bond", "ports": ["eth1", "eth2"], "bond_mode": "802.3ad"}}])
def test_a_bridged_uplink_keeps_its_bond(nr, links) -> None:
    """The bond has its ports and options after the run and after a reboot, and also once the inventory declares it."""
    nr.inventory.hosts["node1"].data["networking"] = {"links": links}
    assert good(linked("node1").run(nr)).changed
    assert_bond_works(nr)
    boot_anew(nr, "node1")
    assert_bond_works(nr)
