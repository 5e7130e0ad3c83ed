"""Commands for Open vSwitch ports, bonds and VLANs, and their rollback."""

from __future__ import annotations

from dataclasses import replace
from ipaddress import ip_interface
from typing import TYPE_CHECKING

import pytest

from nornir_stack.errors import RefusedError
from nornir_stack.tasks.networking.backends import ifupdown
from nornir_stack.tasks.networking.backends.choose_backend import BACKENDS
from nornir_stack.tasks.networking.devices import bond_mode as bonds
from nornir_stack.tasks.networking.devices import changed_vlans
from nornir_stack.tasks.networking.devices import ovs_ports as ovs
from nornir_stack.tasks.networking.devices.ovs_database import BridgeState, PortState
from nornir_stack.tasks.networking.links import apply_commands, rollback_commands
from nornir_stack.tasks.networking.planning.drift import problems
from nornir_stack.tasks.networking.planning.link_order import with_bridge_macs, with_implicit_links
from nornir_stack.tasks.networking.state.applied_state import (
    AppliedState,
)
from nornir_stack.tasks.networking.state.observe import LinkState, NetworkState
from tests.unit.networking.declared import NETWORK_NODE, links
from tests.unit.script_shell import Shell

if TYPE_CHECKING:
    from pathlib import Path


def test_open_vswitch_changes_in_one_transaction() -> None:
    """Bridges, ports, tags, bonds and patch ports are created, or only corrected if they exist."""
    (made,) = ovs.apply_commands(NETWORK_NODE, NetworkState(has_ovs=True))
    assert made.line == (
        "ovs-vsctl --timeout=30"
        " --may-exist add-br br-ex -- set bridge br-ex datapath_type=netdev -- --may-exist add-port br-ex eth2"
        " -- --may-exist add-port br-ex ex-to-ex2"
        " -- set interface ex-to-ex2 type=patch options:peer=ex2-to-ex"
        " -- --may-exist add-br br-ex2 -- set bridge br-ex2 datapath_type=netdev"
        " -- --may-exist add-bond br-ex2 bond1 eth3 eth4 tag=30 bond_mode=balance-slb -- --may-exist add-port br-ex2 ex2-to-ex"
        " -- set interface ex2-to-ex type=patch options:peer=ex-to-ex2"
    )
    patch = PortState(("ex-to-ex2",), type="patch", peer="ex2-to-ex")
    there = {
        "br-ex": BridgeState("system", {"eth2": PortState(("eth2",), tag=7), "ex-to-ex2": patch, "phy-br-ex": PortState(())}),
        "br-ex2": BridgeState(
            "system",
            {
                "bond1": PortState(("eth3", "eth4"), tag=30, bond_mode="balance-slb"),
                "ex2-to-ex": PortState(("ex2-to-ex",), type="patch", peer="ex-to-ex2"),
            },
        ),
    }
    now = NetworkState(has_ovs=True, bridges=there)
    assert [step.line for step in ovs.apply_commands(NETWORK_NODE, now)] == ["ovs-vsctl --timeout=30 clear port eth2 tag"]
    assert [step.line for step in ovs.rollback_commands(NETWORK_NODE, now)] == ["ovs-vsctl --timeout=30 set port eth2 tag=7"]
    restored = ovs.rollback_commands(NETWORK_NODE, NetworkState(has_ovs=True))
    assert restored[0].argv[2:] == ("--if-exists", "del-br", "br-ex", "--", "--if-exists", "del-br", "br-ex2")


