"""Agents of the cloud, and their bridge mappings."""

from nornir_stack.reports.survey import Survey
from nornir_stack.tasks.openstack.neutron.agents import Agent, agent_problems, bridge_mapping_problems, expected_agents
from nornir_stack.tasks.openstack.services.neutron import OVS_AGENT
from tests.unit.openstack.test_topology import inventory


def test_an_evacuated_compute_node_does_not_stop_a_deployment() -> None:
    """Nova ignores its reports, so its log would show no fault."""
    evacuated = Agent("n1", "nova-compute", False, {}, forced_down=True)
    agents: Survey[tuple[Agent, ...]] = Survey({"cloud1": (evacuated,)})
    expected = [("n1", "nova-compute")]
    assert agent_problems(agents, expected=expected, allow_evacuated=True) == []
    assert agent_problems(agents, expected=expected) == [
        "n1 was evacuated. To return it to service, run nova.add_node node=n1."
    ]


def test_missing_and_stopped_agents_are_problems() -> None:
    """A compute node needs the Open vSwitch agent, but not the L3 agent."""
    expected = expected_agents(inventory(network_driver="openvswitch"))
    assert ("n2", "neutron-openvswitch-agent") in expected
    assert ("n2", "neutron-l3-agent") not in expected
    agents = tuple(Agent(host, binary, (host, binary) != ("n1", "nova-compute"), {}) for host, binary in expected[1:])
    assert agent_problems(Survey({"cloud1": agents}), expected=expected) == [
        "n1: neutron-openvswitch-agent never reported to the cloud. Read its log. If that shows no cause, restart it.",
        "n1: nova-compute no longer reports to the cloud. Read its log. If that shows no cause, restart it.",
    ]


def test_wrong_bridge_mappings_are_problems() -> None:
    """A wrong mapping is also a problem if the agent is stopped or never reported."""
    agents = (Agent("n1", OVS_AGENT, True, {"physnet1": "br-ex"}), Agent("n2", OVS_AGENT, False, {}))
    expected = {"physnet1": "br-ex", "physnet2": "br-ex2"}
    assert bridge_mapping_problems(Survey({"cloud1": agents}), expected=expected, nodes=("n1", "n2", "n3")) == [
        "n2: neutron-openvswitch-agent no longer reports to the cloud. Read its log. If that shows no cause, restart it.",
        "n3: neutron-openvswitch-agent never reported to the cloud. Read its log. If that shows no cause, restart it.",
        "n1: the agent maps physnet2 to no bridge, not to br-ex2",
    ]
