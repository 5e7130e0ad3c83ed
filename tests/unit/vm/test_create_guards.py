"""What `vm.create` does to a hypervisor, and what it refuses."""

from __future__ import annotations

from typing import TYPE_CHECKING

import libvirt
import pytest

from nornir_stack.tasks.vm.create import create
from nornir_stack.tasks.vm.libvirt_xml.domain import nic_xml
from tests.unit.scripted import reasons
from tests.unit.vm.hypervisors import HV1, IMAGE, MIB, NOVAS, ROOT_DISK, SEED_DISK, declare, disk

if TYPE_CHECKING:
    from collections.abc import Callable

    from tests.unit.scripted import Site
    from tests.unit.vm.hypervisors import Hypervisor


def test_new_vm_gets_its_disks_before_its_definition(site: Site, hv1: Hypervisor) -> None:
    """Only the seed disk of an interrupted run is replaced. A second run changes nothing."""
    hv1.add_volume(IMAGE)
    hv1.add_volume(SEED_DISK)
    assert reasons(site.run(create, on=HV1)) == ""
    assert hv1.calls == [f"delete {SEED_DISK}", f"upload {SEED_DISK}", "create vm1"]
    assert sorted(hv1.files) == [IMAGE, ROOT_DISK, SEED_DISK]
    site.changes.clear()
    assert reasons(site.run(create, on=HV1)) == ""
    assert site.changes == []


def test_failed_creation_deletes_only_its_own_disks(site: Site, hv1: Hypervisor) -> None:
    """They are empty, and would stop the next run."""
    hv1.add_volume(IMAGE)
    hv1.fail(f"upload {SEED_DISK}")
    assert site.run(create, on=HV1).exit_code == 1
    assert hv1.calls == [f"delete {SEED_DISK}", f"delete {ROOT_DISK}"]


@pytest.mark.parametrize(
    ("prepare", "reason"),
    [
        (lambda hv1: hv1.add_volume(ROOT_DISK), f"{ROOT_DISK} exists already"),
        (lambda hv1: hv1.add_volume(IMAGE, size=2 * MIB), "its root disk has 1M, and its image has 2M"),
        (lambda hv1: hv1.add_vm("web", disk("data", ROOT_DISK)), f"its disk would be {ROOT_DISK}, and web uses that"),
        (lambda hv1: hv1.add_vm("web", nic_xml("vm1", "control")), "web already has the MAC address"),
        (lambda hv1: hv1.add_vm(metadata=NOVAS), "vm1 is an instance of Nova"),
        (lambda hv1: hv1.add_vm(state="paused"), "vm1 is paused"),
    ],
)
def test_what_exists_is_not_taken_over(site: Site, hv1: Hypervisor, prepare: Callable[[Hypervisor], None], reason: str) -> None:
    """It may have data."""
    prepare(hv1)
    assert reason in site.refusal(create, on=HV1)


@pytest.mark.parametrize(
    ("settings", "reason"),
    [
        ({"image": "ubuntu"}, "declares no image 'ubuntu'"),
        ({"pool": "fast"}, "declares no pool 'fast'"),
        ({"networks": {"backup": None}}, "declares no network 'backup'"),
        ({"memory": "8G"}, "not enough memory"),
        ({"disk": "512K"}, "A disk cannot shrink"),
    ],
)
def test_impossible_declaration_changes_nothing(site: Site, hv1: Hypervisor, settings: dict[str, str], reason: str) -> None:
    """The VM exists and runs."""
    hv1.add_vm()
    declare(site, "vm1", **settings)
    assert reason in site.refusal(create, on=HV1)


def test_vm_of_another_hypervisor_is_neither_created_nor_started(site: Site, hv1: Hypervisor, hv2: Hypervisor) -> None:
    """Both would have the same address. A hypervisor that does not answer may have the VM."""
    site["hv2"].reachable = False
    assert "hv2: no answer" in site.refusal(create, on=HV1)
    site["hv2"].reachable = True
    hv2.add_vm(state="off")
    assert "vm1 is on hv2, not on hv1" in site.refusal(create, on=HV1)
    hv1.add_vm(state="off")
    assert "vm1 is on hv2 too" in site.refusal(create, on=HV1)


def test_running_vm_gets_its_changes_without_a_restart(site: Site, hv1: Hypervisor) -> None:
    """Its disk stays as it is."""
    hv1.add_vm()
    declare(site, "hv1", networks={"control": {}, "data": {}})
    declare(site, "vm1", memory="128M", disks={"data": "1M"}, networks={"control": "10.0.0.11", "data": None})
    assert reasons(site.run(create, on=HV1)) == ""
    assert site.changes == [
        "hv1: change the definition of vm1 (from its next start)",
        "hv1: vm1: attach NIC on data while it runs",
        "hv1: create disk vm1-data.qcow2 in default: 1M",
        "hv1: vm1: attach disk data while it runs",
    ]
    assert hv1.calls == ["attachDevice vm1"] * 2


def test_device_is_not_attached_after_another_one_took_the_last_port(site: Site, hv1: Hypervisor) -> None:
    """The task reads the ports again before each device."""
    ports = "<controller type='pci' index='0' model='pcie-root'/><controller type='pci' index='1' model='pcie-root-port'/>"
    hv1.add_vm("vm1", ports)
    declare(site, "vm1", disks={"data": "1M", "logs": "1M"})
    device = "<rng model='virtio'><backend model='random'/><address type='pci' bus='0x01' slot='0x00'/></rng>"
    hv1.before("attachDevice vm1", lambda: hv1.vm().attachDeviceFlags(device, libvirt.VIR_DOMAIN_AFFECT_LIVE))
    assert "no PCI port is free for the disk logs" in reasons(site.run(create, on=HV1))


def test_foreign_vm_gets_no_root_disk(site: Site, hv1: Hypervisor) -> None:
    """It has the name of a declared VM, and boots from another disk."""
    hv1.add_vm(state="off")
    hv1.vm().detachDeviceFlags(disk("root", ROOT_DISK, "vda"), libvirt.VIR_DOMAIN_AFFECT_CONFIG)
    assert "no disk has the serial 'root'" in site.refusal(create, on=HV1)


def test_disk_of_another_vm_is_not_replaced_by_the_seed_disk(site: Site, hv1: Hypervisor) -> None:
    """A clone keeps the seed disk of its original. A raw disk of another VM can have this name too."""
    hv1.add_volume(SEED_DISK)
    hv1.add_vm("web", disk("data", SEED_DISK, format="raw"))
    assert f"its disk would be {SEED_DISK}, and web uses that" in site.refusal(create, on=HV1)
