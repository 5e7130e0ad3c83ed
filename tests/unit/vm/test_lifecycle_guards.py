"""What `vm.start`, `vm.stop` and `vm.delete` do to a hypervisor, and what they refuse."""

from __future__ import annotations

import fcntl
import subprocess
from typing import TYPE_CHECKING, Any

import libvirt
import pytest
from nornir.core.inventory import Group

from nornir_stack import Check, Node, bind, hosts
from nornir_stack.tasks.vm.lifecycle import DISK_LOCKS, IMAGE_FILES, delete, start, stop
from tests.unit.scripted import reasons
from tests.unit.vm.hypervisors import DATA_DISK, HV1, IMAGE, NOVAS, ROOT_DISK, SEED_DISK, disk, token_in

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir_stack.execution.chain_parts import BoundTask
    from tests.unit.scripted import Site
    from tests.unit.vm.hypervisors import Hypervisor


@pytest.mark.parametrize("task", [start, stop, delete])
def test_instances_of_nova_are_never_changed(site: Site, hv1: Hypervisor, task: Callable[..., Any]) -> None:
    """Nova's metadata marks an instance. So does its name, even if the hypervisor does not have it now."""
    hv1.add_vm("web", metadata=NOVAS)
    for vm in ("web", "instance-0000002a"):
        assert f"{vm} is an instance of Nova" in site.refusal(bind(task, vm=vm), on=HV1)


def test_unknown_vm_is_named(site: Site, hv1: Hypervisor) -> None:
    """A deletion of a VM that does not exist has nothing to do."""
    hv1.add_vm()
    assert "hv1 has no VM 'vm2'. Did you mean 'vm1'?" in site.refusal(bind(stop, vm="vm2"), on=HV1)
    assert reasons(site.run(bind(delete, vm="vm2"), on=HV1)) == ""
    assert site.changes == []


@pytest.mark.parametrize(("state", "calls"), [("off", ["create vm1"]), ("running", [])])
def test_start_starts_a_vm_that_is_off(site: Site, hv1: Hypervisor, state: str, calls: list[str]) -> None:
    """A running VM stays as it is."""
    hv1.add_vm(state=state)
    assert reasons(site.run(bind(start, vm="vm1"), on=HV1)) == ""
    assert hv1.calls == calls


def test_start_never_runs_a_vm_twice(site: Site, hv1: Hypervisor, hv2: Hypervisor) -> None:
    """Both would have the same address. The copy that a migration kept has old data."""
    hv1.add_vm(state="off")
    hv2.add_vm(state="off")
    assert "vm1 belongs to hv1 in the inventory" in site.refusal(bind(start, vm="vm1"), on=hosts("hv2"))
    hv2.vm().create()
    assert "vm1 runs on hv2" in site.refusal(bind(start, vm="vm1"), on=HV1)


def test_start_asks_about_a_hypervisor_that_does_not_answer(site, hv1, hv2) -> None:
    """It may run the VM. Its token covers no other hypervisor."""
    hv1.add_vm(state="off")
    site["hv2"].reachable = False
    question = site.refusal(bind(start, vm="vm1"), on=HV1)
    assert "which do not answer:\n  hv2" in question
    confirmed = bind(start, vm="vm1", confirm=token_in(question))
    site["hv3"].reachable = False
    assert "hv3" in site.refusal(confirmed, on=HV1)
    site["hv3"].reachable = True
    assert reasons(site.run(confirmed, on=HV1)) == ""
    assert hv1.calls == ["create vm1"]


@pytest.mark.parametrize("task", [start, stop])
def test_paused_vm_is_left_to_the_operator(site: Site, hv1: Hypervisor, task: Callable[..., Any]) -> None:
    """Its memory may have data that a full disk did not take."""
    hv1.add_vm(state="paused")
    assert "vm1 is paused" in site.refusal(bind(task, vm="vm1"), on=HV1)


