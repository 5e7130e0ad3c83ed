"""Keep what others configured for a link, when our files replace theirs.

The inventory decides about everything that it declares. The rest is inherited: static routes, policy rules, the MTU, and options that the
inventory cannot express (a firewall zone, hooks). It follows the address, for example from a NIC to the bridge above it.
"""

import re
from collections.abc import Collection, Iterator
from dataclasses import replace
from ipaddress import ip_address, ip_network

from nornir_stack.tasks.networking.backends.base import HEADER, REJECTING, Backend, FileContent
from nornir_stack.tasks.networking.backends.choose_backend import active_backends
from nornir_stack.tasks.networking.link_settings import Link, Route, Rule
from nornir_stack.tasks.networking.planning.link_order import heir, ip_version, is_outside, master_of, routes_of, rules_of
from nornir_stack.tasks.networking.planning.settings_problems import is_gateway_reachable
from nornir_stack.tasks.networking.settings import NetworkSettings
from nornir_stack.tasks.networking.state.applied_state import AppliedState
from nornir_stack.tasks.networking.state.observe import NetworkState, RouteState

# The first line of the options in our files. Later runs keep what follows it, so an operator can edit these lines.
KEPT = "# Kept from the file that configured this link before. Edit these lines as you like.\n"
_REJECTING_ROUTE = re.compile(rf"\[Route\].*^\s*Type\s*=\s*{REJECTING}", re.DOTALL | re.MULTILINE)  # of networkd
_REJECTING_KEY = re.compile(rf"^(route\d+)_options=.*type={REJECTING}", re.MULTILINE)  # of NetworkManager
# In a profile of NetworkManager, or in a file of networkd. Files of ports have this option too, but no address.
_DISABLED_IPV6 = re.compile(
    r"^\[ipv6\][^\[]*^method=disabled|\A(?=.*^(Address=|DHCP=(yes|ipv4))).*^LinkLocalAddressing=no", re.MULTILINE | re.DOTALL
)
_DEFAULT_MTU = 1500
_TABLES = {"main": None, "default": 253}
_RULE = re.compile(r"(\d+):(?: from (\S+))?(?: to (\S+))? table (\d+)")  # as in NetworkState.rules


def inherited_settings(
    settings: NetworkSettings, now: NetworkState, applied: AppliedState, protocols: Collection[str]
) -> NetworkSettings:
    """Return the MTU and the routes that links keep from the files of others.

    Args:
        settings: The declared network with implicit links.
        now: The current network.
        applied: What an earlier run applied and inherited.
        protocols: The protocols that the network manager gives to routes of its files (ip-route(8)).
    """
    links = {
        name: Link(mtu=now.links[name].mtu)
        for name, link in settings.links.items()
        if link.kind == "ethernet"
        and link.mtu is None
        and name in now.links
        and now.links[name].mtu != _DEFAULT_MTU
        and (name not in applied.settings.links or name in applied.inherited.links)
    }
    former = [replace(route, link=None) for route in applied.inherited.routes]
    declared = {(route.target, route.table) for route in settings.routes}
    routes, to_gateways = [], []
    for one in now.routes:
        owner = heir(one.link, settings, now)
        route = _as_route(one, owner)
        is_inherited = one.link not in applied.settings.links or replace(route, link=None) in former
        if (
            is_inherited
            and one.protocol in protocols
            and one.kind == "unicast"
            and route.link in settings.links
            and (route.target, route.table) not in declared
        ):
            if route.via is None or is_gateway_reachable(route.via, route.link, settings):
                routes.append(route)
            elif one.link in now.links and is_outside(route.via, now.links[one.link], settings.links[owner]):
                routes.append(route)
                to_gateways.append(Route(to=ip_network(route.via), link=route.link))
    others = [route for route in routes if replace(route, metric=None) not in to_gateways]
    return NetworkSettings(links=links, routes=(*others, *dict.fromkeys(to_gateways)))


