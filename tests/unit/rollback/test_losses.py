"""What counts as a loss of a network change. The kernel makes each change, in a network namespace."""

from __future__ import annotations

import subprocess
from typing import TYPE_CHECKING

import pytest

from nornir_stack.rollback import scripts
from nornir_stack.rollback.losses import find_losses
from nornir_stack.rollback.snapshot import Snapshot, parse_snapshot
from tests import ROOT

if TYPE_CHECKING:
    from pathlib import Path

# A rented server with a guest, a virtual IP and a routing daemon.
SERVER = """
ip link add wan0 mtu 9000 type veth peer name cable; ip link add br0 type bridge; ip link add tap0 type veth peer name guest
ip link set tap0 master br0
for link in lo wan0 cable br0 tap0 guest; do ip link set $link up; done
ip address add 198.51.100.10/26 dev wan0; ip address add 198.51.100.20/32 dev wan0; ip address add 2001:db8::2/64 dev wan0 nodad
ip address add 10.1.0.7/24 dev cable valid_lft 600 preferred_lft 600
ip route add default via 198.51.100.1; ip -6 route add default via fe80::1 dev wan0
ip route prepend 198.51.100.0/26 via 198.51.100.1
ip route add 192.0.2.77 dev tap0; ip route add 10.9.0.0/16 via 198.51.100.2 proto bird; ip route add blackhole 10.8.0.0/16 table 7
ip rule add from 198.51.100.10 table 7 priority 700
echo 1 >/proc/sys/net/ipv4/ip_forward
for link in wan0 tap0; do echo 1 >/proc/sys/net/ipv4/conf/$link/proxy_arp; done
echo 1 >/proc/sys/net/ipv6/conf/all/forwarding; echo 1 >/proc/sys/net/ipv6/conf/wan0/proxy_ndp
ip neighbour add proxy 2001:db8::77 dev wan0
nft 'add table inet guests; add table ip nornir_stack_external'
iptables -t nat -A POSTROUTING -j MASQUERADE; iptables -t nat -A OUTPUT -j ACCEPT
iptables -A FORWARD -m comment --comment nornir_stack_external -j ACCEPT
"""
MOVE = """
ip address flush dev wan0 scope global; ip -6 route flush dev wan0
ip link add br1 mtu 9000 type bridge; ip link set wan0 master br1; ip link set br1 up
ip address add 198.51.100.10/26 dev br1
ip route add default via 198.51.100.1; ip route prepend 198.51.100.0/26 via 198.51.100.1
"""
MOVE_IPV6 = "ip address add 2001:db8::2/64 dev br1 nodad; ip -6 route add default via fe80::1 dev br1"
SWAP = "ip route delete 198.51.100.0/26 via 198.51.100.1; ip route append 198.51.100.0/26 via 198.51.100.1"
# The change, and the beginning of each loss.
LOSSES = {
    MOVE: ["the address 2001:db8::2/64 of wan0", "the route to ::/0 via fe80::1"],
    SWAP: ["the route to 198.51.100.0/26 via 198.51.100.1, because the one on its link now comes first"],
    "ip route replace default via 198.51.100.2": ["the route to 0.0.0.0/0 via 198.51.100.1"],
    "ip route delete 10.8.0.0/16 table 7": ["the route to 10.8.0.0/16 in table 7 that rejects"],
    "ip route delete 192.0.2.77": ["the route to 192.0.2.77/32 on its link"],
    "ip -6 route delete default": ["the route to ::/0 via fe80::1"],
    "ip address delete 10.1.0.7/24 dev cable": ["the address 10.1.0.7/24 of cable"],
    "ip link set cable down": ["the link cable, which is down"],
    "ip rule delete priority 700": ["the policy rule with the priority 700"],
    "ip link set tap0 nomaster": ["the port tap0 of br0"],
    "ip link set wan0 mtu 1400": ["the MTU 9000 of wan0"],
    "echo 0 >/proc/sys/net/ipv4/ip_forward": ["forwarding"],
    "echo 0 >/proc/sys/net/ipv6/conf/all/forwarding": ["forwarding"],
    "echo 0 >/proc/sys/net/ipv4/conf/wan0/forwarding": ["forwarding"],
    "echo 0 >/proc/sys/net/ipv4/conf/wan0/proxy_arp": ["forwarding"],
    "echo 0 >/proc/sys/net/ipv6/conf/wan0/proxy_ndp": ["forwarding"],
    "ip neighbour delete proxy 2001:db8::77 dev wan0": ["the proxy entry for 2001:db8::77 on wan0"],
    "nft delete table inet guests": ["the packet filter 'inet guests'"],
    "iptables -t nat -F": ["the packet filter 'iptables nat'"],
}
NO_LOSSES = {
    "all moves to a bridge": MOVE + MOVE_IPV6,
    "a guest ends": "ip link delete tap0",
    "a program deletes one of its rules": "iptables -t nat -F OUTPUT",
    "the library deletes its own rules": "nft delete table ip nornir_stack_external; iptables -F FORWARD",
    "a virtual IP leaves": "ip address delete 198.51.100.20/32 dev wan0",
    "a daemon takes its route back": "ip route delete 10.9.0.0/16",
    "a new lease": "ip address flush dev cable; ip address add 10.1.0.8/24 dev cable valid_lft 600 preferred_lft 600",
    "a second default route": "ip route add default via 198.51.100.2 metric 900",
}


