"""The owners and modes of the files of services survive an update of their packages."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir_stack import hosts
from nornir_stack.tasks.openstack.security.file_permissions import APT_HOOK, protect_files
from tests.unit.openstack.cloud_hosts import cloud_fleet
from tests.unit.readers import read

if TYPE_CHECKING:
    from pathlib import Path

    from tests.unit.scripted import Script


def test_apt_sets_the_permissions_again(scripted: Script, tmp_path: Path) -> None:
    """Each update gives /etc/neutron to Neutron, and lets it write neutron.conf. The test has apt parse the file."""
    site = scripted(cloud_fleet({"controller": ["c1"]}))
    site["c1"].answer("read owners and modes", "root:neutron 750 /etc/neutron\nroot:neutron 640 /etc/neutron/neutron.conf\n")
    assert site.run(protect_files, on=hosts("c1")).ok
    (tmp_path / "hook").write_text(site["c1"].files[APT_HOOK])
    commands = read("apt-config", "-c", str(tmp_path / "hook"), "dump", "--format=%v%n", "DPkg::Post-Invoke").splitlines()
    assert commands[-2:] == [
        f"chown -fh root:neutron {path} && chmod -fh g-w,o= {path} || true"
        for path in ("/etc/neutron", "/etc/neutron/neutron.conf")
    ]
    assert site.run(protect_files, on=hosts("c1")).changed == ()
