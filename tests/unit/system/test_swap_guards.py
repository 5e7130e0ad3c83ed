"""`system.swap_file` replaces only a swap file, and only if the host can do without it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import bind
from nornir_stack.tasks.system.disks.swap import swap_file
from tests.unit.fleets import fleet
from tests.unit.scripted import reasons
from tests.unit.system.models import list_changes, run_with_stubs

if TYPE_CHECKING:
    from pathlib import Path

    from tests.unit.scripted import Script, Site

MIB = 1 << 20
ACTIVE = {
    "filesystem": "ext4",
    "free": 1000 * MIB,
    "room": 1000 * MIB,
    "kind": "regular file",
    "size": 2 * MIB,
    "allocated": 2 * MIB,
    "mode": "600 root",
    "signature": "swap",
    "active": "yes",
}


def create_site(scripted: Script, **state: object) -> Site:
    site = scripted(fleet({"db": ["db1"]}))
    site["db1"].answer("read the state of", "".join(f"{key}={value}\n" for key, value in {**ACTIVE, **state}.items()))
    site["db1"].answer("list the mounts", "")
    return site


@pytest.mark.parametrize(
    ("state", "arguments", "reason"),
    [
        ({"signature": ""}, {}, "has other data"),
        ({"kind": "block special file"}, {}, "not a file"),
        ({"used": 990 * MIB}, {}, "Stop a program"),
        ({"free": 10 * MIB}, {}, "Delete files"),
        ({}, {"size": "0M"}, "whole megabytes"),
        ({}, {"size": "1500K"}, "whole megabytes"),
        ({}, {"path": "swapfile"}, "not an absolute path"),
        ({}, {"path": "/swap file"}, "not an absolute path"),
    ],
)
def test_a_file_that_must_stay_is_refused(
    scripted: Script, state: dict[str, Any], arguments: dict[str, Any], reason: str
) -> None:
    """It has other data, or the host lacks the memory or the space for a replacement."""
    assert reason in create_site(scripted, **state).refusal(bind(swap_file, **{"size": "1M", **arguments}))


def test_a_file_of_the_declared_size_stays_active(scripted: Script) -> None:
    """It only gets its line in /etc/fstab."""
    site = create_site(scripted)
    assert site.run(bind(swap_file, size="2M")).ok
    assert list_changes(site) == ["db1: write /etc/fstab"]


@pytest.mark.parametrize(
    ("failing", "programs", "size"),
    [("", ["mkswap", "swapoff", "swapon"], MIB), ("mkswap", ["mkswap"], 3), ("swapoff", ["mkswap", "swapoff"], 3)],
)
def test_the_old_file_stays_after_a_failure(
    scripted: Script, tmp_path: Path, failing: str, programs: list[str], size: int
) -> None:
    """The real script replaces the file only after the new one is complete, and the kernel has released the old one."""
    path = tmp_path / "swapfile"
    path.write_text("old")
    site = create_site(scripted)
    assert site.run(bind(swap_file, size="1M", path=str(path))).ok
    stubs = {name: f"test {name} != '{failing}'" for name in ("mkswap", "swapoff", "swapon")}
    _, calls = run_with_stubs(site["db1"].commands("mkswap --")[0], tmp_path, stubs)
    assert [call.split()[0] for call in calls] == programs
    assert path.stat().st_size == size


def test_swap_that_a_replacement_left_off_is_switched_on_again(scripted: Script) -> None:
    site = create_site(scripted)
    host = site["db1"]

    def list_mounts(_: object) -> str:
        is_off = host.commands("mkswap --") and not host.commands("swapon --priority=5 -- /swapfile")
        return "1 1 0:1 / / rw - ext4 /dev/vda1 rw\nFilename\n" + ("" if is_off else "/swapfile file 9 0 5")

    host.answer("list the mounts", list_mounts)
    assert "was rolled back" in reasons(site.run(bind(swap_file, size="1M")))
