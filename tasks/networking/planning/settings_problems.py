"""Find errors in the declared links, routes and rules of a host, before any host is contacted."""

from collections.abc import Iterator, Mapping
from itertools import combinations

from nornir_stack.inventory import Network, reserved_addresses
from nornir_stack.settings import SettingsProblem, join_path
from nornir_stack.tasks.networking.link_settings import AnyInterface, DeclaredNetwork, Link, Route
from nornir_stack.text import did_you_mean
from nornir_stack.value_parsers import AnyAddress, AnyNetwork

Problems = Iterator[tuple[tuple[str | int, ...], str]]

OVS_KINDS = {"ovs-bridge", "ovs-bond", "ovs-patch"}
_KINDS_WITH_PORTS = {"bridge", "bond", "ovs-bridge", "ovs-bond"}
_DEFAULT_MTU = 1500  # RFC 894
_KERNEL_BOND_MODES = {"active-backup", "balance-rr", "balance-xor", "802.3ad"}
_OVS_BOND_MODES = {"active-backup", "balance-slb", "balance-tcp"}
_BUILTIN_TABLES = {253, 254, 255}  # default, main, local (linux/rtnetlink.h)


def networking_problems(host: str, settings: DeclaredNetwork, networks: Mapping[str, Network]) -> Iterator[SettingsProblem]:
    """Yield every error in the settings of a host. `networks` is the address plan."""
    for path, text in _problems(settings, networks):
        yield SettingsProblem(host, join_path(*path), text)


def _problems(settings: DeclaredNetwork, networks: Mapping[str, Network]) -> Problems:
    for name, link in settings.links.items():
        for path, text in (
            *_kind_problems(link),
            *_port_problems(name, link, settings),
            *_address_problems(link, networks),
            *_mtu_problems(link, settings),
        ):
            yield ("links", name, *path), text
    yield from _shared_port_problems(settings)
    yield from _duplicate_vlans(settings)
    yield from _overlapping_links(settings)
    for index, route in enumerate(settings.routes):
        for text in (*_route_problems(route, index, settings), *_route_plan_problems(route, networks)):
            yield ("routes", index), text
    yield from _rule_problems(settings)
    yield from _duplicate_routes(settings)


def _kind_problems(link: Link) -> Problems:
    kind = link.kind
    required = {"vlan": (("parent", link.parent), ("vlan", link.vlan)), "ovs-patch": (("peer", link.peer),)}
    for key, value in required.get(kind, ()):
        if value is None:
            yield (key,), f"missing. A link of kind {kind} needs it."
    if link.ports and kind not in _KINDS_WITH_PORTS:
        yield ("ports",), f"'ports' is only valid for {', '.join(sorted(_KINDS_WITH_PORTS))}"
    if kind in {"bond", "ovs-bond"}:
        if len(link.ports) < 2:  # noqa: PLR2004  a bond joins several ports
            yield ("ports",), "a bond needs two ports or more"
        modes = _OVS_BOND_MODES if kind == "ovs-bond" else _KERNEL_BOND_MODES
        if link.bond_mode is not None and link.bond_mode not in modes:
            yield ("bond_mode",), f"{link.bond_mode} is not a mode of a link of kind {kind}. Use {', '.join(sorted(modes))}."
    elif link.bond_mode is not None:
        yield ("bond_mode",), "'bond_mode' is only valid for a bond"
    if link.parent is not None and kind != "vlan":
        yield ("parent",), "'parent' is only valid for a VLAN"


def _port_problems(name: str, link: Link, settings: DeclaredNetwork) -> Problems:
    links = settings.links
    if link.kind == "ovs-patch":
        other = links.get(link.peer or "")
        if link.peer is not None and (other is None or other.peer != name):
            yield ("peer",), f"{link.peer} must be an ovs-patch with 'peer: {name}'"
    if link.kind in {"ovs-patch", "ovs-bond"} and not any(name in one.ports for one in links.values()):
        yield (), "not a port of an ovs-bridge. Add it to the 'ports' of a bridge."
    if name in _links_below(name, settings):
        yield (), "circular dependency between links"
    is_tagged = link.trunks or (link.vlan is not None and link.kind != "vlan")
    if is_tagged and not any(name in one.ports and one.kind == "ovs-bridge" for one in links.values()):
        key = "trunks" if link.trunks else "vlan"
        yield (key,), f"{key!r} is only valid for {'' if key == 'trunks' else 'a VLAN or '}a port of an ovs-bridge"


