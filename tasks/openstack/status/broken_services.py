"""Find the services of a cloud that do not work. An API can answer while the programs behind it are down."""

from collections.abc import Mapping
from dataclasses import replace

from nornir.core.task import Task

from nornir_stack import Node, Result
from nornir_stack.tasks.ceph.door import list_ceph_units
from nornir_stack.tasks.openstack.neutron.ovn import CENTRAL_UNITS
from nornir_stack.tasks.openstack.neutron.ovn_cluster import ovn_state
from nornir_stack.tasks.openstack.rabbitmq.cluster import RABBITMQ_UNIT, rabbitmq_state
from nornir_stack.tasks.openstack.status.broken_units import BrokenUnits, Fault, read_broken_units
from nornir_stack.tasks.openstack.status.expected_units import database_units, kind_of, optional_units, part_of, required_units
from nornir_stack.tasks.openstack.topology import CLOUD_CEPH
from nornir_stack.text import shorten_list

_PORT_MAPPER = "epmd.service"


def host_services(task: Task) -> Result[BrokenUnits]:
    """Show which units of the cloud work on this host, and which are stopped or frozen."""
    node = Node(task)
    required = list_ceph_units(node) if CLOUD_CEPH.matches(task.host) else []
    required += required_units(task.host, task.nornir.inventory)
    database = database_units(task.host)
    required += database
    optional = [unit for unit in optional_units() if unit not in required]
    units = read_broken_units(node, [*optional, *required], required=required)
    broken = {unit: fault for unit, fault in units.broken.items() if unit not in database or fault != Fault.MISSING}
    # RabbitMQ starts another port mapper within a minute. The unit is then not needed, and could not start.
    if broken.get(_PORT_MAPPER, Fault.FROZEN) != Fault.FROZEN and node.read("ss", "-Hltn", "sport = :4369").text:
        del broken[_PORT_MAPPER]
    # Without data, a member has not joined yet. Its start would create another cluster.
    for unit, read_member in ((RABBITMQ_UNIT.name, rabbitmq_state), (CENTRAL_UNITS[0], ovn_state)):
        if unit in broken and broken[unit] != Fault.FROZEN and not read_member(task).value.has_data:
            broken[unit] = Fault.MISSING
    return node.result(replace(units, broken=broken))


def list_faults(units: BrokenUnits) -> dict[str, Fault]:
    """Return the faults that need a repair. A boot may still start the units that do not run."""
    return {unit: fault for unit, fault in units.broken.items() if fault == Fault.FROZEN or not units.is_booting}


def describe_broken_services(found: Mapping[str, BrokenUnits]) -> list[str]:
    """Name each service that does not work."""
    return [f"{host}: {unit} {fault}." for host, units in found.items() for unit, fault in list_faults(units).items()]


def describe_young_services(found: Mapping[str, BrokenUnits], *, is_silent: bool) -> list[str]:
    """Name the hosts that are booting. If a program `is_silent`, also name the units that it may still wait for."""
    lines = []
    for host, units in found.items():
        if units.is_booting:
            lines.append(f"{host} is still booting. Ask again in a few minutes.")
        elif is_silent and units.young:
            lines.append(f"{host} has just started {shorten_list(units.young)}. Ask again in two minutes.")
    return lines


def choose_repair(found: Mapping[str, BrokenUnits]) -> str:
    """Return the chain that repairs the broken services, or '' if there are none."""
    faults = [fault for units in found.values() for fault in list_faults(units).values()]
    if Fault.MISSING in faults:
        return "site.deploy_cloud"
    return "site.repair_services" if faults else ""


def list_down_parts(found: Mapping[str, BrokenUnits]) -> dict[str, list[str]]:
    """Return the parts of the cloud that each host cannot serve, because a unit is broken."""
    return {host: list(filter(None, map(part_of, units.broken))) for host, units in found.items()}


def list_lacking_services(found: Mapping[str, BrokenUnits]) -> list[str]:
    """List the services that are broken on some host, and work on none."""
    working = {kind_of(unit) for units in found.values() for unit in units.working}
    broken = dict.fromkeys(kind_of(unit) for units in found.values() for unit in units.broken)
    return [kind for kind in broken if kind not in working]
