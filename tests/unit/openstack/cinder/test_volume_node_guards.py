"""`cinder.volume_node` and `cinder.initiator` do not cut the connections of attached volumes without need."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack import hosts
from nornir_stack.tasks.openstack.cinder.iscsi_initiator import NAME_FILE, initiator
from nornir_stack.tasks.openstack.cinder.volume_node import TGT_CONFIG, volume_node
from nornir_stack.tasks.openstack.services.cinder import CINDER_CONF
from tests.unit.openstack.cloud_hosts import Units, cloud_fleet, run_script, unit_changes

if TYPE_CHECKING:
    from pathlib import Path

    from tests.unit.scripted import Script, Site

S1 = hosts("s1")


@pytest.fixture
def site(scripted: Script) -> Site:
    site = scripted(cloud_fleet({"controller": ["c1"], "storage": ["s1"]}, {"s1": {"cinder": {"volume_group": "volumes"}}}))
    Units(site["s1"], "tgt", "cinder-volume", "cinder-backup", "iscsid")
    site["s1"].answer("vgs --noheadings", "  system\n  volumes\n")
    return site


def test_tgt_restarts_only_for_its_own_file(site: Site) -> None:
    """A restart of tgt interrupts all attached volumes. Without this file, tgt would also forget them."""
    assert site.run(volume_node, on=S1).ok
    assert unit_changes(site) == ["s1: restart tgt", "s1: restart cinder-volume", "s1: restart cinder-backup"]
    assert site["s1"].files[TGT_CONFIG] == "include /var/lib/cinder/volumes/*\n"
    site["s1"].files[CINDER_CONF] += "# edited by hand\n"
    assert site.run(volume_node, on=S1).ok
    assert unit_changes(site)[3:] == ["s1: restart cinder-volume", "s1: restart cinder-backup"]


def test_a_missing_volume_group_changes_nothing(site: Site) -> None:
    """Cinder would no longer find the existing volumes."""
    site["s1"].answer("vgs --noheadings", "  system\n  volumes-old\n")
    assert "the volume group volumes does not exist" in site.refusal(volume_node, on=S1)


def test_an_initiator_keeps_its_name(site: Site) -> None:
    """The targets of attached volumes know the host by this name."""
    site["s1"].files[NAME_FILE] = "InitiatorName=iqn.old\n"
    assert site.run(initiator, on=S1).value(initiator, "s1") == "iqn.old"
    assert site.changes == []


@pytest.mark.parametrize(
    ("iscsi_iname", "content"),
    [("echo iqn.new", "InitiatorName=iqn.new\n"), ("true", "# old\n"), ("echo iqn; false", "# old\n")],
)
def test_only_a_complete_name_replaces_the_file(site: Site, tmp_path: Path, iscsi_iname: str, content: str) -> None:
    """The real script runs on a file without a name."""
    file = tmp_path / "initiatorname.iscsi"
    file.write_text("# old\n")
    programs = {"iscsi-iname": iscsi_iname}
    site["s1"].answer("iscsi-iname", lambda command: run_script(command, tmp_path, programs, {NAME_FILE: file}))
    site.run(initiator, on=S1)
    assert site.changes == ["s1: create a name for the iSCSI initiator"]
    assert file.read_text() == content