def _links_below(name: str, settings: DeclaredNetwork) -> list[str]:
    """Return all links that a link needs: its ports, its parent, and those that these need."""
    found: list[str] = []
    todo = [name]
    for one in todo:  # the list grows in the loop
        link = settings.links.get(one)
        below = [*link.ports, *([link.parent] if link.parent else [])] if link is not None else []
        todo += [other for other in below if other not in found]
        found += [other for other in below if other not in found]
    return found


def _mtu_problems(link: Link, settings: DeclaredNetwork) -> Problems:
    """Compare the MTU with that of the links below.

    The kernel refuses a VLAN with a larger MTU than its parent. A bridge drops frames that are too large for a port.
    """
    below = link.ports if link.kind == "bridge" else (link.parent,) if link.kind == "vlan" and link.parent else ()
    for name in below:
        limit = (settings.links[name].mtu if name in settings.links else None) or _DEFAULT_MTU
        if link.mtu is not None and link.mtu > limit:
            yield ("mtu",), f"{link.mtu} is larger than the MTU of {name} ({limit}). Set 'mtu' of {name} too."


def _duplicate_vlans(settings: DeclaredNetwork) -> Problems:
    first: dict[tuple[str | None, int | None], str] = {}
    for name, link in settings.links.items():
        other = first.setdefault((link.parent, link.vlan), name) if link.kind == "vlan" else name
        if other != name:
            yield ("links", name, "vlan"), f"{other} is already VLAN {link.vlan} on {link.parent}"


def _shared_port_problems(settings: DeclaredNetwork) -> Problems:
    """Find devices that are ports of two links, or that have addresses. The bridge takes the packets of its ports."""
    owners: dict[str, str] = {}
    for name, link in settings.links.items():
        for port in link.ports:
            owner = owners.setdefault(port, name)
            if owner != name:
                yield ("links", name, "ports"), f"{port} is already a port of {owner}"
            member = settings.links.get(port)
            if member is None:
                continue
            if member.addresses or member.dhcp:
                what = member.addresses[0] if member.addresses else "dhcp"
                yield ("links", port, "addresses"), f"{port} is a port of {name}. Move {what} to {name}."
            if member.kind in OVS_KINDS and not link.kind.startswith("ovs-"):
                yield ("links", name, "ports"), f"{port} is an {member.kind}. It cannot be a port of a {link.kind}."


def _address_problems(link: Link, networks: Mapping[str, Network]) -> Problems:
    for index, address in enumerate(link.addresses):
        for text in _address_plan_problems(address, networks):
            yield ("addresses", index), text


def _address_plan_problems(address: AnyInterface, networks: Mapping[str, Network]) -> Iterator[str]:
    """Find a netmask of /24 on a /29, an address at the end of its network, in a pool, or in a network that covers others."""
    reserved = reserved_addresses(address.network)
    if address.ip in reserved:
        yield f"{address.ip} is the {reserved[address.ip]} address of {address.network}. A host cannot have it."
    for name, network in networks.items():
        if network.cidr.version != address.version or not network.cidr.overlaps(address.network):
            continue
        if address.ip not in network.cidr:
            if network.cidr != address.network and address.network.supernet_of(network.cidr):  # type: ignore[arg-type]
                yield f"{address} covers network {name!r} ({network.cidr}), but the address is outside that network"
            continue
        has_netmask = network.cidr.num_addresses > 1  # `init --cloud` declares only the address of a machine
        if has_netmask and address.network.prefixlen not in {network.cidr.prefixlen, address.max_prefixlen}:
            right = f"{address.ip}/{network.cidr.prefixlen}"
            yield f"{address} has the wrong netmask. Network {name!r} is {network.cidr}: write {right}."
        for pool in (*network.pools, *network.floating):
            if address.ip in pool:
                yield (
                    f"{address.ip} is in the range {pool.first}-{pool.last} of network {name!r},"
                    " which is assigned automatically. Choose an address outside the range."
                )


