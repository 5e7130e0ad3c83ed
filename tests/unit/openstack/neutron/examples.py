"""Provider networks for the tests of Neutron."""

from typing import Any

from nornir_stack import validation
from nornir_stack.tasks.openstack.declared.neutron_settings import NeutronSettings

POOL = {"start": "203.0.113.100", "end": "203.0.113.200"}
PUBLIC = {
    "physical_network": "physnet1",
    "bridge": "br-ex",
    "nic": "ex1",
    "cidr": "203.0.113.0/24",
    "gateway": "203.0.113.1",
    "allocation_pool": POOL,
}
SECOND = {**PUBLIC, "physical_network": "physnet2", "bridge": "br-ex2", "nic": "ex2", "vlan": 100}


def neutron_settings(**networks: dict[str, Any]) -> NeutronSettings:
    value, problems = validation.validate(NeutronSettings, {"provider_networks": networks})
    assert value is not None, problems
    return value
