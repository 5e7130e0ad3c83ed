"""Settings of other configuration files that links keep."""

from __future__ import annotations

from dataclasses import replace
from ipaddress import ip_interface, ip_network
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.tasks.networking.backends.choose_backend import BACKENDS
from nornir_stack.tasks.networking.links import render_files
from nornir_stack.tasks.networking.planning.link_order import with_implicit_links
from nornir_stack.tasks.networking.planning.settings_problems import networking_problems
from nornir_stack.tasks.networking.state.applied_state import APPLIED_STATE_FILE, AppliedState, parse_applied_state
from nornir_stack.tasks.networking.state.inherited import (
    KEPT,
    inherited_rules,
    inherited_settings,
    links_without_ipv6,
    multipath_blockers,
    source_blockers,
    with_inherited,
)
from nornir_stack.tasks.networking.state.observe import LinkState, NetworkState, RouteState
from tests.unit.networking.declared import links

if TYPE_CHECKING:
    from nornir_stack.tasks.networking.settings import NetworkSettings

ADDRESS = {"addresses": ["10.8.0.2/24"]}
CARD = with_implicit_links(links(links={"eth2": ADDRESS}))
BRIDGE = with_implicit_links(links(links={"br0": {"kind": "bridge", "ports": ["eth2"], **ADDRESS}}))
STATIC = frozenset({"static"})
NOW = NetworkState(
    links={"eth2": LinkState("eth2", up=True, mtu=9000, addresses=(ip_interface("10.8.0.2/24"), ip_interface("192.0.2.2/24")))},
    routes=(
        RouteState(ip_network("10.8.0.0/24"), "", "eth2", protocol="kernel"),
        RouteState(ip_network("10.50.0.0/16"), "10.8.0.9", "eth2", protocol="static"),
        RouteState(ip_network("10.51.0.0/16"), "10.8.0.9", "eth2", protocol="boot"),  # from flannel in host-gw mode
        RouteState(ip_network("10.52.0.0/16"), "192.0.2.9", "eth2", protocol="static"),  # via an undeclared address
        RouteState(ip_network("0.0.0.0/0"), "10.8.0.1", "eth2", metric=100, protocol="dhcp"),
    ),
)


def described(settings: NetworkSettings) -> dict[str, Any]:
    return {
        "mtu": {name: link.mtu for name, link in settings.links.items()},
        "routes": [(str(route.to), str(route.via), route.link) for route in settings.routes],
    }


def test_routes_and_mtu_of_others_stay() -> None:
    """Static routes and jumbo frames are inherited, by a bridge too. Routes of DHCP and of other programs are not."""
    found = inherited_settings(CARD, NOW, AppliedState(), STATIC)
    assert described(found) == {"mtu": {"eth2": 9000}, "routes": [("10.50.0.0/16", "10.8.0.9", "eth2")]}
    found = inherited_settings(BRIDGE, NOW, AppliedState(), STATIC)
    assert described(found) == {"mtu": {"eth2": 9000}, "routes": [("10.50.0.0/16", "10.8.0.9", "br0")]}


def test_the_inventory_decides_about_what_it_declares() -> None:
    """A declared route replaces the inherited one with the same target, and a declared MTU the inherited one."""
    data: dict[str, Any] = {"links": {"eth2": {**ADDRESS, "mtu": 1400}}, "routes": [{"to": "10.50.0.0/16", "via": "10.8.0.7"}]}
    found = inherited_settings(with_implicit_links(links(**data)), NOW, AppliedState(), STATIC)
    assert described(found) == {"mtu": {}, "routes": []}


def test_later_runs_inherit_the_same() -> None:
    """The state file has the inherited settings. A route is not inherited if an earlier run declared it."""
    first = inherited_settings(CARD, NOW, AppliedState(), STATIC)
    merged = with_inherited(CARD, first)
    files = render_files(BACKENDS["networkd"], merged, NOW, first)
    applied = parse_applied_state(files[APPLIED_STATE_FILE].text)
    assert inherited_settings(CARD, NOW, applied, STATIC) == first
    declared = AppliedState(settings=merged)
    assert inherited_settings(CARD, NOW, declared, STATIC) == links()


