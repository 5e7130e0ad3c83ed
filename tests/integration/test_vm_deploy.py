"""Hypervisors with VMs that have no operating system: networks, devices, snapshots and migrations."""

from __future__ import annotations

import hashlib
import os
import re
import subprocess
from contextlib import contextmanager
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from typing import TYPE_CHECKING, Any

import libvirt
import pytest

from nornir_stack.chains.chain import Chain
from nornir_stack.connections.libvirt import LibvirtConnection, _ssh_program, libvirt_uri
from nornir_stack.errors import ConnectError, LibvirtError
from nornir_stack.execution.chain_parts import Stage
from nornir_stack.selection.selectors import hosts, role
from nornir_stack.tasks.vm.create import create
from nornir_stack.tasks.vm.deploy import create_images, deploy
from nornir_stack.tasks.vm.guest.names_and_macs import mac_of
from nornir_stack.tasks.vm.hotplug import attach_disk, attach_nic, detach_disk, detach_nic
from nornir_stack.tasks.vm.libvirt_xml.diff import parse_xml
from nornir_stack.tasks.vm.libvirt_xml.domain import disk_targets, macs_of
from nornir_stack.tasks.vm.lifecycle import delete, start, stop
from nornir_stack.tasks.vm.migrate import migrate
from nornir_stack.tasks.vm.migration.preflight import PARTIAL_SUFFIX
from nornir_stack.tasks.vm.networks import networks
from nornir_stack.tasks.vm.pools import pools
from nornir_stack.tasks.vm.snapshots import revert, snapshot
from nornir_stack.tasks.vm.teardown import teardown
from nornir_stack.testing.ssh_server import serving
from tests.integration.hypervisors import BRIDGE, CONTROL, Site, problem, sockets, token_in
from tests.integration.libvirtd import reason_against

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

pytestmark = pytest.mark.skipif(bool(reason_against()), reason=reason_against())


@pytest.fixture(scope="module")
def virt(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Path, dict[str, Path]]]:
    """Start two libvirtds, and create an image without a system. Its VMs stop at the firmware and need few resources."""
    folder = tmp_path_factory.mktemp("virt")
    subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", str(folder / "empty.qcow2"), "16M"], check=True)
    inked(folder / "empty.qcow2", 0x5A)
    with sockets(folder, "hv1", "hv2") as found:
        yield folder, found


@pytest.fixture
def site(virt: tuple[Path, dict[str, Path]]) -> Iterator[Site]:
    """Return two hypervisors with a common control network, and a VM on the first. Delete everything after the test."""
    folder, found = virt
    image = folder / "empty.qcow2"
    images = {"empty": {"source": str(image), "sha256": hashlib.sha256(image.read_bytes()).hexdigest()}}
    declared: dict[str, dict[str, Any]] = {}
    for name in ("hv1", "hv2"):
        declared[name] = {
            "networks": {
                "control": {"bridge": f"{BRIDGE}-control", "address": f"{CONTROL}.1", "dhcp": True},
                "external": {"bridge": f"{BRIDGE}-ext"},
            },
            "pools": {"default": {"path": str(folder / f"{name}-pool")}},
            "images": images,
            "accelerator": "emulated",
        }
    declared["hv2"]["networks"] = {each: {"mode": "bridge", "bridge": f"{BRIDGE}-{each[:3]}"} for each in ("external",)}
    declared["hv2"]["networks"]["control"] = {"mode": "bridge", "bridge": f"{BRIDGE}-control"}
    vm = {
        "hypervisor": "hv1",
        "image": "empty",
        "cpus": 1,
        "memory": "64M",
        "disk": "32M",
        "authorized_keys": ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ7Rk3bKZ0qgYkWwC1r3K3x0b8c5m2nq9p0QwErTyUiO"],
    }
    vm["networks"] = {"control": f"{CONTROL}.21"}
    site = Site(folder, found, declared, {"vm1": {"vm": vm}})
    yield site
    for name in found:
        with site.libvirt(name) as link:
            emptied(link)


def inked(disk: Path, byte: int) -> None:
    """Fill the second MiB of a qcow2 disk that is not in use."""
    subprocess.run(["qemu-io", "-f", "qcow2", "-c", f"write -q -P {byte} 1M 1M", str(disk)], check=True)


