"""The management address must stay reachable where neither a rollback nor a reboot would restore it."""

from __future__ import annotations

from dataclasses import replace
from ipaddress import ip_address, ip_interface
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.tasks.networking.devices.ovs_database import BridgeState, PortState
from nornir_stack.tasks.networking.planning.link_order import with_implicit_links
from nornir_stack.tasks.networking.planning.management_path import (
    keeps_management_address,
    management_blockers,
    management_link,
    networkmanager_blocker,
    port_blockers,
    underlying_links,
    vlan_parent_blockers,
)
from nornir_stack.tasks.networking.state.applied_state import AppliedState
from nornir_stack.tasks.networking.state.observe import LinkState, NetworkState
from tests.unit.networking.declared import applied, links

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

MINE = ip_interface("10.0.0.5/24")
# Management on a VLAN over a bond, which is a port of a bridge.
NOW = NetworkState(
    links={
        "br0": LinkState("br0", "bridge", up=True, addresses=(MINE,)),
        "v7": LinkState("v7", "vlan", up=True, master="br0", parent="bond0", vlan=7),
        "bond0": LinkState("bond0", "bond", up=True, bond_mode="active-backup", miimon=100),
        "eth0": LinkState("eth0", up=True, master="bond0"),
        "eth1": LinkState("eth1", up=True, addresses=(ip_interface("10.1.0.5/24"),)),
    },
    management_address=MINE.ip,
)
PLAIN = NetworkState(
    links={"eth0": LinkState("eth0", up=True, addresses=(MINE,)), "eth1": LinkState("eth1")}, management_address=MINE.ip
)
LEASED = replace(PLAIN, links={"eth0": LinkState("eth0", up=True, dynamic=(MINE,)), "eth1": LinkState("eth1")})


def test_the_management_link_and_all_links_below_it() -> None:
    """The links below include ports, bonds and parents of VLANs, in Open vSwitch too."""
    assert management_link(NOW) == "br0"
    assert underlying_links("br0", NOW) == ["br0", "v7", "bond0", "eth0"]
    assert management_link(replace(NOW, management_address=None)) == ""
    assert management_link(replace(NOW, management_address=ip_address("203.0.113.9"))) == ""  # behind NAT
    ex = {"br-ex": BridgeState("system", {"bond1": PortState(("eth2", "eth3"))})}
    assert underlying_links("br-ex", NetworkState(bridges=ex)) == ["br-ex", "eth2", "eth3"]


KEPT: Mapping[str, tuple[NetworkState, dict[str, Any], bool]] = {
    "where it is": (PLAIN, {"eth0": {"addresses": [str(MINE)]}}, True),
    "on a bridge above": (PLAIN, {"br9": {"kind": "bridge", "ports": ["eth0"], "addresses": [str(MINE)]}}, True),
    "with another mask": (PLAIN, {"eth0": {"addresses": ["10.0.0.5/16"]}}, True),
    "another address": (PLAIN, {"eth0": {"addresses": ["10.0.0.6/24"]}}, False),
    "a port without it": (PLAIN, {"br9": {"kind": "bridge", "ports": ["eth0"]}}, False),
    "DHCP instead": (PLAIN, {"eth0": {"dhcp": True}}, False),
    "still by DHCP": (LEASED, {"eth0": {"dhcp": True}}, True),
    "by DHCP on a bridge above": (LEASED, {"br9": {"kind": "bridge", "ports": ["eth0"], "dhcp": True}}, True),
    "by DHCP on another NIC": (LEASED, {"eth1": {"dhcp": True}}, False),
}


@pytest.mark.parametrize("case", KEPT)
def test_settings_keep_the_management_address(case: str) -> None:
    """The address may be on any link. If it came by DHCP, the same NIC must keep DHCP."""
    now, declared, expected = KEPT[case]
    assert keeps_management_address(links(links=declared), now) is expected


