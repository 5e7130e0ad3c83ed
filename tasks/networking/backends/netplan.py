"""netplan: Ubuntu's network configuration (its YAML reference, netplan.readthedocs.io).

For a new option, add a field in networking/link_settings.py, and write it in `render`.

netplan has no setting for the tags of ports, for a patch port without its peer, or for the datapath of Open vSwitch. They are
in Open vSwitch's own database, which survives a reboot. If two files configure a link, the later file wins for scalars, and
lists are added up (netplan-generate(8), HANDLING MULTIPLE FILES).
"""

import io
from collections.abc import Collection, Iterator, Mapping
from fnmatch import fnmatchcase
from typing import Any

from ruamel.yaml import YAML
from ruamel.yaml.error import YAMLError

from nornir_stack import Node, RefusedError, command, read_script, sh
from nornir_stack.tasks.networking.backends.base import HEADER, REJECTING_TYPES, Backend, FileContent, Files, ForeignConfig
from nornir_stack.tasks.networking.link_settings import Link
from nornir_stack.tasks.networking.planning.dns import NO_DNS, DnsConfig
from nornir_stack.tasks.networking.planning.link_order import kernel_devices, needs_onlink, routes_of, rules_of
from nornir_stack.tasks.networking.settings import NetworkSettings
from nornir_stack.tasks.networking.state.observe import NetworkState

_READ = read_script("netplan_read.sh")
_FOLDER = "/etc/netplan/"
OUR_FILE = f"{_FOLDER}90-nornir-stack.yaml"  # read after the installer's file
_LISTS = ("addresses", "interfaces", "routes", "routing-policy", "gateway4", "gateway6")
_SCALARS = ("dhcp4", "macaddress", "mtu")
_TRUE = ("true", "yes", "on", "y")
_SECTIONS = {
    "ethernet": "ethernets",
    "bridge": "bridges",
    "bond": "bonds",
    "vlan": "vlans",
    "ovs-bridge": "bridges",
    "ovs-bond": "bonds",
}


def render(settings: NetworkSettings, dns: Mapping[str, DnsConfig] = frozendict(), no_ipv6: Collection[str] = ()) -> Files:
    """Return our one file. netplan warns if other users than root can read it."""
    network: dict[str, Any] = {"version": 2}
    ovs_bonds = {name: link for name, link in settings.links.items() if link.kind == "ovs-bond"}
    for name, link in {**kernel_devices(settings), **ovs_bonds}.items():
        network.setdefault(_SECTIONS[link.kind], {})[name] = {
            **_definition(name, link, settings),
            **(_nameservers(dns.get(name, NO_DNS)) if _has_own_dns(link) else {}),
            **({"link-local": []} if name in no_ipv6 else {}),
        }
    if patches := _patches(settings):
        network["openvswitch"] = {"ports": patches}
    yaml = YAML()
    yaml.default_flow_style = False
    stream = io.StringIO()
    yaml.dump({"network": network}, stream)
    return {OUR_FILE: FileContent(HEADER + stream.getvalue(), "0600")}


def _has_own_dns(link: Link) -> bool:
    """Tell whether our file has the name servers of a link. Otherwise a NIC has them in its other file."""
    return link.kind != "ethernet" or bool(link.name_servers or link.search_domains)


def foreign_config(node: Node, settings: NetworkSettings, now: NetworkState) -> ForeignConfig:
    """Remove declared links from netplan's other files.

    Raises:
        RefusedError: Another file configures a declared link under another ID, so that our definition would not apply.
    """
    files: Files = {}
    configured: list[str] = []
    for path in sorted(now.files):
        state = node.file_state(path) if path.startswith(_FOLDER) and path != OUR_FILE else None
        if state is None:
            continue
        text = _readable(node, path, node.read_file(path) or "")
        for reason in competing_definitions(text, {name: _macs(name, now) for name in settings.links}):
            raise RefusedError(f"{node.name}: {path}: {reason}")
        configured += links_with_addresses(text)
        remaining = without_links(text, settings.links, is_later=path > OUR_FILE)
        if remaining != text:
            files[path] = FileContent(remaining, state.mode)
    return ForeignConfig(files, configured)


def links_with_addresses(text: str) -> Iterator[str]:
    """Yield the links to which a file gives addresses, and their ports. What `without_links` leaves gives them only by DHCP."""
    for name, one in _definitions(text):
        if isinstance(one, dict) and (one.get("addresses") or str(one.get("dhcp4")).lower() in _TRUE):
            yield name
            yield from one.get("interfaces") or ()


def _definitions(text: str) -> list[tuple[str, Any]]:
    """Return the definitions of a file with their IDs."""
    network = (YAML(typ="safe", pure=True).load(text) or {}).get("network") or {}
    return [pair for part in network.values() if isinstance(part, dict) for pair in part.items()]


def _readable(node: Node, path: str, text: str) -> str:
    """Return a file's text for our YAML parser. netplan accepts a key that appears twice, and tabs. Then netplan prints the file."""
    try:
        YAML().load(text)
    except YAMLError:
        done = node.read(sh(_READ, label=f"netplan get, {path}"), stdin=text, exit_codes=None)
        if not done.ok:
            raise RefusedError(f"{node.name}: netplan cannot read {path}. Correct it: {done.stderr.strip()[:400]}") from None
        return done.stdout
    return text


