"""All services, and which of their units read a configuration file.

To add a service, write a module next to this one and add its `Service` to SERVICES.
"""

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Literal

from nornir_stack.remote_files.ini import Dialect
from nornir_stack.tasks.openstack.services import old_releases
from nornir_stack.tasks.openstack.services.aodh import AODH
from nornir_stack.tasks.openstack.services.ceilometer import CEILOMETER
from nornir_stack.tasks.openstack.services.cinder import CINDER
from nornir_stack.tasks.openstack.services.glance import GLANCE
from nornir_stack.tasks.openstack.services.gnocchi import GNOCCHI
from nornir_stack.tasks.openstack.services.heat import HEAT
from nornir_stack.tasks.openstack.services.keystone import KEYSTONE
from nornir_stack.tasks.openstack.services.neutron import NEUTRON
from nornir_stack.tasks.openstack.services.nova import NOVA
from nornir_stack.tasks.openstack.services.octavia import OCTAVIA
from nornir_stack.tasks.openstack.services.placement import PLACEMENT
from nornir_stack.tasks.openstack.services.service_definition import RestartRule
from nornir_stack.tasks.openstack.services.swift import SWIFT

type Family = Literal["debian", "redhat"]
# Services are installed, started and restarted in this order.
SERVICES = {
    service.name: service
    for service in (*(KEYSTONE, GLANCE, PLACEMENT, NOVA, NEUTRON, CINDER, HEAT, GNOCCHI, CEILOMETER, OCTAVIA, AODH, SWIFT),)
}
RESTART_RULES = (*(rule for service in SERVICES.values() for rule in service.restart_rules), *old_releases.RESTART_RULES)
# Files that PasteDeploy reads.
_PASTE_FILES = ("*-paste.ini", "/etc/swift/*", "/etc/kolla/swift-*/*")
# Kolla Ansible has a folder for each container, and a unit since its release 16. A container copies its files at its start.
_KOLLA_FILE = re.compile(r"/etc/kolla/([^/]+)/.+")


@dataclass(frozen=True)
class RunningUnit:
    """A running unit.

    Attributes:
        unit: The name of the unit.
        started: The start of its process, in seconds since 1970.
        files: The configuration files that it reads, in this order. The last one that sets an option counts.
    """

    unit: str
    started: int
    files: tuple[str, ...] = ()


def dialect_of(path: str) -> Dialect:
    """Return how the services parse this file."""
    return "paste" if any(fnmatchcase(path, pattern) for pattern in _PASTE_FILES) else "oslo"


def all_units(family: Family) -> tuple[str, ...]:
    """Return the units of all services in the order of a restart."""
    return _unit_names(unit for rule in RESTART_RULES for unit in _units(rule, family))


def units_reading(paths: Collection[str], family: Family) -> tuple[str, ...]:
    """Return all units that may read these files."""
    return _unit_names(unit for path in paths for unit in _units_of_file(path, family))


def units_to_restart(written: Mapping[str, int | None], running: Mapping[str, RunningUnit], family: Family) -> tuple[str, ...]:
    """Return the running units that started before one of their files was written, in the order of a restart.

    So the next run restarts what an interrupted run did not restart.

    Args:
        written: File to the time of its last change in seconds since 1970. None means that this run changes the file.
        running: Unit to its start.
        family: The distribution family of the host.
    """
    outdated = {unit for path, time in written.items() for unit in _outdated(path, time, running, family)}
    outdated |= {one.unit for one in running.values() for path in {*one.files} & {*written} if _is_outdated(one, written[path])}
    order = all_units(family)
    return tuple(sorted(outdated, key=lambda unit: order.index(unit) if unit in order else len(order)))


def _outdated(path: str, time: int | None, running: Mapping[str, RunningUnit], family: Family) -> Iterator[str]:
    for alternatives in _units_of_file(path, family):
        unit = next((unit for unit in _unit_names([alternatives]) if unit in running), "")
        if unit and _is_outdated(running[unit], time):
            yield unit


def _is_outdated(unit: RunningUnit, written: int | None) -> bool:
    # Both times are exact to a second.
    return written is None or written > unit.started + 1


def _units_of_file(path: str, family: Family) -> Iterator[str]:
    if container := _KOLLA_FILE.fullmatch(path):
        yield f"kolla-{container[1].replace('-', '_')}-container"
    for rule in RESTART_RULES:
        if any(fnmatchcase(path, pattern) for pattern in rule.files):
            yield from _units(rule, family)


def _units(rule: RestartRule, family: Family) -> tuple[str, ...]:
    return rule.debian if family == "debian" else rule.redhat


def _unit_names(units: Collection[str] | Iterator[str]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(f"{name}.service" for unit in units for name in unit.split("|")))