def test_a_rollback_restores_open_vswitch() -> None:
    """The mode and ports of a bond, the peer of a patch port, and deleted bridges with all ports come back."""
    was = {
        "br-ex": BridgeState("system", {"eth2": PortState(("eth2",))}),
        "br-ex2": BridgeState(
            "netdev",
            {
                "bond1": PortState(("eth3", "eth9"), tag=30, trunks=(5, 6), bond_mode="active-backup"),
                "ex2-to-ex": PortState(("ex2-to-ex",), type="patch", peer="old"),
            },
        ),
    }
    now = NetworkState(has_ovs=True, bridges=was)
    assert "bond1: eth9 is a port, but not declared" in problems(NETWORK_NODE, now)
    (step,) = ovs.apply_commands(NETWORK_NODE, now)
    assert "set port bond1 bond_mode=balance-slb -- add-bond-iface bond1 eth4 -- del-bond-iface bond1 eth9" in step.line
    assert "options:peer=ex-to-ex2" in step.line
    (back,) = ovs.rollback_commands(NETWORK_NODE, now)
    for words in (
        "del-port br-ex ex-to-ex2",
        "set port bond1 trunks=5,6 -- set port bond1 bond_mode=active-backup",
        "add-bond-iface bond1 eth9 -- del-bond-iface bond1 eth4",
        "set interface ex2-to-ex type=patch options:peer=old",
    ):
        assert words in back.line
    (anew,) = ovs.recreate_bridges(["br-ex2"], now)
    assert anew.line == (
        "ovs-vsctl --timeout=30 --may-exist add-br br-ex2 -- set bridge br-ex2 datapath_type=netdev"
        " -- --may-exist add-bond br-ex2 bond1 eth3 eth9 tag=30 trunks=5,6 bond_mode=active-backup"
        " -- --may-exist add-port br-ex2 ex2-to-ex -- set interface ex2-to-ex type=patch options:peer=old"
    )


def test_a_port_moves_between_declared_bridges() -> None:
    """The port leaves the first bridge before it joins the second. A rollback moves it back."""
    wanted = with_implicit_links(links(links={"a": {"kind": "ovs-bridge"}, "b": {"kind": "ovs-bridge", "ports": ["eth0"]}}))
    there = {"a": BridgeState("netdev", {"eth0": PortState(("eth0",))}), "b": BridgeState("netdev", {})}
    now = NetworkState(has_ovs=True, bridges=there)
    assert [step.line for step in ovs.apply_commands(wanted, now)] == [
        "ovs-vsctl --timeout=30 del-port a eth0 -- --may-exist add-port b eth0"
    ]
    (back,) = ovs.rollback_commands(wanted, now)
    assert back.line == "ovs-vsctl --timeout=30 --if-exists del-port b eth0 -- --may-exist add-port a eth0"


def test_a_rollback_recreates_deleted_bridges() -> None:
    """Ports keep their tags and types. A tunnel cannot be restored, so the change is refused."""
    ports = {"eth9": PortState(("eth9",), tag=4), "tap": PortState(("tap",), type="internal")}
    (back,) = ovs.recreate_bridges(["old"], NetworkState(has_ovs=True, bridges={"old": BridgeState("netdev", ports)}))
    assert back.line.split(" -- ") == [
        "ovs-vsctl --timeout=30 --may-exist add-br old",
        "set bridge old datapath_type=netdev",
        "--may-exist add-port old eth9 tag=4",
        "--may-exist add-port old tap",
        "set interface tap type=internal",
    ]
    tunnel = NetworkState(has_ovs=True, bridges={"old": BridgeState("system", {"vx1": PortState(("vx1",), type="vxlan")})})
    with pytest.raises(RefusedError, match="port vx1 of the bridge old has the type vxlan"):
        ovs.recreate_bridges(["old"], tunnel)


BONDED = with_implicit_links(links(links={"bond0": {"kind": "bond", "ports": ["eth2", "eth3"], "bond_mode": "802.3ad"}}))


def bond(mode: str, miimon: int = 100) -> NetworkState:
    ports = {name: LinkState(name, up=True, master="bond0") for name in ("eth2", "eth3")}
    return NetworkState(links={**ports, "bond0": LinkState("bond0", "bond", up=True, bond_mode=mode, miimon=miimon)})