def contents(disk: Path) -> bytes:
    """Read the second MiB of a qcow2 disk that is not in use."""
    plain = disk.with_suffix(".plain")
    subprocess.run(["qemu-img", "convert", "-f", "qcow2", "-O", "raw", str(disk), str(plain)], check=True)
    found = plain.read_bytes()[1 << 20 : 2 << 20]
    plain.unlink()
    return found


@contextmanager
def served(folder: Path) -> Iterator[str]:
    """Serve the files of a folder by HTTP. Yield the URL."""
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=str(folder))) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def emptied(link: libvirt.virConnect) -> None:
    """Delete everything in a libvirt, without the library."""
    for each in (*link.listAllDomains(), *link.listAllNetworks()):
        if each.isActive():
            each.destroy()
    for domain in link.listAllDomains():  # a VM without a definition has disappeared
        domain.undefineFlags(libvirt.VIR_DOMAIN_UNDEFINE_SNAPSHOTS_METADATA)
    for network in link.listAllNetworks():
        network.undefine()
    for pool in link.listAllStoragePools():
        if pool.isActive():
            pool.refresh()
            for volume in pool.listAllVolumes():
                volume.delete()
            pool.destroy()
        pool.undefine()


def made(site: Site) -> None:
    """Create everything as declared, without waiting for SSH."""
    report = site.run(Chain("made", Stage("made", [networks, pools, create_images, create], role("hypervisor"))))
    assert not report.exit_code, problem(report)


def lively(site: Site, name: str = "vm1", on: str = "hv1") -> str:
    with site.libvirt(on) as link:
        return str(link.lookupByName(name).XMLDesc())


def test_read_only_connection_refuses_changes(site: Site) -> None:
    """The daemon itself refuses a change on the connection that tasks read with."""
    hypervisor = LibvirtConnection(f"qemu:///system?socket={site.sockets['hv1']}")
    with pytest.raises(LibvirtError, match="read only"):
        hypervisor.read(lambda link: link.networkDefineXML("<network><name>x</name></network>"))
    hypervisor.close()


def test_finished_image_is_fetched_once(site: Site) -> None:
    """A second run does not fetch the image again. An image with another checksum is refused and deleted."""
    given = site.hypervisors["hv1"]["images"]["empty"]
    with served(site.folder) as url:
        site.hypervisors["hv1"]["images"] = {"empty": {**given, "source": f"{url}/empty.qcow2"}}
        chain = Chain("fetched", Stage("fetched", [pools, create_images], hosts("hv1")))
        assert "fetch http" in str(site.run(chain).changed)
        assert not site.run(chain).changed
        (found,) = (site.folder / "hv1-pool").iterdir()
        assert found.read_bytes() == (site.folder / "empty.qcow2").read_bytes()
        site.hypervisors["hv1"]["images"]["empty"]["sha256"] = "a" * 64
        assert f"has the SHA-256 checksum {given['sha256']}, but the inventory has aaa" in problem(site.run(chain))
    assert [*(site.folder / "hv1-pool").iterdir()] == [found]


def test_second_run_changes_nothing(site: Site) -> None:
    """A second run keeps the XML in libvirt. A dry run shows the changes and makes none."""
    dry = site.run(Chain("dry", Stage("dry", [networks, pools], role("hypervisor"))), dry_run=True)
    assert dry.changed
    assert "<name>" not in site.told("hv1")
    made(site)
    before = [site.told(name) for name in site.sockets]
    report = site.run(Chain("again", Stage("again", [networks, pools, create], role("hypervisor"))))
    assert (report.changed, [site.told(name) for name in site.sockets]) == ((), before)


def test_host_key_is_known_before_the_first_login(site: Site) -> None:
    """A new VM's host key is created on this machine and is in known_hosts. libvirt does not show the private key."""
    made(site)
    known = (site.folder / "known_hosts").read_text()
    assert re.search(rf"^{re.escape(CONTROL)}\.21 ssh-ed25519 \S+$", known, re.MULTILINE)
    assert known.split()[-1] in lively(site)
    assert "PRIVATE" not in site.told("hv1")


def test_reservations_change_while_a_vm_runs(site: Site) -> None:
    """The network gets the address of another VM without a restart."""
    made(site)
    with site.libvirt("hv1") as link:
        before = link.networkLookupByName("control").XMLDesc()
    site.vms["vm2"] = {"vm": {**site.vms["vm1"]["vm"], "networks": {"control": f"{CONTROL}.22"}}}
    report = site.task("hv1", networks)
    assert report.changed, problem(report)
    with site.libvirt("hv1") as link:
        after = link.networkLookupByName("control").XMLDesc()
    assert (f"{CONTROL}.22" in before, f"{CONTROL}.22" in after) == (False, True)
    assert not site.task("hv1", networks).changed


