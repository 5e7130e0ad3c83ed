"""What differs between the declared network and a host."""

from dataclasses import replace
from ipaddress import ip_interface, ip_network
from typing import Any

import pytest

from nornir_stack.errors import RefusedError
from nornir_stack.tasks.networking.backends.choose_backend import BACKENDS
from nornir_stack.tasks.networking.devices import ovs_ports as ovs
from nornir_stack.tasks.networking.devices.ovs_database import BridgeState, PortState
from nornir_stack.tasks.networking.links import apply_commands, touched_links
from nornir_stack.tasks.networking.planning.drift import (
    carrier_problems,
    check_applicable,
    problems,
    problems_by_link,
    virtual_ip_blockers,
)
from nornir_stack.tasks.networking.planning.link_order import with_implicit_links
from nornir_stack.tasks.networking.state.applied_state import (
    AppliedState,
    format_applied_state,
    parse_applied_state,
    released_ports,
    stale_routes_and_rules,
)
from nornir_stack.tasks.networking.state.observe import LinkState, NetworkState, RouteState
from tests.unit.networking.declared import HOST, applied, links


def host(**more: Any) -> NetworkState:
    """Return a host with one NIC that is up and has its address."""
    card = LinkState("eth0", up=True, addresses=(ip_interface("10.0.0.1/24"),))
    return replace(NetworkState(links={"eth0": card}, units=frozenset({"systemd-networkd"})), **more)


def test_differences_are_listed_by_link() -> None:
    """Addresses, routes, rules and the state of a link are compared."""
    wanted = with_implicit_links(
        links(links={"eth0": {"addresses": ["10.0.0.1/24"]}}, routes=[{"to": "default", "via": "10.0.0.254"}])
    )
    way = RouteState(ip_network("0.0.0.0/0"), "10.0.0.254", "eth0")
    assert problems_by_link(wanted, host(routes=(way,))) == {}
    assert problems(wanted, host()) == ["eth0: no route to default via 10.0.0.254"]
    assert problems(wanted, host(routes=(replace(way, table="100"),))) == ["eth0: no route to default via 10.0.0.254"]
    other = LinkState("eth0", addresses=(ip_interface("10.0.0.2/24"),))
    assert problems(wanted, host(routes=(way,), links={"eth0": other})) == [
        "eth0: the link is down",
        "eth0: no address 10.0.0.1/24",
        "eth0: 10.0.0.2/24 is not declared",
    ]


def test_an_undeclared_virtual_ip_is_ignored() -> None:
    """A virtual IP of keepalived is neither reported nor removed. A declared one must exist."""
    card = LinkState("eth0", up=True, addresses=(ip_interface("10.0.0.1/24"), ip_interface("10.0.0.9/32")))
    assert (
        problems_by_link(with_implicit_links(links(links={"eth0": {"addresses": ["10.0.0.1/24"]}})), host(links={"eth0": card}))
        == {}
    )
    own = with_implicit_links(links(links={"eth0": {"addresses": ["10.0.0.1/24", "10.0.0.8/32"]}}))
    assert problems(own, host(links={"eth0": card})) == ["eth0: no address 10.0.0.8/32"]


def test_an_address_that_is_no_longer_declared_is_reported() -> None:
    """A bridge without a declared address must lose its address and get a direct route."""
    wanted = with_implicit_links(
        links(links={"br-ex": {"kind": "ovs-bridge"}}, routes=[{"to": "111.0.0.0/29", "link": "br-ex"}])
    )
    now = NetworkState(
        links={"br-ex": LinkState("br-ex", "tun", up=True, addresses=(ip_interface("111.0.0.2/29"),))},
        bridges={"br-ex": BridgeState("netdev", {})},
        has_ovs=True,
    )
    assert problems(wanted, now) == [
        "br-ex: 111.0.0.2/29 is not declared",
        "br-ex: no route to 111.0.0.0/29",
    ]


def test_settings_that_the_host_cannot_have_are_refused() -> None:
    """A NIC that does not exist, a name that another device has, and missing Open vSwitch are refused."""
    with pytest.raises(RefusedError, match="the network device eth9 does not exist"):
        check_applicable(with_implicit_links(links(links={"eth9": {}})), host(), "n1")
    with pytest.raises(RefusedError, match="eth0 is already a device of kind ethernet, not bridge"):
        check_applicable(with_implicit_links(links(links={"eth0": {"kind": "bridge"}})), host(), "n1")
    with pytest.raises(RefusedError, match="Open vSwitch is not installed"):
        check_applicable(with_implicit_links(links(links={"br-ex": {"kind": "ovs-bridge"}})), host(), "n1")
    on = {"br-int": BridgeState("system", {"eth0": PortState(("eth0",))})}
    with pytest.raises(RefusedError, match="eth0 is a port of the bridge br-int"):
        check_applicable(
            with_implicit_links(links(links={"br": {"kind": "ovs-bridge", "ports": ["eth0"]}})),
            host(bridges=on, has_ovs=True),
            "n1",
        )


