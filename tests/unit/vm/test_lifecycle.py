"""Dry runs of tasks on hypervisors of libvirt's test driver, and what the tasks refuse."""

from __future__ import annotations

import subprocess
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
from nornir.core import Nornir
from nornir.core.configuration import Config, LoggingConfig
from nornir.core.inventory import ConnectionOptions, Defaults, Group, Groups, Host, Hosts, Inventory, ParentGroups
from nornir.plugins.runners import SerialRunner

from nornir_stack.chains.chain import Chain
from nornir_stack.connections.plugins import register_connections
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.selection.selectors import hosts
from nornir_stack.tasks.vm import lifecycle
from nornir_stack.tasks.vm.create import create
from nornir_stack.tasks.vm.guest.names_and_macs import mac_of
from nornir_stack.tasks.vm.hotplug import attach_disk, detach_nic
from nornir_stack.tasks.vm.images import image, image_files
from nornir_stack.tasks.vm.libvirt_xml.domain import disk_paths
from nornir_stack.tasks.vm.lifecycle import _is_running, delete, extra_state, read_domains, start, stop
from nornir_stack.tasks.vm.migration.live import finish_migration
from nornir_stack.tasks.vm.migration.offline_copy import start_on_target
from nornir_stack.tasks.vm.settings import Image
from nornir_stack.tasks.vm.teardown import find_managed
from tests.unit.vm.conftest import POOL, create_volume, disk_xml, vm_xml

if TYPE_CHECKING:
    from collections.abc import Callable

    from libvirt import virConnect

    from nornir_stack.reports.report import Report

_NIC = f"<interface type='network'><mac address='{mac_of('vm1', 'control')}'/><source network='control'/></interface>"
_VM = f"""<domain type='test'><name>vm1</name><memory>65536</memory><vcpu>1</vcpu><os><type>hvm</type></os><devices>
<disk type='file' device='disk'><source file='/p/vm1-root.qcow2'/><target dev='vda' bus='virtio'/><serial>root</serial></disk>
<disk type='file' device='disk'><source file='/p/alone'/><target dev='vdb' bus='virtio'/></disk>{_NIC}</devices></domain>"""
_STATE = "<test:runstate xmlns:test='http://libvirt.org/schemas/domain/test/1.0'>5</test:runstate>"
_OFF = _VM.replace("<name>", f"{_STATE}<name>", 1)
_PAUSED = _OFF.replace(">5<", ">3<")
_POOL = """<pool type='dir'><name>default</name><target><path>/p</path></target>
<volume><name>vm1-root.qcow2</name><capacity>1</capacity></volume></pool>"""
_VM_DATA = {
    "hypervisor": "hv1",
    "networks": {"control": "10.0.0.11"},
    "authorized_keys": ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ7Rk3bKZ0qgYkWwC1r3K3x0b8c5m2nq9p0QwErTyUiO"],
}
_HYPERVISOR = {
    "networks": {"control": {}},
    "pools": {"default": {"path": "/p"}},
    "images": {"debian": {"source": "/i", "sha256": "a" * 64}},
}


@pytest.fixture(autouse=True)
def _own_state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))


def dry_run(folder: Path, host: str, task: Callable[..., Any], state: dict[str, str], **arguments: Any) -> Report:
    """Run a task without changes. `state` is the XML of the VMs and pools of each hypervisor."""
    register_connections()
    defaults = Defaults(data={"networks": {"control": {"cidr": "10.0.0.0/24"}}})
    groups = Groups({name: Group(name, defaults=defaults) for name in ("hypervisor", "vm")})
    found = Hosts()
    for name in ("hv1", "hv2"):
        path = folder / f"{name}.xml"
        path.write_text(f"<node><memory>8388608</memory>{state.get(name, '')}</node>")
        options = {"libvirt": ConnectionOptions(extras={"uri": f"test://{path}"})}
        data = {"connection": "local", "hypervisor": _HYPERVISOR}
        mine = ParentGroups([groups["hypervisor"]])
        found[name] = Host(name, hostname=name, data=data, connection_options=options, groups=mine, defaults=defaults)
    mine = ParentGroups([groups["vm"]])
    found["vm1"] = Host("vm1", hostname="10.0.0.11", data={"vm": _VM_DATA}, groups=mine, defaults=defaults)
    nr = Nornir(Inventory(found, groups, defaults), Config(logging=LoggingConfig(enabled=False)), runner=SerialRunner())
    try:
        chain = Chain("one", Stage("one", [bind(task, **arguments)], hosts(host)))
        return chain.run(nr, dry_run=True)  # takes no lock on this machine
    finally:
        nr.close_connections()