def test_network_in_use_restarts_only_if_named(site: Site) -> None:
    """A change of a network in use is refused, and the error lists its VMs.

    With `restart` the network restarts, and the VM's NIC is on the new bridge.
    """
    made(site)
    site.hypervisors["hv1"]["networks"]["control"]["mode"] = "route"
    refused = site.task("hv1", networks)
    assert re.search(r"is in use \(vm1\).*restart=control", problem(refused))
    report = site.task("hv1", networks, restart=["control"])
    assert report.changed, problem(report)
    target = parse_xml(lively(site)).find("devices/interface/target")
    assert target is not None
    shown = subprocess.run(
        ["ip", "-o", "link", "show", "dev", target.attrib["dev"]], check=True, capture_output=True, text=True
    )
    assert f"master {BRIDGE}-control" in shown.stdout


def test_nic_without_a_bridge_is_attached_again(site: Site) -> None:
    """NICs that lost their bridge in a restart of the network are attached again."""
    made(site)
    with site.libvirt("hv1") as link:
        link.networkLookupByName("control").destroy()
    assert site.task("hv1", networks).changed
    target = parse_xml(lively(site)).find("devices/interface/target")
    assert target is not None
    shown = subprocess.run(
        ["ip", "-o", "link", "show", "dev", target.attrib["dev"]], check=True, capture_output=True, text=True
    )
    assert f"master {BRIDGE}-control" in shown.stdout
    with site.libvirt("hv1") as link:
        network = link.networkLookupByName("control")
        network.destroy()
        network.create()
    assert len(site.task("hv1", networks).changed) == 1
    assert not site.task("hv1", networks).changed


def test_disk_grows_while_the_vm_runs(site: Site) -> None:
    """A disk grows while its VM runs. A smaller size is refused."""
    made(site)
    site.vms["vm1"]["vm"]["disk"] = "48M"
    report = site.task("hv1", create)
    assert report.changed, problem(report)
    with site.libvirt("hv1") as link:
        assert link.lookupByName("vm1").blockInfo("vda")[0] == 48 << 20
    assert not site.task("hv1", create).changed
    site.vms["vm1"]["vm"]["disk"] = "32M"
    assert "A disk cannot shrink" in problem(site.task("hv1", create))


def test_disks_can_be_raw_files(site: Site) -> None:
    """Raw disks have the content of the image and the declared size, and grow while the VM runs. They cannot have snapshots."""
    site.hypervisors["hv1"]["pools"]["default"]["format"] = "raw"
    site.vms["vm1"]["vm"]["disks"] = {"data": "8M"}
    made(site)
    root, data, more = (site.folder / "hv1-pool" / f"vm1-{name}.raw" for name in ("root", "data", "more"))
    assert (root.stat().st_size, data.stat().st_size) == (32 << 20, 8 << 20)
    assert root.read_bytes()[1 << 20 : 2 << 20] == b"\x5a" * (1 << 20)
    assert site.task("hv1", attach_disk, vm="vm1", disk="more", size="8M").changed
    site.vms["vm1"]["vm"] |= {"disk": "48M", "disks": {"data": "16M", "more": "8M"}}
    assert len(site.task("hv1", create).changed) == 2
    assert [each.stat().st_size >> 20 for each in (root, data, more)] == [48, 16, 8]
    before = site.told("hv1")
    assert (site.task("hv1", create).changed, site.told("hv1")) == ((), before)
    assert "is raw, and cannot have snapshots" in problem(site.task("hv1", snapshot, vm="vm1", snapshot="before"))


def test_nics_and_disks_are_attached_while_the_vm_runs(site: Site) -> None:
    """A new NIC or disk is in the running VM and in its definition. A disk is only detached with confirmation."""
    made(site)
    for function, arguments in ((attach_nic, {"network": "external"}), (attach_disk, {"disk": "data", "size": "8M"})):
        report = site.task("hv1", function, vm="vm1", **arguments)
        assert report.changed, problem(report)
        assert not report.exit_code, problem(report)
        assert not site.task("hv1", function, vm="vm1", **arguments).changed
    with site.libvirt("hv1") as link:
        config = link.lookupByName("vm1").XMLDesc(libvirt.VIR_DOMAIN_XML_INACTIVE)
    for xml in (config, lively(site)):
        assert mac_of("vm1", "external") in macs_of(xml)
        assert "data" in disk_targets(xml)
    assert "is the only one" not in problem(site.task("hv1", detach_nic, vm="vm1", network="external"))
    assert "vm1 may use disk data. Unmount it in the VM first" in problem(site.task("hv1", detach_disk, vm="vm1", disk="data"))