def in_namespace(script: str) -> str:
    command = ["unshare", "--net", "--mount", "sh", "-c", f"mount -t sysfs sysfs /sys; {SERVER}{script}"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.stderr == ""
    return done.stdout


def take_snapshots(change: str) -> tuple[Snapshot, Snapshot]:
    before, after = in_namespace(f"({scripts.SNAPSHOT}); echo ==\n{change}\n({scripts.SNAPSHOT})").split("==\n")
    return parse_snapshot(before), parse_snapshot(after)


@pytest.mark.heavy
@pytest.mark.parametrize("change", LOSSES)
def test_a_loss_is_found_unless_the_dry_run_names_it(change: str) -> None:
    before, after = take_snapshots(change)
    losses = find_losses(before, after, ["networkctl reload"])
    assert len(losses) == len(LOSSES[change]), losses
    assert all(map(str.startswith, losses, LOSSES[change], strict=False)), losses
    announcement = ["2001:db8::2/64 is not declared", "::/0 goes away"] if change == MOVE else [change]
    assert find_losses(before, after, announcement) == []


@pytest.mark.heavy
@pytest.mark.parametrize("name", NO_LOSSES)
def test_what_moves_or_belongs_to_other_programs_is_no_loss(name: str) -> None:
    assert find_losses(*take_snapshots(NO_LOSSES[name]), []) == []


@pytest.mark.heavy
def test_a_rollback_restores_forwarding_and_the_order_of_routes(tmp_path: Path) -> None:
    """The kernel uses the first route. With the other order, the neighbours of a rented server cannot be reached."""
    functions = (ROOT / "nornir_stack/rollback/network_state.sh").read_text()
    forwarding = "/proc/sys/net/ipv4/ip_forward"
    trial = f"save_network {tmp_path}/saved; {SWAP}; echo 0 >{forwarding}; restore_network {tmp_path}/saved 2"
    output = in_namespace(f"{functions}\n{trial}; cat {forwarding}; ip route get 198.51.100.30")
    assert output.startswith("1\n198.51.100.30 via 198.51.100.1 ")


@pytest.mark.heavy
def test_a_rollback_restores_what_the_host_forwarded(tmp_path: Path) -> None:
    functions = (ROOT / "nornir_stack/rollback/network_state.sh").read_text()
    damage = "\n".join(change for change in LOSSES if "proxy" in change or "forwarding" in change)
    trial = f"save_network {tmp_path}/saved; {damage}; nft flush ruleset; restore_network {tmp_path}/saved 2 >/dev/null"
    assert find_losses(*take_snapshots(f"{functions}\n{trial}"), []) == []


def test_a_host_without_iproute2_has_nothing_to_lose() -> None:
    assert find_losses(parse_snapshot(""), parse_snapshot(""), []) == []
