"""What the dry run of `networking.links` announces as removed."""

from ipaddress import ip_interface, ip_network
from typing import Any

import pytest

from nornir_stack.tasks.networking.planning.link_order import with_implicit_links
from nornir_stack.tasks.networking.planning.management_path import ipv6_blockers
from nornir_stack.tasks.networking.planning.removals import planned_removals
from nornir_stack.tasks.networking.state.applied_state import AppliedState
from nornir_stack.tasks.networking.state.observe import LinkState, NetworkState, RouteState
from tests.unit.networking.declared import links

ADDRESS = "10.8.0.2/24"
BRIDGE = {"kind": "bridge", "ports": ["eth2"], "addresses": [ADDRESS]}


def host(*addresses: str, protocol: str = "boot") -> NetworkState:
    link = LinkState("eth2", addresses=tuple(map(ip_interface, (ADDRESS, *addresses))))
    return NetworkState(
        links={"eth2": link}, routes=(RouteState(ip_network("10.9.0.0/16"), "10.8.0.1", "eth2", protocol=protocol),)
    )


@pytest.mark.parametrize(
    ("declared", "protocol", "reason"),
    [
        ({"links": {"eth2": {"addresses": [ADDRESS]}}}, "boot", ""),
        ({"links": {"br0": BRIDGE}}, "boot", ""),
        ({"links": {"eth2": {"addresses": ["10.8.0.3/24"]}}}, "boot", ""),
        ({"links": {"eth2": {"addresses": ["10.7.0.2/24"]}}}, "boot", "its address is not declared"),
        ({"links": {"br0": BRIDGE}, "routes": [{"to": "10.9.0.0/16", "via": "10.8.0.7"}]}, "boot", "another one is declared"),
        ({"links": {"br0": BRIDGE}}, "dhcp", "DHCP is not declared"),
        ({"links": {"eth3": {}}}, "boot", ""),
    ],
)
def test_a_route_may_go_only_if_the_inventory_has_no_place_for_it(declared: dict[str, Any], protocol: str, reason: str) -> None:
    announced = planned_removals(with_implicit_links(links(**declared)), host(protocol=protocol), AppliedState())
    assert [sentence.partition("because ")[2] for sentence in announced] == ([reason] if reason else [])


def test_a_link_that_leaves_the_inventory_may_lose_all() -> None:
    applied = AppliedState(settings=links(links={"eth2": {"addresses": [ADDRESS]}}))
    assert planned_removals(links(links={}), host(), applied) == [
        f"eth2: {ADDRESS} is no longer declared",
        "eth2: the route to 10.9.0.0/16 goes away, because its link is no longer declared",
    ]


def test_a_port_does_not_lose_its_ipv6_address_by_the_way() -> None:
    """The operator decides by declaring the address for the bridge, or the port without it."""
    now = host("2001:db8::2/64")
    (blocker,) = ipv6_blockers(links(links={"br0": BRIDGE}), now)
    assert blocker.startswith("eth2 would lose 2001:db8::2/64")
    assert not list(ipv6_blockers(links(links={"br0": BRIDGE, "eth2": {}}), now))
    assert not list(ipv6_blockers(links(links={"br0": BRIDGE | {"addresses": [ADDRESS, "2001:db8::2/64"]}}), now))