def test_a_port_that_is_no_longer_declared_is_released() -> None:
    """NICs of an earlier run leave a bridge or bond that is still declared. A rollback adds them again. Ports of others stay."""
    record = applied(eth0="ethernet", eth1="ethernet", eth2="ethernet", eth7="ethernet")
    wanted = with_implicit_links(
        links(links={"br0": {"kind": "bridge", "ports": ["eth0"]}, "br-ex": {"kind": "ovs-bridge", "ports": ["eth5"]}})
    )
    now = NetworkState(
        links={
            "eth0": LinkState("eth0", master="br0"),
            "eth1": LinkState("eth1", master="br0"),
            "vnet0": LinkState("vnet0", master="br0"),
            "eth2": LinkState("eth2", master="ovs-system"),
            "eth7": LinkState("eth7", master="virbr0"),
        },
        bridges={"br-ex": BridgeState("system", {"eth2": PortState(("eth2",), tag=9), "phy-br-ex": PortState(())})},
    )
    assert released_ports(record, wanted, now) == {"eth1": "br0", "eth2": "br-ex"}
    assert (
        "--may-exist add-port br-ex eth2 tag=9" in ovs.rollback_commands(wanted, now, {"eth1": "br0", "eth2": "br-ex"})[0].line
    )
    into = replace(now, links={"eth5": LinkState("eth5", master="br0")})
    first, second = apply_commands(BACKENDS["networkd"], wanted, into, [], has_steps=False)
    assert first.line == "ip link set dev eth5 nomaster"
    assert "add-port br-ex eth5" in second.line


def test_the_applied_state_is_read_back() -> None:
    """The state file has all settings, so a later run finds routes and rules that are not declared any more."""
    inherited = links(links={"eth0": {"mtu": 9000}})
    state = parse_applied_state(format_applied_state(HOST, ["/etc/one"], inherited))
    assert state == AppliedState(("/etc/one",), HOST, inherited)
    assert state.devices == {"br0": "bridge", "bond0": "bond", "data": "vlan"}
    route = RouteState(ip_network("10.0.0.0/8"), "172.16.1.1", "data", metric=50)
    now = NetworkState(routes=(route,), rules=("1000: from 172.16.1.0/24 table 100",))
    assert stale_routes_and_rules(state, HOST, now) == []
    assert stale_routes_and_rules(state, links(), now) == [
        "-4 route delete 10.0.0.0/8 via 172.16.1.1 dev data metric 50",
        "-4 rule delete from 172.16.1.0/24 table 100 priority 1000",
    ]


def test_a_nic_without_a_cable_is_named() -> None:
    """This explains a missing address. A NIC that has its address does not need a carrier.

    Source: https://github.com/systemd/systemd/issues/33824
    """
    declared = links(links={"eth0": {"addresses": ["10.0.0.1/24"]}})
    bare = LinkState("eth0", up=True)
    assert carrier_problems(declared, NetworkState(links={"eth0": bare})) == ["eth0: no carrier. Check its cable"]
    for card in (replace(bare, carrier=True), replace(bare, addresses=(ip_interface("10.0.0.1/24"),))):
        assert carrier_problems(declared, NetworkState(links={"eth0": card})) == []


def test_a_change_must_not_remove_a_virtual_ip() -> None:
    """A change of the link with a virtual IP is refused. Only netplan also touches the other links. Our own /32 may go.

    Source: https://github.com/acassen/keepalived/issues/2479
    """
    card = LinkState("eth0", up=True, addresses=(ip_interface("10.0.0.1/24"), ip_interface("10.0.0.9/32")))
    now = host(links={"eth0": card, "eth1": LinkState("eth1", up=True)})
    declared = {"eth0": {"addresses": ["10.0.0.1/24"]}, "eth1": {}}
    same = links(links=declared)

    def refused(manager: str, settings: Any, *written: str, former: Any = same) -> list[str]:
        return list(virtual_ip_blockers(touched_links(BACKENDS[manager], settings, now, written), settings, former, now))

    routed = links(links=declared, routes=[{"to": "10.70.0.0/16", "via": "10.0.0.7"}])
    for manager in BACKENDS:
        (reason,) = refused(manager, routed)
        assert reason.startswith("this change would remove the virtual IP 10.0.0.9/32 from eth0.")
        assert bool(refused(manager, links(links={**declared, "eth1": {"mtu": 9000}}))) == (manager == "netplan")
    assert refused("networkd", same, "/etc/systemd/network/05-nornir-stack-eth0.network")
    assert not refused("networkd", routed, former=links(links={"eth0": {"addresses": ["10.0.0.9/32"]}}))