def test_vm_that_does_not_shut_down_still_runs(site: Site) -> None:
    """If a VM does not shut down in time, the task fails and the VM keeps running. With `force` it is switched off."""
    made(site)
    refused = site.task("hv1", stop, vm="vm1", timeout=1.0)
    assert "vm1 still runs 1 s after the request to shut down" in problem(refused)
    assert not problem(site.task("hv1", stop, vm="vm1", timeout=0.5, force=True))
    with site.libvirt("hv1") as link:
        assert not link.lookupByName("vm1").isActive()
    assert not problem(site.task("hv1", start, vm="vm1"))
    with site.libvirt("hv1") as link:
        assert link.lookupByName("vm1").isActive()


def test_revert_restores_a_snapshot(site: Site) -> None:
    """After a revert the disk has its old content, and the VM runs as before.

    A second snapshot with the same name changes nothing.
    """
    made(site)
    assert not problem(site.task("hv1", snapshot, vm="vm1", snapshot="before"))
    assert not site.task("hv1", snapshot, vm="vm1", snapshot="before").changed
    assert not problem(site.task("hv1", stop, vm="vm1", timeout=0.0, force=True))
    disk = site.folder / "hv1-pool" / "vm1-root.qcow2"
    inked(disk, 0xFF)
    token = token_in(problem(site.task("hv1", revert, vm="vm1", snapshot="before")))
    assert contents(disk) == b"\xff" * (1 << 20)
    assert not problem(site.task("hv1", revert, vm="vm1", snapshot="before", confirm=token))
    with site.libvirt("hv1") as link:
        assert link.lookupByName("vm1").isActive()
    assert not problem(site.task("hv1", stop, vm="vm1", timeout=0.0, force=True))
    assert contents(disk) == b"\x5a" * (1 << 20)


def test_nova_instances_are_never_changed(site: Site) -> None:
    """Every task refuses to change an instance of Nova."""
    made(site)
    name = "instance-0000001a"
    with site.libvirt("hv1") as link:
        text = re.sub(r"<interface.*</interface>|<disk.*</disk>", "", lively(site), flags=re.DOTALL)
        link.createXML(re.sub(r"<uuid>.*?</uuid>", "", text.replace("<name>vm1</name>", f"<name>{name}</name>")))
    for function, more in (
        (stop, {"force": True}),
        (delete, {}),
        (snapshot, {"snapshot": "x"}),
        (attach_nic, {"network": "external"}),
    ):
        assert "is an instance of Nova" in problem(site.task("hv1", function, vm=name, **more)), function
    with site.libvirt("hv1") as link:
        assert link.lookupByName(name).isActive()


def test_vm_without_capacity_is_not_created(site: Site) -> None:
    """The hypervisor does not overcommit memory: a VM that is too large is refused, and nothing is created."""
    site.vms["vm1"]["vm"]["memory"] = "4T"
    site.task("hv1", networks)
    site.task("hv1", pools)
    assert "does not overcommit memory" in problem(site.task("hv1", create))
    assert "<domain" not in site.told("hv1")


def test_migration_keeps_the_old_vm_until_confirmed(site: Site) -> None:
    """A migrated VM keeps its disks and MAC addresses. The old one stays, switched off, until its deletion is confirmed.

    vm.deploy does not create a second VM.
    """
    made(site)
    site.task("hv1", stop, vm="vm1", timeout=0.0, force=True)
    site.vms["vm1"]["vm"]["hypervisor"] = "hv2"
    assert "vm1 is on hv1, and the inventory declares hv2" in problem(site.run(deploy(timeout=0.0)))
    moved = site.run(migrate(vm="vm1", timeout=0.0))
    assert "No answer from vm1" in problem(moved)  # the VM has no system
    with site.libvirt("hv1") as old, site.libvirt("hv2") as new:
        there, kept = new.lookupByName("vm1"), old.lookupByName("vm1")
        assert (there.isActive(), kept.isActive(), kept.autostart()) == (1, 0, 0)
        assert macs_of(there.XMLDesc()) == macs_of(kept.XMLDesc())
    again = site.run(migrate(vm="vm1"))
    assert (again.changed, again.exit_code) == ((), 0), problem(again)
    token = token_in(problem(site.run(migrate(vm="vm1", confirm="vm1"))))
    assert "No answer from vm1" in problem(site.run(migrate(vm="vm1", timeout=0.0, confirm=token)))
    token = token_in(problem(site.task("hv1", delete, vm="vm1")))
    assert not problem(site.task("hv1", delete, vm="vm1", confirm=token))
    with site.libvirt("hv1") as old:
        assert [each.name() for each in old.listAllDomains()] == []


