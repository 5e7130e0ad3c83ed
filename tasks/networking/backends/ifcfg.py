"""Red Hat's network scripts: ifcfg-*, route-* and rule-* (sysconfig.txt of initscripts; README.RHEL of Open vSwitch).

Routes have the form of `ip route`. The form ADDRESS0=, GATEWAY0= has no direct routes on a link. It also fails for a gateway
whose route comes later in the file.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence

from nornir_stack import Command, Node, read_script, sh
from nornir_stack.tasks.networking.backends.base import HEADER, REJECTING, Backend, FileContent, Files, ForeignConfig
from nornir_stack.tasks.networking.link_settings import Link
from nornir_stack.tasks.networking.planning.dns import NO_DNS, DnsConfig
from nornir_stack.tasks.networking.planning.link_order import (
    bridge_of,
    has_other_default_route,
    ip_route,
    ip_rule,
    ip_version,
    kernel_devices,
    master_of,
    ovs_port_options,
    routes_of,
    rules_of,
    vlans_on,
)
from nornir_stack.tasks.networking.settings import NetworkSettings
from nornir_stack.tasks.networking.state.observe import NetworkState

_FOLDER = "/etc/sysconfig/network-scripts"
_APPLY = read_script("ifup_scope.sh", "ifcfg_apply.sh")
_ROLLBACK = read_script("ifup_scope.sh", "ifcfg_rollback.sh")
_REPLACED = re.compile(
    r"\.(DEVICE|NAME|UUID|HWADDR|ONBOOT|NM_CONTROLLED|HOTPLUG|DEVICETYPE|TYPE|BRIDGE|MASTER|SLAVE|OVS_.*|BOND.*|STP|DELAY|VLAN|PHYSDEV"
    r"|VLAN_ID|MACADDR|MTU|BOOTPROTO|DEFROUTE|GATEWAY|GATEWAYDEV|(IPADDR|PREFIX|NETMASK|NETWORK|BROADCAST|DNS)\d*|DOMAIN"
    r"|IPV6(INIT|_AUTOCONF|ADDR.*|_DEFAULTGW))"
)
_TYPES = {"ethernet": "Ethernet", "bridge": "Bridge", "bond": "Bond", "vlan": "Vlan", "ovs-bridge": "OVSBridge"}
_OVS_PORT_TYPES = {"ovs-bond": "OVSBond", "ovs-patch": "OVSPatchPort"}


def render(settings: NetworkSettings, datapath: str = "system", dns: Mapping[str, DnsConfig] = frozendict()) -> Files:
    """Return the files."""
    files: Files = {}
    for name, link in settings.links.items():
        servers = dns.get(name, NO_DNS)
        pairs = [*_variables(name, link, settings, datapath)]
        pairs += [(f"DNS{number}", one) for number, one in enumerate(servers.servers, 1)]
        pairs += [("DOMAIN", " ".join(servers.search))] if servers.search else []
        files[f"{_FOLDER}/ifcfg-{name}"] = _file(f"{key}={_quote(value)}" for key, value in pairs)
    for name in kernel_devices(settings):
        for version, suffix in ((4, ""), (6, "6")):
            routes = [ip_route(route, name) for route in routes_of(name, settings) if ip_version(route) == version]
            rules = [ip_rule(rule) for rule in rules_of(name, settings) if ip_version(rule) == version]
            for kind, lines in (("route", routes), ("rule", rules)):
                if lines:
                    files[f"{_FOLDER}/{kind}{suffix}-{name}"] = _file(lines)
    return files


def foreign_config(node: Node, settings: NetworkSettings, _: NetworkState) -> ForeignConfig:
    """Keep the blackhole routes of the route files that ours replace."""
    files: Files = {}
    for path, (text, mode) in render(settings).items():
        former = (node.read_file(path) or "") if path.startswith(f"{_FOLDER}/route") else ""
        if kept := re.findall(rf"(?m)^[ \t]*{REJECTING}\b.*", former):
            files[path] = FileContent(text + "".join(f"{line}\n" for line in kept), mode)
    return ForeignConfig(files)


def _file(lines: Iterable[str]) -> FileContent:
    return FileContent(HEADER + "".join(f"{line}\n" for line in lines))


def _quote(value: object) -> str:
    text = str(value)
    return f'"{text}"' if " " in text else text


def _variables(name: str, link: Link, settings: NetworkSettings, datapath: str) -> Iterator[tuple[str, object]]:
    bridge = bridge_of(name, settings)
    is_ovs_port = bridge is not None and settings.links[bridge].kind == "ovs-bridge"
    master = master_of(name, settings)
    is_ovs_bonded = link.kind == "ethernet" and master is not None and settings.links[master].kind == "ovs-bond"
    yield "DEVICE", name
    yield "ONBOOT", "yes"
    yield "NM_CONTROLLED", "no"
    if link.kind.startswith("ovs-") or is_ovs_port:
        yield "HOTPLUG", "no"  # otherwise udev runs ifup for devices that ovs-vswitchd creates
    if is_ovs_port and not is_ovs_bonded:  # the file of the bond lists its ports
        yield "DEVICETYPE", "ovs"
        yield "TYPE", _OVS_PORT_TYPES.get(link.kind, "OVSPort")
        yield from _ovs_port(link, bridge or "")
    elif not is_ovs_port:
        yield from ([("DEVICETYPE", "ovs")] if link.kind == "ovs-bridge" else [])
        yield "TYPE", _TYPES[link.kind]
        yield from _master(master, settings)
    yield from _device(name, link, datapath)
    yield from _addresses(name, link, settings)
    if vlans_on(name, settings) and not link.addresses and not link.dhcp:
        yield "IPV6INIT", "no"


def _device(name: str, link: Link, datapath: str) -> Iterator[tuple[str, object]]:
    if link.kind == "ovs-bridge" and datapath != "system":
        yield "OVS_EXTRA", f"set bridge {name} datapath_type={datapath}"
    elif link.kind == "bridge":
        yield "STP", "no"
        yield "DELAY", 0
    elif link.kind == "bond":
        yield "BONDING_MASTER", "yes"
        yield "BONDING_OPTS", f"mode={link.effective_bond_mode} miimon=100"
    elif link.kind == "vlan":
        yield "VLAN", "yes"
        yield "PHYSDEV", link.parent
        yield "VLAN_ID", link.vlan
    if link.mac is not None:
        yield "MACADDR", link.mac
    if link.mtu is not None:
        yield "MTU", link.mtu


def _master(master: str | None, settings: NetworkSettings) -> Iterator[tuple[str, object]]:
    if master is not None and settings.links[master].kind == "bridge":
        yield "BRIDGE", master
    elif master is not None:
        yield "MASTER", master
        yield "SLAVE", "yes"


def _ovs_port(link: Link, bridge: str) -> Iterator[tuple[str, object]]:
    yield "OVS_BRIDGE", bridge
    if link.kind == "ovs-bond":
        yield "BOND_IFACES", " ".join(link.ports)
    elif link.kind == "ovs-patch":
        yield "OVS_PATCH_PEER", link.peer
    if options := ovs_port_options(link):
        yield "OVS_OPTIONS", " ".join(options)


def _addresses(name: str, link: Link, settings: NetworkSettings) -> Iterator[tuple[str, object]]:
    yield "BOOTPROTO", "dhcp" if link.dhcp else "none"
    if link.dhcp and has_other_default_route(name, settings):
        yield "DEFROUTE", "no"
    ipv4 = [address for address in link.addresses if address.version == 4]  # noqa: PLR2004
    for number, address in enumerate(ipv4):
        suffix = number if ipv4[1:] else ""
        yield f"IPADDR{suffix}", address.ip
        yield f"PREFIX{suffix}", address.network.prefixlen
    ipv6 = [address for address in link.addresses if address.version == 6]  # noqa: PLR2004
    if ipv6:
        yield "IPV6INIT", "yes"
        yield "IPV6_AUTOCONF", "no"
        yield "IPV6ADDR", ipv6[0]
        if ipv6[1:]:
            yield "IPV6ADDR_SECONDARIES", " ".join(map(str, ipv6[1:]))


def _apply(names: Sequence[str], _: NetworkSettings) -> list[Command]:
    return [sh(_APPLY, *names, label=" ".join(["ifdown and ifup", *names]))] if names else []


def _rollback(names: Sequence[str]) -> list[Command]:
    return [sh(_ROLLBACK, *names, label=" ".join(["ifup, if deleted or with DHCP,", *names]))] if names else []


BACKEND = Backend(
    name="ifcfg",
    program="the network scripts (ifcfg-*)",
    render=lambda settings, datapath, dns, _: render(settings, datapath, dns),  # enables IPv6 only for an address
    apply=_apply,
    rollback=_rollback,
    foreign_config=foreign_config,
    replaced_options=_REPLACED,
    options_file=lambda name, _: f"{_FOLDER}/ifcfg-{name}",
    route_protocols=frozenset({"static", "boot"}),
    replaces_definitions=True,
)
