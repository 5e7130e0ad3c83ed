"""NetworkManager: a keyfile for each connection (nm-settings-keyfile(5)).

Every release reads the keys `master` and `slave-type`. `controller` and `port-type` exist since 1.46 only.
A port of Open vSwitch needs three connections: the bridge, the port on the bridge, and the interface in the port.
"""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from uuid import NAMESPACE_DNS, uuid5

from nornir_stack import Command, read_script, sh
from nornir_stack.tasks.networking.backends.base import HEADER, Backend, FileContent, Files, format_ini
from nornir_stack.tasks.networking.link_settings import Link
from nornir_stack.tasks.networking.planning.dns import NO_DNS, DnsConfig
from nornir_stack.tasks.networking.planning.link_order import (
    bridge_of,
    has_other_default_route,
    ip_version,
    kernel_devices,
    master_of,
    needs_onlink,
    routes_of,
    rules_of,
)
from nornir_stack.tasks.networking.settings import NetworkSettings
from nornir_stack.tasks.networking.state.observe import LinkState, NetworkState
from nornir_stack.text import parse_pairs

type Section = tuple[str, Mapping[str, object]]
type Connection = tuple[dict[str, object], list[Section]]

_FOLDER = "/etc/NetworkManager/system-connections"
_TYPES = {"ethernet": "ethernet", "bridge": "bridge", "bond": "bond", "vlan": "vlan"}
_REPLACED = re.compile(
    r"connection\.(id|uuid|type|interface-name|autoconnect.*|timestamp|master|slave-type|controller|port-type)"
    r"|ipv[46]\.(method|address.*|gateway|dns|dns-search|route\d.*|routes|routing-rule.*)"
    r"|(802-3-)?ethernet\.(mac-address|cloned-mac-address|mtu)|bridge\.(mac-address|stp)|bond\.(mode|miimon)|vlan\..*"
)
# These configure the device itself. In the profile of a bridge, they would not reach its port.
_DEVICE_SECTIONS = ("802-1x", "802-3-ethernet", "bond", "bridge", "dcb", "ethernet", "ethtool", "link", "match", "sriov")
_PRIORITY = 100  # of our profiles. The default is 0, and a boot activates the highest (nm-settings(5)).
_NAMESPACE = uuid5(NAMESPACE_DNS, "nornir-stack")
_ACTIVATE = read_script("networkmanager_apply.sh")


def file_path(connection: str) -> str:
    """Return the path of a connection's keyfile."""
    return f"{_FOLDER}/{connection}.nmconnection"


def render(
    settings: NetworkSettings,
    datapath: str = "system",
    dns: Mapping[str, DnsConfig] = frozendict(),
    no_ipv6: Collection[str] = (),
) -> Files:
    """Return the files. NetworkManager ignores keyfiles that other users than root can read."""
    files: Files = {}
    for name, link in _all_links(settings):
        for connection, (keys, sections) in _connections(name, link, settings, datapath).items():
            about = {"id": connection, "uuid": uuid5(_NAMESPACE, connection), **keys}
            servers = dns.get(name, NO_DNS)
            rest = [
                (title, {"method": "disabled"} if title == "ipv6" and name in no_ipv6 else values) for title, values in sections
            ]
            rest = [(title, {**values, **_dns_keys(title, values, servers)}) for title, values in rest]
            files[file_path(connection)] = FileContent(HEADER + format_ini([("connection", about), *rest]), "0600")
    return files


def _dns_keys(section: str, values: Mapping[str, object], dns: DnsConfig) -> Mapping[str, object]:
    """Return the servers for [ipv4] or [ipv6], if it has addresses. The search domains go with the first server, or into [ipv4]."""
    if values.get("method") not in {"auto", "manual"}:
        return {}
    servers = [server for server in dns.servers if (":" in server) == (section == "ipv6")]
    is_first = servers[:1] == list(dns.servers[:1]) if dns.servers else section == "ipv4"
    found = {"dns": servers, "dns-search": dns.search if is_first else ()}
    return {key: "".join(f"{one};" for one in several) for key, several in found.items() if several}


def link_of_connection(connection: str) -> str:
    """Return the link of one of our connections."""
    return connection.removeprefix("nornir-stack-").removeprefix("port-").removeprefix("if-")


def link_of_file(path: str) -> str:
    """Return the link of one of our keyfiles; '' for any other file."""
    folder, _, name = path.rpartition("/")
    return link_of_connection(name.removesuffix(".nmconnection")) if folder == _FOLDER else ""


