"""Volume groups and logical volumes. Data on a disk are never deleted without confirmation."""

from __future__ import annotations

import subprocess
from typing import TYPE_CHECKING

import pytest

from nornir_stack.errors import RefusedError
from nornir_stack.settings import Size
from nornir_stack.tasks.storage.lvm import _PROBE
from nornir_stack.tasks.storage.lvm_plan import LvmState, LvmStep, parse_lvm, plan_logical_volume, plan_volume_group
from nornir_stack.tasks.system.disks.read_disk import Disk, Signature

if TYPE_CHECKING:
    from pathlib import Path

NO_LVM = LvmState({}, {}, {})
EMPTY_DISK = Disk("/dev/vdb", size=1 << 30)
DATA_DISK = Disk("/dev/vdb", signature=Signature("ext4", "data", "77"))


def test_parse_lvm() -> None:
    """A physical volume without a group has an empty field."""
    out = "pv|/dev/vdb|cinder-volumes\npv|/dev/vdc|\nvg|cinder-volumes|859832320\nlv|cinder-volumes|glance|209715200\n"
    assert parse_lvm(out) == LvmState(
        {"/dev/vdb": "cinder-volumes", "/dev/vdc": ""},
        {"cinder-volumes": 859832320},
        {"cinder-volumes/glance": Size(209715200)},
    )


def test_a_device_has_its_kernel_name(tmp_path: Path) -> None:
    """LVM names the devices of multipath and LUKS by a link. The probe resolves the link."""
    (tmp_path / "mpatha").symlink_to(tmp_path / "dm-0")
    (tmp_path / "dm-0").touch()
    for name, out in (("pvs", f"  {tmp_path}/mpatha|vg_mail\n"), ("vgs", "  vg_mail|0\n"), ("lvs", "  vg_mail|x|4096\n")):
        (tmp_path / name).write_text(f"#!/bin/sh\nprintf '{out}'\n")
        (tmp_path / name).chmod(0o755)
    env = {"PATH": f"{tmp_path}:/usr/bin:/bin"}
    done = subprocess.run(["sh", "-c", _PROBE], env=env, capture_output=True, text=True, check=True)
    assert parse_lvm(done.stdout) == LvmState({f"{tmp_path}/dm-0": "vg_mail"}, {"vg_mail": 0}, {"vg_mail/x": Size(4096)})


def test_an_empty_disk_becomes_a_group() -> None:
    """A second disk extends the group. A disk that is already in the group needs no change."""
    assert plan_volume_group("g", [EMPTY_DISK], NO_LVM) == [LvmStep("create", ("/dev/vdb",))]
    with_vdb = LvmState({"/dev/vdb": "g"}, {"g": 0}, {})
    assert plan_volume_group("g", [EMPTY_DISK, Disk("/dev/vdc")], with_vdb) == [LvmStep("extend", ("/dev/vdc",))]
    assert plan_volume_group("g", [EMPTY_DISK], with_vdb) == []


def test_an_interrupted_run_continues() -> None:
    """A physical volume without a group has no data."""
    disk = Disk("/dev/vdb", signature=Signature("LVM2_member"))
    assert plan_volume_group("g", [disk], LvmState({"/dev/vdb": ""}, {}, {})) == [LvmStep("create", ("/dev/vdb",))]


@pytest.mark.parametrize(
    ("disk", "current", "message"),
    [
        (Disk("/dev/vdb", kind=""), NO_LVM, "does not exist"),
        (Disk("/dev/vdb", kind="regular file"), NO_LVM, "is a regular file, not a block device"),
        (Disk("/dev/vda", mounts=(("/", "/dev/vda"),)), NO_LVM, "has the operating system"),
        (Disk("/dev/vdb", mounts=(("/srv", "/dev/vdb"),), signature=Signature("ext4")), NO_LVM, "is in use"),
        (DATA_DISK, NO_LVM, "ext4 'data' 77\n.*confirm="),
        (Disk("/dev/vdb", data_checksum="123"), NO_LVM, "data of an unknown type, checksum 123\n.*confirm="),
        (
            Disk("/dev/vdb", signature=Signature("LVM2_member")),
            LvmState({"/dev/vdb": "other"}, {"other": 0}, {}),
            "in the volume group other",
        ),
        (Disk("/dev/vdb", read_only=True), NO_LVM, "read-only"),
    ],
)
def test_a_disk_with_data_is_refused(disk: Disk, current: LvmState, message: str) -> None:
    """A disk in use, or in another group, is refused too."""
    with pytest.raises(RefusedError, match=message):
        plan_volume_group("g", [disk], current)


def test_a_confirmed_disk_is_wiped_first() -> None:
    """The refusal prints the token. A disk in use is refused with the token too."""
    with pytest.raises(RefusedError) as refusal:
        plan_volume_group("g", [DATA_DISK], NO_LVM)
    confirm = str(refusal.value).rpartition("confirm=")[2]
    assert [step.action for step in plan_volume_group("g", [DATA_DISK], NO_LVM, confirm)] == ["wipe", "create"]
    mounted = Disk("/dev/vdb", signature=DATA_DISK.signature, mounts=(("/srv", "/dev/vdb"),))
    with pytest.raises(RefusedError, match="in use"):
        plan_volume_group("g", [mounted], NO_LVM, confirm)


def test_plan_logical_volume() -> None:
    """A volume has whole extents, never shrinks, and must fit into the group."""
    current = LvmState({}, {"g": 1 << 30}, {"g/v": Size.parse("100M")})
    assert plan_logical_volume("g/new", Size.parse("99M"), current) == "create"
    assert plan_logical_volume("g/v", Size.parse("98M"), current) == ""
    assert plan_logical_volume("g/v", Size.parse("200M"), current) == "extend"
    with pytest.raises(RefusedError, match="Volumes never shrink"):
        plan_logical_volume("g/v", Size.parse("50M"), current)
    with pytest.raises(RefusedError, match="g has 1G free"):
        plan_logical_volume("g/new", Size.parse("2G"), current)
