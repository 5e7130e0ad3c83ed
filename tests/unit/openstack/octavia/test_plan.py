"""Load balancers: the settings, and the plan of API calls."""

from dataclasses import replace
from typing import Any

import pytest

from nornir_stack import RefusedError
from nornir_stack import validation as schema
from nornir_stack.tasks.openstack.octavia.load_balancers import provisioning_status
from nornir_stack.tasks.openstack.octavia.plan import LoadBalancerState, ovn_blocker, plan_calls, status_blocker
from nornir_stack.tasks.openstack.octavia.settings import LoadBalancer, OctaviaSettings

PLAIN: dict[str, Any] = {"project": "test", "members": {"10.1.0.11": 1, "10.1.0.12": 2}}
EXISTING = LoadBalancerState(
    id="b",
    status="ACTIVE",
    operating_status="ONLINE",
    vip="10.1.0.100",
    vip_port="p",
    listener="l",
    protocol="TCP",
    pool="o",
    pool_protocol="TCP",
    algorithm="ROUND_ROBIN",
    members={"10.1.0.11": ("m1", 1, "ONLINE"), "10.1.0.12": ("m2", 2, "ONLINE")},
    monitor_id="h",
    monitor_type="TCP",
    monitor=(5, 3, 3),
)


def declare(**settings: Any) -> LoadBalancer:
    value, problems = schema.validate(OctaviaSettings, {"load_balancers": {"db": {**PLAIN, **settings}}})
    assert value is not None, problems
    return value.load_balancers["db"]


def describe_plan(current: LoadBalancerState, **settings: Any) -> list[str]:
    return [call.description("db") for call in plan_calls("db", current, declare(**settings))]


def test_parts_are_created_in_the_order_that_octavia_needs() -> None:
    """Each part needs the ID of an earlier part."""
    assert describe_plan(LoadBalancerState(), floating_ip_network="public") == [
        "create load balancer db",
        "create listener of load balancer db",
        "create pool of load balancer db",
        "create member 10.1.0.11 of load balancer db",
        "create member 10.1.0.12 of load balancer db",
        "create health monitor of load balancer db",
        "create floating IP of load balancer db",
    ]


def test_a_load_balancer_as_declared_needs_no_calls() -> None:
    """The address may be declared or not."""
    assert describe_plan(EXISTING) == describe_plan(EXISTING, vip="10.1.0.100") == []


def test_a_second_run_completes_an_interrupted_one() -> None:
    """Only the missing parts are created."""
    partial = replace(EXISTING, members={"10.1.0.11": ("m1", 1, "")}, monitor_id="", monitor=(0, 0, 0))
    assert describe_plan(partial) == [
        "create member 10.1.0.12 of load balancer db",
        "create health monitor of load balancer db",
    ]


def test_differences_are_updated_in_place() -> None:
    """The diff shows old and new values of the algorithm, the weights and the health monitor."""
    calls = plan_calls("db", EXISTING, declare(algorithm="SOURCE_IP", delay=10, members={"10.1.0.11": 1, "10.1.0.12": 0}))
    assert [(call.action, call.kind, call.id) for call in calls] == [
        ("update", "pool", "o"),
        ("update", "member", "m2"),
        ("update", "health monitor", "h"),
    ]
    assert calls[1].description("db") == "update member 10.1.0.12 of load balancer db"
    assert calls[1].diff() == "-member 10.1.0.12: weight 2\n+member 10.1.0.12: weight 0\n"
    assert calls[2].diff() == "-health monitor: delay 5\n+health monitor: delay 10\n"


def test_new_members_are_created_before_old_members_are_deleted() -> None:
    """The load balancer always has a member."""
    assert describe_plan(EXISTING, members={"10.1.0.13": 1}) == [
        "create member 10.1.0.13 of load balancer db",
        "delete member 10.1.0.11 of load balancer db",
        "delete member 10.1.0.12 of load balancer db",
    ]


@pytest.mark.parametrize(
    ("current", "settings", "message"),
    [
        ({}, {"vip": "10.1.0.99"}, "has the address 10.1.0.100, not 10.1.0.99"),
        ({"protocol": "HTTP"}, {}, "The listener on port 3306 of the load balancer db uses HTTP, not TCP"),
        ({"pool_protocol": "HTTP"}, {}, "The pool of the load balancer db uses HTTP"),
        ({"monitor_type": "PING"}, {}, "The health monitor of the load balancer db uses PING"),
        (
            {"floating_ip": "203.0.113.5", "floating_ip_network": "old"},
            {"floating_ip_network": "public"},
            "of the network old, not of public: 203.0.113.5",
        ),
    ],
)
def test_differences_that_octavia_cannot_change_are_refused(
    current: dict[str, str], settings: dict[str, str], message: str
) -> None:
    """The operator decides what is deleted."""
    with pytest.raises(RefusedError) as caught:
        plan_calls("db", replace(EXISTING, **current), declare(**settings))  # type: ignore[arg-type]
    assert message in str(caught.value)


def test_only_the_status_error_is_a_blocker() -> None:
    """The message names the next command."""
    assert "openstack loadbalancer failover db" in status_blocker("db", "ERROR")
    assert status_blocker("db", "ACTIVE") == status_blocker("db", "") == ""


def test_a_pending_part_makes_the_load_balancer_pending() -> None:
    """Octavia refuses changes until all parts are done (HTTP 409), even if the load balancer is ACTIVE for a moment."""
    assert provisioning_status("ACTIVE", ["ACTIVE", "PENDING_UPDATE"]) == "PENDING_UPDATE"
    assert provisioning_status("ACTIVE", ["ACTIVE", "ERROR"]) == provisioning_status("ACTIVE", []) == "ACTIVE"


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"members": {}}, "needs at least one member"),
        ({"members": {"10.1.0.11": 0}}, "all have the weight 0"),
        ({"members": {"10.1.0.11": 257}}, "256"),
        ({"members": {"10.1.0.11": 1}, "vip": "10.1.0.11"}, "10.1.0.11 is the address of the load balancer itself"),
        ({"delay": 3}, "timeout: 3 s is not less than the delay of 3 s"),
        ({"algorithm": "RANDOM"}, "ROUND_ROBIN"),
        ({"members": {"db1": 1}}, "db1"),
    ],
)
def test_invalid_settings_are_refused(settings: dict[str, Any], message: str) -> None:
    """The message names the setting."""
    value, problems = schema.validate(OctaviaSettings, {"load_balancers": {"db": {**PLAIN, **settings}}})
    assert value is None
    assert message in " ".join(f"{problem.path} {problem.text}" for problem in problems)


def test_what_ovn_cannot_balance() -> None:
    """Another algorithm and different weights are refused."""
    desired = LoadBalancer(**PLAIN)
    assert "does not support the algorithm 'ROUND_ROBIN'" in ovn_blocker("db", desired)
    desired = replace(desired, algorithm="SOURCE_IP_PORT")
    assert "ignores weights" in ovn_blocker("db", desired)
    assert not ovn_blocker("db", replace(desired, members=dict.fromkeys(desired.members, 1)))
