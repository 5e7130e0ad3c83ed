"""The script that says whether a disk is empty, on a file in place of the disk. Tasks format only what it calls empty."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack.tasks.system.disks import read_disk
from tests.unit.script_shell import Shell

if TYPE_CHECKING:
    from pathlib import Path

SIZE = 8 << 20


@pytest.fixture
def shell(tmp_path: Path) -> Shell:
    shell = Shell(tmp_path, "lsblk", "wipefs", "partx")
    shell.replace("blkid", "exit 2")  # no signature
    sysfs = {"size": str(SIZE // 512), "ro": "0", "dev": "254:16"}
    shell.write({f"sys/class/block/vdb/{name}": f"{text}\n" for name, text in sysfs.items()})
    (tmp_path / "sys/dev/block").mkdir(parents=True)
    (tmp_path / "sys/dev/block/0:0").symlink_to("../../class/block/vdb")  # the numbers of a file
    (tmp_path / "vdb").write_bytes(bytes(SIZE))
    return shell


def probe(shell: Shell) -> tuple[read_disk.Disk, read_disk.MountState]:
    script = shell.move(read_disk._PROBE, "/sys/dev", "/sys/class").replace("[ -b ", "[ -f ")
    return read_disk.parse_disk(shell.run(script, "/vdb", "/data").stdout, "/data")


@pytest.mark.parametrize("offset", [0, (1 << 20) - 1, SIZE // 2, SIZE - 1])
def test_data_without_a_signature_is_found(shell: Shell, offset: int) -> None:
    """One byte at the start, in the middle or at the end is enough."""
    assert probe(shell)[0].data_checksum == ""
    with (shell.folder / "vdb").open("r+b") as disk:
        disk.seek(offset)
        disk.write(b"x")
    assert probe(shell)[0].data_checksum != ""


def test_a_disk_that_cannot_be_read_is_not_empty(shell: Shell) -> None:
    """blkid reports no signature for it either."""
    shell.replace("head", "exit 1")
    assert probe(shell)[0].unreadable


def test_the_users_of_a_disk_and_of_its_partitions_are_found(shell: Shell) -> None:
    """They are devices of LVM or RAID."""
    shell.write({"sys/class/block/vdb/holders/dm-0": "", "sys/class/block/vdb/vdb1/holders/md0": ""})
    assert set(probe(shell)[0].users) == {"dm-0", "md0"}


@pytest.mark.parametrize(("name", "has_files"), [("lost+found", False), (".hidden", True)])
def test_files_that_a_mount_would_hide_are_found(shell: Shell, name: str, *, has_files: bool) -> None:
    """Only lost+found does not count."""
    shell.write({f"data/{name}": ""})
    assert probe(shell)[1].has_files == has_files