def test_the_mode_of_a_bond_is_set_without_ports(tmp_path: Path) -> None:
    """The bond goes down and loses its ports, and with them its MAC address. It gets the mode, the ports and that address."""
    shell = Shell(tmp_path)
    shell.write({"sys/class/net/bond0/address": "02:00:00:00:00:01", "sys/class/net/bond0/bonding/slaves": "eth3 eth2"})
    shell.replace("ip", '[ "$5" != nomaster ] || echo 02:00:00:00:00:02 >sys/class/net/bond0/address')
    (step,) = bonds.apply_commands(BONDED, bond("balance-rr"))
    _, _, script, _, *words = step.argv
    assert shell.run(shell.move(script, "/sys/class"), *words).returncode == 0
    assert [call.removeprefix("ip link set dev ") for call in shell.calls("ip")] == [
        "bond0 down",
        "eth3 nomaster",
        "eth2 nomaster",
        "bond0 type bond mode 802.3ad miimon 100",
        "eth2 down",
        "eth2 master bond0",
        "eth2 up",
        "eth3 down",
        "eth3 master bond0",
        "eth3 up",
        "bond0 address 02:00:00:00:00:01",
        "bond0 up",
    ]


def test_a_bond_without_active_ports_gets_them_again() -> None:
    """With 802.3ad the problem has the probable reason. A bond whose ports have no carrier is not a problem."""
    there = bond("802.3ad")
    dead = replace(there, links={**there.links, "eth3": replace(there.links["eth3"], carrier=True)})
    said = "bond0: no active port, although eth3 has a carrier. 802.3ad needs NICs that report their speed: see ethtool"
    assert (problems(BONDED, dead), problems(BONDED, there)) == ([said], [])
    (step,) = bonds.apply_commands(BONDED, dead)
    assert step.argv[-5:] == ("bond0", "802.3ad", "100", "eth2", "eth3")
    alive = replace(dead, links={**dead.links, "bond0": replace(dead.links["bond0"], carrier=True)})
    assert (problems(BONDED, alive), bonds.apply_commands(BONDED, alive)) == ([], [])


def test_a_bond_with_another_mode_is_corrected() -> None:
    """A rollback restores the former mode. NetworkManager changes the mode itself."""
    assert problems(BONDED, bond("802.3ad")) == []
    assert bonds.apply_commands(BONDED, bond("802.3ad")) == []
    assert problems(BONDED, bond("balance-rr", 0)) == [
        "bond0: the bond mode is balance-rr, not 802.3ad",
        "bond0: the bond does not check the carrier of its ports (miimon is 0)",
    ]
    (step,) = bonds.apply_commands(BONDED, bond("balance-rr", 0))
    assert step.argv[-5:] == ("bond0", "802.3ad", "100", "eth2", "eth3")
    (back,) = bonds.rollback_commands(BONDED, bond("balance-rr", 0))
    assert back.argv[-5:] == ("bond0", "balance-rr", "0", "eth2", "eth3")
    acts = apply_commands(BACKENDS["networkd"], BONDED, bond("balance-rr"), ["bond0"], has_steps=False)
    assert [act.line.split(" ", 2)[0] for act in acts] == ["ip", "networkctl"]
    (alone,) = apply_commands(BACKENDS["networkmanager"], BONDED, bond("balance-rr"), ["bond0"], has_steps=False)
    assert alone.line.endswith("up nornir-stack-bond0 nornir-stack-eth2 nornir-stack-eth3")  # sets the mode


