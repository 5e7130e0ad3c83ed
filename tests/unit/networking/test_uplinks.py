"""Uplinks of public networks, and static routes on upstream routers."""

from dataclasses import replace
from ipaddress import IPv4Address, IPv4Network, ip_interface, ip_network
from typing import Any

import pytest
from nornir.core.inventory import Defaults, Group, Groups, Host, Hosts, Inventory, ParentGroups

from nornir_stack.errors import RefusedError
from nornir_stack.inventory.networks import read_networks
from nornir_stack.tasks.networking.router.dialects import (
    DIALECTS,
    StaticRoute,
    parse_active_routes,
    plan_static_routes,
)
from nornir_stack.tasks.networking.router.uplink_routes import upstream_routes
from nornir_stack.tasks.networking.state.observe import LinkState, NetworkState, RouteState
from nornir_stack.tasks.networking.uplink_settings import Uplink, UplinkSettings, with_uplink_bridges

OWN = "111.0.0.0/28"


def networks(**more: Any) -> dict[str, Any]:
    return {"external": {"cidr": OWN, "kind": "public", "gateway": "111.0.0.1", "bridge": "br-ex", **more}}


def route(target: str, link: str, via: str = "") -> RouteState:
    return RouteState(ip_network(target), via, link)


def test_own_ranges() -> None:
    """Own ranges are the whole network if it is routed to us, and else the floating range and the static addresses."""
    plan, _ = read_networks(
        {
            "networks": {
                "external": {
                    "cidr": "203.0.113.0/24",
                    "gateway": "203.0.113.1",
                    "floating": [{"first": "203.0.113.100", "last": "203.0.113.110"}],
                    "routers": ["203.0.113.100"],
                    "static": {"vm": "203.0.113.98"},
                }
            }
        }
    )
    shared = Uplink(mode="bridged", interface="peth0", bridge="br0")
    assert shared.public_ranges(plan["external"]) == ("203.0.113.100-203.0.113.110", "203.0.113.98")
    assert replace(shared, mode="routed").public_ranges(plan["external"]) == ("203.0.113.0/24",)


def host(external: dict[str, Any], **data: Any) -> Host:
    defaults = Defaults(data={"networks": networks()})
    return Host("h", hostname="203.0.113.10", defaults=defaults, groups=ParentGroups(), data={"uplinks": external, **data})


def test_a_bridge_takes_over_addresses_and_routes() -> None:
    """Without declared addresses, the bridge gets those of the interface. The next run reads them from the bridge."""
    uplink = {"networks": {"external": {"mode": "bridged", "interface": "eth0", "bridge": "br0"}}}
    address = (ip_interface("203.0.113.10/24"),)
    ways = (route("203.0.113.0/24", "eth0"), route("0.0.0.0/0", "eth0", "203.0.113.1"))
    now = NetworkState(links={"eth0": LinkState("eth0", up=True, addresses=address)}, routes=ways)
    links = with_uplink_bridges(host(uplink), now, {})
    assert links.links["br0"].ports == ("eth0",)
    assert links.links["br0"].addresses == address
    assert [(str(one.target), str(one.via), one.link) for one in links.routes] == [("0.0.0.0/0", "203.0.113.1", "br0")]
    then = NetworkState(
        links={"eth0": LinkState("eth0", up=True, master="br0"), "br0": LinkState("br0", "bridge", up=True, addresses=address)},
        routes=tuple(replace(way, link="br0") for way in ways),
    )
    assert with_uplink_bridges(host(uplink), then, {"br0": "bridge"}) == links