def connections(settings: NetworkSettings) -> list[str]:
    """Return our connections in the order in which to activate them: bridges, their ports, the interfaces in these."""
    found = [connection for name, link in _all_links(settings) for connection in _connections(name, link, settings)]

    def depth(name: str) -> int:
        if name.startswith("nornir-stack-port-"):
            return 1
        return 2 if name.startswith("nornir-stack-if-") or master_of(link_of_connection(name), settings) is not None else 0

    return sorted(found, key=depth)


def boot_blockers(settings: NetworkSettings, now: NetworkState) -> Iterator[str]:
    """Yield why the next boot would not activate our profiles: it prefers others, or leaves the NIC alone."""
    for name in settings.links:
        state = now.links.get(name, LinkState(name))
        is_nic = name in now.links and state.kind in {"", "veth"}
        if is_nic and now.networkmanager.devices.get(name) == "unmanaged":
            yield (
                f"NetworkManager does not manage {name}. Remove {name} from /etc/network/interfaces or from `unmanaged-devices`,"
                " and restart NetworkManager. Or choose another manager with 'networking: {manager: NAME}'."
            )
        keys = {name, (state.permanent_mac or state.mac).upper()} if is_nic else {name}
        for profile in now.networkmanager.profiles:
            if profile.priority >= _PRIORITY and keys & profile.matches:
                yield (
                    f"the next boot would activate the profile '{profile.name}' on {name}, because its priority is"
                    f" {profile.priority}. Run `nmcli connection modify {profile.uuid} connection.autoconnect-priority 0`."
                )


def _as_keyfile(text: str) -> str:
    """Return a profile as a keyfile. Of one in the ifcfg format, that is its firewall zone (nm-settings-ifcfg-rh(5))."""
    if re.search(r"(?m)^\s*\[", text):
        return text
    zone = parse_pairs(text, "=").get("ZONE", "").strip("\"'")
    return f"[connection]\nzone={zone}\n" if zone else ""


def _all_links(settings: NetworkSettings) -> list[tuple[str, Link]]:
    devices = kernel_devices(settings)
    return [*devices.items(), *((name, link) for name, link in settings.links.items() if name not in devices)]


def _connections(name: str, link: Link, settings: NetworkSettings, datapath: str = "system") -> dict[str, Connection]:
    """Return the connections of a link by their ID."""
    own = f"nornir-stack-{name}"
    base: dict[str, object] = {"interface-name": name, "autoconnect-priority": _PRIORITY}
    if link.kind == "ovs-bridge":
        port = f"nornir-stack-port-{name}"
        datapath_type = {"datapath-type": datapath} if datapath != "system" else {}
        interface = {"type": "ovs-interface", **base, "master": uuid5(_NAMESPACE, port), "slave-type": "ovs-port"}
        return {
            own: ({"type": "ovs-bridge", **base}, [("ovs-bridge", datapath_type)]),
            port: ({"type": "ovs-port", **base, "master": name, "slave-type": "ovs-bridge"}, []),
            f"nornir-stack-if-{name}": (
                interface,
                [("ovs-interface", {"type": "internal"}), *_addresses(name, link, settings)],
            ),
        }
    bridge = bridge_of(name, settings)
    if bridge is not None and settings.links[bridge].kind == "ovs-bridge":
        return _ovs_port(name, link, settings, bridge, base)
    master = master_of(name, settings)
    if master is not None:
        base |= {"master": master, "slave-type": settings.links[master].kind}
    addresses = () if master else _addresses(name, link, settings)
    return {own: ({"type": _TYPES[link.kind], **base}, [*_device(link), *addresses])}


def _ovs_port(
    name: str, link: Link, settings: NetworkSettings, bridge: str, base: Mapping[str, object]
) -> dict[str, Connection]:
    own, port = f"nornir-stack-{name}", f"nornir-stack-port-{name}"
    tags: dict[str, object] = {"tag": link.vlan, "trunks": ",".join(map(str, link.trunks)) or None}
    about = {"type": "ovs-port", **base, "master": bridge, "slave-type": "ovs-bridge"}
    if link.kind == "ovs-bond":
        return {port: (about, [("ovs-port", {**tags, "bond-mode": link.effective_bond_mode})])}
    master = master_of(name, settings)
    port_owner = master if master is not None and settings.links[master].kind == "ovs-bond" else name
    base = {**base, "master": uuid5(_NAMESPACE, f"nornir-stack-port-{port_owner}"), "slave-type": "ovs-port"}
    interface: Connection
    if link.kind == "ovs-patch":
        patch = ("ovs-patch", {"peer": link.peer})
        interface = ({"type": "ovs-interface", **base}, [("ovs-interface", {"type": "patch"}), patch])
    else:
        interface = ({"type": _TYPES[link.kind], **base}, list(_device(link)))
    return {own: interface} if port_owner != name else {port: (about, [("ovs-port", tags)]), own: interface}