def test_a_vlan_with_another_number_or_parent_is_recreated() -> None:
    """The network manager then configures the VLAN and the links above it. A rollback restores the former number."""
    tagged = {"kind": "vlan", "parent": "eth2", "vlan": 173}
    wanted = with_implicit_links(links(links={"data": tagged, "br0": {"kind": "bridge", "ports": ["data"]}}))
    cards = {name: LinkState(name, up=True) for name in ("eth2", "eth3")}
    bridge = LinkState("br0", "bridge", up=True)

    def seen(over: str, number: int) -> NetworkState:
        data = LinkState("data", "vlan", up=True, master="br0", parent=over, vlan=number)
        return NetworkState(links={**cards, "br0": bridge, "data": data}, link_files={"netdev br0": ""})

    assert changed_vlans.apply_commands(wanted, seen("eth2", 173)) == []
    for over, number in (("eth2", 172), ("eth3", 173)):
        now = seen(over, number)
        assert problems(wanted, now) == [f"data: VLAN {number} on {over}, not VLAN 173 on eth2"]
        acts = apply_commands(BACKENDS["networkd"], wanted, now, ["data"], has_steps=True)
        made = "ip link delete data; ip link add link eth2 name data type vlan id 173"
        assert [act.line for act in acts] == [made, "networkctl reload, reconfigure data br0"]
        back = rollback_commands(BACKENDS["networkd"], wanted, now, AppliedState())
        made = f"ip link delete data; ip link add link {over} name data type vlan id {number}"
        assert [act.line for act in back] == [made, "networkctl reload, reconfigure eth2 data br0"]


def test_networkd_restarts_to_accept_the_bridge_of_another_program() -> None:
    wanted = with_implicit_links(links(links={"br0": {"kind": "bridge", "ports": ["eth2"]}}))
    now = NetworkState(links={"eth2": LinkState("eth2"), "br0": LinkState("br0", "bridge", up=True)})
    commands = apply_commands(BACKENDS["networkd"], wanted, now, ["eth2"], has_steps=True)
    assert commands[-1].line == "systemctl restart systemd-networkd.service"


@pytest.mark.parametrize(("holder", "mac"), [("br0", "02:00:00:00:00:01"), ("eth2", "02:00:00:00:00:02")])
def test_an_address_keeps_its_mac_address_when_a_bridge_gets_a_nic(holder: str, mac: str) -> None:
    wanted = with_implicit_links(links(links={"br0": {"kind": "bridge", "ports": ["eth2"]}}))
    states = {"br0": LinkState("br0", "bridge", mac="02:00:00:00:00:01"), "eth2": LinkState("eth2", mac="02:00:00:00:00:02")}
    states[holder] = replace(states[holder], addresses=(ip_interface("10.0.0.1/24"),))
    assert with_bridge_macs(wanted, NetworkState(links=states)).links["br0"].mac == mac


@pytest.mark.parametrize(
    ("port", "existing"),
    [("eth2", ["eth2"]), ("bond0", ["eth1", "eth2"]), ("bond0", ["eth1", "bond0"]), ("lan", ["eth1", "eth2"])],
)
def test_a_bridge_asks_for_the_lease_of_its_port(port: str, existing: list[str]) -> None:
    """It needs that MAC address before the DHCP client starts. The last existing link has the lease."""
    declared = {"br0": {"kind": "bridge", "ports": [port], "dhcp": True}}
    if port != "eth2":
        declared["bond0"] = {"kind": "bond", "ports": ["eth1", "eth2"]}
    if port == "lan":
        declared["lan"] = {"kind": "vlan", "parent": "bond0", "vlan": 5}
    states = {name: LinkState(name, mac="02:00:00:00:00:01") for name in existing}
    states[existing[-1]] = LinkState(existing[-1], mac="02:00:00:00:00:02", dynamic=(ip_interface("10.0.0.10/24"),))
    wanted = with_bridge_macs(with_implicit_links(links(links=declared)), NetworkState(links=states))
    (file,) = ifupdown.render(wanted).values()
    assert "iface br0 inet dhcp\n    hwaddress 02:00:00:00:00:02\n" in file.text
    assert "ip link add name br0 address 02:00:00:00:00:02 type bridge" in file.text