@pytest.mark.parametrize(
    ("host", "task", "state", "arguments", "text"),
    [
        ("hv1", create, {"hv2": _VM}, {}, "vm1 is on hv2, not on hv1. To move it: vm.migrate vm=vm1"),
        ("hv1", start, {"hv1": _OFF, "hv2": _VM}, {"vm": "vm1"}, "vm1 runs on hv2, and the VM on hv1 is older"),
        ("hv1", create, {"hv1": _PAUSED}, {}, "vm1 is paused, and does not answer"),
        ("hv1", start, {"hv1": _PAUSED}, {"vm": "vm1"}, "Continue it (virsh resume vm1)"),
        ("hv1", stop, {"hv1": _PAUSED}, {"vm": "vm1"}, "or switch it off (vm.stop vm=vm1 force=yes)"),
        ("hv1", detach_nic, {"hv1": _VM}, {"vm": "vm1", "network": "control"}, "has the management address 10.0.0.11"),
        ("hv1", attach_disk, {"hv1": _VM}, {"vm": "vm1", "disk": "Data", "size": "1G"}, "disk=Data: use a lowercase letter"),
        ("hv1", delete, {"hv1": _VM + _POOL}, {"vm": "vm1"}, "/p/alone stays: no running pool lists it"),
        (
            "hv1",
            delete,
            {"hv1": _VM + _POOL},
            {"vm": "vm1"},
            "this deletes vm1 and all data on its disks:\n  /p/vm1-root.qcow2",
        ),
    ],
)
def test_refusals(  # noqa: PLR0917
    tmp_path: Path, host: str, task: Callable[..., Any], state: dict[str, str], arguments: dict[str, Any], text: str
) -> None:
    """A refused task changes nothing."""
    report = dry_run(tmp_path, host, task, state, **arguments)
    assert report.changed == ()
    assert text in "\n".join(each.error for stage in report.stages for each in stage.hosts if each.error)


def test_open_disks_are_not_deleted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The VM is off here, but another hypervisor may run it from the same disks."""
    monkeypatch.setattr(lifecycle, "DISK_LOCKS", 'for path; do echo "free 11 9.9 $path"; done')
    refusal = dry_run(tmp_path, "hv1", delete, {"hv1": _OFF + _POOL}, vm="vm1").stages[0].hosts[0].error
    token = refusal.rpartition("confirm=")[2]
    assert dry_run(tmp_path, "hv1", delete, {"hv1": _OFF + _POOL}, vm="vm1", confirm=token).changed
    monkeypatch.setattr(lifecycle, "DISK_LOCKS", 'for path; do echo "held 11 9.9 $path"; done')
    report = dry_run(tmp_path, "hv1", delete, {"hv1": _OFF + _POOL}, vm="vm1", confirm=token)
    assert not report.changed
    assert "a running VM has /p/vm1-root.qcow2 open" in report.stages[0].hosts[0].error


def test_paused_vm_is_switched_off_immediately(tmp_path: Path) -> None:
    """A paused guest cannot shut down."""
    report = dry_run(tmp_path, "hv1", stop, {"hv1": _PAUSED}, vm="vm1", force=True)
    assert [str(each) for each in report.changed] == ["one hv1: switch off vm1"]


def test_migrated_vm_starts_with_libvirt(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A migration by libvirt loses this setting. A VM with the declared setting is not changed."""
    report = dry_run(tmp_path, "hv1", finish_migration, {"hv1": _VM}, vm="vm1")
    assert "start vm1 with libvirt" in str(report.changed)
    monkeypatch.setitem(_VM_DATA, "autostart", False)
    assert dry_run(tmp_path, "hv1", finish_migration, {"hv1": _VM}, vm="vm1").changed == ()


def test_vm_starts_if_it_is_known_to_be_off_elsewhere(tmp_path: Path) -> None:
    """A hypervisor that is down needs a confirmation."""
    assert not dry_run(tmp_path, "hv1", start, {"hv1": _OFF, "hv2": "<no libvirt"}, vm="vm1").changed
    assert dry_run(tmp_path, "hv1", start, {"hv1": _OFF, "hv2": _OFF}, vm="vm1").changed


def test_dry_run_of_a_migration_shows_the_start(tmp_path: Path) -> None:
    """The VM does not exist on the new hypervisor yet. If the old one runs, the start is refused."""
    report = dry_run(tmp_path, "hv1", start_on_target, {}, vm="vm1", source="hv2")
    assert [each for each in report.changed if "start vm1" in str(each)]
    assert not dry_run(tmp_path, "hv1", start_on_target, {"hv2": _VM}, vm="vm1", source="hv2").changed


