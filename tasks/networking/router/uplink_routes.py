"""Find the static routes that the upstream router needs, from the uplinks of all hosts."""

from dataclasses import replace
from ipaddress import IPv4Network

from nornir.core.inventory import Inventory

from nornir_stack import RefusedError, all_hosts, settings_of
from nornir_stack.inventory import networks_of
from nornir_stack.tasks.networking.link_settings import Route
from nornir_stack.tasks.networking.router.dialects import StaticRoute
from nornir_stack.tasks.networking.settings import NetworkSettings
from nornir_stack.tasks.networking.uplink_settings import UplinkSettings, next_hop


def upstream_routes(inventory: Inventory) -> tuple[list[StaticRoute], list[IPv4Network]]:
    """Return a route for each `routed` uplink, and the networks of all uplinks. Other routes to these networks are stale.

    Raises:
        RefusedError: The next hop of an uplink is unknown.
        UsageError: The inventory is filtered.
    """
    routes: list[StaticRoute] = []
    managed: list[IPv4Network] = []
    for host in (inventory.hosts[name] for name in all_hosts.resolve(inventory)):
        for name, uplink in settings_of(host, UplinkSettings).networks.items():
            network = networks_of(host.defaults).get(name)
            if network is None or not isinstance(network.cidr, IPv4Network):
                continue
            managed.append(network.cidr)
            if uplink.mode == "routed":
                hop = next_hop(host, uplink)
                if hop is None:
                    raise RefusedError(
                        f"{host.name}: the next hop for network {name!r} is unknown, because the hostname is not an IPv4 address."
                        f" Set 'next_hop' in 'uplinks: networks: {name}'."
                    )
                routes.append(StaticRoute(network.cidr, hop))
    return routes, managed


def with_upstream_routes(settings: NetworkSettings, inventory: Inventory) -> NetworkSettings:
    """Add these routes to the settings of a Linux router."""
    declared = {route.target for route in settings.routes}
    routes, _ = upstream_routes(inventory)
    more = [Route(to=route.target, via=route.via) for route in routes if route.target not in declared]
    return replace(settings, routes=(*settings.routes, *more))
