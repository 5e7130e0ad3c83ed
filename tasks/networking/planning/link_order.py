"""Relations between declared links, routes and rules: ports and their masters, and the order in which to create them."""

from dataclasses import replace
from ipaddress import IPv4Interface

from nornir_stack.tasks.networking.link_settings import Link, Route, Rule
from nornir_stack.tasks.networking.planning.settings_problems import OVS_KINDS
from nornir_stack.tasks.networking.settings import NetworkSettings
from nornir_stack.tasks.networking.state.observe import LinkState, NetworkState
from nornir_stack.value_parsers import AnyAddress


def with_implicit_links(settings: NetworkSettings) -> NetworkSettings:
    """Add a link for each device that only appears as a port or a parent."""
    ports = [port for link in settings.links.values() for port in link.ports]
    parents = [link.parent for link in settings.links.values() if link.parent]
    implicit = {name: Link() for name in (*ports, *parents) if name not in settings.links}
    return replace(settings, links={**settings.links, **implicit})


def with_bridge_macs(settings: NetworkSettings, now: NetworkState) -> NetworkSettings:
    """Give each Linux bridge without a declared MAC address that of its first NIC.

    An address that moves from a NIC to a bridge, or back, then keeps the MAC address that neighbours remember. For the same
    reason, a bridge that already has addresses keeps its own when it gets a NIC without any.
    """
    links = dict(settings.links)
    for name, link in settings.links.items():
        nics = [port for port in link.ports if settings.links[port].kind == "ethernet" and port in now.links]
        if link.dhcp and not nics:  # the lease belongs to the MAC address of a bond or a VLAN
            nics = sorted(_existing_below(link, settings, now), key=lambda nic: not _has_ipv4(now, nic))
        if link.kind == "bridge" and link.mac is None and nics:
            keeps_own = _has_ipv4(now, name) and not _has_ipv4(now, nics[0])
            links[name] = replace(link, mac=now.links[name if keeps_own else nics[0]].mac)
    return replace(settings, links=links)


def _existing_below(link: Link, settings: NetworkSettings, now: NetworkState) -> list[str]:
    """List the ports and the parent of a link. In place of one that does not exist yet, list those below it."""
    names = []
    for name in filter(None, (*link.ports, link.parent)):
        names += [name] if name in now.links else _existing_below(settings.links[name], settings, now)
    return names


def _has_ipv4(now: NetworkState, name: str) -> bool:
    link = now.links.get(name)
    return link is not None and any(isinstance(address, IPv4Interface) for address in (*link.addresses, *link.dynamic))


def master_of(name: str, settings: NetworkSettings) -> str | None:
    """Return the bridge or bond that a link is a port of."""
    return next((one for one, link in settings.links.items() if name in link.ports), None)


def heir(name: str, settings: NetworkSettings, now: NetworkState) -> str:
    """Return the link that takes over the addresses of a link: itself, the bridge above it, or a port of a former bridge."""
    if name not in settings.links:
        return next((port for port, state in now.links.items() if state.master == name and port in settings.links), name)
    while (master := master_of(name, settings)) is not None:
        name = master
    return name


def is_ovs_port(name: str, settings: NetworkSettings) -> bool:
    """Return whether a link is a port of Open vSwitch."""
    master = master_of(name, settings)
    return master is not None and settings.links[master].kind in OVS_KINDS


def bridge_of(name: str, settings: NetworkSettings) -> str | None:
    """Return the bridge of a port. For a port of an Open vSwitch bond: the bridge of that bond."""
    master = master_of(name, settings)
    while master is not None and settings.links[master].kind == "ovs-bond":
        master = master_of(master, settings)
    return master


def vlans_on(name: str, settings: NetworkSettings) -> list[str]:
    """Return the VLANs whose parent is this link."""
    return [one for one, link in settings.links.items() if link.kind == "vlan" and link.parent == name]


