"""A data disk: the steps from the state of the disk, and the output of the probe."""

from __future__ import annotations

import subprocess
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.chains.chain import Chain
from nornir_stack.errors import RefusedError
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.selection.selectors import all_hosts
from nornir_stack.tasks.system.disks import fstab, read_disk
from nornir_stack.tasks.system.disks.data_disk import data_disk
from nornir_stack.tasks.system.disks.data_disk_plan import DesiredDisk, DiskStep, fstab_entry, plan_disk
from nornir_stack.tasks.system.disks.read_disk import Disk, MountState, Partition, Signature, parse_disk, partition_path
from tests import CASES_DIR
from tests.unit.system.cases import cases
from tests.unit.system.disks import disk as probed_disk

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core import Nornir

DESIRED = DesiredDisk("/dev/vdb", "/srv/db", "ext4", "db")
EMPTY = Disk("/dev/vdb", host="db1", size=10 << 30)


def read_case(case: dict[str, Any]) -> tuple[Disk, MountState, DesiredDisk]:
    fields = dict(case.get("disk", {}))
    fields["signature"] = Signature(**fields.get("signature", {}))
    parts = [{**p, "signature": Signature(**p.get("signature", {}))} for p in fields.get("partitions", [])]
    fields["partitions"] = tuple(Partition(**p) for p in parts)
    for key in ("other_signatures", "users"):
        fields[key] = tuple(fields.get(key, ()))
    fields["mounts"] = tuple((mount, source) for mount, source in fields.get("mounts", ()))
    mount_state = case.get("mount_state", {})
    mount_state = MountState(**{**mount_state, "fstab": tuple(mount_state.get("fstab", ()))})
    return replace(EMPTY, **fields), mount_state, replace(DESIRED, **case.get("wanted", {}))


def find_token(disk: Disk, mount_state: MountState, desired: DesiredDisk) -> str:
    """Return the token that the refusal prints, or any word if it prints none."""
    try:
        plan_disk(disk, mount_state, desired, uuid="U")
    except RefusedError as refusal:
        return str(refusal).partition("confirm=")[2] or "12345678"
    return "12345678"


@pytest.mark.parametrize("case", cases("disk/plan.yaml"))
def test_plan_disk(case: dict[str, Any]) -> None:
    """The state decides the steps, or an error that names it."""
    disk, mount_state, desired = read_case(case)
    confirm = find_token(disk, mount_state, desired) if "confirm" in case else ""
    if "refused" in case:
        with pytest.raises(RefusedError) as refusal:
            plan_disk(disk, mount_state, desired, uuid="U", confirm=confirm)
        assert case["refused"] in str(refusal.value)
    else:
        steps = plan_disk(disk, mount_state, desired, uuid="U", confirm=confirm)
        assert case["steps"] == [" ".join([step.action, step.target, *step.arguments]) for step in steps]


@pytest.mark.parametrize("case", [c for c in cases("disk/plan.yaml") if "steps" in c.values[0]])
def test_a_second_run_changes_nothing(case: dict[str, Any]) -> None:
    """After the steps of any case, the next plan is empty and needs no confirmation."""
    disk, mount_state, desired = read_case(case)
    confirm = find_token(disk, mount_state, desired) if "confirm" in case else ""
    for step in plan_disk(disk, mount_state, desired, uuid="U", confirm=confirm):
        disk, mount_state = apply_step(step, disk, mount_state, desired)
    assert plan_disk(disk, mount_state, desired, uuid="V") == []


def apply_step(  # noqa: PLR0911  one case a step
    step: DiskStep, disk: Disk, mount_state: MountState, desired: DesiredDisk
) -> tuple[Disk, MountState]:
    """Return the state that the probe would find after one step."""
    if step.action == "wipe":
        return replace(disk, signature=Signature(), partitions=(), other_signatures=(), data_checksum=""), mount_state
    if step.action == "partition":
        created = Partition(1, partition_path(disk.path, 1), step.arguments[0])
        return replace(disk, signature=Signature(table="gpt", uuid="T2"), partitions=(created,)), mount_state
    if step.action in {"mkfs", "label"}:
        old = next((p.signature for p in disk.partitions if p.path == step.target), disk.signature)
        kind, label, uuid = step.arguments
        new = Signature(kind, label, uuid) if step.action == "mkfs" else replace(old, label=label)
        if step.target == disk.path:
            return replace(disk, signature=new), mount_state
        parts = tuple(replace(p, signature=new) if p.path == step.target else p for p in disk.partitions)
        return replace(disk, partitions=parts), mount_state
    if step.action == "node":
        return replace(disk, partitions=tuple(replace(p, has_device_node=True) for p in disk.partitions)), mount_state
    if step.action == "fstab":
        lines = fstab.with_mount(list(mount_state.fstab), fstab_entry(desired, *step.arguments))
        return disk, replace(mount_state, fstab=tuple(lines))
    if step.action == "mount":
        mounts = (*disk.mounts, (desired.mount, step.target))
        return replace(disk, mounts=mounts), replace(mount_state, source=step.target, owner=step.arguments[1])
    assert step.action == "owner"
    return disk, replace(mount_state, owner=f"{step.arguments[0]}:root")


