"""Name what the declared network takes from a host. The dry run shows it, and any other loss is rolled back."""

from collections.abc import Collection, Iterator
from ipaddress import ip_address

from nornir_stack.tasks.networking.planning.link_order import heir, master_of
from nornir_stack.tasks.networking.planning.settings_problems import is_gateway_reachable
from nornir_stack.tasks.networking.settings import NetworkSettings
from nornir_stack.tasks.networking.state.applied_state import AppliedState
from nornir_stack.tasks.networking.state.observe import NetworkState, RouteState


def planned_removals(settings: NetworkSettings, now: NetworkState, applied: AppliedState) -> list[str]:
    """List what follows from the declared network, apart from its plain differences. `settings` include inherited routes."""
    sentences = list(_no_longer_declared(settings, now, applied))
    for route in now.routes:
        is_ours = route.link in settings.links or route.link in applied.settings.links
        if is_ours and route.protocol != "kernel" and (reason := _why_removed(route, settings, now)):
            sentences.append(f"{route.link}: the route to {route.target} goes away, because {reason}")
    return sentences


def undeclared_link_blockers(
    settings: NetworkSettings, now: NetworkState, applied: AppliedState, configured_by_others: Collection[str]
) -> Iterator[str]:
    """Yield the links that leave the inventory with addresses, although our files have replaced their former definition.

    An operator who removes such a link may expect that definition back. But the next boot would not configure it.
    """
    for name in applied.taken_over:
        if name in settings.links or name in configured_by_others or name not in now.links:
            continue
        owner = heir(name, applied.settings, now)
        if owner in settings.links:
            continue
        former = applied.settings.links[owner]
        lost = [str(address) for address in former.addresses if address.ip not in settings.declared_addresses]
        if former.dhcp:
            lost.append("its address by DHCP")
        if lost:
            yield (
                f"{name} is no longer declared, and has lost its former definition to ours. No file would give {owner}"
                f" {', '.join(lost)} at the next boot. Keep it declared. To give that up, first run this command with"
                f" {owner} declared without addresses and DHCP."
            )


def _no_longer_declared(settings: NetworkSettings, now: NetworkState, applied: AppliedState) -> Iterator[str]:
    for name, former in applied.settings.links.items():
        if name not in now.links:
            continue
        state, link = now.links[name], settings.links.get(name)
        if link is None:
            addresses = [
                address for address in (*state.addresses, *state.dynamic) if address.ip not in settings.declared_addresses
            ]
            yield from (f"{name}: {address} is no longer declared" for address in addresses)
        elif former.mtu and not link.mtu:
            yield f"{name}: the MTU {former.mtu} is no longer declared"
        yield from (f"{port}: no longer a port of {name}" for port in former.ports if master_of(port, settings) is None)


def _why_removed(route: RouteState, settings: NetworkSettings, now: NetworkState) -> str:
    """Tell why the declared network has no place for a route. Empty if it should stay."""
    owner = heir(route.link, settings, now)
    link = settings.links.get(owner)
    if link is None:
        return "its link is no longer declared"
    gateways = {str(declared.via or "") for declared in settings.routes if declared.target == route.target}
    if route.via in gateways:
        return ""
    if gateways:
        return "another one is declared"
    if route.protocol == "dhcp" and not link.dhcp:
        return "DHCP is not declared"
    state = now.links.get(route.link)
    held = [address for address in (state.addresses if state else ()) if address.version == route.target.version]
    is_stranded = not route.via or not is_gateway_reachable(ip_address(route.via), owner, settings)
    if held and is_stranded and not any(address in link.addresses for address in held):
        return "its address is not declared"
    return ""