def kernel_devices(settings: NetworkSettings) -> dict[str, Link]:
    """Return the links that are devices of the kernel: ports and parents first, without OVS bonds and patch ports."""
    todo = {name: link for name, link in settings.links.items() if link.kind not in {"ovs-bond", "ovs-patch"}}
    done: dict[str, Link] = {}
    while todo:
        ready = {name: link for name, link in todo.items() if not {*link.ports, link.parent} & {*todo}} or todo
        done |= ready
        todo = {name: link for name, link in todo.items() if name not in ready}
    return done


def link_of_route(route: Route, settings: NetworkSettings) -> str:
    """Return the link of a route: the declared one, or the one whose address or direct route reaches the gateway."""
    if route.link is not None:
        return route.link
    for name, link in settings.links.items():
        if any(route.via in address.network for address in link.addresses):
            return name
    return next(other.link for other in settings.routes if other.via is None and other.link and route.via in other.target)


def routes_of(name: str, settings: NetworkSettings) -> list[Route]:
    """Return the routes of a link in the order in which they can be added: routes without a gateway, then larger networks."""
    mine = [route for route in settings.routes if link_of_route(route, settings) == name]
    return sorted(mine, key=lambda route: (route.via is not None, -route.target.prefixlen))


def needs_onlink(route: Route, name: str, settings: NetworkSettings) -> bool:
    """Return whether only another route reaches the gateway, not an address of the link.

    networkd 252 sometimes omits such a route unless its file has GatewayOnLink (observed on a host).
    """
    link = settings.links[name]
    if route.via is None or link.dhcp or (route.via.version == 6 and route.via.is_link_local):  # noqa: PLR2004
        return False
    return not any(route.via in address.network for address in link.addresses)


def is_outside(gateway: AnyAddress, now: LinkState, declared: Link) -> bool:
    """Return whether a gateway is outside the networks of a link (`onlink`), and the link keeps an address for it."""
    is_inside = any(gateway in address.network for address in (*now.addresses, *now.dynamic))
    return not is_inside and any(one.version == gateway.version and one in declared.addresses for one in now.addresses)


def has_other_default_route(name: str, settings: NetworkSettings) -> bool:
    """Return whether another link has a declared default route for IPv4. DHCP on this link must not replace it.

    networkd and netplan need no setting for this: they give the route from DHCP a higher metric.
    """
    return any(
        route.target.prefixlen == 0
        and ip_version(route) == 4  # noqa: PLR2004
        and route.table in {None, 254}
        and link_of_route(route, settings) != name
        for route in settings.routes
    )


def rules_of(name: str, settings: NetworkSettings) -> list[Rule]:
    """Return the policy rules for a link's file: those whose table has its first route on this link."""
    first: dict[int, str] = {}
    for route in settings.routes:
        if route.table is not None:
            first.setdefault(route.table, link_of_route(route, settings))
    fallback = next(iter(settings.links), "")
    return [rule for rule in settings.rules if first.get(rule.table, fallback) == name]


def ip_route(route: Route, name: str) -> str:
    """Format a route as arguments of `ip route add`."""
    target = "default" if route.target.prefixlen == 0 else str(route.target)
    words = [target, *(("via", str(route.via)) if route.via is not None else ()), "dev", name]
    words += ["metric", str(route.metric)] if route.metric is not None else []
    return " ".join([*words, *(["table", str(route.table)] if route.table is not None else [])])


def ip_rule(rule: Rule) -> str:
    """Format a policy rule as arguments of `ip rule add`."""
    words = ["from", str(rule.source)] if rule.source is not None else []
    words += ["to", str(rule.target)] if rule.target is not None else []
    return " ".join([*words, "table", str(rule.table), "priority", str(rule.priority)])


def ip_version(item: Route | Rule) -> int:
    """Return 4 or 6."""
    target = item.target if item.target is not None else getattr(item, "source", None)
    return 4 if target is None else target.version


def ovs_port_options(link: Link) -> list[str]:
    """Return the settings of an Open vSwitch port as `ovs-vsctl add-port` takes them: tag, trunks and bond mode."""
    options = [f"tag={link.vlan}"] if link.vlan is not None else []
    options += [f"trunks={','.join(map(str, link.trunks))}"] if link.trunks else []
    return [*options, *([f"bond_mode={link.effective_bond_mode}"] if link.kind == "ovs-bond" else [])]
