"""Volumes, with libvirt's test driver."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack.errors import RefusedError
from nornir_stack.settings import Size
from nornir_stack.tasks.vm.disks.volumes import VolumeSpec, _vms_using, backing_files, map_volumes, must_grow, volume_xml
from tests.unit.vm.conftest import POOL, create_volume, disk_xml, vm_xml

if TYPE_CHECKING:
    from libvirt import virConnect, virStorageVol


@pytest.mark.parametrize(
    ("size", "current", "extent", "more"),
    [("1G", 1 << 30, 512, False), ("2G", 1 << 30, 512, True), ("10M", 12 << 20, 4 << 20, False), ("1000", 1024, 512, False)],
)
def test_disk_grows_by_whole_extents(size: str, current: int, extent: int, more: bool) -> None:
    """A logical volume that LVM rounded up is large enough."""
    assert must_grow(VolumeSpec("p", "vm1-data", Size.parse(size)), current, "vm1", extent) == more


def test_new_disks_can_store_checkpoints() -> None:
    """Incremental backups need version 3 of qcow2. QEMU: "Cannot store dirty bitmaps in qcow2 v2 files".

    Source: https://github.com/vagrant-libvirt/vagrant-libvirt/issues/1785
    """
    assert "<compat>1.1</compat>" in volume_xml(VolumeSpec("p", "vm1-root", Size.parse("1G")))
    assert "compat" not in volume_xml(VolumeSpec("p", "vm1-root", Size.parse("1G"), raw=True))


def test_disk_never_shrinks() -> None:
    """A smaller declared size is an error in the inventory."""
    with pytest.raises(RefusedError, match=r"has 16M, and the inventory declares 10M\. A disk cannot shrink"):
        must_grow(VolumeSpec("p", "vm1-data", Size.parse("10M"), logical=True), 16 << 20, "vm1", 4 << 20)
    with pytest.raises(RefusedError, match="cannot shrink"):
        must_grow(VolumeSpec("p", "vm1-data", Size(1 << 20)), (1 << 20) + 512, "vm1")


def test_only_running_vms_use_a_disk(link: virConnect) -> None:
    """The disk of a VM that is off is enlarged as a file."""
    link.defineXML(vm_xml("vm1", disk_xml("vm1-root", "vda"))).create()
    link.defineXML(vm_xml("off", disk_xml("vm1-data", "vda")))
    assert (_vms_using(link, f"{POOL}/vm1-root"), _vms_using(link, f"{POOL}/vm1-data")) == (["vm1"], [])


def test_backing_files_are_found(link: virConnect) -> None:
    """A write to a backing file damages the disks that are based on it."""
    create_volume(link, "base")
    create_volume(link, "clone", backing="base")
    assert backing_files(link) == {f"{POOL}/base"}


def test_volume_that_disappears_is_skipped(link: virConnect) -> None:
    """An image that is being built has temporary files in the pool."""
    create_volume(link, "stays")
    create_volume(link, "goes")

    def query(volume: virStorageVol) -> str:
        if volume.name() == "goes":
            volume.delete()
        return str(volume.info() and volume.name())

    found = map_volumes(link, query)
    assert ("stays" in found, "goes" in found) == (True, False)