ROUTED = replace(
    NOW,
    routes=(*NOW.routes, RouteState(ip_network("0.0.0.0/0"), "10.8.0.1", "eth2", table="100", protocol="static")),
    rules=(
        "0: table local",
        "900: from 10.8.0.2/32 table 100 fwmark 0x1",
        "1000: from 10.8.0.2/32 table 100",
        "1001: from 10.9.0.2/32 table 200",  # for another link
        "32766: table main",
    ),
)


def inherit(settings: NetworkSettings, applied: AppliedState) -> NetworkSettings:
    found = inherited_settings(settings, ROUTED, applied, STATIC)
    return replace(found, rules=inherited_rules(settings, found, ROUTED, applied))


@pytest.mark.parametrize(
    ("manager", "path", "line"),
    [
        ("netplan", "/etc/netplan/90-nornir-stack.yaml", "- from: 10.8.0.2/32\n"),
        (
            "networkmanager",
            "/etc/NetworkManager/system-connections/nornir-stack-{}.nmconnection",
            "routing-rule1=priority 1000 from 10.8.0.2/32 table 100\n",
        ),
    ],
)
def test_rules_stay_with_the_routes_of_their_table(manager: str, path: str, line: str) -> None:
    """Without its rule, an inherited table is not used, and answers leave by the wrong link. A second run writes the same files."""
    assert BACKENDS[manager].replaces_rules
    for settings, link in ((CARD, "eth2"), (BRIDGE, "br0")):
        first = inherit(settings, AppliedState())
        assert [(str(rule.source), rule.table, rule.priority) for rule in first.rules] == [("10.8.0.2/32", 100, 1000)]
        files = render_files(BACKENDS[manager], with_inherited(settings, first), ROUTED, first)
        assert files[path.format(link)].text.count(line) == 1
        assert inherit(settings, parse_applied_state(files[APPLIED_STATE_FILE].text)).rules == first.rules


def test_which_rules_are_not_inherited() -> None:
    """The inventory decides about the packets of its own rules. A rule that it no longer declares is not inherited."""
    rule = {"source": "10.8.0.2/32", "table": 100, "priority": 7}
    declared = with_implicit_links(links(links={"eth2": ADDRESS}, rules=[rule]))
    assert inherit(declared, AppliedState()).rules == ()
    former = with_inherited(CARD, inherit(CARD, AppliedState()))
    assert inherit(CARD, AppliedState(settings=former)).rules == ()


def test_options_of_a_device_stay() -> None:
    """networkd uses the first .netdev file with a name. Ours keeps the options of the other one, such as those of LACP."""
    bond = with_implicit_links(links(links={"bond0": {"kind": "bond", "ports": ["eth2", "eth3"], "bond_mode": "802.3ad"}}))
    former = "[NetDev]\nName=bond0\nKind=bond\n[Bond]\nMode=802.3ad\nTransmitHashPolicy=layer3+4\nLACPTransmitRate=fast\n"
    path = "/etc/systemd/network/05-nornir-stack-bond0.netdev"
    text = render_files(BACKENDS["networkd"], bond, replace(NOW, link_files={"netdev bond0": former}))[path].text
    assert text.partition(KEPT)[2] == "[Bond]\nTransmitHashPolicy=layer3+4\nLACPTransmitRate=fast\n"
    assert render_files(BACKENDS["networkd"], bond, replace(NOW, link_files={"netdev bond0": text}))[path].text == text