def _device(link: Link) -> Iterator[Section]:
    mac = link.mac.upper() if link.mac else None
    if link.kind == "bridge":
        yield "bridge", {"mac-address": mac, "stp": "false"}
    elif link.kind == "bond":
        yield "bond", {"mode": link.effective_bond_mode, "miimon": 100}
    elif link.kind == "vlan":
        yield "vlan", {"id": link.vlan, "parent": link.parent, "flags": 1}
    yield "ethernet", {"cloned-mac-address": mac if link.kind != "bridge" else None, "mtu": link.mtu}


def _addresses(name: str, link: Link, settings: NetworkSettings) -> Iterator[Section]:
    """Yield [ipv4] and [ipv6] with addresses, routes and rules."""
    for version, unused, any_address in ((4, "disabled", "0.0.0.0"), (6, "link-local", "::")):  # noqa: S104  not a listener
        is_dhcp = link.dhcp and version == 4  # noqa: PLR2004
        addresses = [address for address in link.addresses if address.version == version]
        # Router advertisements stay in use next to an IPv4 address. Alone, a network without a router would fail.
        is_auto = is_dhcp or (version == 6 and not addresses and (link.dhcp or bool(link.addresses)))  # noqa: PLR2004
        keys: dict[str, object] = {"method": "auto" if is_auto else "manual" if addresses else unused}
        if is_dhcp and has_other_default_route(name, settings):
            keys["never-default"] = "true"
        keys |= {f"address{number}": address for number, address in enumerate(addresses, 1)}
        routes = [route for route in routes_of(name, settings) if ip_version(route) == version]
        if routes and keys["method"] == "disabled":
            keys["method"] = "link-local"  # with `disabled`, NetworkManager refuses routes
        for number, route in enumerate(routes, 1):
            # A metric needs a gateway before it. The unspecified address means that there is none.
            gateway = str(route.via) if route.via is not None else any_address if route.metric is not None else None
            fields = (route.target, gateway, route.metric)
            keys[f"route{number}"] = ",".join(str(field) for field in fields if field is not None)
            options = ["onlink=true"] if needs_onlink(route, name, settings) else []
            options += [f"table={route.table}"] if route.table is not None else []
            keys[f"route{number}_options"] = ",".join(options) or None
        rules = [rule for rule in rules_of(name, settings) if ip_version(rule) == version]
        for number, rule in enumerate(rules, 1):
            words = [f"priority {rule.priority}", f"from {rule.source or f'{any_address}/0'}"]
            words += [f"to {rule.target}"] if rule.target is not None else []
            keys[f"routing-rule{number}"] = " ".join([*words, f"table {rule.table}"])
        yield f"ipv{version}", keys


def _options_file(name: str, files: Files) -> str:
    """Return the keyfile with the addresses of a link."""
    paths = [file_path(f"nornir-stack-{prefix}{name}") for prefix in ("if-", "")]
    return next((path for path in paths if path in files), "")


def _apply(names: Sequence[str], settings: NetworkSettings) -> list[Command]:
    mine = [one for one in connections(settings) if link_of_connection(one) in names]
    return [sh(_ACTIVATE, "apply", *mine, label=" ".join(["nmcli connection reload, up", *mine]))]


def _rollback(names: Sequence[str]) -> list[Command]:
    return [sh(_ACTIVATE, "rollback", *names, label=" ".join(["nmcli connection reload, up", *names]))]


BACKEND = Backend(
    name="networkmanager",
    program="NetworkManager",
    render=render,
    apply=_apply,
    rollback=_rollback,
    link_of_file=link_of_file,
    replaced_options=_REPLACED,
    options_file=_options_file,
    convert_file=_as_keyfile,
    device_sections=_DEVICE_SECTIONS,
    replaces_rules=True,
    changes_bond_mode=True,
)
