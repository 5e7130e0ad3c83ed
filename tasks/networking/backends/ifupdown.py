"""ifupdown: Debian's /etc/network/interfaces (interfaces(5); README.Debian of Open vSwitch for its options).

iproute2 creates bridges, bonds and VLANs in `pre-up`, so bridge-utils and ifenslave are not needed.
"""

from collections.abc import Iterator, Mapping, Sequence

from nornir_stack import Command, read_script, sh
from nornir_stack.tasks.networking.backends.base import HEADER, Backend, FileContent, Files
from nornir_stack.tasks.networking.backends.interfaces_file import OUR_FILE, foreign_config
from nornir_stack.tasks.networking.link_settings import Link
from nornir_stack.tasks.networking.planning.dns import NO_DNS, DnsConfig
from nornir_stack.tasks.networking.planning.link_order import (
    bridge_of,
    ip_route,
    ip_rule,
    ip_version,
    kernel_devices,
    master_of,
    ovs_port_options,
    routes_of,
    rules_of,
)
from nornir_stack.tasks.networking.settings import NetworkSettings

_APPLY = read_script("ifup_scope.sh", "ifupdown_bring_up.sh", "ifupdown_apply.sh")
_ROLLBACK = read_script("ifup_scope.sh", "ifupdown_bring_up.sh", "ifupdown_rollback.sh")


def render(settings: NetworkSettings, datapath: str = "system", dns: Mapping[str, DnsConfig] = frozendict()) -> Files:
    """Return our one file. resolvconf(8) reads the DNS servers in it."""
    devices = kernel_devices(settings)
    stanzas = [_stanzas(name, link, settings, datapath, dns.get(name, NO_DNS)) for name, link in devices.items()]
    stanzas += [_ovs_stanza(name, link, settings) for name, link in settings.links.items() if name not in devices]
    return {OUR_FILE: FileContent(f"{HEADER}\n" + "\n\n".join("\n".join(lines) for lines in stanzas) + "\n")}


def _stanzas(name: str, link: Link, settings: NetworkSettings, datapath: str, dns: DnsConfig) -> Iterator[str]:
    """Yield a stanza for each address. The first one creates the device. The last one adds routes, which need all addresses."""
    master = master_of(name, settings)
    # An Open vSwitch bridge brings up its own ports (README.Debian).
    yield f"allow-{master} {name}" if master and settings.links[master].kind == "ovs-bridge" else f"auto {name}"
    heads = [f"iface {name} inet dhcp"] if link.dhcp else []
    heads += [f"iface {name} {'inet6' if a.version == 6 else 'inet'} static\n    address {a}" for a in link.addresses]  # noqa: PLR2004
    heads = heads or [f"iface {name} inet manual"]
    for number, head in enumerate(heads, 1):
        if number > 1:
            yield ""
        yield head
        if number == 1:
            yield from (f"    {option}" for option in _creation(name, link, settings, datapath))
            yield from ([f"    dns-nameservers {' '.join(dns.servers)}"] if dns.servers else [])
            yield from ([f"    dns-search {' '.join(dns.search)}"] if dns.search else [])
        if number == len(heads):
            yield from (f"    {option}" for option in _routes_and_rules(name, settings))


def _creation(name: str, link: Link, settings: NetworkSettings, datapath: str) -> Iterator[str]:
    """Yield the options that create a device and bring it up."""
    create = f"pre-up ip link show dev {name} >/dev/null 2>&1 || ip link add name {name}"
    if link.dhcp and link.mac is not None:
        # The hook `up` comes after the lease. udev replaces the address of a device that was created without one.
        create += f" address {link.mac}"
        yield f"hwaddress {link.mac}"
    if link.kind == "bridge":
        yield f"{create} type bridge"
    elif link.kind == "bond":
        yield f"{create} type bond mode {link.effective_bond_mode} miimon 100"
    elif link.kind == "vlan":
        yield f"pre-up ip link set dev {link.parent} up"
        yield f"{create} link {link.parent} type vlan id {link.vlan}"
    elif link.kind == "ovs-bridge":
        yield "ovs_type OVSBridge"
        yield from ([f"ovs_ports {' '.join(link.ports)}"] if link.ports else [])
        yield from ([f"ovs_extra set bridge {name} datapath_type={datapath}"] if datapath != "system" else [])
    master = master_of(name, settings)
    if master is not None and settings.links[master].kind == "ovs-bridge" and link.kind in {"ethernet", "bond", "vlan"}:
        yield from _ovs_port(link, master, "OVSPort")
    if link.kind in {"bridge", "bond"}:
        yield from _kernel_ports(name, link)
    if link.mac is not None:
        yield f"up ip link set dev {name} address {link.mac}"
    if link.mtu is not None:
        yield f"up ip link set dev {name} mtu {link.mtu}"
    yield f"up ip link set dev {name} up"


def _kernel_ports(name: str, link: Link) -> Iterator[str]:
    for port in link.ports:
        join = f"ip link set dev {port} master {name}"
        if link.kind == "bond":  # A NIC must be down to join. If it is a port already, it stays up and keeps its links.
            join = f"test -e /sys/class/net/{name}/lower_{port} || {{ ip link set dev {port} down; {join}; }}"
        yield f"pre-up {join}"
        yield f"up ip link set dev {port} up"


def _ovs_port(link: Link, bridge: str, ovs_type: str) -> Iterator[str]:
    yield f"ovs_type {ovs_type}"
    yield f"ovs_bridge {bridge}"
    if options := ovs_port_options(link):
        yield f"ovs_options {' '.join(options)}"
    if link.kind == "ovs-bond":
        yield f"ovs_bonds {' '.join(link.ports)}"
    elif link.kind == "ovs-patch":
        yield f"ovs_patch_peer {link.peer}"


def _ovs_stanza(name: str, link: Link, settings: NetworkSettings) -> Iterator[str]:
    """Yield the stanza of an Open vSwitch bond or patch port. Its bridge brings it up."""
    bridge = bridge_of(name, settings) or ""
    yield f"allow-{bridge} {name}"
    yield f"iface {name} inet manual"
    ovs_type = "OVSBond" if link.kind == "ovs-bond" else "OVSPatchPort"
    yield from (f"    {option}" for option in _ovs_port(link, bridge, ovs_type))


def _routes_and_rules(name: str, settings: NetworkSettings) -> Iterator[str]:
    for route in routes_of(name, settings):
        version = "-6 " if ip_version(route) == 6 else ""  # noqa: PLR2004
        yield f"up ip {version}route replace {ip_route(route, name)}"
    for rule in rules_of(name, settings):
        version = "-6 " if ip_version(rule) == 6 else ""  # noqa: PLR2004
        yield f"up ip {version}rule delete {ip_rule(rule)} 2>/dev/null; ip {version}rule add {ip_rule(rule)}"


def _apply(names: Sequence[str], _: NetworkSettings) -> list[Command]:
    return [sh(_APPLY, *names, label=" ".join(["ifup --force", *names]))] if names else []


def _rollback(names: Sequence[str]) -> list[Command]:
    return [sh(_ROLLBACK, *names, label=" ".join(["ifup --force, if deleted or with DHCP,", *names]))] if names else []


BACKEND = Backend(
    name="ifupdown",
    program="ifupdown",
    render=lambda settings, datapath, dns, _: render(settings, datapath, dns),  # enables IPv6 only for an address
    apply=_apply,
    rollback=_rollback,
    foreign_config=foreign_config,
    route_protocols=frozenset(),  # `gateway` and hooks become hooks of ours
    replaces_definitions=True,
)
