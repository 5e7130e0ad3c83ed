"""Rules and routes for the public networks behind a hypervisor."""

from __future__ import annotations

import subprocess
import sys
from dataclasses import replace
from importlib import import_module
from ipaddress import ip_network
from typing import TYPE_CHECKING

import pytest
from nornir.core.inventory import Defaults, Host

from nornir_stack.chains.chain import Chain
from nornir_stack.connections.plugins import register_connections
from nornir_stack.errors import RefusedError
from nornir_stack.execution.chain_parts import Stage
from nornir_stack.inventory.network_settings import Network
from nornir_stack.selection.selectors import all_hosts
from nornir_stack.tasks.networking.state.observe import LinkState, NetworkState, RouteState
from nornir_stack.tasks.vm.deploy_uplinks import check_routes, routed_vm_networks, unit_file, uplink_rules
from nornir_stack.tasks.vm.uplinks.firewall_rules import Isolation, PublicNetwork, proxied_routes, rules
from nornir_stack.tasks.vm.uplinks.proxy_arp import proxy_arp_interfaces
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

OWN = "111.0.0.0/28"
PROXY = PublicNetwork("proxy_arp", "peth0", "virbr2", (OWN,), "111.0.0.1", ("203.0.113.0/24",))
BRIDGED = PublicNetwork("bridged", "peth1", "br0", ("198.51.100.16-198.51.100.20", "198.51.100.9"))
ROUTED = PublicNetwork("routed", "peth0", "virbr3", ("111.0.1.0/29",), "111.0.1.1")


def route(target: str, link: str, via: str = "") -> RouteState:
    return RouteState(ip_network(target), via, link)


@pytest.mark.heavy
@pytest.mark.parametrize("networks", [[PROXY], [BRIDGED], [ROUTED], [PROXY, ROUTED, BRIDGED], []])
def test_nft_accepts_the_rules(networks: Sequence[PublicNetwork]) -> None:
    """For each mode, for all modes, and for none. A second load gives the same rules."""
    script = 'f=$(mktemp); cat >"$f"; nft -f "$f" && nft list ruleset && echo == && nft -f "$f" && nft list ruleset; rm "$f"'
    done = subprocess.run(
        ["unshare", "--net", "sh", "-c", script], input=rules(networks), capture_output=True, text=True, check=False
    )
    assert done.stderr == ""
    first, _, second = done.stdout.partition("==\n")
    assert first == second
    assert ("table arp" in first) == (PROXY in networks)
    assert ("table bridge" in first) == (BRIDGED in networks)


def test_rules_allow_only_own_addresses() -> None:
    """The rules keep others from using the public addresses, and protect the gateway address."""
    text = rules([PROXY])
    for line in (
        f'iifname "peth0" arp saddr ip {{ {OWN} }} drop',
        f'iifname "virbr2" ip saddr != {{ {OWN} }} drop',
        'iifname "virbr2" ip daddr 111.0.0.1 ct state new reject with icmp admin-prohibited',
    ):
        assert line in text


def test_routed_vm_networks_are_reachable() -> None:
    """The other networks of VMs cannot be reached from outside."""
    cidrs = {"data": "10.0.32.0/24", "control": "10.0.33.0/24", "six": "fd00::/64"}
    plan = {name: Network(cidr=ip_network(cidr)) for name, cidr in cidrs.items()}
    routed = {"mode": "route", "address": "10.0.32.1"}
    settings = {"networks": {"data": routed, "inner": {**routed, "network": "six"}, "control": {"mode": "isolated"}}}
    routed_networks = routed_vm_networks(Host("h", data={"hypervisor": settings}, defaults=Defaults()), plan)
    assert routed_networks == ["10.0.32.0/24"]
    assert f"ip daddr {{ {OWN}, 10.0.32.0/24 }} accept" in rules([PROXY], routed_networks)


# An outside host, a hypervisor with a forwarded port, and its VM behind NAT. A refused connection means that packets arrive.
FORWARDED_PORT = """
set -e
mkdir -p /run/netns
trap 'for n in out vm; do ip netns delete "$n-$$"; done' EXIT
for n in out vm; do ip netns add "$n-$$"; done
ip link add peth0 type veth peer name o0 netns "out-$$"
ip link add virbr0 type veth peer name v0 netns "vm-$$"
ip -n "out-$$" address add 203.0.113.9/24 dev o0; ip -n "out-$$" link set o0 up
ip -n "vm-$$" address add 192.168.122.10/24 dev v0; ip -n "vm-$$" link set v0 up
ip -n "vm-$$" route add default via 192.168.122.1
ip address add 203.0.113.10/24 dev peth0; ip address add 192.168.122.1/24 dev virbr0
for d in lo peth0 virbr0; do ip link set $d up; done
echo 1 >/proc/sys/net/ipv4/ip_forward
nft 'table ip pf { chain pre { type nat hook prerouting priority dstnat; iifname "peth0" tcp dport 8080 dnat to 192.168.122.10:80; }; }'
nft -f -
ip address add 203.0.113.6/24 dev peth0
ip netns exec "out-$$" "$1" -c '
import socket, sys
for target in (("203.0.113.10", 8080), ("203.0.113.6", 9), ("192.168.122.10", 80)):
    try:
        socket.create_connection(target, timeout=2)
    except ConnectionRefusedError:
        print("reached")
    except OSError:
        print("not reached")
'
"""


@pytest.mark.heavy
def test_forwarded_ports_and_later_addresses_work() -> None:
    """Ports that the host forwards to VMs behind NAT stay reachable, and so does an address that the interface gets later."""
    command = ["unshare", "--net", "--mount", "sh", "-c", FORWARDED_PORT, "sh", sys.executable]
    done = subprocess.run(command, input=rules([PROXY]), capture_output=True, text=True, check=False)
    assert done.stderr == ""
    assert done.stdout.split("\n")[:2] == ["reached", "reached"]


