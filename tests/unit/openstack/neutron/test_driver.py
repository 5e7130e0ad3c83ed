"""The choice between OVN and Neutron's agents."""

import pytest

from nornir_stack.tasks.openstack.existing.network_driver import server_driver
from nornir_stack.tasks.openstack.neutron.agents import expected_agents
from nornir_stack.tasks.openstack.settings import OpenStackSettings
from tests.unit.openstack.test_topology import inventory


@pytest.mark.parametrize(
    ("database", "drivers", "found"),
    [
        ("", "", ""),
        ("sqlite:///var/lib/neutron/neutrondb", "openvswitch,l2population", ""),
        ("mysql+pymysql://c1/neutron", "openvswitch,l2population", "openvswitch"),
        ("mysql+pymysql://c1/neutron", "sriovnicswitch, ovn", "ovn"),
    ],
)
def test_the_driver_of_a_server(database: str, drivers: str, found: str) -> None:
    """The packaged files do not count as a cloud."""
    assert server_driver(f"[database]\nconnection = {database}\n", f"[ml2]\nmechanism_drivers = {drivers}\n") == found


def test_ovn_replaces_all_agents() -> None:
    """Each network and compute node has ovn-controller, and compute nodes have OVN's metadata agent."""
    agents = [one for one in expected_agents(inventory(network_driver="ovn")) if not one[1].startswith("nova-")]
    assert agents == [(host, agent) for agent in ("ovn-controller", "neutron-ovn-metadata-agent") for host in ("n1", "n2")]


def test_load_balancers_of_ovn_need_ovn() -> None:
    """The settings refuse them in a cloud with agents."""
    with pytest.raises(ValueError, match="needs a cloud with network_driver 'ovn'"):
        OpenStackSettings(balancer_driver="ovn", network_driver="openvswitch")