FILES = {
    "networkd": (
        "[Match]\nName=en*\n[Network]\nAddress=10.8.0.2/24\nLLDP=yes\nVLAN=v9\n[Route]\nGateway=10.8.0.1\n[DHCPv4]\nUseMTU=yes\n",
        "/etc/systemd/network/05-nornir-stack-{}.network",
        "[Network]\nLLDP=yes\nVLAN=v9\n[DHCPv4]\nUseMTU=yes\n",
    ),
    "networkmanager": (
        "[connection]\nid=Wired 1\nuuid=1\nzone=internal\n\n[ipv4]\naddress1=10.8.0.2/24,10.8.0.1\nmethod=manual\nroute-metric=7\n",
        "/etc/NetworkManager/system-connections/nornir-stack-{}.nmconnection",
        "[connection]\nzone=internal\n[ipv4]\nroute-metric=7\n",
    ),
    "ifcfg": (
        'DEVICE=eth2\nHWADDR=52:54:00:0a:0b:0c\n# the office\nIPADDR=10.8.0.2\nZONE=internal\nETHTOOL_OPTS="wol g"\n',
        "/etc/sysconfig/network-scripts/ifcfg-{}",
        'ZONE=internal\nETHTOOL_OPTS="wol g"\n',
    ),
}


@pytest.mark.parametrize("manager", FILES)
def test_options_that_the_inventory_cannot_express_stay(manager: str) -> None:
    """Firewall zones, LLDP and VLANs follow the address to its new link. A second run writes the same file."""
    former, path, kept = FILES[manager]
    now = replace(NOW, link_files={"eth2": former})
    for settings, link in ((CARD, "eth2"), (BRIDGE, "br0")):
        text = render_files(BACKENDS[manager], settings, now)[path.format(link)].text
        assert text.partition(KEPT)[2] == kept
        again = render_files(BACKENDS[manager], settings, replace(NOW, link_files={link: text}))
        assert again[path.format(link)].text == text
    assert KEPT not in render_files(BACKENDS[manager], BRIDGE, now)[path.format("eth2")].text


def test_a_link_local_gateway() -> None:
    """Many providers have the gateway fe80::1. The inventory can declare this route, and a declared link inherits it.

    Source: https://github.com/systemd/systemd/issues/33346
    """
    declared = links(links={"eth2": ADDRESS}, routes=[{"to": "default", "via": "fe80::1", "link": "eth2"}])
    assert list(networking_problems("db1", declared, {})) == []
    now = replace(NOW, routes=(RouteState(ip_network("::/0"), "fe80::1", "eth2", protocol="static"),))
    assert described(inherited_settings(CARD, now, AppliedState(), STATIC))["routes"] == [("::/0", "fe80::1", "eth2")]


def test_a_gateway_outside_the_network_stays() -> None:
    """The route stays with a direct route to its gateway, also in later runs. It goes if the link gets another address.

    Source: https://github.com/OpenNebula/one-apps/issues/124
    """
    outside = RouteState(ip_network("0.0.0.0/0"), "10.4.0.1", "eth2", protocol="static")
    first = inherited_settings(CARD, replace(NOW, routes=(outside,)), AppliedState(), STATIC)
    assert described(first)["routes"] == [("0.0.0.0/0", "10.4.0.1", "eth2"), ("10.4.0.1/32", "None", "eth2")]
    later = replace(NOW, routes=(RouteState(ip_network("10.4.0.1/32"), "", "eth2", protocol="static"), outside))
    applied = AppliedState(settings=with_inherited(CARD, first), inherited=first)
    assert inherited_settings(CARD, later, applied, STATIC) == first
    moved = with_implicit_links(links(links={"eth2": {"addresses": ["10.9.0.2/24"]}}))
    assert inherited_settings(moved, replace(NOW, routes=(outside,)), AppliedState(), STATIC).routes == ()


def test_routes_that_the_inventory_cannot_express() -> None:
    """A blackhole route of networkd stays in our file. A route with several next hops is refused.

    Source: https://github.com/svinota/pyroute2/issues/417
    """
    blackhole = "[Route]\nDestination=10.61.0.0/16\nType=blackhole\n"
    now = replace(NOW, link_files={"eth2": f"[Match]\nName=eth2\n[Route]\nGateway=10.8.0.1\n{blackhole}"})
    files = render_files(BACKENDS["networkd"], CARD, now)
    assert files["/etc/systemd/network/05-nornir-stack-eth2.network"].text.endswith(KEPT + blackhole)
    hops = [replace(NOW.routes[1], via=via, is_multipath=True) for via in ("10.8.0.8", "10.8.0.9")]
    now = replace(NOW, routes=tuple(hops))
    (reason,) = multipath_blockers(CARD, inherited_settings(CARD, now, AppliedState(), STATIC), now)
    assert reason.startswith("the route to 10.50.0.0/16 has several next hops")