@pytest.mark.parametrize("declared", [{}, {"br0": {"kind": "bridge", "dhcp": True}}])
def test_a_bridge_takes_over_ipv6(declared: dict[str, Any]) -> None:
    """Also if the inventory declares its IPv4."""
    uplink = {"networks": {"external": {"mode": "bridged", "interface": "eth0", "bridge": "br0"}}}
    address = ip_interface("2001:db8::2/64")
    ways = (route("2001:db8::/64", "eth0"), route("fe80::/64", "eth0"), route("::/0", "eth0", "fe80::1"))
    now = NetworkState(links={"eth0": LinkState("eth0", addresses=(ip_interface("203.0.113.10/24"), address))}, routes=ways)
    links = with_uplink_bridges(host(uplink, networking={"links": declared}), now, {})
    assert address in links.links["br0"].addresses
    assert [(str(one.target), str(one.via), one.link) for one in links.routes] == [("::/0", "fe80::1", "br0")]


def test_an_address_from_dhcp_must_be_declared() -> None:
    """A file would keep the address after its lease. Routes from DHCP are not copied either."""
    uplink = {"networks": {"external": {"mode": "bridged", "interface": "eth0", "bridge": "br0"}}}
    lease = LinkState("eth0", up=True, dynamic=(ip_interface("203.0.113.10/24"),))
    ways = (
        route("203.0.113.0/24", "eth0"),
        replace(route("0.0.0.0/0", "eth0", "203.0.113.1"), protocol="dhcp"),
        replace(route("198.51.100.0/24", "eth0", "203.0.113.1"), protocol="dhcp"),
    )
    now = NetworkState(links={"eth0": lease}, routes=ways)
    with pytest.raises(RefusedError, match=r"eth0 has 203\.0\.113\.10/24 by DHCP"):
        with_uplink_bridges(host(uplink), now, {})
    then = NetworkState(links={"br0": replace(lease, name="br0", kind="bridge"), "eth0": LinkState("eth0", master="br0")})
    with pytest.raises(RefusedError, match=r"br0 has 203\.0\.113\.10/24 by DHCP"):
        with_uplink_bridges(host(uplink), then, {"br0": "bridge"})
    for name, kind in (("eth0", "ethernet"), ("br0", "bridge")):
        links = with_uplink_bridges(host(uplink, networking={"links": {name: {"kind": kind, "dhcp": True}}}), now, {})
        assert (links.links["br0"].dhcp, links.links["eth0"].dhcp, links.links["br0"].addresses) == (True, False, ())
        assert links.routes == ()


def test_a_bridge_of_libvirt_stays_as_it_is() -> None:
    """Only a declared bridge, or one of an earlier run, gets the address of the gateway."""
    uplink = {"networks": {"external": {"mode": "routed", "interface": "eth0", "bridge": "virbr2"}}}
    there = NetworkState(links={"virbr2": LinkState("virbr2", "bridge")})
    assert with_uplink_bridges(host(uplink), there, {}).links == {}
    ours = with_uplink_bridges(host(uplink), there, {"virbr2": "bridge"})
    assert ours.links["virbr2"].addresses == (ip_interface("111.0.0.1/28"),)


def test_errors_in_uplinks() -> None:
    """The network must be declared, public and have a gateway. A bridge serves one network."""
    plan, _ = read_networks({"networks": {**networks(), "data": {"cidr": "172.16.1.0/24"}}})
    uplink = Uplink(mode="routed", interface="eth0", bridge="virbr2")
    external = UplinkSettings(networks={"external": uplink, "data": uplink})
    assert list(external.list_problems("external", plan)) == []
    assert list(external.list_problems("data", plan)) == [
        "network 'data' is private. Set 'kind: public' for it, or remove the uplink.",
        "network 'data' has no 'gateway'. virbr2 needs it as its own address.",
        "virbr2 is already the bridge of network 'external'",
    ]
    card = UplinkSettings(networks={"data": replace(uplink, mode="bridged", bridge="br0"), "external": uplink})
    assert list(card.list_problems("external", plan)) == [
        "eth0 is a port of br0 for network 'data'. It cannot have another uplink."
    ]
    assert list(UplinkSettings(networks={"externa": uplink}).list_problems("externa", plan)) == [
        "'externa' is not declared under networks in defaults.yaml. Did you mean 'external'?"
    ]


