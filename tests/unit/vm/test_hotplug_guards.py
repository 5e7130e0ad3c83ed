"""What the commands that attach, enlarge and detach disks and NICs do to a VM, and what they refuse."""

from __future__ import annotations

from typing import TYPE_CHECKING

import libvirt
import pytest

from nornir_stack import bind
from nornir_stack.tasks.vm.hotplug import attach_disk, attach_nic, detach_disk, detach_nic
from nornir_stack.tasks.vm.libvirt_xml.domain import disk_paths, macs_of, nic_xml
from nornir_stack.tasks.vm.lifecycle import read_domains
from tests.unit.scripted import reasons
from tests.unit.vm.hypervisors import DATA_DISK, HV1, MIB, ROOT_DISK, declare, disk, token_in

if TYPE_CHECKING:
    from nornir_stack.commands import Command
    from nornir_stack.execution.chain_parts import BoundTask
    from tests.unit.scripted import Site
    from tests.unit.vm.hypervisors import Hypervisor

_DATA = disk("data", DATA_DISK)
_PCIE = "<controller type='pci' index='0' model='pcie-root'/>"
_LOGICAL = "/dev/vg/vm1-data"


def disks_of(hypervisor: Hypervisor) -> list[list[str]]:
    """Return the disks of vm1 in its definition, and while it runs."""
    return [disk_paths(xml) for xml in read_domains(hypervisor.link)["vm1"].definitions]


def networks_of(hypervisor: Hypervisor) -> list[list[str]]:
    """Return the networks of vm1 in its definition, and while it runs."""
    return [list(macs_of(xml).values()) for xml in read_domains(hypervisor.link)["vm1"].definitions]


def attach_data(**arguments: str) -> BoundTask:
    return bind(attach_disk, **{"vm": "vm1", "disk": "data", "size": "1M", **arguments})


def confirmed_detach(site: Site, *, delete: bool) -> BoundTask:
    refusal = site.refusal(bind(detach_disk, vm="vm1", disk="data", delete=delete), on=HV1)
    return bind(detach_disk, vm="vm1", disk="data", delete=delete, confirm=token_in(refusal))


@pytest.mark.parametrize(("delete", "deletions"), [(False, []), (True, [f"delete {DATA_DISK}"])])
def test_detached_disk_is_deleted_only_on_request(site: Site, hv1: Hypervisor, delete: bool, deletions: list[str]) -> None:
    """A second run finds nothing to detach."""
    hv1.add_volume(DATA_DISK)
    hv1.add_vm("vm1", _DATA)
    task = confirmed_detach(site, delete=delete)
    for _ in range(2):
        assert reasons(site.run(task, on=HV1)) == ""
    assert hv1.calls == ["detachDevice vm1", *deletions]
    assert disks_of(hv1) == [[ROOT_DISK], [ROOT_DISK]]


def test_token_of_a_detach_does_not_confirm_a_deletion(site: Site, hv1: Hypervisor) -> None:
    """The operator read that the data stay."""
    hv1.add_volume(DATA_DISK)
    hv1.add_vm("vm1", _DATA)
    arguments = {**confirmed_detach(site, delete=False).parameters, "delete": True}
    assert "deletes the disk and all its data" in site.refusal(bind(detach_disk, **arguments), on=HV1)


def test_disk_that_the_guest_keeps_is_not_deleted(site: Site, hv1: Hypervisor) -> None:
    """The guest still writes to it."""
    hv1.add_volume(DATA_DISK)
    hv1.add_vm("vm1", _DATA)
    hv1.guests_obey = False
    assert "did not release the disk data" in reasons(site.run(confirmed_detach(site, delete=True), on=HV1))
    assert hv1.calls == ["detachDevice vm1"]