@pytest.mark.parametrize(
    ("state", "force", "calls"),
    [
        ("running", False, ["shutdown vm1"]),
        ("running", True, ["shutdown vm1"]),
        ("paused", True, ["destroy vm1"]),
        ("off", True, []),
    ],
)
def test_stop_asks_the_guest_first(site: Site, hv1: Hypervisor, state: str, force: bool, calls: list[str]) -> None:
    """Even with force=yes, a guest that shuts down is not switched off."""
    hv1.add_vm(state=state)
    assert reasons(site.run(bind(stop, vm="vm1", force=force), on=HV1)) == ""
    assert hv1.calls == calls


@pytest.mark.parametrize(
    ("controllers", "force", "calls"),
    [(["vm1", "hv2", "hv3"], False, []), (["vm1", "hv2", "hv3"], True, ["shutdown vm1"]), (["vm1"], False, ["shutdown vm1"])],
)
def test_a_controller_stops_only_while_the_others_work(  # noqa: PLR0917  a table
    site: Site, hv1: Hypervisor, monkeypatch: pytest.MonkeyPatch, controllers: list[str], force: bool, calls: list[str]
) -> None:
    """RabbitMQ and OVN would lose their majority. The only controller of a cloud has none to lose."""
    guard = Check(lambda task: Node(task).result(), lambda _: ["another member is down"], HV1)
    monkeypatch.setattr("nornir_stack.execution.stage_checks.guard_checks", lambda *_, **__: [guard])
    for name in controllers:
        site.nr.inventory.hosts[name].groups.append(Group("controller"))
    hv1.add_vm()
    site.run(bind(stop, vm="vm1", force=force), on=HV1)
    assert hv1.calls == calls


def test_guest_that_does_not_shut_down_is_switched_off_only_by_force(site: Site, hv1: Hypervisor) -> None:
    """A hard stop can damage its file systems."""
    hv1.add_vm()
    hv1.guests_obey = False
    assert "vm1 still runs 20 s after the request" in reasons(site.run(bind(stop, vm="vm1", timeout=20), on=HV1))
    assert hv1.calls == ["shutdown vm1"]
    site.run(bind(stop, vm="vm1", timeout=20, force=True), on=HV1)
    assert hv1.calls[1:] == ["shutdown vm1", "destroy vm1"]


def confirmed_deletion(site: Site) -> BoundTask:
    return bind(delete, vm="vm1", confirm=token_in(site.refusal(bind(delete, vm="vm1"), on=HV1)))


def test_delete_takes_exactly_the_disks_that_only_this_vm_has(site: Site, hv1: Hypervisor) -> None:
    """The definition goes last, so that a second run finds the remaining disks after an interruption."""
    for path in (SEED_DISK, IMAGE, "/pool/base", "/pool/tools", "/pool/spare"):
        hv1.add_volume(path)
    hv1.add_volume("/pool/clone", backing="/pool/base")
    hv1.add_vm("web", state="off")
    hv1.add_vm(
        "vm1",
        disk("seed", SEED_DISK, readonly=True),
        disk("base", "/pool/base", "vdc"),
        disk("tools", "/pool/tools", "vdd", readonly=True),
        disk("web", "/pool/web-root.qcow2", "vde"),
    )
    hv1.add_volume(ROOT_DISK, backing=IMAGE)
    assert reasons(site.run(confirmed_deletion(site), on=HV1)) == ""
    assert hv1.calls == ["destroy vm1", f"delete {ROOT_DISK}", f"delete {SEED_DISK}", "undefine vm1"]


def test_delete_keeps_a_disk_that_another_vm_has_only_while_it_runs(site: Site, hv1: Hypervisor) -> None:
    """`virsh attach-disk` without --config leaves the definition as it is."""
    hv1.add_vm(state="off")
    hv1.add_vm("web")
    hv1.vm("web").attachDeviceFlags(disk("borrowed", ROOT_DISK), libvirt.VIR_DOMAIN_AFFECT_LIVE)
    site.run(confirmed_deletion(site), on=HV1)
    assert hv1.calls == ["undefine vm1"]


def test_delete_refuses_while_the_image_of_another_vm_is_unreadable(site, hv1) -> None:
    """Its backing file is unknown. The VM that has the damaged image can be deleted."""
    hv1.add_vm(state="off")
    hv1.add_vm("web", state="off")
    hv1.unreadable = {"/pool/web-root.qcow2"}
    assert "qemu-img cannot read /pool/web-root.qcow2" in site.refusal(bind(delete, vm="vm1"), on=HV1)
    hv1.unreadable = {ROOT_DISK}
    assert reasons(site.run(confirmed_deletion(site), on=HV1)) == ""
    assert hv1.calls == [f"delete {ROOT_DISK}", "undefine vm1"]