def test_an_old_token_does_not_confirm_new_data() -> None:
    """The token changes with the UUID of each signature, on the disk and on its partitions."""
    table = Signature(table="gpt", uuid="T")
    before = replace(EMPTY, signature=table, partitions=(Partition(1, "/dev/vdb1"),))
    token = find_token(before, MountState(), DESIRED)
    after = replace(EMPTY, signature=table, partitions=(Partition(1, "/dev/vdb1", signature=Signature("xfs", uuid="F")),))
    for disk in (after, replace(EMPTY, signature=Signature("ext4", uuid="F"))):
        with pytest.raises(RefusedError, match="is not empty"):
            plan_disk(disk, MountState(), DESIRED, uuid="U", confirm=token)


def test_parse_disk() -> None:
    """The probe's output on a real host gives the disk, its partition, the file system and the mount."""
    disk, mount_state = parse_disk((CASES_DIR / "disk" / "finished.probe").read_text(), "/srv/db", "db1")
    (partition,) = disk.partitions
    assert (partition.path, partition.name) == ("/dev/loop0p1", "nornir-stack:dbdata")
    assert (partition.signature.kind, partition.signature.label) == ("ext4", "dbdata")
    assert disk.mounts == (("/srv/db", "/dev/loop0p1"),)
    assert (disk.signature.table, disk.signature.kind, disk.size) == ("gpt", "", 64 << 20)
    assert (mount_state.source, mount_state.owner) == ("/dev/loop0p1", "root:root")
    assert plan_disk(disk, mount_state, DesiredDisk("/dev/loop0", "/srv/db", "ext4", "dbdata"), uuid="U") == []


def test_a_disk_on_the_network(tmp_path: Path) -> None:
    """A disk below an iSCSI session is on the network, and so are the devices above it. A local disk is not.

    The probe bypasses the page cache for such a disk. While the session is down the probe does not read: it would hang.
    """
    remote, local = tmp_path / "host2/session1/target2:0:0/block/sda", tmp_path / "pci0000:00/virtio1/block/vda"
    volume, session = tmp_path / "virtual/block/dm-0", tmp_path / "iscsi_session/session1"
    for folder in (remote, local, volume / "slaves", session):
        folder.mkdir(parents=True)
    (volume / "slaves/sda").symlink_to(remote)
    (session / "targetname").write_text("iqn\n")
    function = read_disk._PROBE[read_disk._PROBE.index("lost=\n") : read_disk._PROBE.index("sample() {")]
    function = function.replace("/sys/class", str(tmp_path))
    for path, session_state, read, printed in (
        (remote, "LOGGED_IN", "true", "network=1\n"),
        (local, "LOGGED_IN", "false", ""),
        (volume, "LOGGED_IN", "false", "network=1\nlost\n"),
        (remote, "FAILED", "echo read", "network=1\nlost\n"),
    ):
        (session / "state").write_text(f"{session_state}\n")
        script = f'dd() {{ {read}; }}\n{function}\nbeneath "$1"\n[ -z "$lost" ] || echo lost'
        done = subprocess.run(["sh", "-c", script, "sh", str(path)], capture_output=True, text=True, check=True)
        assert done.stdout == printed
    text = (CASES_DIR / "disk" / "finished.probe").read_text()
    assert not parse_disk(text, "/srv/db")[0].is_remote
    target = "iqn.2026-01.example:data"
    disk, _ = parse_disk(text.replace("\nserial=", f"\nnetwork=1\nmanual_iscsi_target={target}\nserial="), "/srv/db")
    assert (disk.is_remote, disk.manual_iscsi_target) == (True, target)


def test_a_mount_point_below_a_link_is_refused(nr: Nornir, tmp_path: Path) -> None:
    """A second run would not find the mount by this path.

    Source: https://github.com/coreos/docs/pull/1224
    """
    (tmp_path / "link").symlink_to("real")
    disk = bind(data_disk, device="/dev/absent", mount=f"{tmp_path}/link/db", label="db")
    report = Chain("trial", Stage("disk", [disk], all_hosts)).run(nr, dry_run=True)
    assert f"Set mount={tmp_path.resolve()}/real/db." in report.stage("disk").host("one").error


def test_a_multipath_device() -> None:
    """The kernel has no partitions on it, and shows its mount under another name. A second run must find that mount."""
    text = probed_disk(
        "/dev/dm-3", blkid="TYPE=ext4\nLABEL=db\nUUID=1111", mounts="30 1 254:16 / /srv/db rw - ext4 /dev/mapper/mpatha rw"
    )
    device, mount_state = parse_disk(text, "/srv/db")
    with pytest.raises(RefusedError, match="Set partition=no"):
        plan_disk(device, mount_state, DESIRED, uuid="U")
    steps = plan_disk(device, replace(mount_state, owner="root:root"), replace(DESIRED, partition=False), uuid="U")
    assert [step.action for step in steps] == ["fstab"]
