"""The XML of networks, and the change from one definition to another."""

from __future__ import annotations

from dataclasses import replace
from ipaddress import ip_address, ip_network
from typing import TYPE_CHECKING

import libvirt
import pytest
from hypothesis import given

from nornir_stack.errors import RefusedError
from nornir_stack.inventory.network_settings import Network, Pool
from nornir_stack.tasks.vm.guest.names_and_macs import mac_of
from nornir_stack.tasks.vm.libvirt_xml.diff import flatten
from nornir_stack.tasks.vm.libvirt_xml.network import (
    DhcpReservation,
    bridge_of,
    network_xml,
    plan_network_change,
    with_ovs_port,
)
from nornir_stack.tasks.vm.libvirt_xml.network_merge import merge_network
from nornir_stack.tasks.vm.settings import Device, Name, VirtualNetwork
from tests.unit.readers import accepted

if TYPE_CHECKING:
    from libvirt import virConnect

_PLAN = Network(cidr=ip_network("10.0.0.0/24"), pools=(Pool(first=ip_address("10.0.0.100"), last=ip_address("10.0.0.150")),))
_DECLARED = VirtualNetwork(mode="nat", bridge="eth1", address=ip_address("10.0.0.1"), dhcp=True)
_A, _B = DhcpReservation("52:54:00:00:00:01", "a", "10.0.0.11"), DhcpReservation("52:54:00:00:00:02", "b", "10.0.0.12")


def xml(*reserved: DhcpReservation, declared: VirtualNetwork = _DECLARED) -> str:
    return network_xml("control", declared, _PLAN, reserved)


@pytest.mark.parametrize(
    ("declared", "facts"),
    [
        (VirtualNetwork(), {"network/name": "control"}),
        (VirtualNetwork(mode="bridge", bridge="br0"), {"network/forward@mode": "bridge", "network/bridge@name": "br0"}),
        (
            VirtualNetwork(mode="route", uplink="eth0", address=ip_address("10.0.0.1")),
            {"network/forward@mode": "route", "network/forward@dev": "eth0", "network/ip[10.0.0.1]@prefix": "24"},
        ),
        (_DECLARED, {"network/forward@mode": "nat", "network/ip[10.0.0.1]/dhcp/range[10.0.0.100]@end": "10.0.0.150"}),
    ],
)
def test_each_mode_has_its_xml(declared: VirtualNetwork, facts: dict[str, str]) -> None:
    """An isolated network has no forward element."""
    found = flatten(xml(declared=declared))
    assert facts.items() <= found.items()
    assert ("network/forward@mode" in found) == (declared.mode != "isolated")


@given(name=accepted(Name), bridge=accepted(Device))
def test_libvirt_reads_the_names(name: str, bridge: str) -> None:
    """Each name that the settings accept is the name of one network, with its bridge."""
    link = libvirt.open("test:///default")
    declared = VirtualNetwork(bridge=bridge, address=ip_address("10.0.0.1"))
    network = link.networkDefineXML(network_xml(name, declared, _PLAN, ()))
    assert (network.name(), network.bridgeName()) == (name, bridge)
    link.close()


def test_equal_definitions_need_no_change() -> None:
    """This is the same for a network that does not run."""
    assert not plan_network_change(xml(_A), xml(_A), xml(_A)).lines
    assert not plan_network_change(xml(_A), "", xml(_A)).define


def test_reservations_change_without_a_restart() -> None:
    """Old reservations are deleted first, so that their addresses are free."""
    moved = DhcpReservation(_B.mac, "b", _A.address)
    change = plan_network_change(xml(_A, _B), xml(_A, _B), xml(moved))
    assert (change.define, change.restart) == (False, False)
    assert [update.action for update in change.updates] == ["delete", "delete", "add"]


def test_other_mode_needs_a_restart() -> None:
    """A network that does not run only gets a new definition."""
    other = VirtualNetwork(mode="route", bridge="eth1", address=ip_address("10.0.0.1"), dhcp=True)
    assert plan_network_change(xml(_A), xml(_A), xml(_A, declared=other)).restart
    change = plan_network_change(xml(_A), "", xml(_A, declared=other))
    assert (change.define, change.restart) == (True, False)