def test_vm_that_cannot_migrate_still_runs(site: Site) -> None:
    """A migration that is impossible is refused before the VM stops."""
    made(site)
    site.vms["vm1"]["vm"]["hypervisor"] = "hv2"
    place = site.folder / "hv2-pool" / "vm1-root.qcow2"
    place.write_bytes(b"somebody's")
    assert f"{place} exists already" in problem(site.run(migrate(vm="vm1", timeout=0.0)))
    place.unlink()
    assert not problem(site.task("hv1", snapshot, vm="vm1", snapshot="before"))
    assert "snapshot before would be lost" in problem(site.run(migrate(vm="vm1", timeout=0.0)))
    with site.libvirt("hv1") as link:
        vm1 = link.lookupByName("vm1")
        assert (vm1.isActive(), vm1.autostart()) == (1, 1)
    assert "<name>vm1</name>" not in site.told("hv2")


def test_interrupted_migration_continues(site: Site) -> None:
    """After an interrupted migration, the next run replaces incomplete copies. The old VM is never started."""
    made(site)
    site.task("hv1", stop, vm="vm1", timeout=0.0, force=True)
    site.vms["vm1"]["vm"]["hypervisor"] = "hv2"
    disk = site.folder / "hv2-pool" / "vm1-root.qcow2"
    aside = disk.with_name(f"{disk.name}{PARTIAL_SUFFIX}")
    aside.write_bytes(b"half")
    assert "No answer from vm1" in problem(site.run(migrate(vm="vm1", timeout=0.0)))
    assert (disk.exists(), aside.exists()) == (True, False)
    site.task("hv2", stop, vm="vm1", timeout=0.0, force=True)
    disk.rename(aside)  # as after an interrupted copy
    assert "No answer from vm1" in problem(site.run(migrate(vm="vm1", timeout=0.0)))
    assert (disk.exists(), aside.exists()) == (True, False)
    assert "belongs to hv2" in problem(site.task("hv1", start, vm="vm1"))
    # the migration back finds the old VM
    site.vms["vm1"]["vm"]["hypervisor"] = "hv1"
    assert "hv1 has an outdated one that is off" in problem(site.run(migrate(vm="vm1", timeout=0.0)))
    site.task("hv2", stop, vm="vm1", timeout=0.0, force=True)
    assert "runs on none" in problem(site.run(deploy(timeout=0.0)))
    assert "have different VMs named vm1" in problem(site.run(migrate(vm="vm1", timeout=0.0)))
    with site.libvirt("hv1") as link:
        assert not link.lookupByName("vm1").isActive()


