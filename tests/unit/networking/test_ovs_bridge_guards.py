"""`networking.ovs_bridge` has no rollback, so it takes only ports without traffic."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack import bind
from nornir_stack.tasks.networking.devices.ovs_bridge import ovs_bridge
from tests.unit.fleets import fleet
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from tests.unit.scripted import Script, Site

TASK = bind(ovs_bridge, bridge="br-ex", ports=["eth1"])
FREE = "installed yes\nup/eth1 1\n"
COMPLETE = f"{FREE}datapath system\nports eth1\nup/br-ex 1\nbridge/eth1 br-ex\n"


def create_site(scripted: Script, before: str, after: str = COMPLETE) -> Site:
    site = scripted(fleet({"network": ["n1"]}))
    site["n1"].answer("read the bridge", lambda _: after if site.changes else before)
    return site


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        ("addresses/eth1 1", "would be unreachable in a bridge"),
        ("upper/eth1 vlan5", "carries vlan5"),
        ("bridge/eth1 br-int", "is a port of the bridge br-int"),
        ("up/br-ex 1", "not of Open vSwitch"),
    ],
)
def test_a_device_in_use_is_not_taken(scripted: Script, line: str, reason: str) -> None:
    """Its connections would end."""
    assert reason in create_site(scripted, FREE + line).refusal(TASK)


def test_a_name_cannot_be_an_option(scripted: Script) -> None:
    """ovs-vsctl reads `--` as the start of another command."""
    assert "not a valid device name" in create_site(scripted, FREE).refusal(bind(ovs_bridge, bridge="br-ex", ports=["--"]))


def test_a_bridge_is_created_once(scripted: Script) -> None:
    """The script gets exactly the named port."""
    site = create_site(scripted, FREE)
    assert site.run(TASK).ok
    site["n1"].files["/etc/systemd/system/multi-user.target.wants/nornir-stack-bridge-br-ex.service"] = ""
    assert site.run(TASK).changed == ()
    (create,) = site["n1"].commands("ovs-vsctl add-br")
    assert create.argv[4:] == ("br-ex", "netdev", "eth1")


@pytest.mark.parametrize(("after", "reason"), [(FREE, "still differs"), (f"{COMPLETE}error/eth1 busy", "cannot open a device")])
def test_a_bridge_that_does_not_work_fails(scripted: Script, after: str, reason: str) -> None:
    """ovs-vsctl reports success in both cases."""
    assert reason in reasons(create_site(scripted, FREE, after).run(TASK))
