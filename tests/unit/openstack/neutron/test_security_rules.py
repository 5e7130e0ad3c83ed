"""What a security group allows, compared with the inventory."""

from types import SimpleNamespace

import pytest

from nornir_stack.errors import RefusedError
from nornir_stack.tasks.openstack.declared.neutron_settings import Project
from nornir_stack.tasks.openstack.neutron.projects_and_quotas import ProjectState, require_possible
from nornir_stack.tasks.openstack.neutron.security_rules import IngressRule, missing_rules, parse_ingress_rules

DESIRED = Project(cidr=None, allow_tcp=(3306,))  # type: ignore[arg-type]  # rules do not need the addresses
PING, SSH = IngressRule("icmp"), IngressRule("tcp", 22, 22)
OFFICE = IngressRule("tcp", 3306, 3306, "203.0.113.0/24")


def rule(**words: object) -> SimpleNamespace:
    """Return a rule as openstacksdk returns it."""
    missing = dict.fromkeys(
        ("protocol", "port_range_min", "port_range_max", "remote_ip_prefix", "remote_group_id", "remote_address_group_id")
    )
    return SimpleNamespace(**{**missing, "ether_type": "IPv4", **words})


def test_only_rules_for_addresses_count() -> None:
    """The default security group allows everything between its members. That is not an opening for others."""
    rules = [
        rule(remote_group_id="g"),
        rule(protocol="tcp", remote_address_group_id="a"),
        rule(protocol="tcp", ether_type="IPv6"),
        rule(protocol="icmp"),
        rule(protocol="tcp", port_range_min=3306, port_range_max=3306, remote_ip_prefix="203.0.113.0/24"),
    ]
    assert parse_ingress_rules(rules) == {PING, OFFICE}


@pytest.mark.parametrize(
    ("rules", "missing"),
    [
        ((), [("icmp", None), ("tcp", 22), ("tcp", 3306)]),
        ((PING, SSH, OFFICE), [("tcp", 3306)]),
        ((PING, IngressRule("tcp", 1, 65535)), []),
        ((PING, IngressRule("6")), []),
        ((IngressRule("any"),), []),
        ((IngressRule("icmp", 8, 0), IngressRule("udp"), IngressRule("tcp", 22, 3305)), [("icmp", None), ("tcp", 3306)]),
    ],
)
def test_a_rule_for_one_office_is_not_open_to_all(
    rules: tuple[IngressRule, ...], missing: list[tuple[str, int | None]]
) -> None:
    """Traffic is allowed if one rule allows it from all addresses. Port ranges and protocol numbers count too."""
    assert missing_rules(DESIRED, rules) == missing


def test_a_restricted_port_is_not_opened_to_all() -> None:
    """Somebody restricted the port. The operator decides, not the default of the inventory."""
    state = ProjectState(role="r", ingress_rules=frozenset({PING, SSH, OFFICE}))
    with pytest.raises(
        RefusedError, match=r"allows tcp 3306 from 203\.0\.113\.0/24\. The inventory allows this traffic from all"
    ):
        require_possible(None, "test", DESIRED, state)  # type: ignore[arg-type]  # refused before the cloud is asked