def test_running_vm_migrates_on_shared_storage(site: Site) -> None:
    """A running VM migrates and keeps its NICs. The old hypervisor has no definition of it afterwards.

    The migration is refused if the other hypervisor has only a copy of the disk.
    """
    shared = {"default": {"path": str(site.folder / "shared-pool")}}
    for name in site.sockets:
        site.hypervisors[name]["pools"] = shared
    made(site)
    cards = macs_of(lively(site))
    site.vms["vm1"]["vm"]["hypervisor"] = "hv2"
    dry = site.run(migrate(vm="vm1", live=True, timeout=0.0), dry_run=True)
    assert [effect for effect in dry.changed if "migrate vm1 from hv1" in effect], problem(dry)
    report = site.run(migrate(vm="vm1", live=True, timeout=0.0))
    assert "No answer from vm1" in problem(report)  # the VM has no system
    assert not os.listdir("/etc/pki/qemu")  # noqa: PTH208  the certificates were only for this migration
    with site.libvirt("hv1") as old, site.libvirt("hv2") as new:
        assert [each.name() for each in old.listAllDomains()] == []
        there = new.lookupByName("vm1")
        told = there.jobStats(libvirt.VIR_DOMAIN_JOB_STATS_COMPLETED)
        assert told["operation"] == libvirt.VIR_DOMAIN_JOB_OPERATION_MIGRATION_IN
        assert (there.isActive(), there.isPersistent(), there.autostart()) == (1, 1, 1)
        assert macs_of(there.XMLDesc()) == cards
    assert not site.run(migrate(vm="vm1", live=True, timeout=0.0)).changed
    with site.libvirt("hv2") as new:
        new.lookupByName("vm1").setAutostart(0)  # as after an interruption directly after the migration
        again = site.run(migrate(vm="vm1", live=True, timeout=0.0))
        assert (again.exit_code, new.lookupByName("vm1").autostart()) == (0, 1), problem(again)
    # the migration back is refused if the disk is only a copy
    site.vms["vm1"]["vm"]["hypervisor"] = "hv1"
    disk = site.folder / "shared-pool" / "vm1-root.qcow2"
    aside = disk.with_suffix(".aside")
    disk.rename(aside)
    disk.write_bytes(aside.read_bytes())
    refused = problem(site.run(migrate(vm="vm1", live=True, timeout=0.0)))
    assert f"{disk} is" in refused
    aside.replace(disk)
    assert "<name>vm1</name>" not in site.told("hv1")
    assert "No answer from vm1" in problem(site.run(migrate(vm="vm1", live=True, timeout=0.0)))
    assert "<name>vm1</name>" in site.told("hv1")


def test_teardown_deletes_everything(site: Site) -> None:
    """With the token, teardown deletes all VMs, networks, pools and bridges."""
    made(site)
    report = site.run(teardown(confirm=token_in(problem(site.run(teardown())))))
    assert not report.exit_code, problem(report)
    assert (site.told("hv1"), site.told("hv2")) == ("", "")
    assert subprocess.run(["ip", "link", "show", f"{BRIDGE}-control"], check=False, capture_output=True).returncode
    assert not site.run(teardown()).changed


@pytest.mark.parametrize("sudo", [True, False])
def test_hypervisor_is_reached_by_ssh(site: Site, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, sudo: bool) -> None:
    """A login that is not root uses sudo if this is allowed. An unknown host key is refused."""
    used = tmp_path / "used"
    for name, script in (("id", "echo 1000"), ("sudo", f'shift; "$@" && echo "$1" >>{used}' if sudo else "exit 1")):
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    with serving(tmp_path) as server:
        (server.folder / "client_key").chmod(0o600)  # ssh accepts no other mode
        extras = {"client_keys": [server.client_key]}
        login = {"hostname": "127.0.0.1", "port": server.port, "username": "root", "extras": extras}

        def opened(known_hosts: str) -> LibvirtConnection:
            uri = libvirt_uri(login, local=False, program=_ssh_program(known_hosts))
            return LibvirtConnection(f"{uri}&socket={site.sockets['hv1']}")

        hypervisor = opened(server.known_hosts)
        for _ in range(50):  # long answers, one after the other
            assert hypervisor.read(lambda link: link.getCapabilities())
        hypervisor.close()
        assert used.exists() == sudo
        with pytest.raises(ConnectError, match="Host key verification failed"):
            opened(str(tmp_path / "knows_nobody"))


def test_pool_without_a_definition_gets_one(site: Site) -> None:
    """A pool of `virsh pool-create` cannot start with libvirt.

    Source: https://github.com/openshift/openshift-ansible/pull/2340
    """
    folder = site.folder / "hv1-pool"
    folder.mkdir(exist_ok=True)
    with site.libvirt("hv1") as link:
        pool = link.storagePoolCreateXML(f"<pool type='dir'><name>default</name><target><path>{folder}</path></target></pool>")
        made(site)
        assert (pool.isPersistent(), pool.autostart()) == (1, 1)


def test_vm_that_was_removed_by_hand_is_created_again(site: Site) -> None:
    """The pool lists deleted files until its next refresh.

    Source: https://github.com/dmacvicar/terraform-provider-libvirt/pull/681
    """
    made(site)
    with site.libvirt("hv1") as link:
        link.lookupByName("vm1").destroy()
        link.lookupByName("vm1").undefine()
    for disk in (site.folder / "hv1-pool").glob("vm1-*"):
        disk.unlink()
    made(site)
