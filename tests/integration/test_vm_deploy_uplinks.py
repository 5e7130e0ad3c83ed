"""Public networks in each mode: a client outside reaches an instance through two hosts.

up1 is the upstream router, host1 the physical host, net1 the network node with Open vSwitch, and inst1 an instance behind it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import Node, apply_with_rollback, command
from nornir_stack.chains.chain import Chain
from nornir_stack.execution.chain_parts import Stage
from nornir_stack.results.status import Status
from nornir_stack.selection.selectors import role
from nornir_stack.tasks.networking.devices.ovs_bridge import open_vswitch
from nornir_stack.tasks.networking.links import links
from nornir_stack.tasks.vm.deploy_uplinks import PublicRanges, deploy_uplinks, load_uplink_rules, uplink_rules
from tests.integration.cloud_lab import enter
from tests.integration.conftest import nornir
from tests.integration.docker import start_docker

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir.core.task import Task

    from nornir_stack.lab import Lab
    from nornir_stack.reports.report import Report
    from nornir_stack.results.task_result import Result

CARDS = {
    "up1": {"out1": "outside"},
    "host1": {"peth0": "outside", "vnet0": "inside"},
    "net1": {"eth2": "inside", "tap5": "instances"},
    "inst1": {"eth0": "instances"},
}
ROLES = {"router": ["up1"], "hypervisor": ["host1"], "network": ["net1"], "instance": ["inst1"]}
OUTSIDE = "203.0.113.1"
HOST = "203.0.113.10"
SINGLE = "203.0.113.77"  # an additional address of the physical host
FOREIGN = "192.0.2.7"  # an address of the physical host outside of the public network
# A second run must not change this. Start times are in microseconds after the boot.
STATE = r"""
ip -o -4 address; ip -4 route show table all; ip -6 route show | grep -v ^fe80; ip rule; ip -6 rule; nft -s list ruleset
grep -H . /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv4/conf/*/proxy_arp
ovs-vsctl show 2>/dev/null; cat /etc/systemd/network/* /etc/nornir-stack/*
systemctl show -p ActiveEnterTimestampMonotonic systemd-networkd openvswitch-switch nornir-stack-external
"""


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    """Start the hosts, with Open vSwitch on the network node."""
    lab = boot(*CARDS, image="network", nics=CARDS)
    inside(lab, "host1", f"ip address add {FOREIGN}/24 dev lo")
    report = run(lab, "routed", Chain("ready", Stage("ovs", [open_vswitch], role("network"))))
    assert report.ok, problems(report)
    return lab


def inside(lab: Lab, node: str, script: str) -> str:
    return lab.enter(node, "sh", "-c", script).stdout.strip()


def state(lab: Lab) -> dict[str, str]:
    return {node: inside(lab, node, STATE) for node in CARDS}


def inventory(mode: str) -> dict[str, dict[str, Any]]:
    """Return the data of each host for this mode of the uplink."""
    routed = mode != "bridged"
    public: dict[str, Any] = {"kind": "public", "bridge": "br-ex", "static": {"inst1": instance(mode)}}
    if routed:
        public |= {"cidr": "111.0.0.0/28", "gateway": "111.0.0.1"}
    else:
        public |= {
            "cidr": "203.0.113.0/24",
            "gateway": OUTSIDE,
            "floating": [{"first": "203.0.113.100", "last": "203.0.113.120"}],
        }
    networks = {"external": public, **({"outside": {"cidr": "203.0.113.0/24"}} if routed else {})}
    card = {"addresses": [f"{instance(mode)}/{'28' if routed else '24'}"], "tx_checksum_offload": False}
    uplink: dict[str, Any] = {"mode": mode, "interface": "peth0", "bridge": "virbr2", "next_hop": HOST}
    if mode == "nat":
        uplink["addresses"] = {SINGLE: instance(mode)}
    out = [{"to": "203.0.113.0/24", "via": "111.0.0.1"}] if routed else []
    return {
        "defaults": {"networks": networks},
        "up1": {
            "router": {"dialect": "linux"},
            "networking": {"links": {"out1": {"addresses": [f"{OUTSIDE}/24"], "tx_checksum_offload": False}}},
        },
        "host1": {
            "uplinks": {"networks": {"external": uplink}},
            "networking": {
                "links": {"peth0": {"addresses": [f"{HOST}/24"]}, "virbr2": {"kind": "bridge", "ports": ["vnet0"]}},
            },
        },
        "net1": {
            "networking": {
                "links": {"br-ex": {"kind": "ovs-bridge", "ports": ["eth2", "tap5"]}},
                "routes": [{"to": public["cidr"], "link": "br-ex"}],
            },
        },
        "inst1": {"networking": {"links": {"eth0": card}, "routes": out}},
    }


def instance(mode: str) -> str:
    return "203.0.113.98" if mode == "bridged" else "111.0.0.5"


def run(lab: Lab, mode: str, chain: Chain | None = None, *, dry_run: bool = False) -> Report:
    with nornir(lab, ROLES, inventory(mode)) as nr:
        return (chain or deploy_uplinks()).run(nr, dry_run=dry_run)


def settled(lab: Lab, mode: str) -> Report:
    """Configure the instance's address, then run the chain."""
    instance = run(lab, mode, Chain("ready", Stage("instance", [links], role("instance"))))
    assert instance.ok, problems(instance)
    report = run(lab, mode)
    assert report.ok, problems(report)
    return report


def bring(lab: Lab, mode: str) -> Report:
    """Configure the instance's address, run the chain, and assert that a second run changes nothing."""
    report = settled(lab, mode)
    before = state(lab)
    again = run(lab, mode)
    assert again.ok, problems(again)
    assert again.changed == ()
    assert state(lab) == before
    return report


def problems(report: Report) -> list[str]:
    return [problem for stage in report.stages for problem in stage.problems]


def reached(lab: Lab, address: str) -> None:
    """Assert that the instance answers ping, TCP and ssh from outside.

    The instance sees the client's own address. The client gets the instance's own host key.
    """
    capture = "tcpdump -lni eth0 -c 4 'icmp[icmptype] == icmp-echo or tcp dst port 22' 2>/dev/null & sleep 0.5"
    ask = f"ip neigh flush dev out1; ping -c3 -W3 {address} && nc -z -w5 {address} 22 && ssh-keyscan -T 10 -t ed25519 {address}"
    inside(lab, "inst1", f"({capture}; wait) >/tmp/capture 2>&1 & echo")
    said = inside(lab, "up1", ask)
    known = (lab.spec.state / "known_hosts").read_text()
    key = next(line.split()[-1] for line in known.splitlines() if line.startswith("inst1,"))
    assert f"{address} ssh-ed25519 {key}" in said, said
    seen = inside(lab, "inst1", "cat /tmp/capture")
    assert f"IP {OUTSIDE} > {address}: ICMP echo request" in seen, seen
    assert f"> {address}.22: Flags [S]" in seen or "ICMP" in seen, seen


def asked_for(lab: Lab, address: str) -> str:
    """Return the ARP packets on the outside network while up1 asks for an address."""
    route = f"ip route replace {address}/32 dev out1"
    capture = "timeout 4 tcpdump -lni out1 arp 2>/dev/null & sleep 0.5"
    return inside(
        lab, "up1", f"{route}; {capture}; ping -c2 -W1 {address} >/dev/null; wait; ip route delete {address}/32 dev out1"
    )


def test_routed(lab: Lab) -> None:
    """The upstream router routes the public network to the host. The host forwards only packets of this network."""
    report = bring(lab, "routed")
    assert report.value(load_uplink_rules, "host1") == PublicRanges({"external": ("111.0.0.0/28",)})
    reached(lab, instance("routed"))
    assert "via 203.0.113.10" in inside(lab, "up1", "ip route show 111.0.0.0/28")
    # instances get no answer from the gateway
    assert "1 received" not in inside(lab, "inst1", "ping -c1 -W1 111.0.0.1")
    # packets with a foreign source address do not leave
    inside(lab, "inst1", "ip address add 198.51.100.9/32 dev lo")
    assert "1 received" not in inside(lab, "inst1", f"ping -c1 -W1 -I 198.51.100.9 {OUTSIDE}")
    inside(lab, "inst1", "ip address delete 198.51.100.9/32 dev lo")
    # the host does not forward to an address outside the network, although it has a route
    inside(lab, "up1", f"ip route replace {FOREIGN}/32 via {HOST}; ip route replace 10.99.9.9/32 via {HOST}")
    inside(lab, "host1", "ip route replace 10.99.9.9/32 dev virbr2")
    inside(lab, "inst1", "timeout 4 tcpdump -lni eth0 host 10.99.9.9 or arp host 10.99.9.9 >/tmp/strays 2>/dev/null & echo")
    assert "1 received" not in inside(lab, "up1", "ping -c2 -W1 10.99.9.9")
    assert inside(lab, "inst1", "cat /tmp/strays") == ""
    inside(lab, "host1", "ip route delete 10.99.9.9/32 dev virbr2")
    inside(lab, "up1", f"ip route delete {FOREIGN}/32; ip route delete 10.99.9.9/32")


def test_proxy_arp(lab: Lab) -> None:
    """The host answers ARP requests for the public network, and for no other address. Without its firewall rules it would."""
    report = bring(lab, "proxy_arp")
    answers = report.value(load_uplink_rules, "host1")
    assert f"{lab.spec.network} by host0" in answers.blocked_proxy_arp_routes
    assert "via" not in inside(lab, "up1", "ip route show 111.0.0.0/28")  # the static route of the mode `routed` was removed
    inside(lab, "up1", "ip route replace 111.0.0.0/28 dev out1")
    mac = inside(lab, "host1", "cat /sys/class/net/peth0/address")
    assert f"Reply 111.0.0.5 is-at {mac}" in asked_for(lab, "111.0.0.5")
    reached(lab, instance("proxy_arp"))

    management = lab.spec.host("net1").address.partition("/")[0]
    for foreign in (management, "198.51.100.200"):
        seen = asked_for(lab, foreign)
        assert f"who-has {foreign} tell" in seen
        assert f"Reply {foreign}" not in seen, seen
    # An address that the host gets later is answered, in any network. networkd leaves the limit alone.
    inside(lab, "host1", "systemctl restart systemd-networkd; networkctl reconfigure peth0; sleep 3")
    inside(lab, "host1", "ip address add 100.70.0.7/24 dev peth0")
    assert f"Reply 100.70.0.7 is-at {mac}" in asked_for(lab, "100.70.0.7")
    assert f"Reply {management}" not in asked_for(lab, management)
    inside(lab, "host1", "ip address delete 100.70.0.7/24 dev peth0")
    # Without the rules, the host answers the same request.
    inside(lab, "host1", "systemctl stop nornir-stack-external")
    assert inside(lab, "host1", "cat /proc/sys/net/ipv4/conf/peth0/proxy_arp") == "0"
    inside(lab, "host1", "echo 1 >/proc/sys/net/ipv4/conf/peth0/proxy_arp")
    assert f"Reply {management} is-at {mac}" in asked_for(lab, management)
    mended = run(lab, "proxy_arp")
    assert mended.ok, problems(mended)
    assert f"Reply {management}" not in asked_for(lab, management)

    # After a reboot, the rules are loaded before the host answers ARP requests.
    lab.stop("host1")
    lab.start("host1")
    inside(lab, "host1", f"ip address add {FOREIGN}/24 dev lo")
    assert run(lab, "proxy_arp").changed == ()
    reached(lab, instance("proxy_arp"))
    assert f"Reply {management}" not in asked_for(lab, management)
    inside(lab, "up1", "ip route delete 111.0.0.0/28 dev out1")


def test_a_change_that_ends_proxy_arp_is_rolled_back(lab: Lab) -> None:
    """Its dry run shows only the name of a script, which also deletes the table of another program."""
    settled(lab, "proxy_arp")
    enter(lab, "host1", "nft add table inet guests")
    damage = "echo 0 >/proc/sys/net/ipv4/conf/peth0/proxy_arp; nft delete table inet guests"
    enter(lab, "host1", f"echo '{damage}' >/run/damage")

    def change(task: Task) -> Result[None]:
        node = Node(task)
        apply_with_rollback(node, [command("sh", "/run/damage")], timeout=20)
        return node.result()

    report = run(lab, "proxy_arp", Chain("damage", Stage("change", [change], role("hypervisor"))))
    assert "peth0/proxy_arp); the packet filter 'inet guests'" in report.stage("change").host("host1").error
    enter(lab, "host1", "nft delete table inet guests")
    assert run(lab, "proxy_arp").changed == ()


def test_a_single_address(lab: Lab) -> None:
    """The instance answers at the address, also after nftables restarts and after a boot. Another mode gives it up."""
    bring(lab, "nat")
    key = inside(lab, "inst1", "ssh-keyscan -t ed25519 127.0.0.1").split()[-1]
    scan = f"ip neigh flush dev out1; ping -c 1 -w 20 {SINGLE} && ssh-keyscan -T 10 -t ed25519 {SINGLE}"
    assert key in inside(lab, "up1", scan)
    enter(lab, "host1", "systemctl start nftables && systemctl restart nftables")
    assert key in inside(lab, "up1", scan)
    lab.stop("host1")
    lab.start("host1")
    inside(lab, "host1", f"systemctl is-system-running --wait; ip address add {FOREIGN}/24 dev lo")
    assert key in inside(lab, "up1", scan)
    assert run(lab, "nat").changed == ()
    bring(lab, "proxy_arp")
    assert f"Reply {SINGLE}" not in asked_for(lab, SINGLE)


def test_bridged(lab: Lab) -> None:
    """The NIC is a port of the bridge, and the bridge has its address. ARP from instances leaves only for their own range."""
    bring(lab, "bridged")
    assert HOST in inside(lab, "host1", "ip -o address show dev virbr2")
    assert inside(lab, "host1", "ip -o -4 address show dev peth0") == ""
    assert inside(lab, "host1", "cat /proc/sys/net/ipv4/conf/peth0/proxy_arp") == "0"
    assert "fwmark" not in inside(lab, "host1", "ip rule")
    reached(lab, instance("bridged"))
    assert "1 received" in inside(lab, "up1", f"ping -c1 -W2 {HOST}")
    # an instance's ARP replies for an address outside the range do not leave
    inside(lab, "inst1", "ip address add 203.0.113.250/32 dev eth0")
    assert "Reply 203.0.113.250" not in asked_for(lab, "203.0.113.250")
    inside(lab, "inst1", "ip address delete 203.0.113.250/32 dev eth0")


def test_a_range_that_leads_nowhere_is_not_answered_for(lab: Lab) -> None:
    """If the route to the public network does not lead to the bridge, the task refuses and changes nothing."""
    chain = Chain("only the rules", Stage("rules", [uplink_rules], role("hypervisor")))
    settled(lab, "bridged")
    before = state(lab)
    report = run(lab, "proxy_arp", chain)
    told = report.stage("rules").host("host1")
    assert told.status is Status.FAILED
    assert "the route to 111.0.0.0/28 leads to " in told.error
    assert state(lab) == before


def test_a_dry_run_touches_nothing(lab: Lab) -> None:
    """A dry run of the whole chain ends with exit code 3 and changes nothing."""
    settled(lab, "bridged")
    before = state(lab)
    report = run(lab, "routed", dry_run=True)
    assert report.exit_code == 3
    assert state(lab) == before


def test_next_to_docker(lab: Lab) -> None:
    """A Docker that comes later does not cut the instance off. Both the instance and the container answer, also after a boot."""
    settled(lab, "bridged")
    start_docker(lab, "host1")
    enter(lab, "host1", "echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables")
    assert "-P FORWARD DROP" in inside(lab, "host1", "iptables -S FORWARD")
    reached(lab, instance("bridged"))
    for mode in ("bridged", "routed"):
        bring(lab, mode)
        reached(lab, instance(mode))
        assert inside(lab, "up1", f"nc -w 3 {HOST} 8080 </dev/null") == "from the container"
    lab.stop("host1")
    lab.start("host1")
    inside(lab, "host1", "systemctl is-system-running --wait")
    reached(lab, instance("routed"))
