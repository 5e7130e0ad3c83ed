"""What counts as a loss of mounts, and its rollback. The kernel makes each change, in a mount namespace."""

from __future__ import annotations

import subprocess
from typing import TYPE_CHECKING

import pytest

from nornir_stack import Node, bind, sh
from nornir_stack.tasks.system.disks.keep_mounts import keep_mounts
from nornir_stack.tasks.system.disks.mount_losses import find_losses, parse_mounts
from tests.unit.fleets import fleet
from tests.unit.scripted import Reply, reasons

if TYPE_CHECKING:
    from collections.abc import Iterator

    from nornir.core.task import Task

    from nornir_stack import Command, Result
    from tests.unit.scripted import Script, Site

FSTAB = "cache /mnt/cache tmpfs noexec 0 0\n"
# A tmpfs with the name of a device stands in for a disk.
HOST = f"""
set -e
mount -t tmpfs none /mnt; mount -t tmpfs none /run; mkdir -p /mnt/cache '/mnt/data/by hand' /mnt/scratch /run/media
printf '{FSTAB}' >/run/fstab
mount -t tmpfs -o noexec cache /mnt/cache; mount -t tmpfs -o nosuid /dev/made-up '/mnt/data/by hand'
mount -t tmpfs none /mnt/scratch; mount -t tmpfs /dev/stick /run/media
echo ready; read -r _
"""
SWAPS = "1 1 0:1 / / rw - ext4 /dev/vda1 rw\nFilename Type Size Used Priority\n"


def change(task: Task, *, script: str) -> Result[None]:
    node = Node(task)
    with keep_mounts(node, "/mnt/data"):
        node.change(sh(f": mount; {script}"))
    return node.result()


@pytest.fixture
def site(scripted: Script) -> Iterator[Site]:
    """Yield a host whose commands for mounts run in a namespace."""
    site = scripted(fleet({"db": ["db1"]}))
    site["db1"].files["/etc/fstab"] = FSTAB
    pipe = subprocess.PIPE
    with subprocess.Popen(["unshare", "--mount", "sh", "-c", HOST], stdin=pipe, stdout=pipe, text=True) as holder:
        assert holder.stdout is not None
        assert holder.stdout.readline() == "ready\n"

        def run(command: Command) -> Reply:
            enter = ["nsenter", "--mount", f"--target={holder.pid}", "env", "LIBMOUNT_FSTAB=/run/fstab"]
            done = subprocess.run([*enter, *command.argv], capture_output=True, text=True, check=False)
            return Reply(done.stdout, exit_code=done.returncode)

        for text in ("list the mounts", ": mount;", "mount -o", "mount -t", "umount --"):
            site["db1"].answer(text, run)
        yield site


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("script", "loss"),
    [
        ("umount /mnt/cache", "the mount of cache on /mnt/cache"),
        ("umount /mnt/cache; false", "the mount of cache on /mnt/cache. A step had failed"),
        ("umount /mnt/data/by*", "the mount of /dev/made-up on /mnt/data/by hand"),
        ("mount -t tmpfs /dev/new /mnt/data", "the mount of /dev/made-up on /mnt/data/by hand"),
        ("mount -o remount,exec /mnt/cache", "noexec of the mount on /mnt/cache"),
        ("mount -o remount,bind,ro /mnt/cache", "rw of the mount on /mnt/cache"),
    ],
)
def test_a_loss_is_rolled_back(site: Site, script: str, loss: str) -> None:
    error = reasons(site.run(bind(change, script=script)))
    assert f"was rolled back. It removed what its dry run did not announce: {loss}" in error


@pytest.mark.heavy
def test_a_rollback_names_what_it_could_not_restore(site: Site) -> None:
    error = reasons(site.run(bind(change, script="umount /mnt/cache; rmdir /mnt/cache")))
    assert "Restore by hand: the mount of cache on /mnt/cache." in error


@pytest.mark.heavy
def test_the_mounts_of_other_programs_may_go(site: Site) -> None:
    assert reasons(site.run(bind(change, script="umount /mnt/scratch /run/media"))) == ""


def test_a_rollback_only_restores_what_was_lost(scripted: Script) -> None:
    """The announced disk was mounted before, so it stays. /etc/fstab has not changed, so systemd need not read it again."""
    data, other = "2 1 8:1 / /mnt/data rw - ext4 /dev/vdb rw\n", "3 1 8:2 / /mnt/other rw - ext4 /dev/vdc rw\n"
    site = scripted(fleet({"db": ["db1"]}))
    site["db1"].files["/etc/fstab"] = FSTAB
    site["db1"].answer("list the mounts", lambda _: data if len(site.changes) == 1 else data + other)
    assert "was rolled back" in reasons(site.run(bind(change, script="umount /mnt/other")))
    assert site.changes[1:] == ["db1: mount -t ext4 -o rw -- /dev/vdc /mnt/other"]


def test_an_automatic_mount_may_expire() -> None:
    idle = "2 1 0:2 / /nas rw - autofs systemd-1 rw\n"
    lines = ["nas:/ /nas nfs x-systemd.automount 0 0"]
    before = parse_mounts(f"{idle}3 2 0:3 / /nas rw - nfs nas:/ rw\n", lines)
    assert find_losses(before, parse_mounts(idle, lines), "") == []


@pytest.mark.parametrize(
    ("old", "new", "losses"),
    [
        ("/swap file 9 0 -2", "/swap file 9 0 -3", []),
        ("/swap file 9 0 5", "/swap file 9 0 -2", ["the priority 5 of the swap /swap"]),
        ("/swap file 9 0 -2", "", ["the swap /swap"]),
    ],
)
def test_swap(old: str, new: str, losses: list[str]) -> None:
    assert find_losses(parse_mounts(SWAPS + old, []), parse_mounts(SWAPS + new, []), "/swap") == losses


@pytest.mark.parametrize(
    ("old", "new", "losses"),
    [
        ("/dev/vdb /data ext4 noauto,nosuid", "UUID=1 /data ext4 nofail,nosuid", []),
        ("/dev/vdb /data xfs inode64,nosuid", "UUID=1 /data ext4 defaults", ["nosuid of /data in /etc/fstab"]),
        ("/dev/vdb /data ext4 commit=9", "UUID=1 /data ext4 defaults", ["commit=9 of /data in /etc/fstab"]),
        ("/dev/vdb /data ext4", "", ["'/dev/vdb /data ext4 defaults 0 0' in /etc/fstab"]),
        ("/dev/vdb /other ext4", "UUID=1 /other ext4", ["'/dev/vdb /other ext4 defaults 0 0' in /etc/fstab"]),
    ],
)
def test_only_the_announced_entry_may_change(old: str, new: str, losses: list[str]) -> None:
    assert find_losses(parse_mounts("", [old]), parse_mounts("", [new]), "/data") == losses
