"""The XML of libvirt networks, and the smallest change that brings a network to its declaration."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from xml.etree import ElementTree as ET

from nornir_stack import RefusedError
from nornir_stack.inventory import Network
from nornir_stack.tasks.vm.libvirt_xml.diff import NETWORK_ADDED, differences, flatten, parse_xml
from nornir_stack.tasks.vm.settings import VirtualNetwork

# In these forward modes libvirt creates the bridge.
_OWN_BRIDGE = frozenset({"", "nat", "route", "open"})
# virNetworkUpdate changes these while a network runs. They are written as `differences` writes them.
_UPDATABLE = re.compile(r"network/ip\[[^]]*\]/dhcp/(host|range)\[[^]]*\]")


@dataclass(frozen=True)
class DhcpReservation:
    """The address that DHCP gives to a VM."""

    mac: str
    name: str
    address: str


@dataclass(frozen=True)
class DhcpUpdate:
    """An `action` (`add` or `delete`) on a `host` (a reservation) or a `range` of DHCP, in the first `ip` element."""

    action: str
    section: str
    xml: str


@dataclass(frozen=True)
class NetworkChange:
    """The change of a network: updates of DHCP, or a new definition with or without a restart.

    `updates` are for the definition, and `live` for the running network. `lines` are the differences.
    """

    define: bool = False
    restart: bool = False
    updates: tuple[DhcpUpdate, ...] = ()
    live: tuple[DhcpUpdate, ...] = ()
    lines: tuple[str, ...] = ()


def network_xml(name: str, declared: VirtualNetwork, plan: Network | None, reserved: Sequence[DhcpReservation]) -> str:
    """Write the XML of a network (https://libvirt.org/formatnetwork.html).

    Args:
        name: Its name in libvirt.
        declared: Its settings.
        plan: Its addresses in the inventory.
        reserved: The addresses of VMs for DHCP.

    Raises:
        RefusedError: If the hypervisor's address is outside the network.
    """
    root = ET.Element("network")
    ET.SubElement(root, "name").text = name
    if declared.mode != "isolated":
        forward = ET.SubElement(root, "forward", mode=declared.mode)
        if declared.uplink:
            forward.set("dev", declared.uplink)
    if declared.bridge:
        ET.SubElement(root, "bridge", name=declared.bridge)
    if declared.address is not None and plan is not None:
        if declared.address not in plan.cidr:
            raise RefusedError(f"network {name}: the address {declared.address} is not in {plan.cidr}.")
        family = {"family": "ipv6"} if declared.address.version == 6 else {}  # noqa: PLR2004  IPv6
        ip = ET.SubElement(root, "ip", family, address=str(declared.address), prefix=str(plan.cidr.prefixlen))
        if declared.dhcp and (plan.pools or reserved):
            ip.append(_dhcp(plan, reserved))
    return ET.tostring(root, encoding="unicode")


def with_ovs_port(xml: str) -> str:
    """Add the type of port that a bridge of Open vSwitch needs. Without it, no VM on the network starts."""
    root = parse_xml(xml)
    ET.SubElement(root, "virtualport", type="openvswitch")
    return ET.tostring(root, encoding="unicode")


def _dhcp(plan: Network, reserved: Sequence[DhcpReservation]) -> ET.Element:
    dhcp = ET.Element("dhcp")
    for pool in plan.pools:
        ET.SubElement(dhcp, "range", start=str(pool.first), end=str(pool.last))
    for each in reserved:
        # libvirt refuses a MAC address for IPv6, because DHCPv6 does not send it.
        mac = {} if ":" in each.address else {"mac": each.mac}
        ET.SubElement(dhcp, "host", mac, name=each.name, ip=each.address)
    return dhcp


def plan_network_change(config: str, live: str, desired: str) -> NetworkChange:
    """Compare a network with its desired XML.

    Args:
        config: Its definition, or '' if it does not exist.
        live: Its running XML, or '' if it does not run.
        desired: The XML that it should have.
    """
    if not config:
        facts = sorted(flatten(desired).items())
        return NetworkChange(define=True, lines=tuple(f"+{path} = {value}" if value else f"+{path}" for path, value in facts))
    lines = differences(config, desired, NETWORK_ADDED)
    stale = differences(live, desired, NETWORK_ADDED) if live and not _hands_over_bridge(live, desired) else []
    shown = tuple(lines or ["the network still runs with an earlier definition", *stale])
    if not lines and not stale:
        return NetworkChange()
    if _can_update(config, lines) and _can_update(live, stale):
        return NetworkChange(
            updates=_dhcp_updates(config, desired) if lines else (),
            live=_dhcp_updates(live, desired) if stale else (),
            lines=shown,
        )
    return NetworkChange(define=bool(lines), restart=bool(stale), lines=shown)


def _hands_over_bridge(live: str, desired: str) -> bool:
    """Tell whether the host's network manager takes over the bridge of an isolated network.

    The running network already does what the new definition asks for. A restart would delete the bridge, with its new ports.
    """
    is_isolated = parse_xml(live).find("forward") is None
    return is_isolated and not has_own_bridge(desired) and bridge_of(live) == bridge_of(desired)


def has_own_bridge(xml: str) -> bool:
    """Tell whether libvirt creates the bridge of a network, and deletes it when the network stops."""
    forward = parse_xml(xml).find("forward")
    return (forward.get("mode", "nat") if forward is not None else "") in _OWN_BRIDGE


def bridge_of(xml: str) -> str:
    """Return the bridge of a network, or '' if the XML does not name one."""
    found = parse_xml(xml).find("bridge")
    return found.get("name", "") if found is not None else ""


def _can_update(xml: str, lines: Sequence[str]) -> bool:
    """Tell whether virNetworkUpdate can make these changes.

    It adds no reservation to an `ip` element without DHCP (src/conf/network_conf.c).
    """
    return not lines or (all(_UPDATABLE.match(line[1:]) for line in lines) and parse_xml(xml).find("ip/dhcp") is not None)


def _dhcp_updates(current: str, desired: str) -> tuple[DhcpUpdate, ...]:
    """List what to delete, then what to add. So an address is free before another VM gets it."""
    found: list[DhcpUpdate] = []
    for section, keys in (("host", ("mac", "name", "ip")), ("range", ("start", "end"))):
        old, new = _dhcp_elements(current, section, keys), _dhcp_elements(desired, section, keys)
        found += [DhcpUpdate("delete", section, xml) for xml in old if xml not in new]
        found += [DhcpUpdate("add", section, xml) for xml in new if xml not in old]
    return tuple(sorted(found, key=lambda each: each.action == "add"))


def _dhcp_elements(xml: str, tag: str, keys: Sequence[str]) -> list[str]:
    found = []
    for element in parse_xml(xml).iterfind(f"ip/dhcp/{tag}"):
        given: Mapping[str, str] = {
            key: value.lower() if key == "mac" else value for key in keys if (value := element.get(key)) is not None
        }
        found.append(ET.tostring(ET.Element(tag, dict(given)), encoding="unicode"))
    return found