@pytest.mark.parametrize(
    ("task", "reason"),
    [
        (bind(detach_disk, vm="vm1", disk="root"), "does not run without this disk"),
        (bind(detach_disk, vm="vm1", disk="seed"), "does not run without this disk"),
        (bind(detach_disk, vm="vm1", disk="data", delete=True), "others use it too"),
        (bind(detach_nic, vm="vm1", network="control"), "has the management address 10.0.0.11"),
        (bind(detach_nic, vm="web", network="control"), "is the only one"),
        (bind(attach_nic, vm="vm1", network="public"), "hv1 has no network 'public'"),
        (bind(attach_nic, vm="vm1", network="data"), "web already has the MAC address"),
        (attach_data(), f"its disk would be {DATA_DISK}, and web uses that"),
        (attach_data(disk="../web-root"), "use a lowercase letter"),
        (attach_data(disk="seed"), "every VM has a disk of this name"),
        (bind(attach_disk, vm="vm1", disk="more", size=""), "size=: "),
        (attach_data(pool="fast"), "declares no pool 'fast'"),
        (attach_data(disk="base"), "is the backing file of other disks"),
        (attach_data(disk="large"), "A disk cannot shrink"),
    ],
)
def test_change_that_damages_a_vm_is_refused(site: Site, hv1: Hypervisor, task: BoundTask, reason: str) -> None:
    """The VMs vm1 and web have one disk in common."""
    hv1.add_network("data", "virbr2")
    hv1.add_volume(DATA_DISK)
    hv1.add_volume("/pool/vm1-large.qcow2", size=2 * MIB)
    hv1.add_volume("/pool/vm1-base.qcow2")
    hv1.add_volume("/pool/clone", backing="/pool/vm1-base.qcow2")
    hv1.add_vm("vm1", _DATA)
    hv1.add_vm("web", _DATA)
    hv1.vm("web").attachDeviceFlags(nic_xml("vm1", "data"), libvirt.VIR_DOMAIN_AFFECT_LIVE)
    assert reason in site.refusal(task, on=HV1)


def test_nic_is_attached_and_detached_once(site: Site, hv1: Hypervisor) -> None:
    """The running VM and its definition both change, and the other NIC stays."""
    hv1.add_network("data", "virbr2")
    hv1.add_vm()
    attach, detach = bind(attach_nic, vm="vm1", network="data"), bind(detach_nic, vm="vm1", network="data")
    for task, networks in ((attach, ["control", "data"]), (detach, ["control"])):
        for _ in range(2):
            assert reasons(site.run(task, on=HV1)) == ""
        assert networks_of(hv1) == [networks, networks]
    assert hv1.calls == ["attachDevice vm1", "detachDevice vm1"]


def test_nic_that_the_guest_keeps_is_reported(site: Site, hv1: Hypervisor) -> None:
    """libvirt only asks the guest for it."""
    hv1.add_vm("vm1", nic_xml("vm1", "data"))
    hv1.guests_obey = False
    assert "did not release the NIC on data" in reasons(site.run(bind(detach_nic, vm="vm1", network="data"), on=HV1))


def test_running_vm_without_a_free_port_gets_no_device(site: Site, hv1: Hypervisor) -> None:
    """The dry run says so too."""
    hv1.add_network("data", "virbr2")
    hv1.add_vm("vm1", _PCIE)
    assert "no PCI port is free" in site.refusal(bind(attach_nic, vm="vm1", network="data"), on=HV1, dry_run=True)


def test_existing_volume_is_attached_with_its_data(site: Site, hv1: Hypervisor) -> None:
    """A disk that was detached earlier is not created again."""
    hv1.add_volume(DATA_DISK)
    hv1.add_vm()
    site.run(attach_data(), on=HV1)
    assert site.changes == ["hv1: vm1: attach disk data while it runs"]
    assert disks_of(hv1) == [[ROOT_DISK, DATA_DISK]] * 2


def test_new_volume_never_replaces_another_one(site: Site, hv1: Hypervisor, monkeypatch: pytest.MonkeyPatch) -> None:
    """Another program creates the volume after the task has listed the volumes."""
    hv1.add_vm()
    hv1.add_volume(DATA_DISK)
    monkeypatch.setattr("nornir_stack.tasks.vm.disks.volumes.list_volumes", lambda _: {})
    assert "already exists" in reasons(site.run(attach_data(), on=HV1))
    assert hv1.calls == []