def _overlapping_links(settings: DeclaredNetwork) -> Problems:
    assigned = [(name, address.network) for name, link in settings.links.items() for address in link.addresses]
    for (one, first), (two, second) in combinations(assigned, 2):
        if one != two and first.version == second.version and first.overlaps(second) and not _has_single_address(first, second):
            text = f"{second} overlaps {first} of {one}. Replies would leave by the wrong link."
            yield ("links", two, "addresses"), text


def _has_single_address(*networks: AnyNetwork) -> bool:
    """Return whether one of the networks is a single address, such as a virtual IP."""
    return any(network.num_addresses == 1 for network in networks)


def _route_problems(route: Route, index: int, settings: DeclaredNetwork) -> Iterator[str]:
    if route.via is None and route.link is None:
        yield "the route has no destination. Add 'via' or 'link'."
        return
    if route.link is not None and route.link not in settings.links:
        yield f"{route.link} is not declared in 'links'{did_you_mean(route.link, settings.links)}"
    if route.via is None:
        return
    if route.via.version != route.target.version:
        yield f"{route.target} cannot have the gateway {route.via}: one is IPv4, the other IPv6"
        return
    if any(route.via == address.ip for link in settings.links.values() for address in link.addresses):
        yield f"the gateway {route.via} is an address of this host"
    elif not is_gateway_reachable(route.via, route.link, settings, ignored_route=index):
        yield (
            f"no address and no other route of {route.link or 'a declared link'} reaches the gateway {route.via}."
            " Add a route to the gateway's network: {to: NETWORK, link: LINK}."
        )


def _route_plan_problems(route: Route, networks: Mapping[str, Network]) -> Iterator[str]:
    """Compare a route with the address plan. A route directly on a link must not cover more than the planned network."""
    target = route.target
    for name, network in networks.items():
        reserved = reserved_addresses(network.cidr)
        if route.via in reserved:
            yield f"the gateway {route.via} is the {reserved[route.via]} address of network {name!r}"
        if route.via is not None or target.version != network.cidr.version or target.prefixlen == 0:
            continue
        if target != network.cidr and network.cidr.subnet_of(target):  # type: ignore[arg-type]
            yield f"{target} is larger than network {name!r}. Write {network.cidr}."


def is_gateway_reachable(gateway: AnyAddress, link: str | None, settings: DeclaredNetwork, ignored_route: int = -1) -> bool:
    """Return whether an address of a link, or a route directly on a link, reaches a gateway.

    The network of a DHCP address is unknown. If the route names a link with DHCP, the gateway counts as reachable. So does
    a link-local gateway of IPv6 on a named link, because each link has an address in fe80::/64.
    """
    if link is not None and gateway.version == 6 and gateway.is_link_local:  # noqa: PLR2004
        return True
    for name, one in settings.links.items():
        if link in {None, name} and any(gateway in address.network for address in one.addresses):
            return True
        if one.dhcp and link == name:
            return True
    return any(
        route.via is None and route.link is not None and link in {None, route.link} and gateway in route.target
        for index, route in enumerate(settings.routes)
        if index != ignored_route
    )


def _rule_problems(settings: DeclaredNetwork) -> Problems:
    tables = {route.table for route in settings.routes} | _BUILTIN_TABLES
    priorities: dict[int, int] = {}
    for index, rule in enumerate(settings.rules):
        if rule.source is None and rule.target is None:
            yield ("rules", index), "the rule matches all packets. Add 'source' or 'target'."
        elif rule.source is not None and rule.target is not None and rule.source.version != rule.target.version:
            yield ("rules", index), f"{rule.source} and {rule.target} cannot match together: one is IPv4, the other IPv6"
        if rule.table not in tables:
            text = f"table {rule.table} has no routes, so matching packets would be dropped. Add a route with 'table'."
            yield ("rules", index, "table"), text
        other = priorities.setdefault(rule.priority, index)
        if other != index:
            yield ("rules", index, "priority"), f"rules.{other} already has priority {rule.priority}"


def _duplicate_routes(settings: DeclaredNetwork) -> Problems:
    first: dict[tuple[object, ...], int] = {}
    for index, route in enumerate(settings.routes):
        other = first.setdefault((route.target, route.metric, route.table), index)
        if other != index:
            yield ("routes", index), f"routes.{other} already leads to {route.target}. Give one of them a 'metric'."
