"""Snapshots inside qcow2 disks."""

from dataclasses import replace

import pytest

from nornir_stack.errors import RefusedError
from nornir_stack.tasks.vm.libvirt_xml.domain import DiskAttachment, domain_xml
from nornir_stack.tasks.vm.snapshots import snapshot_xml
from tests.unit.vm.examples import SPEC


def test_raw_disk_cannot_have_snapshots() -> None:
    """A writable raw disk is refused by name. The seed disk is read-only, and left out."""
    assert 'name="vda" snapshot="internal"' in snapshot_xml(domain_xml(SPEC), "one")
    raw = replace(SPEC, disks=[DiskAttachment("root", "/dev/vg/vm1-root", "raw")])
    with pytest.raises(RefusedError, match="Disk vda is raw"):
        snapshot_xml(domain_xml(raw), "one")


def test_a_number_is_not_a_name() -> None:
    """With the snapshots `2` and `1`, a revert to `1` restored the first snapshot, whose ID is 1.

    Source: https://github.com/OpenNebula/one/pull/492
    """
    with pytest.raises(RefusedError, match="QEMU reads a number as the ID of a snapshot"):
        snapshot_xml("<domain/>", "1")
    assert "<name>v1</name>" in snapshot_xml("<domain/>", "v1")