def test_the_host_takes_over_the_bridge_of_an_isolated_network() -> None:
    """The network keeps running. One with NAT would keep its rules, and one with another bridge its VMs, so these restart."""
    isolated = xml(declared=VirtualNetwork(bridge="eth1", address=ip_address("10.0.0.1")))
    bridged = xml(declared=VirtualNetwork(mode="bridge", bridge="eth1"))
    change = plan_network_change(isolated, isolated, bridged)
    assert (change.define, change.restart) == (True, False)
    assert plan_network_change(bridged, isolated, bridged).lines == ()
    assert plan_network_change(xml(), xml(), bridged).restart
    assert plan_network_change(isolated, isolated, bridged.replace("eth1", "eth2")).restart


def test_outdated_running_network_restarts() -> None:
    """An earlier run changed the definition, and was interrupted before the restart."""
    other = VirtualNetwork(mode="route", bridge="eth1", address=ip_address("10.0.0.1"), dhcp=True)
    change = plan_network_change(xml(_A, declared=other), xml(_A), xml(_A, declared=other))
    assert (change.define, change.restart) == (False, True)


def test_running_network_gets_missing_reservations() -> None:
    """The definition may have them already, from virsh net-edit or an interrupted run."""
    change = plan_network_change(xml(_A, _B), xml(_A), xml(_A, _B))
    assert (change.define, change.restart, change.updates) == (False, False, ())
    assert [(each.action, each.section) for each in change.live] == [("add", "host")]


def test_ranges_change_without_a_restart() -> None:
    """As for reservations, libvirt updates DHCP ranges."""
    wider = xml(_A).replace("10.0.0.150", "10.0.0.200")
    change = plan_network_change(xml(_A), xml(_A), wider)
    assert (change.define, change.restart) == (False, False)
    assert [(each.action, each.section) for each in change.updates] == [("delete", "range"), ("add", "range")]
    assert change.updates == change.live


def test_ipv6_reservation_has_no_mac_address() -> None:
    """For IPv6, libvirt refuses a MAC address."""
    plan = Network(cidr=ip_network("fd00::/64"))
    declared = VirtualNetwork(bridge="eth1", address=ip_address("fd00::1"), dhcp=True)
    made = network_xml("six", declared, plan, [DhcpReservation(_A.mac, "a", "fd00::11")])
    assert ('<host name="a" ip="fd00::11"' in made, "mac=" in made) == (True, False)
    (update,) = plan_network_change(
        network_xml("six", declared, plan, [DhcpReservation("", "b", "fd00::12")]), "", made
    ).updates[1:]
    assert update.xml == '<host name="a" ip="fd00::11" />'


def test_bridge_keeps_its_name() -> None:
    """Otherwise libvirt chooses the next free name, and VMs stay on the old bridge."""
    unnamed = VirtualNetwork(address=ip_address("10.0.0.1"))
    now = xml(declared=replace(unnamed, bridge="virbr3"))
    assert bridge_of(merge_network(xml(declared=unnamed), now)) == "virbr3"
    assert bridge_of(merge_network(xml(declared=unnamed), xml(declared=VirtualNetwork(mode="bridge", bridge="br0")))) == ""


def test_uuid_and_mac_address_stay() -> None:
    """The UUID identifies a network in libvirt."""
    now = xml(_A).replace("<bridge", "<uuid>0001</uuid><mac address='52:54:00:11:22:33'/><bridge")
    found = flatten(merge_network(xml(_B), now))
    assert (found["network/uuid"], found["network/mac@address"]) == ("0001", "52:54:00:11:22:33")


def test_address_must_be_in_the_network() -> None:
    """This is the hypervisor's own address."""
    with pytest.raises(RefusedError, match=r"10\.9\.0\.1 is not in 10\.0\.0\.0/24"):
        xml(declared=VirtualNetwork(address=ip_address("10.9.0.1")))