def test_token_of_a_deletion_covers_each_disk_and_snapshot(site: Site, hv1: Hypervisor) -> None:
    """The operator has not seen what was added after the refusal."""
    hv1.add_vm(state="off")
    deletion = confirmed_deletion(site)
    hv1.add_volume(DATA_DISK)
    hv1.vm().attachDeviceFlags(disk("data", DATA_DISK), libvirt.VIR_DOMAIN_AFFECT_CONFIG)
    assert DATA_DISK in site.refusal(deletion, on=HV1)
    deletion = confirmed_deletion(site)
    hv1.vm().snapshotCreateXML("<domainsnapshot><name>monday</name></domainsnapshot>")
    assert "snapshot monday" in site.refusal(deletion, on=HV1)


def test_delete_keeps_disks_that_another_hypervisor_has_open(site: Site, hv1: Hypervisor) -> None:
    """On shared storage, the same VM may run elsewhere."""
    hv1.add_vm(state="off")
    deletion = confirmed_deletion(site)
    hv1.locked.add(ROOT_DISK)
    assert f"a running VM has {ROOT_DISK} open" in site.refusal(deletion, on=HV1)


@pytest.mark.parametrize("image_format", ["qcow2", "raw"])
def test_script_finds_the_lock_of_a_running_vm(tmp_path: Path, image_format: str) -> None:
    """QEMU locks byte 101 of an image that it writes (RAW_LOCK_PERM_BASE in its block/file-posix.c)."""
    paths = [tmp_path / name for name in ("open", "closed", "absent")]
    for path in paths[:2]:
        subprocess.run(["qemu-img", "create", "-q", "-f", image_format, path, "1M"], check=True)
    with paths[0].open() as image:
        fcntl.lockf(image, fcntl.LOCK_SH, 1, 101)
        output = subprocess.check_output(["sh", "-c", DISK_LOCKS, "sh", *paths], text=True)
    assert [line.split()[0] for line in output.splitlines()] == ["held", "free", "free"]


def test_script_finds_the_backing_file_of_a_running_vm(tmp_path: Path) -> None:
    """qemu-img reads a locked image only with --force-share."""
    base, clone = tmp_path / "base", tmp_path / "clone"
    base.write_bytes(bytes(512))
    subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", "-F", "raw", "-b", base, clone], check=True)
    with clone.open() as image:
        fcntl.lockf(image, fcntl.LOCK_SH, 1, 101)
        output = subprocess.check_output(["sh", "-c", IMAGE_FILES, "sh", clone], text=True)
    assert f":{base.stat().st_ino} {clone}\n" in output


def test_scripts_tell_an_unreadable_image_from_an_unused_one(tmp_path: Path) -> None:
    """The lock of an image with a damaged header can still be read, but not its backing file. A folder cannot be opened."""
    damaged = tmp_path / "damaged"
    damaged.write_bytes(b"QFI\xfb\0\0\0\3")
    assert subprocess.check_output(["sh", "-c", IMAGE_FILES, "sh", damaged], text=True).endswith(f"unreadable {damaged}\n")
    assert subprocess.check_output(["sh", "-c", DISK_LOCKS, "sh", damaged], text=True).startswith("free ")
    assert subprocess.run(["sh", "-c", DISK_LOCKS, "sh", tmp_path], capture_output=True, check=False).returncode == 1


@pytest.mark.parametrize("script", [DISK_LOCKS, IMAGE_FILES], ids=["disk_locks", "image_files"])
def test_scripts_fail_without_qemu_img(tmp_path: Path, script: str) -> None:
    """Otherwise each disk would seem unused."""
    result = subprocess.run(
        ["/bin/sh", "-c", script, "sh", "disk"], env={"PATH": str(tmp_path)}, capture_output=True, check=False
    )
    assert (result.returncode, result.stdout) == (127, b"")
