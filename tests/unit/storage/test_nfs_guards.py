"""`storage.nfs_exports` replaces the exports only with ones that clients can use."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack.tasks.storage.nfs import nfs_exports
from tests.unit.fleets import fleet
from tests.unit.scripted import Reply
from tests.unit.system.models import RUNNING, Apt, Systemd

if TYPE_CHECKING:
    from tests.unit.scripted import Script, Site

FILE = "/etc/exports.d/nornir-stack.exports"


def create_site(scripted: Script, *paths: str) -> Site:
    exports = {path: {"clients": ["10.0.0.0/24"]} for path in paths}
    site = scripted(fleet({"storage": ["s1"]}, {"s1": {"storage": {"nfs_exports": exports}}}))
    Apt(site["s1"], "nfs-kernel-server")
    Systemd(site["s1"], **{"nfs-server": RUNNING, "nfs-kernel-server": RUNNING})
    site["s1"].folders.update(["/srv/images", "/etc/exports.d"])
    site["s1"].answer(" -nt ", Reply(exit_code=1))
    return site


@pytest.mark.parametrize("path", ["/srv/missing", "/etc/os-release"])
def test_only_a_directory_is_exported(scripted: Script, path: str) -> None:
    """Its disk may not be mounted yet."""
    assert f"{path} is not a directory" in create_site(scripted, path).refusal(nfs_exports)


def test_exports_are_loaded_only_after_a_change(scripted: Script) -> None:
    """The server is not restarted."""
    site = create_site(scripted, "/srv/images")
    assert site.run(nfs_exports).ok
    assert site.run(nfs_exports).ok
    assert site.changes == [f"s1: write {FILE}", "s1: exportfs -ra"]


def test_a_host_without_declared_exports_is_left_alone(scripted: Script) -> None:
    """`exportfs -r` would remove the exports that an operator added by hand."""
    site = create_site(scripted)
    assert site.run(nfs_exports).ok
    assert site.changes == []
