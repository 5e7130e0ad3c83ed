"""What is checked before a device is attached."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack.errors import RefusedError
from nornir_stack.tasks.vm.guest.names_and_macs import mac_of
from nornir_stack.tasks.vm.hotplug import check_disks_unused, check_free_port, check_macs_unused, free_pcie_ports
from nornir_stack.tasks.vm.libvirt_xml.domain import DomainState
from nornir_stack.tasks.vm.lifecycle import read_domains
from tests.unit.vm.conftest import POOL, disk_xml, vm_xml

if TYPE_CHECKING:
    from libvirt import virConnect


def test_disk_of_another_vm_is_not_attached(link: virConnect) -> None:
    """The volume has the same name for `web` with a disk `data-root`, and for the VM `web-data`."""
    link.defineXML(vm_xml("web-data", disk_xml("web-data-root.qcow2", "vda")))
    path = f"{POOL}/web-data-root.qcow2"
    check_disks_unused("web-data", [path], read_domains(link))
    with pytest.raises(RefusedError, match="web-data uses that"):
        check_disks_unused("web", [path], read_domains(link))


def test_mac_address_of_another_vm_is_refused() -> None:
    """Otherwise one VM would get the packets of the other."""
    nic = f"<interface><mac address='{mac_of('vm1', 'a').upper()}'/><source network='b'/></interface>"
    domains = {"web": DomainState("web", f"<domain><devices>{nic}</devices></domain>")}
    check_macs_unused("vm1", ["c"], domains)
    check_macs_unused("web", ["a"], domains)
    with pytest.raises(RefusedError, match="web already has the MAC address"):
        check_macs_unused("vm1", ["c", "a"], domains)


def _q35(ports: int, devices: int) -> str:
    elements = ["<controller type='pci' index='0' model='pcie-root'/>", "<controller type='usb'/>"]
    port = "<controller type='pci' index='{}' model='pcie-root-port'><address type='pci' bus='0x00'/></controller>"
    elements += [port.format(i + 1) for i in range(ports)]
    elements += [f"<interface><address type='pci' bus='{i + 1:#04x}'/></interface>" for i in range(devices)]
    return f"<domain><devices>{''.join(elements)}</devices></domain>"


def test_running_vm_needs_a_free_pci_port() -> None:
    """Other machine types have slots, which libvirt counts itself."""
    assert (free_pcie_ports(_q35(12, 10)), free_pcie_ports(_q35(12, 12)), free_pcie_ports("<domain/>")) == (2, 0, None)
    check_free_port("vm1", _q35(12, 10), "NIC on a")
    with pytest.raises(RefusedError, match=r"no PCI port is free for the NIC on a\. Shut down the VM"):
        check_free_port("vm1", _q35(12, 12), "NIC on a")