def multipath_blockers(settings: NetworkSettings, inherited: NetworkSettings, now: NetworkState) -> Iterator[str]:
    """Yield the inherited routes that would lose next hops. The kernel joins separate routes to one only for IPv6."""
    hops = [one for one in now.routes if one.is_multipath and one.target.version == 4]  # noqa: PLR2004
    lost = {one.target: one.link for one in hops if _as_route(one, heir(one.link, settings, now)) in inherited.routes}
    for target, link in lost.items():
        yield (
            f"the route to {target} has several next hops, and the files for {link} would keep only one in use. "
            f"Declare this route with one gateway, or do not declare {link}."
        )


def source_blockers(settings: NetworkSettings, inherited: NetworkSettings, now: NetworkState) -> Iterator[str]:
    """Yield the inherited routes that would send from another address. Our files do not have a preferred source."""
    for one in now.routes:
        route = _as_route(one, owner := heir(one.link, settings, now))
        if one.source and route in inherited.routes:
            addresses = [
                str(address.ip) for address in settings.links[owner].addresses if address.version == one.target.version
            ]
            if addresses != [one.source]:
                yield (
                    f"the route to {one.target} has the source {one.source}, and the files for {owner} would not keep it. "
                    f"Declare this route without a source, or do not declare {one.link}."
                )


def undefined_device_blockers(settings: NetworkSettings, now: NetworkState, created: Collection[str]) -> Iterator[str]:
    """Yield the bonds and VLANs that our files would take for NICs, so that the next boot would not create them.

    They work until then, so no rollback would notice it. `created` has the devices whose definitions stay.
    """
    for name, link in settings.links.items():
        state = now.links.get(name)
        if link.kind != "ethernet" or state is None or name in created:
            continue
        if state.kind == "bond":
            ports = ", ".join(port for port, other in now.links.items() if other.master == name)
            keys = f"kind: bond, ports: [{ports}], bond_mode: {state.bond_mode}"
        elif state.kind == "vlan":
            keys = f"kind: vlan, parent: {state.parent}, vlan: {state.vlan}"
        else:
            continue
        yield (
            f"{name} is a {state.kind}, and no file would create it at the next boot. "
            f"Declare it: 'networking: {{links: {{{name}: {{{keys}}}}}}}'."
        )


def _as_route(route: RouteState, link: str) -> Route:
    return Route(
        to=route.target,
        via=ip_address(route.via) if route.via else None,
        link=link,
        metric=route.metric or None,
        table=_TABLES[route.table] if route.table in _TABLES else int(route.table) if route.table.isdigit() else 255,
    )


def inherited_rules(
    settings: NetworkSettings, inherited: NetworkSettings, now: NetworkState, applied: AppliedState
) -> tuple[Rule, ...]:
    """Return the policy rules of others for tables whose routes our files contain from now on.

    The kernel does not show the link of a rule, so the table decides. Rules with other conditions, such as a firewall mark, are
    not inherited.

    Args:
        settings: The declared network with implicit links.
        inherited: The routes that its links inherit.
        now: The current network.
        applied: What an earlier run applied and inherited.
    """
    tables = {route.table for route in (*settings.routes, *inherited.routes)}
    known = {route.table for route in applied.settings.routes}
    declared = {(rule.source, rule.target) for rule in settings.rules}
    return tuple(
        rule
        for rule in map(_as_rule, now.rules)
        if rule is not None
        and rule.table in tables
        and (rule.table not in known or rule in applied.inherited.rules)
        and (rule.source, rule.target) not in declared
    )


def _as_rule(text: str) -> Rule | None:
    found = _RULE.fullmatch(text)
    if found is None or not (found[2] or found[3]):
        return None
    source, target = (ip_network(one) if one else None for one in found.group(2, 3))
    return Rule(table=int(found[4]), priority=int(found[1]), source=source, target=target)


