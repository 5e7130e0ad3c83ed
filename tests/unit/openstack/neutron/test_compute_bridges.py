"""A compute node takes a device for a provider network only if it is declared or free."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack import hosts
from nornir_stack.tasks.openstack.neutron.bridge_mappings import AGENT_INI
from nornir_stack.tasks.openstack.neutron.compute_bridges import compute_bridges
from nornir_stack.tasks.openstack.services.neutron import OVS_AGENT
from tests.unit.openstack.cloud_hosts import Units, cloud_fleet
from tests.unit.openstack.neutron.examples import PUBLIC
from tests.unit.openstack.neutron.test_deploy_networks import BRIDGE

if TYPE_CHECKING:
    from tests.unit.scripted import Script, Site

N1 = hosts("n1")


def build(scripted: Script, device: str, **provider_nics: str) -> Site:
    data = {"cloud1": {"neutron": {"provider_networks": {"public": PUBLIC}}}}
    site = scripted(cloud_fleet({"controller": ["c1"], "compute": ["n1"]}, data, provider_nics=provider_nics))
    Units(site["n1"], "openvswitch-switch", OVS_AGENT)
    site["n1"].answer("read the device", device.replace(" ", "\n"))
    site["n1"].answer("read the bridge", BRIDGE)
    return site


@pytest.mark.parametrize(
    ("device", "is_taken"), [("exists free", True), ("exists connected", True), ("exists", False), ("", False)]
)
def test_a_nic_of_the_same_name_must_be_free(scripted: Script, device: str, is_taken: bool) -> None:
    """Otherwise the host stays as it is."""
    site = build(scripted, device)
    assert site.run(compute_bridges, on=N1).ok
    assert ("physnet1:br-ex" in site["n1"].files[AGENT_INI]) is is_taken
    assert bool(site.changes) is is_taken


def test_a_declared_device_must_exist(scripted: Script) -> None:
    assert "the device eno9 does not exist" in build(scripted, "", physnet1="eno9").refusal(compute_bridges, on=N1)


def test_another_mapping_prevents_the_bridge(scripted: Script) -> None:
    site = build(scripted, "exists free")
    site["n1"].files[AGENT_INI] = "[ovs]\nbridge_mappings = physnet1:br-old\n"
    assert "maps physnet1 to br-old" in site.refusal(compute_bridges, on=N1)


def test_a_linux_bridge_is_joined_with_a_rollback(scripted: Script) -> None:
    """The bridge may carry our connection."""
    site = build(scripted, "exists bridge", physnet1="br-public")
    plan = site.run(compute_bridges, on=N1, dry_run=True)
    assert "with a rollback after 60 s: ip link set br-ex master br-public" in "".join(plan.changed)


def test_a_joined_linux_bridge_is_left_alone(scripted: Script) -> None:
    site = build(scripted, "exists bridge connected", physnet1="br-public")
    assert site.run(compute_bridges, on=N1).ok
    assert [change for change in site.changes if "rollback" in change] == []
    site.changes.clear()
    assert site.run(compute_bridges, on=N1).ok
    assert [change for change in site.changes if "daemon-reload" in change] == []
