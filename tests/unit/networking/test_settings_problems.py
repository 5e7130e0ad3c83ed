"""Errors in the declared network are found before any host is contacted."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import validation as schema
from nornir_stack.inventory.networks import read_networks
from nornir_stack.tasks.networking.planning.settings_problems import networking_problems
from nornir_stack.tasks.networking.settings import NetworkSettings
from tests.unit.networking.declared import HOST, NETWORK_NODE, links

if TYPE_CHECKING:
    from collections.abc import Mapping


PLAN = {
    "external": {
        "cidr": "111.0.0.0/29",
        "kind": "public",
        "gateway": "111.0.0.1",
        "floating": [{"first": "111.0.0.3", "last": "111.0.0.6"}],
    },
    "data": {"cidr": "172.16.1.0/24", "pools": [{"first": "172.16.1.100", "last": "172.16.1.199"}]},
}


def errors(**data: Any) -> list[str]:
    networks, complaints = read_networks({"networks": PLAN})
    assert complaints == []
    return [f"{one.field}: {one.text}" for one in networking_problems("n1", links(**data), networks)]


def test_valid_settings_have_no_problems() -> None:
    """A host with every kind of link, and a network node with its routes in the wrong order, have no errors."""
    networks, _ = read_networks({"networks": PLAN})
    assert list(networking_problems("n1", HOST, networks)) == []
    assert list(networking_problems("n1", NETWORK_NODE, networks)) == []


ERRORS: Mapping[str, tuple[dict[str, Any], str]] = {
    "a netmask of /24 on a /29": (
        {"links": {"br-ex": {"kind": "ovs-bridge", "addresses": ["111.0.0.2/24"]}}},
        "links.br-ex.addresses.0: 111.0.0.2/24 has the wrong netmask. Network 'external' is 111.0.0.0/29: write 111.0.0.2/29.",
    ),
    "a pool that starts on the bridge's own address": (
        {"links": {"br-ex": {"kind": "ovs-bridge", "addresses": ["111.0.0.3/29"]}}},
        "links.br-ex.addresses.0: 111.0.0.3 is in the range 111.0.0.3-111.0.0.6 of network 'external'",
    ),
    "an unreachable gateway": (
        {"links": {"br-ex": {"kind": "ovs-bridge"}}, "routes": [{"to": "default", "via": "111.0.0.1", "link": "br-ex"}]},
        "routes.0: no address and no other route of br-ex reaches the gateway 111.0.0.1",
    ),
    "networks that overlap": (
        {"links": {"a": {"addresses": ["10.0.0.1/16"]}, "b": {"addresses": ["10.0.5.1/24"]}}},
        "links.b.addresses: 10.0.5.0/24 overlaps 10.0.0.0/16 of a. Replies would leave by the wrong link.",
    ),
    "the network's own address": (
        {"links": {"a": {"addresses": ["10.0.0.0/24"]}}},
        "links.a.addresses.0: 10.0.0.0 is the network address of 10.0.0.0/24. A host cannot have it.",
    ),
    "a netmask that covers another network": (
        {"links": {"a": {"addresses": ["172.16.9.1/16"]}}},
        "links.a.addresses.0: 172.16.9.1/16 covers network 'data' (172.16.1.0/24), but the address is outside that network",
    ),
    "an address on a port": (
        {"links": {"br0": {"kind": "bridge", "ports": ["eth0"]}, "eth0": {"addresses": ["10.0.0.1/24"]}}},
        "links.eth0.addresses: eth0 is a port of br0. Move 10.0.0.1/24 to br0.",
    ),
    "a port twice": (
        {"links": {"br0": {"kind": "bridge", "ports": ["eth0"]}, "br1": {"kind": "bridge", "ports": ["eth0"]}}},
        "links.br1.ports: eth0 is already a port of br0",
    ),
    "a gateway that is an address of the host": (
        {"links": {"a": {"addresses": ["10.0.0.1/24"]}}, "routes": [{"to": "default", "via": "10.0.0.1"}]},
        "routes.0: the gateway 10.0.0.1 is an address of this host",
    ),
    "two default routes": (
        {
            "links": {"a": {"addresses": ["10.0.0.1/24"]}},
            "routes": [{"to": "default", "via": "10.0.0.2"}, {"to": "default", "via": "10.0.0.3"}],
        },
        "routes.1: routes.0 already leads to 0.0.0.0/0",
    ),
    "a rule for an empty table": (
        {"rules": [{"source": "10.0.0.0/8", "table": 7, "priority": 9}]},
        "rules.0.table: table 7 has no routes, so matching packets would be dropped",
    ),
    "a direct route that is larger than the network": (
        {"links": {"br-ex": {"kind": "ovs-bridge"}}, "routes": [{"to": "111.0.0.0/24", "link": "br-ex"}]},
        "routes.0: 111.0.0.0/24 is larger than network 'external'. Write 111.0.0.0/29.",
    ),
    "a gateway at the end of its network": (
        {"links": {"a": {"addresses": ["172.16.1.5/24"]}}, "routes": [{"to": "default", "via": "172.16.1.255"}]},
        "routes.0: the gateway 172.16.1.255 is the broadcast address of network 'data'",
    ),
    "a gateway outside, with DHCP on some link": (
        {"links": {"a": {"addresses": ["10.0.0.1/24"]}, "b": {"dhcp": True}}, "routes": [{"to": "default", "via": "10.9.0.1"}]},
        "routes.0: no address and no other route of a declared link reaches the gateway 10.9.0.1",
    ),
    "a VLAN with a larger MTU than its parent": (
        {"links": {"v": {"kind": "vlan", "parent": "eth0", "vlan": 3, "mtu": 9000}}},
        "links.v.mtu: 9000 is larger than the MTU of eth0 (1500)",
    ),
    "a bridge with a larger MTU than its port": (
        {"links": {"br0": {"kind": "bridge", "ports": ["a", "b"], "mtu": 9000}, "a": {"mtu": 9000}, "b": {"mtu": 8000}}},
        "links.br0.mtu: 9000 is larger than the MTU of b (8000)",
    ),
    "a VLAN twice": (
        {"links": {name: {"kind": "vlan", "parent": "eth0", "vlan": 3} for name in ("v", "w")}},
        "links.w.vlan: v is already VLAN 3 on eth0",
    ),
    "a tag on a port of a Linux bridge": (
        {"links": {"br0": {"kind": "bridge", "ports": ["eth0"]}, "eth0": {"vlan": 3}}},
        "links.eth0.vlan: 'vlan' is only valid for a VLAN or a port of an ovs-bridge",
    ),
    "a VLAN without a parent": (
        {"links": {"v": {"kind": "vlan", "vlan": 3}}},
        "links.v.parent: missing. A link of kind vlan needs it.",
    ),
    "a bond with one port": (
        {"links": {"b": {"kind": "bond", "ports": ["a"]}}},
        "links.b.ports: a bond needs two ports or more",
    ),
    "a patch port without its peer": (
        {"links": {"br": {"kind": "ovs-bridge", "ports": ["p"]}, "p": {"kind": "ovs-patch", "peer": "q"}}},
        "links.p.peer: q must be an ovs-patch with 'peer: p'",
    ),
}


@pytest.mark.parametrize("case", ERRORS)
def test_an_error_names_its_key(case: str) -> None:
    """The text begins with the key and names what is wrong."""
    data, sentence = ERRORS[case]
    (found,) = errors(**data)
    assert found.startswith(sentence)


def test_a_circular_dependency_is_found() -> None:
    """The port of a bridge cannot be a VLAN on that bridge. Both links have the problem."""
    circle = {"br0": {"kind": "bridge", "ports": ["v"]}, "v": {"kind": "vlan", "parent": "br0", "vlan": 3}}
    assert errors(links=circle) == [
        "links.br0: circular dependency between links",
        "links.v: circular dependency between links",
    ]


def test_names_and_vlans_have_the_limits_of_the_kernel() -> None:
    """Names have at most 15 letters (IFNAMSIZ counts the NUL). 802.1Q reserves VLANs 0 and 4095."""
    data: list[dict[str, Any]] = [
        {"a" * 16: {}},
        {"br0": {"kind": "bridge", "ports": ["a" * 16]}},
        {"v": {"kind": "vlan", "parent": "eth0", "vlan": 0}},
        {"v": {"kind": "vlan", "parent": "eth0", "vlan": 4095}},
    ]
    for links_ in data:
        assert schema.validate(NetworkSettings, {"links": links_})[1] != []
    assert schema.validate(NetworkSettings, {"links": {"a" * 15: {}}})[1] == []
    _, complaints = read_networks({"networks": {"external": {**PLAN["external"], "bridge": "a" * 16}}})
    assert [one.path for one in complaints] == [("networks", "external", "bridge")]
