"""Apply network settings to a host: once, again without a change, after a reboot, and with a rollback."""

from __future__ import annotations

import time
from contextlib import contextmanager
from difflib import unified_diff
from typing import TYPE_CHECKING, Any

from nornir_stack.chains.chain import Chain
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.lab import host_system as machine
from nornir_stack.results.status import Status
from nornir_stack.selection.selectors import role
from nornir_stack.tasks.networking.devices.ovs_bridge import open_vswitch
from nornir_stack.tasks.networking.links import links
from tests.integration.conftest import nornir

if TYPE_CHECKING:
    from collections.abc import Iterator

    from nornir_stack.lab import Lab
    from nornir_stack.reports.report import Report
    from nornir_stack.results.report_data import TaskReport

WITHIN = 8.0  # timeout of a change that is rolled back
GRACE = 20.0  # seconds for two busy cores
FAR = "10.78.0.1"  # the address of this machine for hosts that answer through their default route
# A bridge and a NIC, with routes and rules.
ROUTED: dict[str, Any] = {
    "links": {
        "br0": {"kind": "bridge", "ports": ["eth2"], "addresses": ["10.1.0.1/24", "fd00:1::1/64"]},
        "eth3": {"addresses": ["10.2.0.1/24"], "mtu": 1400},
    },
    "routes": [
        {"to": "10.9.0.0/16", "via": "10.8.0.1", "link": "br0"},  # before the route to its gateway
        {"to": "10.8.0.0/16", "link": "br0"},
        {"to": "default", "via": "10.2.0.254", "table": 100},
        {"to": "fd09::/48", "via": "fd00:1::9"},
    ],
    "rules": [{"source": "10.2.0.0/24", "table": 100, "priority": 1000}],
}
# Two Open vSwitch bridges with a patch between them. Then the first loses its address, and routes replace it.
EXTERNAL: dict[str, Any] = {
    "links": {
        "br-ex": {
            "kind": "ovs-bridge",
            "ports": ["eth2", "to-ex2"],
            "addresses": ["111.0.0.2/29"],
        },
        "br-ex2": {"kind": "ovs-bridge", "ports": ["eth3", "to-ex"]},
        "eth3": {"vlan": 30},
        "to-ex2": {"kind": "ovs-patch", "peer": "to-ex"},
        "to-ex": {"kind": "ovs-patch", "peer": "to-ex2"},
    },
    "routes": [{"to": "10.50.0.0/16", "via": "111.0.0.1"}],
}
WON_BACK: dict[str, Any] = {
    "links": {**EXTERNAL["links"], "br-ex": {**EXTERNAL["links"]["br-ex"], "addresses": []}},
    "routes": [{"to": "10.50.0.0/16", "via": "111.0.0.1", "link": "br-ex"}, {"to": "111.0.0.0/29", "link": "br-ex"}],
}
# This must stay the same after a second run and after a rollback.
STATE = r"""
ip -o -4 address; ip -4 route show table all; ip -6 route show | grep -v ^fe80; ip rule; ip -6 rule
for d in /sys/class/net/*; do echo $d $(readlink $d/master); done; ovs-vsctl show 2>/dev/null
cat /etc/systemd/network/* /etc/network/interfaces /etc/network/interfaces.d/* /etc/nornir-stack/* 2>/dev/null
cat /etc/netplan/* /etc/NetworkManager/system-connections/* 2>/dev/null
systemctl show -p ActiveEnterTimestampMonotonic systemd-networkd NetworkManager openvswitch-switch networking
"""
# With an Open vSwitch bridge, networkd must start after ovs-vswitchd created the bridge's device.
IN_ORDER = r"""
systemctl is-active --quiet systemd-networkd && ovs-vsctl br-exists br-ex || exit 0
started=$(systemctl show -P ExecMainStartTimestampMonotonic systemd-networkd)
ready=$(systemctl show -P ActiveEnterTimestampMonotonic ovs-vswitchd)
[ "$started" -ge "$ready" ] || echo "networkd started at $started, ovs-vswitchd was ready at $ready"
"""
PLAN = {"networks": {"external": {"cidr": "111.0.0.0/29", "kind": "public", "gateway": "111.0.0.1", "bridge": "br-ex"}}}


def inside(lab: Lab, node: str, script: str) -> str:
    return lab.enter(node, "sh", "-c", script).stdout.strip()


def state(lab: Lab, node: str) -> str:
    return inside(lab, node, STATE)


def switched(lab: Lab, *nodes: str) -> None:
    """Install Open vSwitch on these hosts."""
    install = Chain("install", Stage("ovs", [open_vswitch], role("network")))
    with nornir(lab, {"network": list(nodes)}) as nr:
        assert install.run(nr).ok


def run(
    lab: Lab, node: str, declared: dict[str, Any], *, dry_run: bool = False, within: float = 40
) -> tuple[Report, TaskReport]:
    chain = Chain("trial", Stage("links", [bind(links, timeout=within)], role("network")))
    with nornir(lab, {"network": [node]}, {"defaults": PLAN, node: {"networking": declared}}) as nr:
        report = chain.run(nr, dry_run=dry_run)
    return report, report.stage("links").host(node).tasks[0]


def bring(lab: Lab, node: str, declared: dict[str, Any]) -> None:
    """Apply the settings. Assert that a second run changes nothing."""
    report, told = run(lab, node, declared)
    assert report.ok, told.error
    before = state(lab, node)
    again, told = run(lab, node, declared)
    assert again.ok, told.error
    assert again.changed == (), told.diff
    assert state(lab, node) == before


def reboot(lab: Lab, node: str, declared: dict[str, Any]) -> None:
    """Reboot the host. Assert that its own files restore the declared state, and that a run changes nothing."""
    lab.stop(node)
    lab.start(node)  # ssh answers, but other links may still start
    end = time.monotonic() + GRACE
    while (told := run(lab, node, declared, dry_run=True)[1]).changed:
        assert time.monotonic() < end, told.diff
    report, told = run(lab, node, declared)
    assert report.ok, told.error
    assert report.changed == ()
    assert not (wrong := inside(lab, node, IN_ORDER)), wrong


def is_undone(lab: Lab, node: str, declared: dict[str, Any]) -> None:
    """Assert that the change is rolled back, that the error says so, and that the host has its previous state."""
    before = state(lab, node)
    report, told = run(lab, node, declared, within=WITHIN)
    assert told.status is Status.FAILED
    assert "the network change was rolled back" in told.error
    assert report.exit_code == 1
    after = state(lab, node)
    assert after == before, "\n".join(unified_diff(before.splitlines(), after.splitlines()))


def not_forwarding(lab: Lab, node: str) -> None:
    """Disable IP forwarding. A new network namespace inherits the setting of this machine."""
    lab.enter(node, "sysctl", "-w", "net.ipv4.ip_forward=0")
    assert inside(lab, node, "cat /proc/sys/net/ipv4/ip_forward") == "0"


@contextmanager
def asking_from_afar(lab: Lab, node: str) -> Iterator[None]:
    """Connect to the host from an address that the host reaches only through its default route."""
    address = lab.spec.host(node).address.partition("/")[0]
    machine.run("ip", "address", "add", f"{FAR}/32", "dev", lab.spec.bridge)
    machine.run("ip", "route", "add", address, "dev", lab.spec.bridge, "src", FAR)
    try:
        yield
    finally:
        machine.run("ip", "route", "delete", address, "dev", lab.spec.bridge)
        machine.run("ip", "address", "delete", f"{FAR}/32", "dev", lab.spec.bridge)