def test_the_upstream_router_gets_a_route_for_each_routed_network() -> None:
    """Networks with another uplink are managed, so a stale route to them is removed."""
    uplink = {"mode": "routed", "interface": "eth0", "bridge": "virbr2"}
    one = host({"networks": {"external": uplink}})
    inventory = Inventory(Hosts({"h": one}), Groups({"router": Group("router")}), one.defaults)
    route_ = StaticRoute(IPv4Network(OWN), IPv4Address("203.0.113.10"))
    assert upstream_routes(inventory) == ([route_], [IPv4Network(OWN)])
    one.data["uplinks"] = {"networks": {"external": {**uplink, "mode": "proxy_arp"}}}
    assert upstream_routes(inventory) == ([], [IPv4Network(OWN)])
    one.data["uplinks"] = {"networks": {"external": uplink}}
    one.hostname = "host1.example.net"
    with pytest.raises(RefusedError, match="Set 'next_hop' in 'uplinks: networks: external'"):
        upstream_routes(inventory)


SHOWN = {
    "cisco": (
        "ip route 111.0.0.0 255.255.255.240 203.0.113.10\nip route 0.0.0.0 0.0.0.0 GigabitEthernet0/0\n",
        "ip route 111.0.0.0 255.255.255.240 203.0.113.10",
        "S        111.0.0.0 [1/0] via 203.0.113.10\n",
    ),
    "frr": (
        "hostname r\n!\nip route 111.0.0.0/28 203.0.113.10\nip route 10.0.0.0/8 Null0\n!\nend\n",
        "ip route 111.0.0.0/28 203.0.113.10",
        "S>* 111.0.0.0/28 [1/0] via 203.0.113.10, out1, weight 1, 00:00:05\n",
    ),
    "vyos": (
        "set protocols static route 111.0.0.0/28 next-hop 203.0.113.10\n",
        "set protocols static route 111.0.0.0/28 next-hop 203.0.113.10",
        "S>* 111.0.0.0/28 [1/0] via 203.0.113.10, eth0, weight 1, 00:00:05\n",
    ),
}


@pytest.mark.parametrize("name", sorted(DIALECTS))
def test_each_dialect_reads_and_writes_routes(name: str) -> None:
    """IOS has netmasks, FRR has prefix lengths, and VyOS has `set` commands."""
    words = DIALECTS[name]
    shown, line, used = SHOWN[name]
    there = StaticRoute(IPv4Network(OWN), IPv4Address("203.0.113.10"))
    assert list(words.parse(shown)) == [there]
    assert words.lines([there], [])[0] == line
    gone = words.lines([], [there])[0]
    assert gone == (line.replace("set ", "delete ", 1) if name == "vyos" else f"no {line}")
    assert parse_active_routes(used) == {(IPv4Address("111.0.0.0"), IPv4Address("203.0.113.10"))}


def test_a_gateway_behind_the_default_route_is_not_in_use() -> None:
    shown = (
        "S>  111.0.0.0/28 [1/0] via 192.0.2.9 (recursive), weight 1, 00:00:01\n"
        "  *                      via 10.77.200.1, host0, weight 1, 00:00:01\n"
    )
    assert parse_active_routes(shown) == set()


def test_routes_to_other_networks_stay() -> None:
    """A route to a managed network is replaced if its gateway differs."""
    ours, others = IPv4Network(OWN), IPv4Network("198.51.100.0/24")
    old, new = StaticRoute(ours, IPv4Address("203.0.113.9")), StaticRoute(ours, IPv4Address("203.0.113.10"))
    foreign = StaticRoute(others, IPv4Address("203.0.113.77"))
    assert plan_static_routes([old, foreign], [new], [ours]) == ([new], [old])
    assert plan_static_routes([new, foreign], [new], [ours]) == ([], [])
    assert plan_static_routes([new, foreign], [], [ours]) == ([], [new])
