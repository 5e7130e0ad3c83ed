"""Limit proxy ARP to the public networks, without knowing the addresses of the host.

The kernel looks up the route to the address in an ARP request. It answers if the address is its own, or if the route leads through
another interface. nftables cannot tell the two apart, because its family `arp` has no `fib`. So nftables only marks the requests
that are not for a public network, and two policy rules let a marked request find nothing but the host's own addresses.
"""

import re

from nornir_stack import Command, sh
from nornir_stack.tasks.networking.door import NetworkState

MARK = "0x6e617270"  # "narp" in ASCII. Only ARP requests get it
# By priority. The first is for hosts that have moved the kernel's own rule for the table `local`, as those with VRFs do.
_ACTIONS = {8: "table local", 9: "blackhole"}


def start_lines(interface: str) -> list[str]:
    """Return the shell commands that enable proxy ARP after its limit. They may run twice."""
    return [*_add_limit(interface), f"echo 1 >{_sysctl(interface)}"]


def stop_lines(interface: str) -> list[str]:
    """Return the shell commands that disable proxy ARP before its limit."""
    return [f"echo 0 >{_sysctl(interface)}", *_delete_limit(interface)]


def proxy_arp_interfaces(unit: str) -> list[str]:
    """Return the interfaces for which a unit file enables proxy ARP."""
    return re.findall(r"echo 1 >/proc/sys/net/ipv4/conf/([^/\s]+)/proxy_arp", unit.partition("ExecReload")[0])


def is_limited(interface: str, state: NetworkState) -> bool:
    """Tell whether the host has the policy rules for an interface."""
    ours = [rule for rule in state.rules if {MARK, interface} <= set(rule.split())]
    return {int(rule.partition(":")[0]) for rule in ours} == set(_ACTIONS)


def set_proxy_arp(interface: str, *, enabled: bool, limited: bool) -> list[Command]:
    """Return the commands that give an interface this state."""
    switch = sh('echo "$2" >"$1"', _sysctl(interface), str(int(enabled)))
    # A rollback has added the rules again, but without their protocol.
    limit = sh("; ".join([*_delete_limit(interface), *(_add_limit(interface) if limited else [":"])]))
    return [limit, switch] if enabled else [switch, limit]


def _add_limit(interface: str) -> list[str]:
    """Add the rules as the kernel's. systemd-networkd deletes all others that it does not know."""
    lines = []
    for priority, action in _ACTIONS.items():
        rule = _select(interface, priority)
        lines.append(f"ip rule show {rule} | grep -q . || ip rule add {rule} {action} protocol kernel")
    return lines


def _delete_limit(interface: str) -> list[str]:
    return [f"ip rule delete {_select(interface, priority)} 2>/dev/null" for priority in reversed(_ACTIONS)]


def _select(interface: str, priority: int) -> str:
    return f"priority {priority} iif {interface} fwmark {MARK}"


def _sysctl(interface: str) -> str:
    return f"/proc/sys/net/ipv4/conf/{interface}/proxy_arp"