# Networks of others: one with PXE and DNS, and one on Open vSwitch, as terraform-provider-libvirt's users have them.
_FOREIGN_NAT = """<network ipv6='yes'><name>control</name><forward mode='nat'><nat><port start='1024' end='65535'/></nat></forward>
  <bridge name='eth1' stp='off' delay='2'/><mac address='52:54:00:fa:cb:e5'/><mtu size='9000'/>
  <domain name='lab.example' localOnly='yes'/>
  <dns><forwarder addr='10.0.0.53'/><host ip='10.0.0.3'><hostname>files</hostname></host></dns>
  <ip address='10.0.0.1' netmask='255.255.255.0'><tftp root='/srv/tftp'/><dhcp>
      <range start='10.0.0.100' end='10.0.0.150'/>
      <host mac='2a:c3:a7:a7:01:02' name='manager' ip='10.0.0.2'/>
      <bootp file='pxelinux.0' server='10.0.0.2'/></dhcp></ip>
  <ip family='ipv6' address='fd00::1' prefix='64'/><route address='10.9.0.0' prefix='24' gateway='10.0.0.9'/></network>"""
_FOREIGN_OVS = """<network><name>control</name><forward mode='bridge'/><bridge name='br-ex'/><virtualport type='openvswitch'/>
  <portgroup name='untagged' default='yes'/><portgroup name='vlan-100'><vlan><tag id='100'/></vlan></portgroup></network>"""


@pytest.mark.parametrize(
    ("foreign", "declared"), [(_FOREIGN_NAT, _DECLARED), (_FOREIGN_OVS, VirtualNetwork(mode="bridge", bridge="br-ex"))]
)
def test_networks_of_others_keep_their_settings(link: virConnect, foreign: str, declared: VirtualNetwork) -> None:
    """A declaration with the same addresses changes nothing. libvirt itself writes and reads the XML."""
    now = link.networkDefineXML(foreign).XMLDesc()
    desired = merge_network(xml(declared=declared), now)
    assert plan_network_change(now, "", desired).lines == ()
    assert flatten(link.networkDefineXML(desired).XMLDesc()) == flatten(now)


def test_changes_keep_the_settings_of_others(link: virConnect) -> None:
    """The reservation of a new VM is added, and that of a deleted VM is removed. Those of others stay."""
    old, new = (DhcpReservation(mac_of(name, "control"), name, f"10.0.0.{i}") for i, name in enumerate(("old", "new"), 11))
    now = link.networkDefineXML(merge_network(xml(old), _FOREIGN_NAT)).XMLDesc()
    desired = merge_network(xml(new), now)
    change = plan_network_change(now, now, desired)
    assert [(each.action, "10.0.0.11" in each.xml, "10.0.0.12" in each.xml) for each in change.live] == [
        ("delete", True, False),
        ("add", False, True),
    ]
    moved = merge_network(xml(declared=replace(_DECLARED, address=ip_address("10.0.0.254"))), now)
    assert all(word in moved for word in ("domain", "bootp", "manager", "fd00::1", "tftp"))
    assert "10.0.0.1'" not in moved.replace('"', "'")


def test_reserved_address_is_refused() -> None:
    """DHCP would give the address of a declared VM to another machine."""
    with pytest.raises(RefusedError, match=r"10\.0\.0\.2 of a is reserved for manager"):
        merge_network(xml(replace(_A, address="10.0.0.2")), _FOREIGN_NAT)


def test_bridge_of_open_vswitch_gets_its_port_type() -> None:
    """Without virtualport no VM starts on the network."""
    desired = with_ovs_port(xml(declared=VirtualNetwork(mode="bridge", bridge="br-ex")))
    assert flatten(merge_network(desired, _FOREIGN_OVS))["network/virtualport@type"] == "openvswitch"
    assert flatten(merge_network(desired, ""))["network/virtualport@type"] == "openvswitch"
