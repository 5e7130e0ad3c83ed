"""What is checked before a VM is created."""

from ipaddress import ip_address
from typing import Any

import pytest
from nornir.core.inventory import Defaults, Host

from nornir_stack.errors import RefusedError
from nornir_stack.settings import Size
from nornir_stack.tasks.networking.planning.dns import DnsConfig
from nornir_stack.tasks.vm.create import (
    _reservation,
    check_disk_fits_image,
    check_not_elsewhere,
    emulator_of,
    usable_name_servers,
)
from nornir_stack.tasks.vm.disks.volumes import Volume, VolumeSpec
from nornir_stack.tasks.vm.guest.addresses import declared_dns
from nornir_stack.tasks.vm.hypervisor.capacity import Reservation, sizes_of
from nornir_stack.tasks.vm.libvirt_xml.domain import DomainState
from nornir_stack.tasks.vm.settings import VirtualNetwork, VmSettings
from tests.unit.vm.examples import OFF, RUNNING

_GIB = 1 << 30


def test_emulator_comes_from_libvirt() -> None:
    """Red Hat's QEMU has another name and is not in PATH. Without this, KVM would seem not to work there."""
    guests = "".join(
        f"<guest><arch name='{arch}'><emulator>/usr/libexec/{name}</emulator></arch></guest>"
        for arch, name in (("i686", "other"), ("x86_64", "qemu-kvm"))
    )
    assert emulator_of(f"<capabilities><host/>{guests}</capabilities>") == "/usr/libexec/qemu-kvm"
    assert emulator_of("<capabilities/>") == "qemu-system-x86_64"


def test_vm_of_another_hypervisor_is_not_created() -> None:
    """It is not started either, if both have it and it is off here."""
    check_not_elsewhere("hv1", ["vm1"], {"vm1": RUNNING}, {"hv2": {"vm1": OFF}})
    check_not_elsewhere("hv1", ["vm1"], {}, {"hv2": {"web": RUNNING}})
    with pytest.raises(RefusedError, match=r"vm1 is on hv2, not on hv1\. To move it: vm\.migrate vm=vm1"):
        check_not_elsewhere("hv1", ["vm1"], {}, {"hv2": {"vm1": OFF}})
    with pytest.raises(RefusedError, match="vm1 is on hv2 too"):
        check_not_elsewhere("hv1", ["vm1"], {"vm1": OFF}, {"hv2": {"vm1": RUNNING}})


def test_disk_is_not_smaller_than_its_image() -> None:
    """QEMU would cut off the end of the file system."""
    image = Volume("/i/debian.qcow2", Size.parse("2G"))
    check_disk_fits_image("vm1", VolumeSpec("p", "vm1-root", Size.parse("2G"), backing=image.path), [image])
    check_disk_fits_image("vm1", VolumeSpec("p", "vm1-data", Size.parse("1G")), [image])
    with pytest.raises(RefusedError, match="has 1G, and its image has 2G"):
        check_disk_fits_image("vm1", VolumeSpec("p", "vm1-root", Size.parse("1G"), backing=image.path), [image])
    with pytest.raises(RefusedError, match="has 1G, and its image has 2G"):
        check_disk_fits_image("vm1", VolumeSpec("p", "vm1-root", Size.parse("1G"), logical=True, copy_of=image.path), [image])


def test_growing_vm_reserves_the_larger_size() -> None:
    """A running VM keeps its size until its next start."""
    sizes = sizes_of([], 2, Size.parse("4G"), None)
    running = DomainState("vm1", "<domain/>", "<domain/>", cpus=4, memory=_GIB)
    assert _reservation("vm1", sizes, running) == Reservation("vm1", 4, 4 * _GIB)
    assert _reservation("vm1", sizes, None) == Reservation("vm1", 2, 4 * _GIB)


@pytest.mark.parametrize(
    ("found", "expected"),
    [
        (["192.0.2.53", "2001:db8::53"], ("192.0.2.53", "2001:db8::53")),
        (["127.0.0.1", "192.0.2.53"], ("192.0.2.53",)),
        (["127.0.0.53", "fe80::1%eth0"], ("10.0.0.1",)),
        ([], ("10.0.0.1",)),
    ],
)
def test_a_vm_asks_the_name_servers_of_its_hypervisor(found: list[str], expected: tuple[str, ...]) -> None:
    """Without one that the VM can reach, libvirt's dnsmasq answers in the network that leads outside."""
    inside = VirtualNetwork(address=ip_address("10.1.0.1"))
    outside = VirtualNetwork(mode="nat", address=ip_address("10.0.0.1"))
    assert usable_name_servers(found, [inside, outside]) == expected


def test_declared_name_servers() -> None:
    """Those of a VM replace those of its networks. Networks without an address of the VM do not count."""
    plan = {
        "a": {"cidr": "10.0.0.0/24", "name_servers": ["10.0.0.53"], "search_domains": ["a.example"]},
        "b": {"cidr": "10.1.0.0/24", "name_servers": ["10.1.0.53"]},
    }
    defaults = Defaults(data={"networks": plan})
    hypervisor = Host("hv1", data={"hypervisor": {"networks": {"lan": {"network": "a"}, "b": {}}}}, defaults=defaults)
    vm = Host("vm1", defaults=defaults)
    common: dict[str, Any] = {
        "hypervisor": "hv1",
        "authorized_keys": (),
        "networks": {"lan": ip_address("10.0.0.11"), "b": None},
    }
    assert declared_dns(vm, VmSettings(**common), hypervisor) == DnsConfig(("10.0.0.53",), ("a.example",))
    own = VmSettings(**common, name_servers=(ip_address("192.0.2.53"),))
    assert declared_dns(vm, own, hypervisor) == DnsConfig(("192.0.2.53",), ("a.example",))
