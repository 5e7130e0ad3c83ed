"""Bridge mappings of Neutron's Open vSwitch agent."""

from typing import Any

import pytest

from nornir_stack import validation
from nornir_stack.errors import RefusedError
from nornir_stack.tasks.openstack.neutron.bridge_mappings import merge_bridge_mappings
from nornir_stack.tasks.openstack.settings import OpenStackSettings

INI = "[ovs]\nbridge_mappings = physnet1:br-ex\n"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (INI, "physnet1:br-ex,physnet2:br-ex2"),
        ("[ovs]\n#bridge_mappings =\n", "physnet2:br-ex2"),
        ("[ovs]\nbridge_mappings = physnet2:br-ex2 , physnet1:br-ex\n", "physnet2:br-ex2,physnet1:br-ex"),
    ],
)
def test_other_mappings_stay(text: str, expected: str) -> None:
    """A new mapping is appended. An existing one is not repeated."""
    assert merge_bridge_mappings(text, "agent.ini", {"physnet2": "br-ex2"}) == expected


@pytest.mark.parametrize(
    ("text", "network", "bridge", "error"),
    [
        (INI, "physnet1", "br-ex2", "maps physnet1 to br-ex, so physnet1 cannot be mapped to br-ex2"),
        (INI, "physnet2", "br-ex", "maps physnet1 to br-ex, so physnet2 cannot be mapped to br-ex"),
        (None, "physnet1", "br-ex", "agent.ini does not exist"),
    ],
)
def test_a_conflicting_mapping_is_refused(text: str | None, network: str, bridge: str, error: str) -> None:
    """A physical network has one bridge, and a bridge has one physical network."""
    with pytest.raises(RefusedError, match=error):
        merge_bridge_mappings(text, "agent.ini", {network: bridge})


@pytest.mark.parametrize(
    ("mappings", "error"),
    [({"physnet1": "br-ex"}, ""), ({"physnet1": "br-ex", "physnet2": "br-ex"}, "two physical networks have the same bridge")],
)
def test_the_inventory_declares_mappings(mappings: dict[str, Any], error: str) -> None:
    """`openstack: bridge_mappings` allows one physical network per bridge."""
    _, problems = validation.validate(OpenStackSettings, {"bridge_mappings": mappings})
    assert [error in problem.text for problem in problems] == ([True] if error else [])