def with_inherited(settings: NetworkSettings, inherited: NetworkSettings) -> NetworkSettings:
    """Add the inherited MTUs, routes and rules to the declared network."""
    links = {
        name: replace(link, mtu=inherited.links[name].mtu) for name, link in settings.links.items() if name in inherited.links
    }
    return replace(
        settings,
        links={**settings.links, **links},
        routes=(*settings.routes, *inherited.routes),
        rules=(*settings.rules, *inherited.rules),
    )


def links_without_ipv6(settings: NetworkSettings, now: NetworkState) -> set[str]:
    """Return the links on which IPv6 stays disabled. A declared IPv6 address, route or rule enables it."""
    found = {heir(name, settings, now) for name, text in now.link_files.items() if _DISABLED_IPV6.search(text)}
    # NetworkManager itself sets disable_ipv6 on devices that it does not use.
    if "default" in now.ipv6_disabled or "networkmanager" not in active_backends(now):
        found |= {name for name in settings.links if (name if name in now.links else "default") in now.ipv6_disabled}
    return {name for name in settings.links if name in found and 6 not in _ip_versions(name, settings)}  # noqa: PLR2004


def _ip_versions(name: str, settings: NetworkSettings) -> set[int]:
    addresses = settings.links[name].addresses
    return {
        *(one.version for one in addresses),
        *map(ip_version, routes_of(name, settings)),
        *map(ip_version, rules_of(name, settings)),
    }


def inherited_options(settings: NetworkSettings, now: NetworkState, backend: Backend) -> dict[str, str]:
    """Return the lines that each link keeps from its former file.

    Args:
        settings: The declared network with implicit links.
        now: The current network with the files of its links.
        backend: The host's network manager.
    """
    if backend.replaced_options is None:
        return {}

    def rank(name: str) -> tuple[bool, bool]:
        """Prefer the link that has the addresses now, and then the one that will have them."""
        is_port = name in now.links and bool(now.links[name].master)
        return is_port, name not in settings.links or master_of(name, settings) is not None

    found: dict[str, str] = {}
    of_devices: dict[str, str] = {}
    for name in sorted(now.link_files, key=rank):
        owner = heir(name, settings, now)
        kept = unreplaced_options(backend.convert_file(now.link_files[name]), backend.replaced_options)
        if owner == name and owner not in found:
            found[owner] = kept
            continue
        of_devices[name], following = _split_sections(kept, backend.device_sections)
        found.setdefault(owner, following)
    options = {name: found.get(name, "") + of_devices.get(name, "") for name in settings.links}
    return {name: text for name, text in options.items() if text}


def _split_sections(text: str, titles: Collection[str]) -> tuple[str, str]:
    """Return the sections of an ini file that have these titles, and the rest."""
    chosen, rest = "", ""
    for block in re.split(r"(?m)^(?=\[)", text):
        if block.removeprefix("[").partition("]")[0] in titles:
            chosen += block
        else:
            rest += block
    return chosen, rest


def with_kept_options(content: FileContent, kept: str) -> FileContent:
    """Add kept options to the end of our file."""
    return FileContent(f"{content.text}\n{KEPT}{kept}", content.mode) if kept else content


def unreplaced_options(text: str, replaced: re.Pattern[str]) -> str:
    """Return the options of an ini or shell file that our file does not replace, with their sections."""
    if text.startswith(HEADER):
        return text.partition(KEPT)[2]
    section, title, kept = "", "", ""
    for block in re.split(r"(?m)^(?=[ \t]*\[)", text):
        stays = _REJECTING_ROUTE.match(block.lstrip())
        routes = _REJECTING_KEY.findall(block)
        for line in map(str.strip, block.splitlines()):
            key = line.partition("=")[0].strip()
            if line.startswith("[") and line.endswith("]"):
                section, title = line[1:-1], f"{line}\n"
            elif key.removesuffix("_options") in routes:
                kept += f"{title}route1000{line.removeprefix('route')}\n"  # a number that our routes do not have
                title = ""
            elif line and line[0] not in "#;" and (stays or not replaced.fullmatch(f"{section}.{key}")):
                kept += f"{title}{line}\n"
                title = ""
    return kept
