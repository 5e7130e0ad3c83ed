"""A data disk on a real host: a loop device, on a kernel that reads no partition tables, in a container without udev."""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.changes.run_state import RunState
from nornir_stack.commands import CommandError
from nornir_stack.errors import RefusedError, RolledBackError
from nornir_stack.node import Node
from nornir_stack.tasks.system.disks.data_disk import data_disk
from nornir_stack.tasks.system.systemd.require_mount import require_mount
from tests.integration.conftest import nornir

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir.core import Nornir
    from nornir.core.task import Task

    from nornir_stack.lab import Lab
    from nornir_stack.results.task_result import Result

MOUNT = "/srv/db"
UNIT = "[Service]\nExecStart=/bin/sleep infinity\n"


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    return boot("n1", disk_mib=400)


@pytest.fixture
def device(lab: Lab) -> Iterator[str]:
    """Yield the host's empty disk. Remove afterwards what the test created."""
    device = lab.enter("n1", "sh", "-c", "ls /dev/loop[0-9]*").stdout.split()[0]
    yield device
    inside(lab, f"umount {MOUNT}; partx -d {device}; rm -f {device}p*; wipefs -qaf {device}; blkdiscard -f {device}")
    inside(lab, "sed -i '\\,/srv/db,d' /etc/fstab; rm -rf /etc/systemd/system/served*; systemctl daemon-reload")


def inside(lab: Lab, script: str) -> str:
    return lab.enter("n1", "sh", "-c", script).stdout.strip()


def one(lab: Lab, task: Callable[..., Result[Any]], *, dry_run: bool = False, **words: Any) -> Any:
    """Return the result of the task on the host. Raise the task's error."""
    nr: Nornir = nornir(lab, {"db": ["n1"]})
    nr.data = RunState(dry_run=dry_run)
    with nr:
        result = nr.run(task=task, raise_on_error=False, **words)["n1"][0]
    if result.exception:
        raise result.exception
    return result


@pytest.mark.parametrize("filesystem", ["ext4", "xfs"])
def test_disk_is_made_once(lab: Lab, device: str, filesystem: str) -> None:
    """An empty disk gets a partition, a file system and a line in fstab, and is mounted. A second run changes nothing."""
    words: dict[str, Any] = {
        "device": device,
        "mount": MOUNT,
        "filesystem": filesystem,
        "label": "dbdata",
        "owner": "daemon:daemon",
    }
    plan = one(lab, data_disk, dry_run=True, **words)
    assert plan.changed
    assert f"{MOUNT} {filesystem}" in plan.diff
    assert inside(lab, f"blkid -p {device}; grep -c {MOUNT} /etc/fstab") == "0"
    uuid = one(lab, data_disk, **words).value
    assert inside(lab, f"findmnt -n -o SOURCE,FSTYPE {MOUNT}").split() == [f"{device}p1", filesystem]
    assert inside(lab, f"blkid -p -o value -s UUID -s LABEL {device}p1").splitlines() == ["dbdata", uuid]
    assert inside(lab, f"grep {MOUNT} /etc/fstab").split()[:3] == [f"UUID={uuid}", MOUNT, filesystem]
    assert inside(lab, f"stat -c %U:%G {MOUNT}") == "daemon:daemon"
    again = one(lab, data_disk, **words)
    assert (again.changed, again.value) == (False, uuid)
    inside(lab, f"umount {MOUNT}")
    mounted = one(lab, data_disk, **words)
    assert (mounted.changed, mounted.value) == (True, uuid)


def test_a_reboot_keeps_the_data(lab: Lab, device: str) -> None:
    """After a reboot the same file system is mounted, although the kernel gives the partition another device number."""
    words: dict[str, Any] = {"device": device, "mount": MOUNT, "label": "dbdata"}
    uuid = one(lab, data_disk, **words).value
    inside(lab, f"echo kept > {MOUNT}/kept")
    lab.stop("n1")
    lab.start("n1")
    device = inside(lab, "ls /dev/loop[0-9]* | head -n 1")
    assert one(lab, data_disk, **{**words, "device": device}).value == uuid
    assert inside(lab, f"cat {MOUNT}/kept") == "kept"