OTHER: dict[str, Any] = {"eth1": {"addresses": ["10.1.0.5/24"]}}
MADE = applied(br0="bridge", v7="vlan", bond0="bond", eth0="ethernet", eth1="ethernet")
LOST: Mapping[str, tuple[NetworkState, dict[str, Any], AppliedState, Collection[str] | None, str]] = {
    "a bridge of an earlier run": (
        NOW,
        OTHER,
        MADE,
        None,
        "br0 has the management address 10.0.0.5 and is no longer declared. This run would delete br0",
    ),
    "a bond of an earlier run below it": (
        NOW,
        OTHER,
        applied(bond0="bond"),
        None,
        "10.0.0.5 and needs bond0, which is no longer declared",
    ),
    "devices of others": (NOW, OTHER, AppliedState(), (), ""),
    "the address moves to a NIC": (NOW, {"eth0": {"addresses": [str(MINE)]}}, MADE, None, ""),
    "no file configures the NIC at boot": (
        PLAIN,
        OTHER,
        applied(eth0="ethernet"),
        (),
        "No other file configures eth0, so the host would be unreachable after a reboot",
    ),
    "other files configure the NIC": (PLAIN, OTHER, applied(eth0="ethernet"), ("eth0",), ""),
    "a manager that applies removals immediately": (PLAIN, OTHER, applied(eth0="ethernet"), None, ""),
    "a change that a new login would detect": (
        PLAIN,
        {"eth0": {"addresses": ["10.0.0.6/24"]}},
        applied(eth0="ethernet"),
        (),
        "",
    ),
    "not by ssh": (replace(NOW, management_address=None), OTHER, MADE, (), ""),
}


@pytest.mark.parametrize("case", LOST)
def test_a_lost_management_address_is_refused(case: str) -> None:
    """The error names the address, the link, what would happen, and what to declare."""
    now, declared, record, elsewhere, sentence = LOST[case]
    found = list(management_blockers(with_implicit_links(links(links=declared)), now, record, elsewhere))
    assert len(found) == (0 if not sentence else len(found) or 1)
    assert sentence in (found or [""])[0]


def test_the_parent_of_a_vlan_keeps_its_addresses() -> None:
    """A parent that is not declared would lose its addresses."""
    vlan: dict[str, Any] = {"data": {"kind": "vlan", "parent": "eth0", "vlan": 172, "addresses": ["172.16.1.10/24"]}}
    (found,) = vlan_parent_blockers(links(links=vlan), PLAIN)
    assert found.startswith(
        "eth0 is the parent of VLAN data, but is not declared. This run would remove its addresses (10.0.0.5/24)"
    )
    assert len(list(vlan_parent_blockers(links(links=vlan), LEASED))) == 1
    assert list(vlan_parent_blockers(links(links={**vlan, "eth0": {"addresses": [str(MINE)]}}), PLAIN)) == []
    assert list(vlan_parent_blockers(links(links={**vlan, "data": {**vlan["data"], "parent": "eth1"}}), PLAIN)) == []


def test_a_port_stays_on_the_bridge_of_others() -> None:
    """A declared NIC may only leave a bridge or bond that an earlier run created."""
    alone = with_implicit_links(links(links={"eth0": {"mtu": 9000}}))
    (found,) = port_blockers(alone, NOW, AppliedState())
    assert found.startswith("eth0 is a port of bond0, which is not declared")
    assert list(port_blockers(alone, NOW, applied(bond0="bond"))) == []
    assert (
        list(
            port_blockers(with_implicit_links(links(links={"br9": {"kind": "bridge", "ports": ["eth0"]}})), NOW, AppliedState())
        )
        == []
    )
    assert list(port_blockers(with_implicit_links(links(links={"eth1": {}})), NOW, AppliedState())) == []


def test_networkmanager_stays_if_it_alone_keeps_the_address() -> None:
    """The host would lose the address when the lease ends or at a reboot, which is too late for a rollback."""
    nm, networkd = frozenset({"NetworkManager"}), frozenset({"NetworkManager", "systemd-networkd"})
    assert networkmanager_blocker(replace(PLAIN, units=nm)) == "no other network manager is running"
    assert (
        networkmanager_blocker(replace(PLAIN, units=networkd))
        == "eth0 has the management address 10.0.0.5, but no file of networkd configures eth0"
    )
    known = frozenset({("networkd", "eth0")})
    assert networkmanager_blocker(replace(PLAIN, units=networkd, configured_links=known)) == ""
    assert networkmanager_blocker(replace(PLAIN, units=nm, configured_links=known)) != ""
    netplan = frozenset({"/usr/sbin/netplan", "/etc/netplan/50-cloud-init.yaml"})
    assert networkmanager_blocker(replace(PLAIN, units=networkd, files=netplan, configured_links=known)) == ""
    assert networkmanager_blocker(replace(PLAIN, units=networkd, files=netplan, management_address=None)) != ""
