"""The nftables rules that protect the provider's network from a hypervisor with public networks.

The host answers ARP only for its own ranges, and drops foreign ARP in both directions. It drops packets to other addresses, and
packets from instances with a foreign source address. Instances cannot connect to the gateway address of the host.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from nornir_stack.tasks.networking.observe import NetworkState, RouteState
from nornir_stack.tasks.networking.uplink_settings import UplinkMode

# Hosts have a table of this name. A new name would leave the old rules loaded.
TABLE = "nornir_stack_external"
FAMILIES = ("ip", "arp", "bridge")
# The source of an ARP probe, before a host uses an address (RFC 5227).
_ARP_PROBE = "0.0.0.0"  # noqa: S104  an address in a rule


@dataclass(frozen=True)
class PublicNetwork:
    """A public network behind a hypervisor.

    `ranges` are its own addresses. `gateway` is the host's address in it, or ''. `host_networks` are those of the addresses on
    the physical interface. For them the kernel answers ARP only with its own addresses, also with those that it gets later.
    """

    mode: UplinkMode
    interface: str
    bridge: str
    ranges: tuple[str, ...]
    gateway: str = ""
    host_networks: tuple[str, ...] = ()


def rules(networks: Sequence[PublicNetwork], routed_networks: Sequence[str] = ()) -> str:
    """Write a file for `nft -f` that replaces earlier rules in one transaction.

    Args:
        networks: The public networks of the host.
        routed_networks: Other networks that can be reached through the host.
    """
    bodies = {"ip": list(_ip(networks, routed_networks)), "arp": list(_arp(networks)), "bridge": list(_bridge(networks))}
    deletions = [f"table {family} {TABLE}\ndelete table {family} {TABLE}" for family in FAMILIES]
    tables = [f"table {family} {TABLE} {{\n" + "\n".join(lines) + "\n}" for family, lines in bodies.items() if lines]
    return "\n".join(["# written by nornir_stack from `uplinks` in the inventory", *deletions, *tables, ""])


def _chain(name: str, hook: str, lines: Sequence[str]) -> Iterator[str]:
    if lines:
        yield f"    chain {name} {{"
        # Before the filters of other programs, so that these do not accept what must be dropped.
        yield f"        type filter hook {hook} priority -5; policy accept;"
        yield from (f"        {line}" for line in lines)
        yield "    }"


def _set(addresses: Sequence[str]) -> str:
    return "{ " + ", ".join(dict.fromkeys(addresses)) + " }"


def _by_interface(networks: Sequence[PublicNetwork]) -> dict[str, list[PublicNetwork]]:
    found: dict[str, list[PublicNetwork]] = {}
    for network in networks:
        found.setdefault(network.interface, []).append(network)
    return found


def _ip(networks: Sequence[PublicNetwork], routed_networks: Sequence[str]) -> Iterator[str]:
    routed = [network for network in networks if network.mode != "bridged"]
    forward, gateway = [], []
    for interface, mine in _by_interface(routed).items():
        reachable = _set([*(address for each in mine for address in each.ranges), *routed_networks])
        # A packet for a forwarded port has the address of a VM or container behind NAT at this point.
        forward.append(f'iifname "{interface}" ct state new ct status & dnat == 0 ip daddr != {reachable} drop')
    for network in routed:
        own = _set(network.ranges)
        forward.append(f'iifname "{network.bridge}" ip saddr != {own} drop')
        forward.append(f'oifname "{network.bridge}" ip daddr != {own} drop')
        if network.gateway:
            match = f'iifname "{network.bridge}" ip daddr {network.gateway} ct state new'
            gateway.append(f"{match} reject with icmp admin-prohibited")
    yield from _chain("forward", "forward", forward)
    yield from _chain("input", "input", gateway)


def _arp(networks: Sequence[PublicNetwork]) -> Iterator[str]:
    received, sent = [], []
    for interface, mine in _by_interface([network for network in networks if network.mode == "proxy_arp"]).items():
        own = [address for network in mine for address in network.ranges]
        host = list(dict.fromkeys(address for network in mine for address in network.host_networks))
        asked = " ".join(f"arp daddr ip != {each}" for each in (_set(own), *host))
        received.append(f'iifname "{interface}" arp operation request {asked} drop')
        received.append(f'iifname "{interface}" arp saddr ip {_set(own)} drop')
        named = " ".join(f"arp saddr ip != {each}" for each in (_set([*own, _ARP_PROBE]), *host))
        sent.append(f'oifname "{interface}" {named} drop')
    yield from _chain("input", "input", received)
    yield from _chain("output", "output", sent)


def _bridge(networks: Sequence[PublicNetwork]) -> Iterator[str]:
    """Allow only the instances of a bridged network to use its own ranges."""
    lines = []
    for interface, mine in _by_interface([network for network in networks if network.mode == "bridged"]).items():
        own = [address for network in mine for address in network.ranges]
        lines.append(f'oifname "{interface}" arp saddr ip != {_set([*own, _ARP_PROBE])} drop')
        lines.append(f'oifname "{interface}" ip saddr != {_set(own)} drop')
        lines.append(f'iifname "{interface}" arp operation request arp daddr ip != {_set(own)} drop')
        lines.append(f'iifname "{interface}" arp saddr ip {_set(own)} drop')
    yield from _chain("forward", "forward", lines)


def proxied_routes(state: NetworkState, interface: str) -> list[RouteState]:
    """Return the routes for which the kernel answers ARP requests on an interface, without the rules.

    These are all routes through other interfaces, also a default route. The kernel checks only that the interfaces are
    different (arp_process).
    """
    return [
        route
        for route in state.routes
        if route.table == "main"
        and route.kind == "unicast"
        and route.target.version == 4  # noqa: PLR2004  IPv4
        and route.link not in {interface, "lo", ""}
    ]
