"""Links, routes and rules on real hosts with networkd and with ifupdown, also with Open vSwitch.

Wrong settings are rolled back.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.chains.chain import Chain
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.selection.selectors import role
from nornir_stack.tasks.networking.deploy import deploy
from nornir_stack.tasks.networking.links import links
from nornir_stack.tasks.networking.services import services
from nornir_stack.tasks.networking.status import status
from tests.integration.conftest import nornir
from tests.integration.link_trials import (
    EXTERNAL,
    PLAN,
    ROUTED,
    WITHIN,
    WON_BACK,
    asking_from_afar,
    bring,
    inside,
    is_undone,
    not_forwarding,
    reboot,
    run,
    state,
    switched,
)

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir_stack.lab import Lab

CARDS = {"eth2": "inside", "eth3": "second"}
NODES = {"n1": CARDS, "n2": CARDS}
# only ifupdown, as Debian's installer configures it
IFUPDOWN = r"""
set -e
printf 'auto lo\niface lo inet loopback\n\nauto host0\niface host0 inet static\n    address %s\n    gateway %s\n' "$1" "$2" \
    >/etc/network/interfaces
systemctl disable systemd-networkd.service systemd-networkd.socket
rm -f /etc/systemd/network/*
systemctl enable networking.service
"""


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    """Start n1 with networkd and n2 with ifupdown. Both have two more NICs on the same two segments."""
    lab = boot("n1", "n2", image={"n1": "network", "n2": "ifupdown"}, nics=NODES)
    done = lab.enter("n2", "sh", "-c", IFUPDOWN, "sh", lab.spec.host("n2").address, lab.spec.gateway)
    assert done.returncode == 0, done.stderr
    lab.stop("n2")
    lab.start("n2")
    switched(lab, "n1", "n2")
    return lab


@pytest.mark.parametrize("node", ["n1", "n2"])
def test_links_routes_and_rules(lab: Lab, node: str) -> None:
    """The declared links, routes and rules exist, even after a reboot. Links that are no longer declared are removed.

    A dry run changes nothing.
    """
    before = state(lab, node)
    plan, told = run(lab, node, ROUTED, dry_run=True)
    assert plan.exit_code == 3, told.error
    assert "\n-br0: the device does not exist\n" in told.diff
    assert state(lab, node) == before

    bring(lab, node, ROUTED)
    for _ in range(2):
        ways = inside(lab, node, "ip route; ip -6 route; ip route show table 100; ip rule")
        assert "10.9.0.0/16 via 10.8.0.1 dev br0" in ways
        assert "fd09::/48 via fd00:1::9 dev br0" in ways
        assert "default via 10.2.0.254 dev eth3" in ways
        assert "from 10.2.0.0/24 lookup 100" in ways
        assert "mtu 1400" in inside(lab, node, "ip link show eth3")
        assert "master br0" in inside(lab, node, "ip link show eth2")
        reboot(lab, node, ROUTED)

    less = {"links": {"eth3": {"addresses": ["10.2.0.1/24"]}}}
    bring(lab, node, less)
    ways = inside(lab, node, "ip -o link; ip route; ip rule; ip route show table 100")
    assert not any(gone in ways for gone in ("br0", "10.9.0.0", "lookup 100", "10.2.0.254"))


BONDED: dict[str, Any] = {
    "links": {
        "br-ex": {"kind": "ovs-bridge", "ports": ["pair"], "addresses": ["111.0.0.2/29"]},
        "pair": {"kind": "ovs-bond", "ports": ["eth2", "eth3"], "bond_mode": "balance-slb"},
    }
}


@pytest.mark.parametrize("node", ["n1", "n2"])
def test_a_bond_of_open_vswitch(lab: Lab, node: str) -> None:
    """Two NICs are one port of the bridge in the declared bond mode, even after a reboot."""
    bring(lab, node, BONDED)
    reboot(lab, node, BONDED)
    assert inside(lab, node, "ovs-vsctl list-ports br-ex; ovs-vsctl get port pair bond_mode").split() == ["pair", "balance-slb"]
    shown = inside(lab, node, "ovs-appctl bond/show pair")
    assert ("eth2: enabled" in shown, "eth3: enabled" in shown) == (True, True)


@pytest.mark.parametrize("node", ["n1", "n2"])
def test_open_vswitch(lab: Lab, node: str) -> None:
    """The declared bridges, VLAN tag and patch ports exist. br-ex can lose its address and get a route, also over a reboot."""
    bring(lab, node, EXTERNAL)
    assert inside(lab, node, "ovs-vsctl get port eth3 tag; ovs-vsctl get interface to-ex options:peer").split() == [
        "30",
        "to-ex2",
    ]
    assert "111.0.0.2/29" in inside(lab, node, "ip -o address show dev br-ex")
    bring(lab, node, WON_BACK)
    for _ in range(2):
        assert "111.0.0." not in inside(lab, node, "ip -o address")
        ways = inside(lab, node, "ip route show dev br-ex")
        assert "111.0.0.0/29" in ways
        assert "10.50.0.0/16 via 111.0.0.1" in ways
        assert inside(lab, node, "ovs-vsctl list-ports br-ex").split() == ["eth2", "to-ex2"]
        reboot(lab, node, WON_BACK)
    bring(lab, node, {"links": {"eth3": {"addresses": ["10.2.0.1/24"]}}})
    assert inside(lab, node, "ovs-vsctl list-br") == ""


def test_packets_pass_a_bridge_with_a_tag(lab: Lab) -> None:
    """If the port of a bridge is in VLAN 30, a host that sends untagged packets does not reach the bridge."""
    bring(lab, "n1", {"links": {"br-ex": {"kind": "ovs-bridge", "ports": ["eth2"], "addresses": ["10.5.0.1/24"]}}})
    bring(lab, "n2", {"links": {"eth2": {"addresses": ["10.5.0.2/24"]}}})
    assert "1 received" in inside(lab, "n2", "ping -c1 -W3 10.5.0.1")
    bring(
        lab,
        "n1",
        {
            "links": {
                "br-ex": {"kind": "ovs-bridge", "ports": ["eth2"], "addresses": ["10.5.0.1/24"]},
                "eth2": {"vlan": 30},
            }
        },
    )
    assert "1 received" not in inside(lab, "n2", "ip neigh flush dev eth2; ping -c1 -W2 10.5.0.1")


DROP_INS = """
mkdir /etc/systemd/network/10-host0.network.d && cd /etc/systemd/network/10-host0.network.d
printf '[Network]\\nDNS=10.6.0.53' >dns.conf
printf '[Network]\\nNTP=10.6.0.123\\n' >time.conf
networkctl reload; networkctl reconfigure host0; /usr/lib/systemd/systemd-networkd-wait-online -i host0
"""


def servers_of(lab: Lab, link: str) -> list[str]:
    """List the name servers and time servers that networkd has for a link."""
    return inside(lab, "n1", f"grep -E '^(DNS|NTP)=' /run/systemd/netif/links/$(cat /sys/class/net/{link}/ifindex)").split()


def test_the_only_card_becomes_a_port_of_a_bridge(lab: Lab) -> None:
    """The management NIC becomes a port of a bridge, which gets its address and default route. The host stays reachable.

    What others wrote into drop-ins follows the address in both directions.
    """
    inside(lab, "n1", DROP_INS)
    address = lab.spec.host("n1").address
    moved = {
        "links": {"br-mgmt": {"kind": "bridge", "ports": ["host0"], "addresses": [address]}},
        "routes": [{"to": "default", "via": lab.spec.gateway}],
    }
    bring(lab, "n1", moved)
    assert f"default via {lab.spec.gateway} dev br-mgmt" in inside(lab, "n1", "ip route")
    reboot(lab, "n1", moved)
    assert servers_of(lab, "br-mgmt") == ["DNS=10.6.0.53", "NTP=10.6.0.123"]
    # back: the bridge is no longer declared, and the NIC gets its own file again
    report, told = run(lab, "n1", {"links": {"host0": {"addresses": [address]}}, "routes": moved["routes"]})
    assert report.ok, told.error
    assert f"default via {lab.spec.gateway} dev host0" in inside(lab, "n1", "ip route")
    assert servers_of(lab, "host0") == ["DNS=10.6.0.53", "NTP=10.6.0.123"]


def test_what_locks_out_is_undone(lab: Lab) -> None:
    """Settings that cut off the management connection are rolled back.

    These are a bridge over the only NIC, a wrong address, and a wrong default route for a controller in another network.
    """
    host0 = {"host0": {"addresses": [lab.spec.host("n1").address]}}
    bring(lab, "n1", {"links": host0, "routes": [{"to": "default", "via": lab.spec.gateway}]})
    is_undone(lab, "n1", {"links": {"br9": {"kind": "bridge", "ports": ["host0"]}}})
    is_undone(lab, "n1", {"links": {"br9": {"kind": "ovs-bridge", "ports": ["host0"]}}})
    is_undone(lab, "n1", {"links": {"host0": {"addresses": ["192.0.2.7/24"]}}})
    not_forwarding(lab, "n2")
    elsewhere = lab.spec.host("n2").address.partition("/")[0]
    with asking_from_afar(lab, "n1"):
        is_undone(lab, "n1", {"links": host0, "routes": [{"to": "default", "via": elsewhere}]})


def test_a_declaration_that_does_not_hold_is_refused(lab: Lab) -> None:
    """Invalid settings are refused. The error names the key or the missing device, and nothing changes."""
    before = state(lab, "n1")
    _, told = run(lab, "n1", {"links": {"eth2": {"addresses": ["111.0.0.2/24"]}}})
    assert "networking.links.eth2.addresses.0: 111.0.0.2/24 has the wrong netmask" in told.error
    _, told = run(lab, "n1", {"links": {"eth7": {"addresses": ["10.7.0.2/24"]}}})
    assert "the network device eth7 does not exist" in told.error
    assert state(lab, "n1") == before


def test_the_chain_over_all_nodes(lab: Lab) -> None:
    """networking.deploy configures hosts with networkd and with ifupdown, and their names in /etc/hosts.

    A second run changes nothing.
    """
    data: dict[str, Any] = {
        "defaults": PLAN,
        "n1": {"networking": {"links": {"eth1": {"kind": "bridge", "ports": ["eth2"], "addresses": ["172.16.1.1/24"]}}}},
        "n2": {"networking": {"links": {"eth2": {"addresses": ["172.16.1.2/24"]}}}},
    }
    with nornir(lab, {"hypervisor": ["n1"], "network": ["n2"]}, data) as nr:
        report = deploy().run(nr)
        assert report.ok, [problem for stage in report.stages for problem in stage.problems]
        assert deploy().run(nr).changed == ()
    assert "1 received" in inside(lab, "n2", "ping -c1 -W3 172.16.1.1")
    assert f"{lab.spec.host('n1').address.partition('/')[0]} n1" in inside(lab, "n2", "cat /etc/hosts")


# A stanza with hooks and a file of networkd that somebody wrote by hand. Both add a route.
OF_OTHERS = {
    "n1": """
cat >/etc/systemd/network/20-inner.network <<'END'
[Match]
Name=eth3
[Network]
Address=10.6.0.2/24
LLDP=no
[Route]
Destination=10.50.0.0/16
Gateway=10.6.0.9
END
networkctl reload; networkctl reconfigure eth3
""",
    "n2": """
cat >>/etc/network/interfaces <<'END'

auto eth3
iface eth3 inet static
	address 10.6.0.2
	netmask 255.255.255.0
	pre-up touch /run/firewall-loaded
	post-up ip route add 10.50.0.0/16 via 10.6.0.9
END
ifup eth3
""",
}


@pytest.mark.parametrize("node", ["n1", "n2"])
def test_what_others_configured_stays(lab: Lab, node: str) -> None:
    """The inventory declares an existing address of a NIC. The NIC keeps its route, hooks and options, even after a reboot."""
    inside(lab, node, OF_OTHERS[node])
    declared = {"links": {"eth3": {"addresses": ["10.6.0.2/24"]}}}
    bring(lab, node, declared)
    reboot(lab, node, declared)
    assert "10.50.0.0/16 via 10.6.0.9" in inside(lab, node, "ip route show dev eth3")
    kept = {"n1": "grep LLDP /etc/systemd/network/05-nornir-stack-eth3.network", "n2": "ls /run/firewall-loaded"}
    assert inside(lab, node, kept[node])


def test_a_link_of_others_leaves_only_without_addresses(lab: Lab) -> None:
    """The test above took eth3 out of ifupdown's main file. Without ours, the next boot would not configure it."""
    before = state(lab, "n2")
    _, told = run(lab, "n2", {"links": {}})
    assert "No file would give eth3 10.6.0.2/24 at the next boot" in told.error
    assert state(lab, "n2") == before


def test_services_of_a_physical_host(lab: Lab) -> None:
    """A service that is not installed counts as off, and cannot be turned on. `status` lists all links and units."""
    chain = Chain("host", Stage("services", [bind(services, network_manager="off", firewalld="off")], role("network")))
    with nornir(lab, {"network": ["n1"]}) as nr:
        report = chain.run(nr)
        assert report.ok
        assert report.changed == ()
        assert report.value(services, "n1") == {"network_manager": False, "firewalld": False, "networking": False}
        wanted = Chain("host", Stage("services", [bind(services, firewalld="on")], role("network"))).run(nr)
        assert "firewalld.service is not installed" in wanted.stage("services").host("n1").error
        seen = nr.run(task=status)["n1"][0].result
    assert {"lo", "host0", "eth2", "eth3"} <= set(seen.links)
    assert "systemd-networkd" in seen.units


def test_the_networking_service_of_a_physical_host(lab: Lab) -> None:
    """ifupdown's service is enabled again. It stays on if only its files have the management address."""
    inside(lab, "n2", "systemctl disable networking")
    # Without the routes of link-local addresses, which appear only a moment after their link has come up.
    kernel = "ip -o -4 address; ip -4 route show table all; ip -6 route show | grep -v ^fe80; ip rule; ovs-vsctl show"
    before = sorted(inside(lab, "n2", kernel).splitlines())
    with nornir(lab, {"network": ["n2"]}) as nr:
        on = Chain("host", Stage("services", [bind(services, networking="on")], role("network")))
        off = Chain("host", Stage("services", [bind(services, networking="off", timeout=WITHIN)], role("network")))
        assert len(on.run(nr).changed) == 1
        assert on.run(nr).changed == ()
        assert "n2: the network change was rolled back" in off.run(nr).stage("services").host("n2").error
    assert inside(lab, "n2", "systemctl is-active networking; systemctl is-enabled networking").split() == ["active", "enabled"]
    assert sorted(inside(lab, "n2", kernel).splitlines()) == before


# As Hetzner's installer writes it. Neighbours are reached through the gateway.
RENTED = """
ip link add wan0 type veth peer name cable; ip link set cable up
cat >>/etc/network/interfaces <<'END'

auto wan0
iface wan0 inet static
  address 198.51.100.10/26
  up ip route prepend 198.51.100.0/26 via 198.51.100.1 dev wan0
iface wan0 inet6 static
  address 2001:db8:1::2/64
  gateway fe80::1
END
ifup wan0
"""


def test_a_rented_server_gets_a_bridged_uplink(lab: Lab) -> None:
    """The bridge gets both addresses and all routes, in their order. A route that no file has is not lost silently."""
    inside(lab, "n2", f"{RENTED}ip route add 10.93.0.0/16 via 198.51.100.1 table 93")
    data: dict[str, Any] = {
        "defaults": {"networks": {"public": {"cidr": "203.0.113.8/29", "kind": "public"}}},
        "n2": {
            "networking": {"links": {"eth3": {"addresses": ["10.6.0.2/24"]}}},  # as an earlier test has left it
            "uplinks": {"networks": {"public": {"mode": "bridged", "interface": "wan0", "bridge": "br-wan"}}},
        },
    }
    chain = Chain("uplink", Stage("links", [bind(links, timeout=20)], role("hypervisor")))
    neighbour = "ip route get 198.51.100.30"
    with nornir(lab, {"hypervisor": ["n2"]}, data) as nr:
        assert "did not announce: the route to 10.93.0.0/16 in table 93" in chain.run(nr).stage("links").host("n2").error
        assert "via 198.51.100.1 dev wan0" in inside(lab, "n2", neighbour)
        inside(lab, "n2", "ip route delete 10.93.0.0/16 table 93")
        report = chain.run(nr)
        assert report.ok, report.stage("links").problems
        assert chain.run(nr).changed == ()
    assert "via 198.51.100.1 dev br-wan" in inside(lab, "n2", neighbour)
    assert "via fe80::1 dev br-wan src 2001:db8:1::2" in inside(lab, "n2", "ip route get 2001:db8:9::1")
