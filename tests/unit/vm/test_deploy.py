"""The order of `vm.deploy`, and what its tasks for pools and images refuse."""

from __future__ import annotations

import os
import subprocess
from typing import TYPE_CHECKING

import pytest

from nornir_stack import bind
from nornir_stack.tasks.vm import images
from nornir_stack.tasks.vm.deploy import deploy
from nornir_stack.tasks.vm.guest.names_and_macs import mac_of
from nornir_stack.tasks.vm.images import image, image_files
from nornir_stack.tasks.vm.libvirt_xml.domain import nic_xml
from nornir_stack.tasks.vm.pools import pools
from nornir_stack.tasks.vm.settings import Image
from tests.unit.scripted import Reply, lose_answer, reasons
from tests.unit.vm.hypervisors import HV1, ROOT_DISK, declare
from tests.unit.vm.rollbacks import accept_network_change, saved_files, sent_script

if TYPE_CHECKING:
    from pathlib import Path

    from tests.unit.scripted import Site
    from tests.unit.vm.hypervisors import Hypervisor


@pytest.fixture(autouse=True)
def _installed(site: Site) -> None:
    """All hypervisors have libvirt and the image. The VM has no new NIC."""
    for name in ("hv1", "hv2", "hv3"):
        site[name].answer("find libvirt", "/usr/sbin/libvirtd")
        site[name].answer("look for /pool/", lambda command: f"there {command.argv[4]}")
        site[name].answer("read the ports of the bridges", "port testnet0 virbr1")
    site["vm1"].answer("read the NICs and their configuration")


def test_networks_pools_and_images_come_before_the_vm(site: Site, hv1: Hypervisor) -> None:
    """The other hypervisors have all that they need, and stay as they are."""
    declare(
        site, "hv1", networks={"control": {"bridge": "virbr9"}}, pools={"default": {"path": "/pool"}, "fast": {"path": "/fast"}}
    )
    hv1.shell.answer("read the ports of the bridges")
    hv1.shell.answer("look for /pool/")
    assert reasons(site.run(deploy(timeout=10))) == ""
    steps = ["hv1: restart network control", "hv1: start pool fast", "hv1: image debian: fetch /image", "hv1: start vm1"]
    assert [change for change in site.changes if change in steps] == steps
    assert {change.partition(":")[0] for change in site.changes} == {"hv1"}


def test_network_in_use_restarts_only_if_it_is_named(site: Site, hv1: Hypervisor) -> None:
    """The chain passes `restart` on, and adds no network to it."""
    hv1.add_vm()
    declare(site, "hv1", networks={"control": {"bridge": "virbr9"}})
    assert "is in use (vm1)" in site.refusal(deploy(timeout=10))
    site.run(deploy(restart=["control"], timeout=10))
    assert hv1.calls == ["destroy control", "create control"]


def test_vm_that_runs_twice_stops_the_deployment(site: Site, hv1: Hypervisor, hv2: Hypervisor) -> None:
    """It is unknown which one answers at the address."""
    hv1.add_vm()
    hv2.add_vm()
    assert "vm1 runs on hv2, and belongs to hv1" in site.refusal(deploy(timeout=10))


def test_vm_is_not_changed_before_it_answers(site: Site, hv1: Hypervisor) -> None:
    """Its first boot may still run."""
    hv1.add_vm()
    site["vm1"].answer("uname -r", Reply(exit_code=1))
    site.refusal(deploy(timeout=10))
    assert site["vm1"].commands("read the NICs") == []


def test_dry_run_does_not_ask_a_vm_that_is_off(site: Site, hv1: Hypervisor) -> None:
    """Another machine may have its address."""
    hv1.add_vm(state="off")
    assert reasons(site.run(deploy(timeout=10), dry_run=True)) == ""
    assert site["vm1"].sent == []


def test_new_nic_is_configured_with_a_rollback(site: Site, hv1: Hypervisor) -> None:
    """The rollback deletes the new file, and makes systemd-networkd read its files again."""
    hv1.add_vm()
    site["vm1"].answer("read the NICs and their configuration", f"nic {mac_of('vm1', 'control')} eth0")
    accept_network_change(site["vm1"])
    assert reasons(site.run(deploy(timeout=10))) == ""
    (change,) = site.changes
    assert change.startswith("vm1: with a rollback")
    assert saved_files(site["vm1"]) == ["/etc/systemd/network/20-control.network"]
    assert sent_script(site["vm1"], "restore.sh").startswith("</dev/null networkctl reload")


def add_role(site: Site, role: str) -> None:
    inventory = site.nr.inventory
    inventory.hosts["vm1"].groups.append(inventory.groups[role])


def test_storage_vm_gets_its_exports(site: Site, hv1: Hypervisor) -> None:
    """Here their folder is missing."""
    hv1.add_vm()
    add_role(site, "storage")
    site.nr.inventory.hosts["vm1"].data["storage"] = {"nfs_exports": {"/srv": {"clients": ["10.0.0.0/24"]}}}
    assert "/srv is not a directory" in site.refusal(deploy(timeout=10))