@pytest.mark.parametrize(
    ("state", "call"),
    [("off", f"resize {DATA_DISK} to {2 * MIB}"), ("running", f"blockResize vm1 to {DATA_DISK} {2 * MIB} 1")],
)
def test_only_qemu_enlarges_the_disk_of_a_running_vm(site: Site, hv1: Hypervisor, state: str, call: str) -> None:
    """Another writer would damage the qcow2 file. The flag 1 says that the size is in bytes."""
    hv1.add_volume(DATA_DISK)
    hv1.add_vm("vm1", _DATA, state=state)
    assert reasons(site.run(attach_data(size="2M"), on=HV1)) == ""
    assert hv1.calls == [call]


@pytest.mark.parametrize(
    ("source", "volume", "reason"),
    [
        ("/pool/overlay", DATA_DISK, "because the VM writes to /pool/overlay"),
        ("/old/vm1-data.qcow2", "/old/vm1-data.qcow2", "in pool 'old'"),
    ],
)
def test_disk_at_another_path_is_not_enlarged(site: Site, hv1: Hypervisor, source: str, volume: str, reason: str) -> None:
    """After an external snapshot, the declared file is a backing file."""
    hv1.add_pool("old", "/old")
    hv1.add_volume(volume)
    hv1.add_vm("vm1", disk("data", source))
    assert reason in site.refusal(attach_data(size="2M"), on=HV1)


def add_logical_disk(site: Site, hypervisor: Hypervisor, *, state: str, device_size: int = 4 * MIB) -> None:
    """Add vm1 with a logical volume, for which libvirt knows the size of one extent, 4 MiB."""
    declare(site, "hv1", images={}, pools={"vg": {"volume_group": "vg"}})
    hypervisor.add_pool("vg", "/dev/vg")
    hypervisor.add_volume(_LOGICAL, size=4 * MIB)
    hypervisor.add_vm("vm1", disk("data", _LOGICAL, format="raw"), state=state)
    hypervisor.shell.answer("vg_extent_size", str(4 * MIB))
    hypervisor.shell.answer("blockdev --getsize64", str(device_size))


@pytest.mark.parametrize(
    ("state", "device_size", "changes"),
    [
        ("off", 4 * MIB, [f"enlarge {_LOGICAL} to 8M"]),
        ("running", 4 * MIB, [f"enlarge {_LOGICAL} to 8M", "enlarge disk vm1-data: 4M to 8M"]),
        ("running", 8 * MIB, ["enlarge disk vm1-data: 4M to 8M"]),
    ],
)
def test_logical_volume_grows_before_the_guest_sees_it(
    site: Site, hv1: Hypervisor, state: str, device_size: int, changes: list[str]
) -> None:
    """A run that was interrupted after lvextend does not repeat it."""
    add_logical_disk(site, hv1, state=state, device_size=device_size)
    site.run(attach_data(size="7M", pool="vg"), on=HV1)
    assert site.changes == [f"hv1: {change}" for change in [*changes, "refresh the pools"]]
    for command in hv1.shell.commands("lvextend"):
        assert command.argv == ("lvextend", "--size", f"{8 * MIB}b", _LOGICAL)


def test_logical_volume_that_was_rounded_up_stays(site: Site, hv1: Hypervisor) -> None:
    """LVM gives whole extents."""
    add_logical_disk(site, hv1, state="running")
    assert reasons(site.run(attach_data(size="3M", pool="vg"), on=HV1)) == ""
    assert site.changes == []


def test_disk_that_another_vm_opens_meanwhile_is_not_enlarged(site: Site, hv1: Hypervisor) -> None:
    """The users of a disk are read again just before it grows."""
    add_logical_disk(site, hv1, state="off")

    def start_other_vm(_: Command) -> str:
        hv1.add_vm("web", disk("data", _LOGICAL, format="raw"))
        return str(4 * MIB)

    hv1.shell.answer("vg_extent_size", start_other_vm)
    assert "is open in web" in site.refusal(attach_data(size="8M", pool="vg"), on=HV1)