def _macs(name: str, now: NetworkState) -> set[str]:
    return {now.links[name].mac, now.links[name].permanent_mac} - {""} if name in now.links else set()


def without_links(text: str, names: Collection[str], *, is_later: bool = False) -> str:
    """Remove what netplan would add to our definitions of these links. Names, DNS, blackhole routes and other keys stay.

    Args:
        text: The content of another file.
        names: The links.
        is_later: netplan reads the file after ours, so remove its scalars too.
    """
    keys = (*_LISTS, *_SCALARS) if is_later else _LISTS
    yaml = YAML()
    yaml.preserve_quotes = True
    document = yaml.load(text) or {}
    network = document.get("network") or {}
    definitions = [one for part in network.values() if isinstance(part, dict) for name, one in part.items() if name in names]
    found = [(one, key) for one in definitions if isinstance(one, dict) for key in keys if key in one]
    is_changed = False
    for one, key in found:
        kept = [route for route in one[key] or () if route.get("type") in REJECTING_TYPES] if key == "routes" else []
        is_changed |= not kept or kept != one[key]
        if kept:
            one[key] = kept
        else:
            del one[key]
    stream = io.StringIO()
    yaml.dump(document, stream)
    return stream.getvalue() if is_changed else text


def competing_definitions(text: str, links: Mapping[str, Collection[str]]) -> Iterator[str]:
    """Yield why a definition under another ID configures a declared link.

    A definition matches by name, MAC address and driver. If several match, the first ID in alphabetical order counts. So a
    definition for many NICs may stay if its ID comes later.

    Args:
        text: The content of another file.
        links: The declared links with their MAC addresses.
    """
    definitions = _definitions(text)
    for name, macs in links.items():
        for id_, one in definitions:
            match = one.get("match") if isinstance(one, dict) else None
            if id_ == name or not isinstance(one, dict):
                continue
            if name in {one.get("set-name"), (match or {}).get("name")} or (match or {}).get("macaddress") in macs:
                yield f"the definition {id_} is for {name}. Rename it to {name}."
            elif match and id_ < name and "macaddress" not in match and fnmatchcase(name, str(match.get("name", "*"))):
                yield f"the definition {id_} matches {name} too, and comes first. Rename it to zz-{id_}."


def _nameservers(dns: DnsConfig) -> dict[str, Any]:
    found = {"addresses": [server.partition("#")[0] for server in dns.servers], "search": list(dns.search)}
    return {"nameservers": {key: value for key, value in found.items() if value}} if dns != NO_DNS else {}


def _patches(settings: NetworkSettings) -> list[list[str]]:
    pairs = {tuple(sorted((name, link.peer or ""))) for name, link in settings.links.items() if link.kind == "ovs-patch"}
    return [list(pair) for pair in sorted(pairs)]


def _definition(name: str, link: Link, settings: NetworkSettings) -> dict[str, Any]:
    found = _device(link)
    if link.kind == "ovs-bond":
        return found
    found["dhcp4"] = link.dhcp
    if link.addresses:
        found["addresses"] = [str(address) for address in link.addresses]
    if link.mac is not None:
        found["macaddress"] = link.mac
    if link.mtu is not None:
        found["mtu"] = link.mtu
    if routes := routes_of(name, settings):
        found["routes"] = [
            _without_none(
                to=str(route.target),
                via=str(route.via) if route.via is not None else None,
                **{"on-link": True if needs_onlink(route, name, settings) else None},
                scope="link" if route.via is None else None,
                metric=route.metric,
                table=route.table,
            )
            for route in routes
        ]
    if rules := rules_of(name, settings):
        found["routing-policy"] = [
            _without_none(
                **{"from": str(rule.source) if rule.source is not None else None},
                to=str(rule.target) if rule.target is not None else None,
                table=rule.table,
                priority=rule.priority,
            )
            for rule in rules
        ]
    return found


def _device(link: Link) -> dict[str, Any]:
    found: dict[str, Any] = {}
    if link.ports:
        found["interfaces"] = list(link.ports)
    if link.kind.startswith("ovs-"):
        found["openvswitch"] = {}
    if link.kind == "bridge":
        found["parameters"] = {"stp": False}
    elif link.kind == "bond":
        found["parameters"] = {"mode": link.effective_bond_mode, "mii-monitor-interval": 100}
    elif link.kind == "ovs-bond":
        found["parameters"] = {"mode": link.effective_bond_mode}
    elif link.kind == "vlan":
        found |= {"id": link.vlan, "link": link.parent}
    return found


def _without_none(**values: Any) -> dict[str, Any]:
    return {key: value for key, value in values.items() if value is not None}


BACKEND = Backend(
    name="netplan",
    program="netplan",
    render=lambda settings, _, dns, no_ipv6: render(settings, dns, no_ipv6),
    apply=lambda *_: [command("netplan", "apply")],
    rollback=lambda _: [command("netplan", "apply")],
    foreign_config=foreign_config,
    replaces_rules=True,
    replaces_definitions=True,
    uses_networkd=True,
    applies_all_links=True,
    merges_ports=True,
)
