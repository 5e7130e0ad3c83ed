"""Every service has all the facts that its installation needs."""

import pytest

from nornir_stack.tasks.openstack.services.registry import SERVICES, units_reading
from nornir_stack.tasks.openstack.topology import get_topology
from tests.unit.openstack.test_topology import inventory

INSTALLED = [name for name, service in SERVICES.items() if service.configuration]


@pytest.mark.parametrize("name", INSTALLED)
def test_units_restart_when_their_configuration_changes(name: str) -> None:
    """The restart rules of a service cover the files that the library writes, and all of its units."""
    service = SERVICES[name]
    assert service.configuration
    files = list(service.configuration(get_topology(inventory())))
    assert {f"{unit}.service" for unit in service.units} <= set(units_reading(files, "debian"))


@pytest.mark.parametrize("name", INSTALLED)
def test_a_service_with_a_database_migrates_it(name: str) -> None:
    """A database without a migration command would stay empty."""
    assert bool(SERVICES[name].databases) == bool(SERVICES[name].migrations)
    assert SERVICES[name].packages