def _pool(folder: Path, *volumes: str) -> str:
    """Write real images, and return the XML of their pool."""
    for name in volumes:
        subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", folder / name, "1M"], check=True)
    inner = "".join(f"<volume><name>{name}</name><capacity>1048576</capacity></volume>" for name in volumes)
    return f"<pool type='dir'><name>default</name><target><path>{folder}</path></target>{inner}</pool>"


def _off(name: str, *disks: str) -> str:
    return vm_xml(name, *disks).replace("<name>", f"{_STATE}<name>", 1)


def _deleted_disks(folder: Path, state: str) -> list[str]:
    """Return the names of the disks that a deletion of vm1 asks to confirm."""
    refusal = dry_run(folder, "hv1", delete, {"hv1": state}, vm="vm1").stages[0].hosts[0].error
    assert "confirm=" in refusal
    return [line.rpartition("/")[2] for line in refusal.splitlines() if line.startswith("  /") and " stays: " not in line]


def test_only_own_disks_are_deleted(tmp_path: Path) -> None:
    """These stay: disks and backing files of others, CD images, and disks that the VM shares or only reads."""
    pool = _pool(tmp_path, "vm1-root", "vm1-seed.raw", "shared", "theirs", "cd.iso", "base", "tools")
    subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", "-F", "qcow2", "-b", "base", tmp_path / "clone"], check=True)
    disks = (
        disk_xml("vm1-root", "vda"),
        disk_xml("vm1-seed.raw", "vdb", "<readonly/>"),
        disk_xml("shared", "vdc", "<shareable/>"),
        disk_xml("theirs", "vdd"),
        disk_xml("cd.iso", "hdc", device="cdrom"),
        disk_xml("base", "vde"),
        disk_xml("tools", "vdf", "<readonly/>"),
        disk_xml("in-no-pool", "vdg"),
    )
    vms = _off("web", disk_xml("theirs", "vda"), disk_xml("clone", "vdb")) + _off("vm1", *disks)
    assert _deleted_disks(tmp_path, pool + vms.replace(POOL, str(tmp_path))) == ["vm1-root", "vm1-seed.raw"]


@pytest.mark.parametrize("other", ["by volume", "by link", "by hard link", "by mount"])
def test_disk_of_another_vm_stays_under_every_name(tmp_path: Path, other: str) -> None:
    """Terraform names disks by pool and volume. Other people put a link in place of /var/lib/libvirt/images."""
    folder = tmp_path / "images"
    folder.mkdir()
    pool = _pool(folder, "web.qcow2", "own.qcow2")
    (tmp_path / "link").symlink_to(folder)
    (tmp_path / "hard.qcow2").hardlink_to(folder / "web.qcow2")
    file = {"by link": tmp_path / "link" / "web.qcow2", "by hard link": tmp_path / "hard.qcow2"}.get(other)
    if other == "by mount":
        file = Path("/proc/self/root", *folder.parts[1:], "web.qcow2")
    source = f"<source file='{file}'/>" if file else "<source pool='default' volume='web.qcow2'/>"
    web = _off("web", f"<disk type='{'file' if file else 'volume'}' device='disk'>{source}<target dev='vda'/></disk>")
    old = _off("vm1", disk_xml("web.qcow2", "vda"), disk_xml("own.qcow2", "vdb")).replace(POOL, str(folder))
    assert _deleted_disks(tmp_path, pool + web + old) == ["own.qcow2"]


def test_teardown_keeps_pools_that_others_need(tmp_path: Path) -> None:
    """A VM that names its disk by pool and volume does not start without the pool."""
    disk = "<disk type='volume' device='disk'><source pool='default' volume='vm1-root.qcow2'/><target dev='vda'/></disk>"
    report = dry_run(tmp_path, "hv1", find_managed, {"hv1": _POOL + _off("web", disk)})
    assert "web is not declared, and has disks in pool default" in report.stages[0].hosts[0].error


def test_disks_named_by_volume_belong_to_their_vm(link: virConnect) -> None:
    """A deletion of Terraform's VM deletes its disks. A stopped pool makes no difference."""
    create_volume(link, "web.qcow2")
    disk = "<disk type='volume' device='disk'><source pool='default-pool' volume='web.qcow2'/><target dev='vda'/></disk>"
    link.defineXML(vm_xml("web", disk))
    assert disk_paths(read_domains(link)["web"].config) == [f"{POOL}/web.qcow2"]
    link.storagePoolLookupByName("default-pool").destroy()
    assert disk_paths(read_domains(link)["web"].config) == [f"{POOL}/web.qcow2"]