def test_storage_vm_gets_its_volume_groups(site: Site, hv1: Hypervisor) -> None:
    """Here their device is not a disk."""
    hv1.add_vm()
    add_role(site, "storage")
    site.nr.inventory.hosts["vm1"].data["storage"] = {"volume_groups": {"vg": {"devices": ["/disk"]}}}
    assert "'/disk' is not a path in /dev" in site.refusal(deploy(timeout=10))


def test_hypervisor_gets_libvirt_first(site: Site, hv1: Hypervisor) -> None:
    """The library installs it only on Debian."""
    hv1.shell.answer("find libvirt")
    hv1.shell.files["/etc/os-release"] = 'ID=rocky\nID_LIKE=rhel\nVERSION_ID="9.4"\n'
    assert "hv1: libvirt is not installed" in site.refusal(deploy(timeout=10))


def test_only_a_nic_without_an_address_becomes_a_port(site: Site, hv1: Hypervisor) -> None:
    """The address of a port does not work. Here the guest does not have the other NIC yet."""
    hv1.add_vm("vm1", nic_xml("vm1", "data"))
    hv1.add_network("data", "virbr2")
    add_role(site, "network")
    plan = {"control": {"cidr": "10.0.0.0/24", "bridge": "br-ctl"}, "data": {"cidr": "10.0.1.0/24", "bridge": "br-data"}}
    site.nr.inventory.defaults.data["networks"] = plan
    declare(site, "hv1", networks={"control": {"bridge": "virbr1"}, "data": {"bridge": "virbr2"}})
    declare(site, "vm1", networks={"control": "10.0.0.11", "data": None})
    hv1.shell.answer("read the ports of the bridges", "port testnet0 virbr1\nport testnet1 virbr2")
    site["vm1"].answer("read the MAC addresses")
    assert "vm1 has no NIC on data" in site.refusal(deploy(timeout=10))


def test_pool_is_never_moved(site: Site) -> None:
    """Its disks would no longer be found."""
    declare(site, "hv1", pools={"new": {"path": "/new"}, "default": {"path": "/other"}})
    assert "a different pool 'default' exists" in site.refusal(pools, on=HV1)


def test_image_is_built_only_if_no_disk_needs_an_earlier_build(site: Site, hv1: Hypervisor) -> None:
    """Each build has other bytes, and would damage the disks that are based on the earlier one."""
    declare(site, "hv1", images={"debian": {}})
    path = image_files(Image(), "/pool").disk
    task = bind(image, image="debian")
    assert reasons(site.run(task, on=HV1)) == ""
    assert site.changes == []
    hv1.shell.answer("look for /pool/")
    assert reasons(site.run(task, on=HV1)) == ""
    assert site.changes == [f"hv1: image debian: build Debian {Image().suite}", "hv1: refresh the pools"]
    hv1.add_volume(ROOT_DISK, backing=path)
    assert f"{path} is missing, and disks are based on it" in site.refusal(task, on=HV1)
    assert "declares no image 'ubuntu'" in site.refusal(bind(image, image="ubuntu"), on=HV1)


@pytest.mark.parametrize("script", [images._FETCH, images._BUILD], ids=["fetch", "build"])
def test_image_scripts_delete_only_old_rests_of_the_same_image(tmp_path: Path, script: str) -> None:
    """The folder has the disks of VMs, and another hypervisor may build the image there right now."""
    pool, programs = tmp_path / "pool", tmp_path / "bin"
    kept = ["image.qcow2", "image.running.new", "other.killed.new", "vm1-root.qcow2"]
    for folder in (pool, programs):
        folder.mkdir()
    for name in [*kept, "image.killed.new"]:
        (pool / name).touch()
        os.utime(pool / name, (0, 0))
    (pool / "image.running.new").touch()
    (programs / "mmdebstrap").symlink_to("/bin/false")
    arguments = [f"{pool}/image", f"{tmp_path}/missing", "suite", "dbus", "http://m/debian", "/keyring"]
    environment = {"PATH": f"{programs}:{os.environ['PATH']}"}
    subprocess.run(["sh", "-c", script, "sh", *arguments], input=b"", env=environment, capture_output=True, check=False)
    assert sorted(path.name for path in pool.iterdir()) == kept


@pytest.mark.parametrize("step", ["vms", "guests"])
def test_a_hypervisor_that_does_not_list_its_vms_is_named(site, hv1, monkeypatch, step) -> None:
    hv1.shell.answer("read the ports of the bridges")
    hv1.shell.answer("look for /pool/")
    lose_answer(monkeypatch, step, "hv1")
    assert "No answer from hv1" in site.run(deploy(timeout=10)).stage(step).warnings[0]
