"""Find the services of a cloud that do not work. An API can answer while the programs behind it are down."""

from collections.abc import Mapping

from nornir.core.task import Task

from nornir_stack import Node, Result
from nornir_stack.tasks.openstack.proxies.haproxy import PROXY_UNIT
from nornir_stack.tasks.openstack.services.registry import all_units
from nornir_stack.tasks.openstack.topology import CONTROLLER, local_topology
from nornir_stack.tasks.system.door import BrokenUnits, read_broken_units

_SHARED = ("apache2.service", "memcached.service", PROXY_UNIT)  # by all services of a controller


def host_services(task: Task) -> Result[BrokenUnits]:
    """Read the services that the inventory gives to a controller, and on any host those of OpenStack that start at boot."""
    node, topology = Node(task), local_topology(task)
    required: list[str] = []
    if CONTROLLER.matches(task.host):
        required += _SHARED
        for service in topology.own_services:
            required += [f"{unit}.service" for unit in (*service.units, *service.driver_units(topology))]
    units = list(dict.fromkeys([*required, *all_units("debian"), *_SHARED]))
    return node.result(read_broken_units(node, units, required=required))


def describe_broken_services(found: Mapping[str, BrokenUnits]) -> list[str]:
    """Name each service that does not work, and each host that is still booting."""
    lines = []
    for host, units in found.items():
        if units.broken and units.is_booting:
            lines.append(f"{host} is still booting. Ask again in a few minutes.")
        else:
            lines += [f"{host}: {unit} {fault}." for unit, fault in units.broken.items()]
    return lines


def choose_restart(found: Mapping[str, BrokenUnits]) -> str:
    """Return the command that repairs the first broken service. They are in the order in which they need each other."""
    for host, units in found.items():
        if units.broken and not units.is_booting:
            return f"system.restart_service unit={next(iter(units.broken))} --limit {host}"
    return ""


def list_lacking_services(found: Mapping[str, BrokenUnits]) -> list[str]:
    """List the services that are broken on some host, and work on none."""
    working, broken = set[str](), dict[str, str]()
    for units in found.values():
        working.update(units.working)
        broken.update(units.broken)
    return [unit.removesuffix(".service") for unit in broken if unit not in working]