@pytest.mark.parametrize("cut_before", ["mkfs", "fstab", "mount"])
def test_a_cut_run_goes_on(lab: Lab, device: str, cut_before: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """After an interruption before any step, a second run completes the disk without a confirmation."""
    disk_tasks = import_module(data_disk.__module__)
    whole = disk_tasks._run_step

    def cut(node: Node, disk: str, wanted: Any, step: Any) -> None:
        if step.action == cut_before:
            raise RefusedError("cut here")
        whole(node, disk, wanted, step)

    words: dict[str, Any] = {"device": device, "mount": MOUNT, "label": "dbdata"}
    monkeypatch.setattr(disk_tasks, "_run_step", cut)
    with pytest.raises(RefusedError, match="cut here"):
        one(lab, data_disk, **words)
    monkeypatch.setattr(disk_tasks, "_run_step", whole)
    one(lab, data_disk, **words)
    assert inside(lab, f"findmnt -n -o SOURCE {MOUNT}") == f"{device}p1"
    assert not one(lab, data_disk, **words).changed


@pytest.mark.parametrize(
    ("before", "said"),
    [
        ("mkfs.ext4 -q -F -L theirs {}", "ext4 'theirs'"),
        ("mkswap {}", "swap"),
        ("printf 'label: dos\\n,,\\n' | sfdisk -q --no-reread {}", "dos partition table"),
        ("printf hello | dd of={} bs=1M seek=200 conv=notrunc", "data of an unknown type"),
    ],
)
def test_what_holds_something_is_not_formatted(lab: Lab, device: str, before: str, said: str) -> None:
    """A disk with a signature, a partition table or other data is refused and not changed.

    With the token from the error, the task formats the disk.
    """
    one(lab, tool)
    inside(lab, before.format(device))
    checksum = inside(lab, f"cksum < {device}")
    words: dict[str, Any] = {"device": device, "mount": MOUNT, "label": "dbdata"}
    with pytest.raises(RefusedError, match=said) as refusal:
        one(lab, data_disk, **words)
    assert inside(lab, f"cksum < {device}") == checksum
    confirm = str(refusal.value).rpartition("confirm=")[2]
    with pytest.raises(RefusedError, match=f"confirm={confirm}"):
        one(lab, data_disk, **words, confirm=f"{confirm}x")
    assert inside(lab, f"cksum < {device}") == checksum
    one(lab, data_disk, **words, confirm=confirm)
    assert inside(lab, f"findmnt -n -o FSTYPE {MOUNT}") == "ext4"


def test_a_change_that_loses_another_mount_is_rolled_back(lab: Lab, device: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The host has its mount and its /etc/fstab again. The next run adopts the new file system."""
    inside(lab, "mkdir -p /srv/db-cache; echo 'cache /srv/db-cache tmpfs noexec 0 0' >>/etc/fstab; mount /srv/db-cache")
    state = "cat /etc/fstab; findmnt -rn -o TARGET,SOURCE,OPTIONS | grep ^/srv/"
    before = inside(lab, state)
    disk_tasks = import_module(data_disk.__module__)
    words: dict[str, Any] = {"device": device, "mount": MOUNT, "label": "dbdata"}
    with monkeypatch.context() as patch:
        patch.setattr(disk_tasks, "_MOUNT", f"{disk_tasks._MOUNT}\numount /srv/db-cache")
        with pytest.raises(RolledBackError, match="the mount of cache on /srv/db-cache"):
            one(lab, data_disk, **words)
    assert inside(lab, state) == before
    assert one(lab, data_disk, **words).changed
    inside(lab, "umount /srv/db-cache")


def tool(task: Task) -> Result[None]:
    """Install sfdisk if the host does not have it."""
    node = Node(task)
    if not node.read("sh", "-c", "command -v sfdisk", exit_codes=None).ok:
        node.change("sh", "-c", "apt-get update -q && apt-get install -qy fdisk")
    return node.result()


def test_a_disk_in_use_is_refused(lab: Lab, device: str) -> None:
    """A mounted disk is never formatted, even with a token."""
    inside(lab, f"mkfs.ext4 -q -F {device}; mkdir -p /mnt/theirs; mount {device} /mnt/theirs")
    try:
        with pytest.raises(RefusedError, match="is mounted on /mnt/theirs"):
            one(lab, data_disk, device=device, mount=MOUNT, label="dbdata", confirm="12345678")
    finally:
        inside(lab, "umount /mnt/theirs")


def test_a_server_does_not_start_without_its_disk(lab: Lab, device: str) -> None:
    """With `require_mount`, a unit does not start while its disk is not mounted."""
    inside(lab, f"mkdir -p {MOUNT}; printf '{UNIT}' > /etc/systemd/system/served.service; systemctl daemon-reload")
    first = one(lab, require_mount, unit="served", path=MOUNT)
    assert first.changed
    assert not one(lab, require_mount, unit="served", path=MOUNT).changed
    assert lab.enter("n1", "systemctl", "start", "served").returncode != 0
    assert inside(lab, "systemctl is-active served") == "inactive"
    one(lab, data_disk, device=device, mount=MOUNT, label="dbdata")
    assert lab.enter("n1", "systemctl", "start", "served").returncode == 0
    inside(lab, "systemctl stop served")


def test_a_full_story_needs_no_command_that_fails(lab: Lab, device: str) -> None:
    """If the mount point cannot be created, the task fails. The next run finds the formatted disk and mounts it."""
    inside(lab, "touch /srv/file")
    with pytest.raises(CommandError):
        one(lab, data_disk, device=device, mount="/srv/file/below", label="dbdata")
    inside(lab, "rm /srv/file; sed -i '\\,/srv/file,d' /etc/fstab")
    one(lab, data_disk, device=device, mount=MOUNT, label="dbdata")
    assert inside(lab, f"findmnt -n -o SOURCE {MOUNT}") == f"{device}p1"
