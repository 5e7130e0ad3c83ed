"""Networks in use, and restarts."""

from ipaddress import ip_address, ip_network
from unittest.mock import Mock

import libvirt
import pytest

from nornir_stack.errors import RefusedError
from nornir_stack.inventory.network_settings import Network
from nornir_stack.tasks.vm.libvirt_xml.network import network_xml
from nornir_stack.tasks.vm.networks import BridgePorts, NetworkStatus, _restart, check_management_path, in_use_by, taps_on
from nornir_stack.tasks.vm.settings import VirtualNetwork

_PLAN = Network(cidr=ip_network("10.0.0.0/24"))
_NAT = network_xml("control", VirtualNetwork(mode="nat", bridge="eth1", address=ip_address("10.0.0.1")), _PLAN, [])


def bridged(bridge: str) -> str:
    return network_xml("control", VirtualNetwork(mode="bridge", bridge=bridge), _PLAN, [])


@pytest.mark.parametrize(
    ("nic", "taps"),
    [
        ('<source network="control"/><target dev="vnet0"/>', ["vnet0"]),
        ('<source bridge="virbr0"/><target dev="vnet1"/>', ["vnet1"]),
        ('<source network="other" bridge="virbr9"/><target dev="vnet2"/>', []),
    ],
)
def test_nic_on_the_bridge_is_on_the_network(nic: str, taps: list[str]) -> None:
    """A VM can name the network or its bridge. Both lose the bridge when the network stops."""
    domain = f"<domain><devices><interface>{nic}</interface></devices></domain>"
    assert taps_on(domain, "control", "virbr0") == taps


def test_all_users_of_a_network_are_listed() -> None:
    """Devices that are not VMs count only on a bridge of libvirt."""
    ports = BridgePorts({"vnet0": "eth1", "veth7": "eth1", "eth1-nic": "eth1", "vnet9": "br0"}, frozenset())
    assert in_use_by(NetworkStatus("", _NAT, guests=(("vm1", "vnet0"),)), ports) == ["vm1", "the device veth7"]
    assert in_use_by(NetworkStatus("", bridged("br0"), guests=(("vm2", "vnet9"),)), ports) == ["vm2"]


def test_management_network_never_stops() -> None:
    """The run would lose its connection and could not start the network again."""
    with pytest.raises(RefusedError, match="its bridge eth1 carries your SSH connection"):
        check_management_path("hv1", "control", _NAT, BridgePorts({}, frozenset({"eth1"})))
    check_management_path("hv1", "control", _NAT, BridgePorts({}, frozenset({"eth0"})))
    check_management_path("hv1", "control", bridged("eth1"), BridgePorts({}, frozenset({"eth1"})))


def test_failed_restart_restores_the_old_definition() -> None:
    """Otherwise its VMs would stay disconnected."""
    link = Mock()
    link.networkLookupByName.return_value.create.side_effect = libvirt.libvirtError("in use")
    with pytest.raises(libvirt.libvirtError):
        _restart(link, "control", "<before/>")
    assert [each[0] for each in link.method_calls] == ["networkLookupByName", "networkDefineXML"]
    link.networkDefineXML.assert_called_once_with("<before/>")
    link.networkDefineXML.return_value.create.assert_called_once()
