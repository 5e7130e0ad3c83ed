"""Collect the routes that the settings of an inventory declare."""

from collections.abc import Iterator, Sequence
from graphlib import CycleError, TopologicalSorter

from nornir.core.inventory import Inventory

from nornir_stack.connections import login_parameters
from nornir_stack.connections.jump_hosts import RoutedDefaults, choose_jump_hosts, declared_jump_host
from nornir_stack.inventory.host_checks import SettingsByHost
from nornir_stack.inventory.problem_list import ProblemList
from nornir_stack.inventory.roles import declared_names
from nornir_stack.selection.selectors import has_shell
from nornir_stack.settings import Route
from nornir_stack.text import did_you_mean
from nornir_stack.value_parsers import as_address


def add_routes(problems: ProblemList, settings: SettingsByHost) -> None:
    """Tell the hosts of an inventory without errors through which of them this machine reaches the others."""
    inventory = problems.inventory
    if problems.problems or not isinstance(inventory.defaults, RoutedDefaults):
        return
    _check_jump_hosts(problems)
    if problems.problems:
        return
    declared = [
        route for cls, mine in settings.items() if hasattr(cls, "jump_routes") for route in cls.jump_routes(mine, inventory)
    ]
    # `connection: local`: this machine is the jump host, and reaches the network itself
    routes = tuple(route for route in dict.fromkeys(declared) if inventory.hosts[route.jump_host].get("connection") != "local")
    try:
        TopologicalSorter(dict(_jumps(inventory, routes))).prepare()
    except CycleError as error:
        first, *others = error.args[1]
        text = f"can only be reached through itself: {' <- '.join([first, *others])}"
        problems.add_at(problems.sources.hosts, (first,), text, first)
        return
    inventory.defaults.routes, inventory.defaults.hosts = routes, inventory.hosts
    inventory.defaults.jump_hosts = frozenset(filter(None, map(declared_jump_host, inventory.hosts.values())))
    inventory.defaults.names = declared_names(inventory)


def _check_jump_hosts(problems: ProblemList) -> None:
    hosts = problems.inventory.hosts
    for host in hosts.values():
        jump_host = declared_jump_host(host)
        if jump_host is None:
            continue
        if jump_host not in hosts:
            text = f"{jump_host!r} is not a host of the inventory{did_you_mean(jump_host, hosts)}"
            problems.add_for(host, ("jump_host",), text)
        elif not has_shell(hosts[jump_host]):
            problems.add_for(host, ("jump_host",), f"{jump_host!r} has no shell. Name a host with SSH")


def _jumps(inventory: Inventory, routes: Sequence[Route]) -> Iterator[tuple[str, list[str]]]:
    """Yield each host that needs a jump host, with all that it may use."""
    for name, host in inventory.hosts.items():
        if jump_host := declared_jump_host(host):
            yield name, [jump_host]
            continue
        if not routes:
            continue
        address = as_address(login_parameters(host, "ssh")["hostname"])
        if address is None:
            continue
        if jump_hosts := choose_jump_hosts(address, routes, None):
            yield name, jump_hosts
