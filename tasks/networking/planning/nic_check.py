"""Compare the NICs of a machine with its declared uplinks and bridges. No host is contacted."""

from collections.abc import Collection

from nornir.core.inventory import Host

from nornir_stack import RefusedError, settings_of
from nornir_stack.tasks.networking.link_settings import Link
from nornir_stack.tasks.networking.settings import NetworkSettings
from nornir_stack.tasks.networking.state.observe import NetworkState
from nornir_stack.tasks.networking.uplink_settings import Uplink, UplinkSettings, can_join_bridge, with_uplink_bridges
from nornir_stack.text import shorten_list


def nic_blockers(host: Host, state: NetworkState, wireless: Collection[str]) -> list[str]:
    """Name the uplinks that do not suit their NIC, and the declared NICs that do not exist."""
    problems = []
    for uplink in settings_of(host, UplinkSettings).networks.values():
        problems.append(_uplink_problem(host, uplink, state, wireless))
    if state.links:
        problems += _missing_nics(host, state)
    blockers = [f"{host.name}: {problem}" for problem in problems if problem]
    try:
        with_uplink_bridges(host, state, {})
    except RefusedError as error:
        blockers.append(str(error))
    return blockers


def _uplink_problem(host: Host, uplink: Uplink, state: NetworkState, wireless: Collection[str]) -> str:
    name = uplink.interface
    declared = settings_of(host, NetworkSettings).links.get(name, Link())
    link = state.links.get(name)
    if link is None and declared.kind != "ethernet":  # the run creates it
        return ""
    if link is None:
        ways_out = dict.fromkeys(route.link for route in state.routes if route.link and not route.target.prefixlen)
        others = shorten_list([*ways_out] or [other for other in state.links if other != "lo"])
        return f"the interface {name} does not exist. Set 'interface' under 'uplinks' to a NIC of the machine: {others}"
    if uplink.mode == "bridged" and (name in wireless or not can_join_bridge(link)):
        return (
            f"{name} cannot be a port of a bridge. Name a wired NIC under 'uplinks', or let `init --cloud` choose the uplink."
        )
    if uplink.mode != "bridged" and link.master not in {"", uplink.bridge}:
        return f"{name} is a port of {link.master}. Set 'interface: {link.master}' under 'uplinks'."
    for address in uplink.addresses:
        if state.links_with(address):
            return f"{address} is an address of the machine itself. Remove it from the machine, or from 'uplinks'."
    return ""


def _missing_nics(host: Host, state: NetworkState) -> list[str]:
    """Name the ports of declared bridges that the machine does not have. Otherwise the machines before it would change first."""
    links = settings_of(host, NetworkSettings).links
    problems = []
    for bridge, link in links.items():
        for port in link.ports:
            if port not in state.links and links.get(port, Link()).kind == "ethernet":
                problems.append(f"{port}, a port of {bridge}, does not exist. Check its name: ip link")
    return problems