@pytest.mark.parametrize(
    ("manager", "line"),
    [("networkd", "LinkLocalAddressing=no"), ("netplan", "link-local: []"), ("networkmanager", "[ipv6]\nmethod=disabled")],
)
def test_ipv6_stays_disabled(manager: str, line: str) -> None:
    """These managers enable IPv6 against the kernel setting, unless their file forbids it. A declared IPv6 address enables it.

    Source: https://github.com/ansible-lockdown/RHEL8-STIG/issues/26
    """

    def is_disabled(settings: NetworkSettings, now: NetworkState) -> bool:
        return any(line in text for text, _ in render_files(BACKENDS[manager], settings, now).values())

    off = replace(NOW, ipv6_disabled=frozenset({"default", "eth2"}))
    assert is_disabled(CARD, off)
    assert not is_disabled(CARD, NOW)
    assert not is_disabled(links(links={"eth2": {"addresses": ["fd00::2/64"]}}), off)


def test_ipv6_stays_disabled_in_a_profile() -> None:
    """The setting follows the address to a bridge, also in a second run. The kernel setting of an unused NIC does not count.

    Source: https://github.com/dev-sec/ansible-collection-hardening/issues/406
    """
    now = replace(NOW, units=frozenset({"NetworkManager"}), ipv6_disabled=frozenset({"eth2"}))
    assert links_without_ipv6(CARD, now) == set()
    now = replace(now, link_files={"eth2": "[ipv4]\nmethod=manual\n\n[ipv6]\naddr-gen-mode=default\nmethod=disabled\n"})
    path = "/etc/NetworkManager/system-connections/nornir-stack-br0.nmconnection"
    text = render_files(BACKENDS["networkmanager"], BRIDGE, now)[path].text
    assert "[ipv6]\nmethod=disabled\n" in text
    assert links_without_ipv6(BRIDGE, replace(now, link_files={"br0": text})) == {"br0"}


@pytest.mark.parametrize(
    ("address", "option"),
    [("10.8.0.2/24", "IPv6AcceptRA=no"), ("fd00::2/64", "IPv6AcceptRA=yes"), ("10.8.0.2/24", "LinkLocalAddressing=no")],
)
def test_the_ipv6_options_of_networkd_stay(address: str, option: str) -> None:
    """They also stay in a second run. networkd uses the last line with a key.

    Source: https://github.com/systemd/systemd/issues/13061
    Source: https://github.com/systemd/systemd/issues/9582
    """
    text = f"[Network]\n{option}\nAddress={address}\n"
    for _ in range(2):
        now = replace(NOW, link_files={"eth2": text})
        files = render_files(BACKENDS["networkd"], links(links={"eth2": {"addresses": [address]}}), now)
        text = files["/etc/systemd/network/05-nornir-stack-eth2.network"].text
        assert text.endswith(f"{option}\n")


def test_a_route_must_not_lose_its_source() -> None:
    """The task refuses, unless the source is the only address of the link.

    Source: https://github.com/systemd/systemd/issues/5882
    """
    now = replace(NOW, routes=(replace(NOW.routes[1], source="10.8.0.2"),))
    two = links(links={"eth2": {"addresses": ["10.8.0.3/24", "10.8.0.2/24"]}})
    found = [list(source_blockers(one, inherited_settings(one, now, AppliedState(), STATIC), now)) for one in (CARD, two)]
    assert [len(reasons) for reasons in found] == [0, 1]
    assert found[1][0].startswith("the route to 10.50.0.0/16 has the source 10.8.0.2")
