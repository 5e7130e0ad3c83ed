"""`system.data_disk` formats only an empty disk, or one whose data the operator has confirmed."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import bind
from nornir_stack.tasks.system.disks.data_disk import data_disk
from tests.unit.fleets import fleet
from tests.unit.scripted import Reply, reasons
from tests.unit.system.disks import EXT4, UNUSABLE, WITH_DATA, disk, token_in
from tests.unit.system.models import list_changes, run_with_stubs

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_stack.execution.chain_parts import BoundTask
    from tests.unit.scripted import Script, Site

ROOT_LINE = "UUID=9 / ext4 defaults 0 1\n"
OUR_PARTITION = "PART=1\nPARTLABEL=nornir-stack:data\nNODE=yes\n"
MOUNT = ["db1: write /etc/fstab", "db1: mount /dev/vdb1 on /srv/data, owner root:root"]
FORMAT = ["db1: format /dev/vdb1 with ext4, label 'data'", *MOUNT]
CREATE = ["db1: create a GPT with the partition 'nornir-stack:data' on /dev/vdb", *FORMAT]


@pytest.fixture
def site(scripted: Script) -> Site:
    site = scripted(fleet({"db": ["db1"]}))
    site["db1"].files["/etc/fstab"] = ROOT_LINE
    site["db1"].answer("readlink -m", lambda command: command.argv[-1])
    site["db1"].answer("findmnt -n", "2222 ext4")
    site["db1"].answer("list the mounts", "")
    set_disk(site, disk())
    return site


def set_disk(site: Site, state: str) -> None:
    site["db1"].answer("read the state of /dev/", state)


def task(**arguments: Any) -> BoundTask:
    return bind(data_disk, **{"device": "/dev/vdb", "mount": "/srv/data", "label": "data", **arguments})


@pytest.mark.parametrize("reason", UNUSABLE)
def test_a_disk_in_use_is_never_formatted(site: Site, reason: str) -> None:
    """The refusal does not offer a token."""
    set_disk(site, UNUSABLE[reason])
    refusal = site.refusal(task())
    assert reason in refusal
    assert "confirm=" not in refusal


@pytest.mark.parametrize("content", WITH_DATA)
def test_data_are_deleted_only_with_their_token(site: Site, content: str) -> None:
    """The refusal names the data. The wipe then gets exactly this disk."""
    set_disk(site, WITH_DATA[content])
    refusal = site.refusal(task(confirm="yes"))
    assert content in refusal
    assert site.run(task(confirm=token_in(refusal))).ok
    assert list_changes(site) == ["db1: wipe /dev/vdb, as confirmed", *CREATE]
    assert site["db1"].commands("wipefs -q")[0].argv[4:] == ("/dev/vdb",)


@pytest.mark.parametrize(
    "other", [disk(blkid=EXT4.replace("1111", "3333")), disk("/dev/vdc", blkid=EXT4)], ids=["data", "disk"]
)
def test_a_token_confirms_nothing_else(site: Site, other: str) -> None:
    """After the refusal, the disk got new data, or its path leads to another disk."""
    set_disk(site, disk(blkid=EXT4))
    token = token_in(site.refusal(task()))
    set_disk(site, other)
    assert "is not empty" in site.refusal(task(confirm=token))


@pytest.mark.parametrize(
    ("state", "changes"),
    [
        (disk(), CREATE),
        (disk(blkid="PTTYPE=gpt", partitions=OUR_PARTITION), FORMAT),
        (disk(blkid="PTTYPE=gpt", partitions=f"{OUR_PARTITION}TYPE=ext4\nLABEL=data\nUUID=2222"), MOUNT),
    ],
    ids=["empty", "interrupted", "formatted"],
)
def test_only_missing_steps_are_made(site: Site, state: str, changes: list[str]) -> None:
    """A file system with the declared label keeps its data. Other lines of /etc/fstab stay."""
    set_disk(site, state)
    assert site.run(task()).ok
    assert list_changes(site) == changes
    assert site["db1"].files["/etc/fstab"].startswith(ROOT_LINE)


@pytest.mark.parametrize(
    ("state", "arguments", "reason"),
    [
        (disk(partitions=OUR_PARTITION, fstab="UUID=2222 /srv/data ext4 defaults 0 2"), {}, "a damaged file system"),
        (disk(partitions=f"{OUR_PARTITION}TYPE=xfs\nLABEL=data"), {}, "is not empty"),
        (disk(mountpoint="filled"), {}, "a mount would hide them"),
        (disk(partitions=f"{OUR_PARTITION}TYPE=ext4\nLABEL=data", mountpoint="filled"), {}, "a mount would hide them"),
        (disk(mounts="30 1 8:1 / /srv/data rw - ext4 /dev/sda1 rw"), {}, "/dev/sda1 is already mounted"),
        (disk(facts="partition=1"), {}, "is a partition"),
        (disk(), {"device": "vdb"}, "is not a path in /dev"),
        (disk(), {"mount": "/"}, "is not an absolute path"),
        (disk(), {"label": "-F"}, "is not valid"),
    ],
    ids=lambda value: value if isinstance(value, str) and "@@" not in value else "",
)
def test_a_disk_that_does_not_fit_is_refused(site: Site, state: str, arguments: dict[str, Any], reason: str) -> None:
    """The task would destroy or hide data."""
    set_disk(site, state)
    assert reason in site.refusal(task(**arguments))


def test_an_unknown_file_system_is_refused(site: Site) -> None:
    """Python callers can pass any text."""
    arguments: dict[str, Any] = {"device": "/dev/vdb", "mount": "/srv/data", "label": "data", "filesystem": "zfs"}
    assert "expected 'ext4' or 'xfs'" in site.refusal(lambda task: data_disk(task, **arguments))
    arguments["filesystem"] = None
    assert "neither ext4 nor xfs" in site.refusal(lambda task: data_disk(task, **arguments))


def test_a_disk_that_is_not_mounted_in_the_end_fails(site: Site) -> None:
    """A server would otherwise write its data to the system disk."""
    site["db1"].answer("findmnt -n", Reply(exit_code=1))
    assert "is not mounted after all steps" in reasons(site.run(task()))


@pytest.mark.parametrize("filesystem", ["ext4", "xfs"])
def test_the_scripts_touch_only_the_named_disk(site: Site, tmp_path: Path, filesystem: str) -> None:
    """mkfs gets the partition, and no option that overrides its own check for data."""
    set_disk(site, disk("/dev/missing", blkid=EXT4))
    site.run(task(filesystem=filesystem, confirm=token_in(site.refusal(task(filesystem=filesystem)))))
    stubs = dict.fromkeys(["lsblk", "wipefs", "mkfs.ext4", "mkfs.xfs"], "")
    _, calls = run_with_stubs(site["db1"].commands("wipefs -q")[0], tmp_path, stubs)
    assert calls == ["lsblk -lnpo NAME -- /dev/missing", "wipefs -q -a -- /dev/missing"]
    _, (call,) = run_with_stubs(site["db1"].commands("exec mkfs")[0], tmp_path, stubs)
    assert call.startswith(f"mkfs.{filesystem} -q -L data ")
    assert call.endswith(" -- /dev/missing1")
    assert {"-f", "-F"}.isdisjoint(call.split())


def test_a_missing_device_node_does_not_cause_a_new_partition_table(site: Site, tmp_path: Path) -> None:
    """One script does both, and the partition has data."""
    set_disk(site, disk("/dev/missing", partitions="PART=1\nTYPE=ext4\nLABEL=data\nUUID=2222"))
    assert site.run(task()).ok
    stubs = dict.fromkeys(["sfdisk", "partx", "udevadm", "rm", "mknod"], "")
    _, calls = run_with_stubs(site["db1"].commands("sfdisk -q")[0], tmp_path, stubs)
    assert calls[0] == "partx -u -- /dev/missing"


def test_an_edit_of_fstab_that_loses_a_line_is_rolled_back(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("nornir_stack.tasks.system.disks.fstab.with_mount", lambda _, wanted: [wanted.line])
    assert "was rolled back" in reasons(site.run(task()))
    assert site["db1"].files["/etc/fstab"] == ROOT_LINE
