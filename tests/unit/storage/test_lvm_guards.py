"""The tasks for LVM take only free disks, and never shrink or replace a volume."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack import bind
from nornir_stack.tasks.storage.lvm import logical_volume, volume_group, volume_groups
from tests.unit.fleets import fleet
from tests.unit.system.disks import EXT4, UNUSABLE, WITH_DATA, disk, token_in
from tests.unit.system.models import Apt

if TYPE_CHECKING:
    from tests.unit.scripted import Script, Site

GIB = 1 << 30
GROUP = f"pv|/dev/vda|cinder\nvg|cinder|{5 * GIB}\nlv|cinder|images|{2 * GIB}\n"


@pytest.fixture
def site(scripted: Script) -> Site:
    """Return a host with the group `cinder` on /dev/vda."""
    site = scripted(fleet({"storage": ["s1"]}))
    Apt(site["s1"], "lvm2")
    site["s1"].answer("pvs, vgs, lvs", GROUP)
    site["s1"].answer("read the state of /dev/", lambda command: disk(command.argv[4]))
    return site


def lvm_commands(site: Site) -> list[str]:
    return [command.line for command in site["s1"].sent if command.argv[0] != "sh"]


@pytest.mark.parametrize("reason", UNUSABLE)
def test_a_disk_in_use_is_never_taken(site: Site, reason: str) -> None:
    """The free disk before it stays unchanged, too."""
    site["s1"].answer("read the state of /dev/vdb", UNUSABLE[reason])
    assert reason in site.refusal(bind(volume_group, group="new", devices=["/dev/vdc", "/dev/vdb"]))


@pytest.mark.parametrize(("device", "reason"), [("/dev/vda", "is in the volume group cinder"), ("vdb", "not a path in /dev")])
def test_a_wrong_device_is_refused(site: Site, device: str, reason: str) -> None:
    """It belongs to another group, or it is not a device."""
    assert reason in site.refusal(bind(volume_group, group="new", devices=[device]))


@pytest.mark.parametrize("content", WITH_DATA)
def test_only_the_confirmed_disk_is_wiped(site: Site, content: str) -> None:
    """vgextend gets only the new disks, and no option that overrides its own checks."""
    site["s1"].answer("read the state of /dev/vdb", WITH_DATA[content])
    devices = ["/dev/vda", "/dev/vdb", "/dev/vdc"]
    refusal = site.refusal(bind(volume_group, group="cinder", devices=devices))
    assert content in refusal
    assert site.run(bind(volume_group, group="cinder", devices=devices, confirm=token_in(refusal))).ok
    assert [command.argv[4:] for command in site["s1"].commands("wipefs -q")] == [("/dev/vdb",)]
    assert lvm_commands(site) == ["vgextend cinder /dev/vdb /dev/vdc"]


def test_one_token_confirms_all_disks(site: Site) -> None:
    """The token for one of them confirms neither."""
    for device in ("/dev/vdb", "/dev/vdc"):
        site["s1"].answer(f"read the state of {device}", disk(device, blkid=EXT4))
    for_one = token_in(site.refusal(bind(volume_group, group="new", devices=["/dev/vdb"])))
    devices = ["/dev/vdb", "/dev/vdc"]
    refusal = site.refusal(bind(volume_group, group="new", devices=devices, confirm=for_one))
    assert "/dev/vdb: ext4" in refusal
    assert "/dev/vdc: ext4" in refusal
    assert site.run(bind(volume_group, group="new", devices=devices, confirm=token_in(refusal))).ok
    assert [command.argv[4] for command in site["s1"].commands("wipefs -q")] == devices


def test_the_inventory_cannot_confirm_a_deletion(site: Site) -> None:
    """`storage.volume_groups` takes the disk only when it is empty."""
    site.nr.inventory.hosts["s1"].data["storage"] = {"volume_groups": {"new": {"devices": ["/dev/vdb"]}}}
    site["s1"].answer("read the state of /dev/vdb", disk(blkid=EXT4))
    assert "is not empty" in site.refusal(volume_groups)
    site["s1"].answer("read the state of /dev/vdb", disk())
    assert site.run(volume_groups).ok
    assert lvm_commands(site) == ["vgcreate new /dev/vdb"]


@pytest.mark.parametrize(
    ("volume", "size", "commands"),
    [
        ("images", "2G", []),
        ("images", "3G", [f"lvextend --size {3 * GIB}b /dev/cinder/images"]),
        ("logs", "1G", [f"lvcreate --yes --wipesignatures y --size {GIB}b --name logs cinder"]),
    ],
)
def test_a_volume_is_created_or_extended(site: Site, volume: str, size: str, commands: list[str]) -> None:
    """An existing volume keeps its data."""
    assert site.run(bind(logical_volume, group="cinder", volume=volume, size=size)).ok
    assert lvm_commands(site) == commands


@pytest.mark.parametrize(
    ("group", "size", "reason"),
    [("cinder", "1G", "Volumes never shrink"), ("cinder", "8G", "Add a disk"), ("other", "1G", "unknown volume group")],
)
def test_a_volume_that_does_not_fit_is_refused(site: Site, group: str, size: str, reason: str) -> None:
    """A smaller volume would lose the end of its file system."""
    assert reason in site.refusal(bind(logical_volume, group=group, volume="images", size=size))
