"""Links on real hosts with NetworkManager and with netplan: applied, kept after a reboot, and rolled back."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.chains.chain import Chain
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.lab.host_system import wait_for
from nornir_stack.selection.selectors import role
from nornir_stack.tasks.networking.backends import netplan, networkd
from nornir_stack.tasks.networking.backends import networkmanager as keyfile
from nornir_stack.tasks.networking.planning.dns import DnsConfig
from nornir_stack.tasks.networking.services import services
from tests.integration.conftest import nornir
from tests.integration.link_trials import (
    EXTERNAL,
    ROUTED,
    WITHIN,
    WON_BACK,
    bring,
    inside,
    is_undone,
    reboot,
    run,
    state,
    switched,
)
from tests.unit.networking.declared import HOST, NETWORK_NODE, links

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir_stack.lab import Lab
    from nornir_stack.reports.report import Report
    from nornir_stack.results.report_data import TaskReport
    from nornir_stack.tasks.networking.services import OnOff
    from nornir_stack.tasks.networking.settings import NetworkSettings

CARDS = {"eth2": "inside", "eth3": "second"}
# Only the management NIC is configured, and only by this manager, as an installer leaves it.
NETWORKMANAGER = r"""
set -e
file=/etc/NetworkManager/system-connections/host0.nmconnection
cat >$file <<END
[connection]
id=host0
type=ethernet
interface-name=host0
[ipv4]
method=manual
address1=$1,$2
[ipv6]
method=disabled
END
chmod 600 $file
systemctl disable systemd-networkd.service systemd-networkd.socket
rm -f /etc/systemd/network/*
systemctl enable NetworkManager.service
"""
# udev does not run in a container: `udevadm trigger` and `udevadm control` fail there, and netplan with them. netplan's udev rules
# tell NetworkManager to leave the links alone. Without them it asks for DHCP, and removes their addresses after 45 s.
NETPLAN = r"""
set -e
printf '#!/bin/sh\ncase $1 in trigger | control) ;; *) exec /usr/bin/udevadm "$@" ;; esac\n' >/usr/local/sbin/udevadm
chmod 755 /usr/local/sbin/udevadm
printf '[keyfile]\nunmanaged-devices=*\n' >/etc/NetworkManager/conf.d/unmanaged.conf
cat >/etc/netplan/50-cloud-init.yaml <<END
network:
  version: 2
  ethernets:
    host0:
      addresses: [$1]
      nameservers: {addresses: [192.0.2.53]}
      routes:
      - {to: default, via: $2}
END
chmod 600 /etc/netplan/50-cloud-init.yaml
rm -f /etc/systemd/network/*
"""
NODES = {"nm1": NETWORKMANAGER, "np1": NETPLAN}
BY = pytest.mark.parametrize("node", [pytest.param("nm1", id="NetworkManager"), pytest.param("np1", id="netplan")])
LESS: dict[str, Any] = {"links": {"eth3": {"addresses": ["10.2.0.1/24", "10.2.0.2/24"]}}}


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    lab = boot(*NODES, image="managers", nics=dict.fromkeys(NODES, CARDS))
    for node, script in NODES.items():
        done = lab.enter(node, "sh", "-c", script, "sh", lab.spec.host(node).address, lab.spec.gateway)
        assert done.returncode == 0, done.stderr
        lab.stop(node)
        lab.start(node)
    return lab


def with_management(lab: Lab, node: str, declared: dict[str, Any]) -> dict[str, Any]:
    """Add the management NIC. Otherwise the chain would remove it, because an earlier test declared it."""
    card = {"host0": {"addresses": [lab.spec.host(node).address]}}
    way = {"to": "default", "via": lab.spec.gateway}
    return {**declared, "links": {**declared["links"], **card}, "routes": [*declared.get("routes", []), way]}


@BY
def test_links_routes_and_rules(lab: Lab, node: str) -> None:
    """The declared links, routes and rules exist, even after a reboot. Links that are no longer declared are removed.

    A dry run changes nothing.
    """
    routed, less = (with_management(lab, node, declared) for declared in (ROUTED, LESS))
    before = state(lab, node)
    plan, told = run(lab, node, routed, dry_run=True)
    assert plan.exit_code == 3, told.error
    assert state(lab, node) == before

    bring(lab, node, routed)
    reboot(lab, node, routed)
    ways = inside(lab, node, "ip route; ip -6 route; ip route show table 100; ip rule")
    assert "10.9.0.0/16 via 10.8.0.1 dev br0" in ways
    assert "fd09::/48 via fd00:1::9 dev br0" in ways
    assert "default via 10.2.0.254 dev eth3" in ways
    assert "from 10.2.0.0/24 lookup 100" in ways
    assert "mtu 1400" in inside(lab, node, "ip link show eth3")
    assert "master br0" in inside(lab, node, "ip link show eth2")

    bring(lab, node, less)
    ways = inside(lab, node, "ip -o link; ip route; ip rule; ip route show table 100")
    assert not any(gone in ways for gone in ("br0", "10.9.0.0", "lookup 100", "10.2.0.254"))
    held = inside(lab, node, "ip -o -4 address show dev eth3")
    assert ("10.2.0.1/24" in held, "10.2.0.2/24" in held) == (True, True)


# What somebody configured for eth2: answers from its address leave by its own gateway.
OFFICE = {
    "nm1": r"""
file=/etc/NetworkManager/system-connections/office.nmconnection
cat >$file <<END
[connection]
id=office
type=ethernet
interface-name=eth2
[ipv4]
method=manual
address1=10.6.0.2/24
route1=0.0.0.0/0,10.6.0.1
route1_options=table=300
routing-rule1=priority 1300 from 10.6.0.2 table 300
END
chmod 600 $file
nmcli connection reload && nmcli connection up office
""",
    "np1": r"""
cat >/etc/netplan/60-office.yaml <<END
network:
  version: 2
  ethernets:
    eth2:
      addresses: [10.6.0.2/24]
      routes: [{to: default, via: 10.6.0.1, table: 300}]
      routing-policy: [{from: 10.6.0.2, table: 300, priority: 1300}]
END
chmod 600 /etc/netplan/60-office.yaml
netplan apply
""",
}


@BY
def test_source_routing_of_others_stays(lab: Lab, node: str) -> None:
    """A declared link keeps the route table of others and the policy rule that selects it, even after a reboot."""

    def is_routed() -> bool:
        ways = inside(lab, node, "ip rule; ip route show table all")
        return "from 10.6.0.2 lookup 300" in ways and "default via 10.6.0.1 dev eth2 table 300" in ways

    inside(lab, node, OFFICE[node])
    wait_for(is_routed, 30, "the rule of others")
    declared = with_management(lab, node, {"links": {"eth2": {"addresses": ["10.6.0.2/24"]}}})
    bring(lab, node, declared)
    assert is_routed()
    inside(
        lab, node, "rm /etc/netplan/60-office.yaml /etc/NetworkManager/system-connections/office.nmconnection 2>/dev/null; :"
    )
    reboot(lab, node, declared)
    assert is_routed()
    if node == "np1":  # eth2 has left the file of others, so it must give up its address before it leaves the inventory
        _, told = run(lab, node, with_management(lab, node, {"links": {}}))
        assert "No file would give eth2 10.6.0.2/24 at the next boot" in told.error
        bring(lab, node, with_management(lab, node, {"links": {"eth2": {}}}))
        bring(lab, node, with_management(lab, node, {"links": {}}))


@BY
def test_the_only_card_and_what_locks_out(lab: Lab, node: str) -> None:
    """A wrong management address is rolled back. The address can move to a bridge, survives a reboot, and can move back."""
    address = lab.spec.host(node).address
    moved = {
        "links": {"br-mgmt": {"kind": "bridge", "ports": ["host0"], "addresses": [address]}},
        "routes": [{"to": "default", "via": lab.spec.gateway}],
    }
    is_undone(lab, node, {"links": {"host0": {"addresses": ["192.0.2.7/24"]}}})
    bring(lab, node, moved)
    assert f"default via {lab.spec.gateway} dev br-mgmt" in inside(lab, node, "ip route")
    reboot(lab, node, moved)
    if node == "np1":  # the name servers in the installer's file move with the address
        assert "DNS=192.0.2.53" in inside(lab, node, "cat /run/systemd/network/10-netplan-br-mgmt.network")
    # back: the bridge is no longer declared
    report, told = run(lab, node, with_management(lab, node, {"links": {}}))
    assert report.ok, told.error
    assert f"default via {lab.spec.gateway} dev host0" in inside(lab, node, "ip route")


def test_open_vswitch_by_netplan(lab: Lab) -> None:
    """The declared bridges, VLAN tag and patch ports exist. br-ex can lose its address and get a route, also over a reboot.

    Bridges that are no longer declared are removed.
    """
    switched(lab, "np1")
    external, won_back, less = (with_management(lab, "np1", declared) for declared in (EXTERNAL, WON_BACK, LESS))
    bring(lab, "np1", external)
    looked = inside(lab, "np1", "ovs-vsctl get port eth3 tag; ovs-vsctl get interface to-ex options:peer").split()
    assert looked == ["30", "to-ex2"]
    assert "111.0.0.2/29" in inside(lab, "np1", "ip -o address show dev br-ex")
    reboot(lab, "np1", external)
    bring(lab, "np1", won_back)
    for _ in range(2):
        assert "111.0.0." not in inside(lab, "np1", "ip -o address")
        assert "10.50.0.0/16 via 111.0.0.1" in inside(lab, "np1", "ip route show dev br-ex")
        assert set(inside(lab, "np1", "ovs-vsctl list-ports br-ex").split()) == {"eth2", "to-ex2"}
        reboot(lab, "np1", won_back)
    bring(lab, "np1", less)
    assert inside(lab, "np1", "ovs-vsctl list-br") == ""


def test_files_that_netplan_accepts(lab: Lab) -> None:
    """Files with duplicate keys and tabs are read. A definition that would override the inventory is refused with its file."""
    declared = with_management(lab, "np1", {"links": {"eth2": {"addresses": ["10.8.0.1/24"]}}})
    write = "cat >/etc/netplan/60-more.yaml; chmod 600 /etc/netplan/60-more.yaml"
    all_nics = "network: {ethernets: {all-eth: {match: {name: 'eth*'}, dhcp4: true, optional: true}}}"
    inside(lab, "np1", f'echo "{all_nics}" | {{ {write}; }}')
    _, told = run(lab, "np1", declared)
    assert "/etc/netplan/60-more.yaml: the definition all-eth matches eth2 too" in told.error
    twice = r"network:\n  ethernets:\n    eth2: {optional:\ttrue}\n  ethernets:\n    eth2: {addresses: [10.9.9.9/24]}\n"
    inside(lab, "np1", f"printf '{twice}' | {{ {write}; }}")
    bring(lab, "np1", declared)
    inside(lab, "np1", "rm /etc/netplan/60-more.yaml")


def test_a_networkmanager_without_a_plugin_for_open_vswitch(lab: Lab) -> None:
    """Debian's NetworkManager has no plugin for Open vSwitch. The task refuses Open vSwitch links and changes nothing."""
    switched(lab, "nm1")
    before = state(lab, "nm1")
    _, told = run(lab, "nm1", with_management(lab, "nm1", EXTERNAL))
    assert "NetworkManager has no plugin for Open vSwitch, which br-ex, br-ex2, to-ex2, to-ex needs" in told.error
    assert state(lab, "nm1") == before


def run_services(lab: Lab, wish: OnOff, within: float = 40, **more: OnOff) -> tuple[Report, TaskReport]:
    chain = Chain("host", Stage("services", [bind(services, firewalld=wish, timeout=within, **more)], role("hypervisor")))
    with nornir(lab, {"hypervisor": ["np1"]}) as nr:
        report = chain.run(nr)
    return report, report.stage("services").host("np1").tasks[0]


def test_services_of_a_physical_host(lab: Lab) -> None:
    """NetworkManager and firewalld are turned on and off, also for the next boot.

    A firewall that drops SSH is turned off again by the rollback.
    """
    install = "DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends firewalld netbase"
    assert lab.enter("np1", "sh", "-c", f"apt-get update -q && {install}").returncode == 0
    states = "systemctl is-active NetworkManager firewalld; systemctl is-enabled NetworkManager firewalld"
    expected: dict[OnOff, list[str]] = {
        "on": ["active", "active", "enabled", "enabled"],
        "off": ["inactive", "inactive", "disabled", "disabled"],
    }
    for wish, seen in expected.items():
        report, told = run_services(lab, wish, network_manager=wish)
        assert report.ok, told.error
        assert report.changed != ()
        assert told.value == {"network_manager": wish == "on", "firewalld": wish == "on", "networking": False}
        assert run_services(lab, wish, network_manager=wish)[0].changed == ()
        assert inside(lab, "np1", states).split() == seen

    inside(lab, "np1", "firewall-offline-cmd --set-default-zone=drop")
    _, told = run_services(lab, "on", WITHIN)
    assert "np1: the network change was rolled back" in told.error
    assert inside(lab, "np1", states).split() == expected["off"]


# A parser could take these names for numbers, for other values, or for more than one word.
ODD = links(
    links={name: {"kind": "bridge", "addresses": ["192.0.2.5/24"]} for name in ("1e3", "0x1f", "Yes", "null", "a.b_c-d")}
)
DECLARATIONS = pytest.mark.parametrize("declared", [HOST, NETWORK_NODE, ODD], ids=["host", "network node", "odd names"])


def said(lab: Lab, node: str, script: str, *words: str) -> str:
    """Run a script on a host, assert that it succeeds without a warning, and return its output."""
    done = lab.enter(node, "sh", "-c", script, "sh", *words)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout


@DECLARATIONS
def test_networkmanager_reads_all_that_we_write(lab: Lab, declared: NetworkSettings) -> None:
    """`nmcli --offline` reads each keyfile and writes it again without losing or changing a line."""
    names = {"br0": DnsConfig(("192.0.2.53", "2001:db8::53"), ("example.net", "example.org"))}
    for path, (text, mode) in keyfile.render(declared, dns=names).items():
        again = said(lab, "nm1", 'printf %s "$1" | nmcli --offline connection modify connection.zone ""', text)
        # Newer releases write new names for two keys, and read both.
        again = again.replace("controller=", "master=").replace("port-type=", "slave-type=")
        ours = [line for line in text.splitlines() if line and not line.startswith("#")]
        assert [line for line in ours if line not in again.splitlines()] == [], path
        assert mode == "0600"


GENERATE = r"""
set -e
root=$(mktemp -d)
mkdir -p "$root/etc/netplan"
printf %s "$1" >"$root/etc/netplan/90-trial.yaml"
chmod 600 "$root/etc/netplan/90-trial.yaml"
netplan generate --root-dir "$root"
cd "$root/run/systemd/network"
for f in *.network; do sed "s/^/$f /" "$f"; done
rm -r "$root"
"""


@DECLARATIONS
def test_netplan_generates_from_what_we_write(lab: Lab, declared: NetworkSettings) -> None:
    """`netplan generate` accepts the file without a warning. Its files for networkd have the same settings as ours."""
    (text, _) = next(iter(netplan.render(declared).values()))
    made = said(lab, "np1", GENERATE, text).splitlines()
    words = ("Address=", "Bridge=", "Bond=", "VLAN=", "Destination=", "Gateway=", "Table=", "From=", "Priority=")
    ours = networkd.render(declared)
    for name, link in declared.links.items():
        if not link.kind.startswith("ovs-") or link.kind == "ovs-bridge":
            wanted = [line for line in ours[networkd.file_path(name, "network")].text.splitlines() if line.startswith(words)]
            assert [line for line in wanted if f"10-netplan-{name}.network {line}" not in made] == []