# After the rules, the host gets a guest behind a bridge and a second network. Print whom an outside host reaches.
LATER_GUEST = """
set -e
mkdir -p /run/netns; mount -t tmpfs none /run/netns
for n in out guest lan; do ip netns add $n; done
nft -f -
echo 1 >/proc/sys/net/ipv4/ip_forward
ip link add peth0 type veth peer name eth0 netns out; ip link add tap0 type veth peer name eth0 netns guest
ip link add vmbr0 type bridge; ip link set tap0 master vmbr0
ip link add cable type veth peer name eth0 netns lan; ip link add eth1 link cable type macvlan
for link in peth0 tap0 vmbr0 cable eth1; do ip link set $link up; done
join() {
    ip address add $3.1/24 dev $2; ip -n $1 address add $3.2/24 dev eth0
    ip -n $1 link set eth0 up; ip -n $1 route add default via $3.1
}
join out peth0 203.0.113; join guest vmbr0 192.0.2; join lan eth1 10.5.0
if ip netns exec out ping -c 1 -W 1 192.0.2.2 >/dev/null; then echo guest; fi
if ip netns exec out ping -c 1 -W 1 10.5.0.2 >/dev/null; then echo lan; fi
"""


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("isolation", "reached"),
    [
        (Isolation(), ["guest"]),
        (Isolation(was_router=True), ["guest", "lan"]),
        (Isolation(was_router=True, declared_networks=("10.5.0.0/24",)), ["guest"]),
    ],
)
def test_guests_of_others_stay_reachable(isolation: Isolation, reached: list[str]) -> None:
    """Other networks are reached only if the host was a router before, and the inventory does not call them private."""
    command = ["unshare", "--net", "--mount", "sh", "-c", LATER_GUEST]
    done = subprocess.run(command, input=rules([ROUTED], (), isolation), capture_output=True, text=True, check=False)
    assert (done.stderr, done.stdout.split()) == ("", reached)


def test_proxy_arp_never_works_without_rules() -> None:
    """The unit loads the rules, then enables proxy ARP. It stops in the reverse order."""
    text = unit_file(["peth0"])
    assert text.index("nft -f") < text.index("blackhole") < text.index("echo 1 >/proc/sys/net/ipv4/conf/peth0/proxy_arp")
    stop = text[text.index("ExecStop") :]
    assert stop.index("echo 0 >") < stop.index("ip rule delete") < stop.index("nft delete table")
    assert "firewalld" not in text.partition("PartOf=")[2]  # changes only its own table
    assert "PartOf=nftables.service\n" in text  # flushes every table
    assert "WantedBy=multi-user.target nftables.service\n" in text
    assert proxy_arp_interfaces(unit_file(["peth0", "eth1"])) == ["peth0", "eth1"]
    assert proxy_arp_interfaces(unit_file([])) == []


def test_foreign_proxy_arp_routes_are_listed() -> None:
    """The kernel would answer for all routes through other interfaces. The own range must lead to the bridge."""
    now = NetworkState(
        links={name: LinkState(name) for name in ("peth0", "virbr2", "eth1")},
        routes=(
            route(OWN, "virbr2"),
            route("203.0.113.0/24", "peth0"),
            route("10.0.0.0/8", "eth1"),
            route("0.0.0.0/0", "eth1", "10.0.0.1"),
        ),
    )
    assert [str(one.target) for one in proxied_routes(now, "peth0")] == [OWN, "10.0.0.0/8", "0.0.0.0/0"]
    assert check_routes(PROXY, now, "h") == ["10.0.0.0/8 by eth1", "0.0.0.0/0 by eth1"]
    with pytest.raises(RefusedError, match="leads to eth1, not to virbr2"):
        check_routes(PROXY, replace(now, routes=now.routes[1:]), "h")
    more = route("111.0.0.8/29", "eth1")  # is more specific for half of the range
    assert check_routes(PROXY, replace(now, routes=(*now.routes, more)), "h") == ["10.0.0.0/8 by eth1", "0.0.0.0/0 by eth1"]


def test_rules_are_loaded_before_forwarding(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The same unit does both, in this order. A dry run shows it."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    now = NetworkState(links={name: LinkState(name) for name in ("peth0", "virbr2")}, routes=(route(OWN, "virbr2"),))
    monkeypatch.setattr(import_module("nornir_stack.tasks.vm.deploy_uplinks"), "read_network", lambda _: now)
    monkeypatch.setattr(import_module("nornir_stack.tasks.vm.deploy_uplinks"), "has_nft_tables", lambda *_: False)
    register_connections()
    uplink = {"mode": "routed", "interface": "peth0", "bridge": "virbr2"}
    nr = fleet({"hypervisor": ["h"]}, {"h": {"connection": "local", "uplinks": {"networks": {"external": uplink}}}})
    nr.inventory.defaults.data["networks"] = {
        "external": {"cidr": OWN, "kind": "public", "gateway": "111.0.0.1", "bridge": "br-ex"}
    }
    nr.inventory.hosts["h"].defaults = nr.inventory.defaults
    report = Chain("c", Stage("s", [uplink_rules], all_hosts)).run(nr, dry_run=True)
    nr.close_connections()
    task = report.stage("s").host("h").tasks[0]
    assert task.error == ""
    change = task.changes[0]
    assert "systemctl restart nornir-stack-external.service" in change
    start = next(line for line in task.diff.splitlines() if "ExecStart=" in line)  # also at boot
    assert start.index("nft -f") < start.index("echo 1 >/proc/sys/net/ipv4/ip_forward")
