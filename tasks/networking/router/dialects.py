"""Command lines of routers for static routes: what to send, and how to read what they show.

Sources: Cisco IOS Command Reference (ip route, show ip route), VyOS user guide (protocols static), FRR user guide (STATIC).
For the timers: Cisco's chapter "Configuration Rollback Confirmed Change", and config_mgmt.py of vyos-1x.
"""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network, ip_address, ip_network

TIMER_MINUTES = 3  # for a slow router to show its configuration several times, and for a new login

_ADDRESS = r"\d+\.\d+\.\d+\.\d+"
_ACTIVE = re.compile(rf"^S\S*\s+({_ADDRESS})(?:/\d+)?\s.*?\bvia ({_ADDRESS})", re.MULTILINE)


@dataclass(frozen=True)
class StaticRoute:
    """A network and the gateway to it."""

    target: IPv4Network
    via: IPv4Address

    def __str__(self) -> str:
        return f"{self.target} via {self.via}"


@dataclass(frozen=True, kw_only=True)
class RouterTimer:
    """The commands with which a router undoes a change that is not confirmed."""

    start: tuple[str, ...] = ()  # before the change
    commit: tuple[str, ...] = ()  # after the change, instead of the dialect's own
    confirm: tuple[str, ...]
    show_running: str
    running_pattern: str
    show_ready: str = ""  # '' if the timer needs no preparation
    ready_pattern: str = ""
    may_reboot: bool = False  # then it is worse than an unsaved route, and only for changes that can cut the connection


@dataclass(frozen=True)
class RouterDialect:
    """The commands of a router."""

    show: str  # prints the configured static routes
    show_active: str  # prints the static routes in use
    save: str  # keeps the configuration over a restart
    add: Callable[[StaticRoute], str]
    remove: Callable[[StaticRoute], str]
    route_pattern: str  # a route in the output of `show`: network, mask if it is separate, gateway
    commit: tuple[str, ...] = ()  # commands at the end of a change
    show_saved: str = ""  # prints the saved static routes
    unsaved_mark: str = ""  # if no command does: a line without effect that the configuration has until a change is saved
    timer: RouterTimer | None = None
    timer_advice: str = ""  # how to get one
    saves_in_configuration_mode: bool = False

    def parse(self, text: str) -> Iterator[StaticRoute]:
        """Yield the configured routes. Routes to an interface, and blackholes, are not included."""
        for *network, gateway in re.findall(self.route_pattern, text, re.MULTILINE):
            yield StaticRoute(ip_network("/".join(network)), ip_address(gateway))  # type: ignore[arg-type]

    def lines(self, add: Sequence[StaticRoute], remove: Sequence[StaticRoute]) -> list[str]:
        """Return the lines for configuration mode. New routes come first, so that a replaced route leaves no gap."""
        return [*map(self.add, add), *map(self.remove, remove)]


def _ios(route: StaticRoute) -> str:
    return f"ip route {route.target.network_address} {route.target.netmask} {route.via}"


def _frr(route: StaticRoute) -> str:
    return f"ip route {route.target} {route.via}"


DIALECTS: Mapping[str, RouterDialect] = {
    "cisco": RouterDialect(
        show="show running-config | include ^ip route",
        show_active="show ip route static",
        save="write memory",
        add=_ios,
        remove=lambda route: f"no {_ios(route)}",
        route_pattern=rf"^\s*ip route ({_ADDRESS}) ({_ADDRESS}) ({_ADDRESS})",
        show_saved="show startup-config | include ^ip route",
        timer=RouterTimer(
            start=(f"configure terminal revert timer {TIMER_MINUTES}", "end"),
            confirm=("configure confirm",),
            show_running="show archive config rollback timer",
            running_pattern="Timer value",
            show_ready="show archive",
            ready_pattern=r"next archive file will be named \w",
        ),
        timer_advice="Give the router a configuration archive (`archive`, then `path flash:archive`)",
    ),
    "frr": RouterDialect(
        show="show running-config",
        show_active="show ip route static",
        save="write memory",
        add=_frr,
        remove=lambda route: f"no {_frr(route)}",
        route_pattern=rf"^\s*ip route (\d\S*/\d+) ({_ADDRESS})",
        unsaved_mark="ip prefix-list nornir-stack-unsaved seq 5 deny any",  # `show startup-config` of vtysh prints nothing
        timer_advice="Log in with a shell as root or with sudo, and remove 'connection: netmiko' from the inventory",
    ),
    "vyos": RouterDialect(
        show='show configuration commands | match "protocols static route"',
        show_active="show ip route static",
        save="save",
        add=lambda route: f"set protocols static route {route.target} next-hop {route.via}",
        remove=lambda route: f"delete protocols static route {route.target} next-hop {route.via}",
        # Some releases print quotes.
        route_pattern=rf"^\s*set protocols static route '?(\d\S*/\d+?)'? next-hop '?({_ADDRESS})'?",
        commit=("commit", "exit"),
        show_saved='vyos-config-to-commands /config/config.boot | grep "protocols static route"',
        timer=RouterTimer(
            commit=(f"commit-confirm {TIMER_MINUTES}", "exit"),
            confirm=("configure", "confirm", "exit"),
            # Releases before 1.4 have a job of `at` instead of the unit.
            show_running="systemctl is-active commit-confirm.timer; ls /var/run/confirm.job",
            running_pattern=r"^(active|/var/run/confirm\.job)\s*$",
            may_reboot=True,
        ),
        saves_in_configuration_mode=True,
    ),
}


def parse_active_routes(text: str) -> set[tuple[IPv4Address, IPv4Address]]:
    """Return the first address and the gateway of each active static route. Cisco's lines may have no prefix length.

    A recursive route does not count. FRR 10 resolves any gateway by the default route, and sends the packets there.
    """
    direct = "\n".join(line for line in text.splitlines() if "(recursive)" not in line)
    return {(IPv4Address(first), IPv4Address(via)) for first, via in _ACTIVE.findall(direct)}


def parse_connected_network(text: str) -> IPv4Network | None:
    """Return the network in the output of `show ip route ADDRESS`, if the router has a link in it."""
    found = re.search(rf'Routing entry for ({_ADDRESS}/\d+)\s+Known via "connected"', text)
    return IPv4Network(found[1]) if found else None


def plan_static_routes(
    current: Sequence[StaticRoute], desired: Sequence[StaticRoute], managed: Sequence[IPv4Network]
) -> tuple[list[StaticRoute], list[StaticRoute]]:
    """Return the routes to add and to remove. Routes to networks that are not `managed` stay."""
    add = [route for route in desired if route not in current]
    remove = [route for route in current if route.target in managed and route not in desired]
    return add, remove
