"""Settings of provider networks and projects."""

from typing import Any

import pytest

from nornir_stack import validation
from nornir_stack.tasks.openstack.declared.neutron_settings import NeutronSettings
from tests.unit.openstack.neutron.examples import POOL, PUBLIC, SECOND


def first_problem(data: dict[str, Any]) -> str:
    value, problems = validation.validate(NeutronSettings, data)
    assert value is None
    return problems[0].text


@pytest.mark.parametrize(
    ("wrong", "expected"),
    [
        ({"allocation_pool": {**POOL, "start": "203.0.113.1"}}, "includes the gateway 203.0.113.1"),
        ({"allocation_pool": {**POOL, "end": "203.0.113.255"}}, "includes the broadcast address 203.0.113.255"),
        (
            {"allocation_pool": {**POOL, "start": "203.0.113.0"}, "gateway": "203.0.113.254"},
            "includes the network address 203.0.113.0",
        ),
        ({"allocation_pool": {**POOL, "end": "203.0.114.5"}}, "203.0.113.100 to 203.0.114.5 is not inside 203.0.113.0/24"),
        ({"allocation_pool": {**POOL, "start": "203.0.113.201"}}, "start 203.0.113.201 is after end 203.0.113.200"),
        ({"gateway": "203.0.114.1"}, "gateway: 203.0.114.1 is not inside 203.0.113.0/24"),
    ],
)
def test_a_wrong_pool_is_refused(wrong: dict[str, Any], expected: str) -> None:
    """The pool in the operators' notebook includes the gateway and the broadcast address. Neutron would use both."""
    assert expected in first_problem({"provider_networks": {"public": {**PUBLIC, **wrong}}})


def test_a_project_needs_a_declared_provider_network() -> None:
    """The error suggests the nearest name."""
    projects = {"test": {"cidr": "10.1.0.0/24", "provider_network": "publc"}}
    problem = first_problem({"provider_networks": {"public": PUBLIC}, "projects": projects})
    assert "unknown provider network 'publc'. Did you mean 'public'?" in problem


@pytest.mark.parametrize(
    ("other", "expected"),
    [
        ({**SECOND, "bridge": "br-ex"}, "br-ex is already the bridge of physnet1"),
        ({**SECOND, "nic": PUBLIC["nic"]}, "is already the NIC of physnet1"),
        ({**PUBLIC, "vlan": 7, "nic": "eth9"}, "physnet1 already uses br-ex"),
        ({**PUBLIC, "vlan": 7, "bridge": "br-9"}, "physnet1 already uses br-ex"),
        (PUBLIC, "physnet1 already has a flat network"),
    ],
)
def test_networks_that_contradict_each_other_are_refused(other: dict[str, Any], expected: str) -> None:
    """A run would ignore the second NIC, or map the first network to the second bridge."""
    assert expected in first_problem({"provider_networks": {"public": PUBLIC, "other": other}})


def test_different_vlans_share_a_physical_network() -> None:
    networks = {"public": PUBLIC, "tagged": {**PUBLIC, "vlan": 7}}
    assert not validation.validate(NeutronSettings, {"provider_networks": networks})[1]
    assert "physnet1 already has VLAN 7" in first_problem({"provider_networks": {**networks, "copy": networks["tagged"]}})


def test_a_quota_may_be_zero_or_unlimited() -> None:
    """Nova and Neutron write -1 for no limit.

    Source: https://github.com/bloomberg/chef-bcpc/pull/1004
    """
    project = {"cidr": "10.1.0.0/24", "quotas": {"cores": -1, "floating_ips": 0}}
    assert not validation.validate(NeutronSettings, {"projects": {"test": project}})[1]
    assert "expected -1 or more" in first_problem({"projects": {"test": {**project, "quotas": {"cores": -2}}}})