def test_vm_without_definition_disappears(link: virConnect) -> None:
    """A VM that no longer exists does not run."""
    link.createXML(vm_xml("brief"))
    assert _is_running(link, "brief")
    link.lookupByName("brief").destroy()
    assert not _is_running(link, "brief")


def test_snapshots_are_shown_before_a_deletion(link: virConnect) -> None:
    """The token of the deletion covers them too."""
    link.defineXML(vm_xml("vm1", disk_xml("vm1-root", "vda")))
    link.lookupByName("vm1").snapshotCreateXML("<domainsnapshot><name>before</name></domainsnapshot>")
    assert extra_state(link, "vm1") == ["snapshot before"]


_OVERLAY = _OFF.replace(
    "<source file='/p/vm1-root.qcow2'/>",
    "<source file='/p/vm1-root.backup'/>"
    "<backingStore type='file'><format type='qcow2'/><source file='/p/vm1-root.qcow2'/></backingStore>",
)


def test_backing_file_of_a_snapshot_is_not_enlarged(tmp_path: Path) -> None:
    """After an external snapshot the VM writes to an overlay. A larger backing file does not give it more space.

    Source: https://github.com/cockpit-project/cockpit-machines/issues/2642
    """
    report = dry_run(tmp_path, "hv1", create, {"hv1": _OVERLAY + _POOL})
    assert report.changed == ()
    assert "disk root was not enlarged, because the VM writes to /p/vm1-root.backup" in report.stages[0].hosts[0].error


def test_deletion_says_why_a_file_stays(tmp_path: Path) -> None:
    """libvirt lists the overlay of a new snapshot only after a refresh of its pool, and no volumes of a stopped pool.

    Source: https://github.com/dmacvicar/terraform-provider-libvirt/pull/52
    Source: https://github.com/virt-manager/virt-manager/issues/810
    """
    refusal = dry_run(tmp_path, "hv1", delete, {"hv1": _OVERLAY + _POOL}, vm="vm1").stages[0].hosts[0].error
    assert "/p/vm1-root.backup stays: no running pool lists it" in refusal
    assert "/p/vm1-root.qcow2 stays: it is a backing file" in refusal
    shared = _OFF + _POOL + _off("web", disk_xml("vm1-root.qcow2", "vda").replace(POOL, "/p"))
    refusal = dry_run(tmp_path, "hv1", delete, {"hv1": shared}, vm="vm1").stages[0].hosts[0].error
    assert "/p/vm1-root.qcow2 stays: other VMs or volumes use it" in refusal


def test_changes_of_a_saved_vm_say_when_they_apply(tmp_path: Path) -> None:
    """libvirt-guests saves VMs at a shutdown of the hypervisor. They start with their old devices and sizes.

    Source: https://github.com/UPC/ravada/issues/587
    """
    saved = _OFF.replace(
        "<name>",
        "<test:hasmanagedsave xmlns:test='http://libvirt.org/schemas/domain/test/1.0'>1</test:hasmanagedsave><name>",
        1,
    )
    when = " (only after its next shutdown: it starts from saved memory)"
    assert f"change the definition of vm1{when}" in str(dry_run(tmp_path, "hv1", create, {"hv1": saved}).changed)
    report = dry_run(tmp_path, "hv1", attach_disk, {"hv1": saved}, vm="vm1", disk="data", size="1G")
    assert f"attach disk data{when}" in str(report.changed)


def test_disk_in_another_pool_does_not_stay_small_silently(tmp_path: Path) -> None:
    """A disk stays in its pool if the inventory names another one.

    Source: https://github.com/vagrant-libvirt/vagrant-libvirt/pull/389
    """
    state = _OFF.replace("'/p/", "'/old/") + _POOL.replace(">/p<", ">/old<")
    report = dry_run(tmp_path, "hv1", create, {"hv1": state.replace(">default<", ">old<")})
    assert "disk root was not enlarged, because it is /old/vm1-root.qcow2 in pool 'old'" in report.stages[0].hosts[0].error


def test_a_lost_image_is_not_built_again_below_its_disks(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each build has other bytes. They would damage the file systems of all disks that are based on the old build.

    Source: https://github.com/canonical/multipass/issues/240
    """
    monkeypatch.setitem(_HYPERVISOR, "images", {"debian": {}})
    lost = image_files(Image(), "/p").disk
    pool = _POOL.replace("</volume>", f"<backingStore><path>{lost}</path></backingStore></volume>")
    error = dry_run(tmp_path, "hv1", image, {"hv1": pool}, image="debian").stage("one").host("hv1").error
    assert f"{lost} is missing, and disks are based on it" in error
    assert dry_run(tmp_path, "hv1", image, {"hv1": _POOL}, image="debian").stage("one").host("hv1").error == ""
