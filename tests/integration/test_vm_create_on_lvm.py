"""A VM on logical volumes: created from an image, enlarged, and migrated to another hypervisor.

The hypervisors have their own kernels, with device mapper, and are reached by SSH and qemu+ssh. Linux would boot slowly in an
emulated VM there. So the VM runs a program of one sector, which writes to its disk.
"""

from __future__ import annotations

import hashlib
from contextlib import ExitStack
from typing import TYPE_CHECKING, Any

import pytest
from nornir.core.inventory import ConnectionOptions, Group, Host, ParentGroups

from nornir_stack.chains.chain import Chain
from nornir_stack.commands import sh
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.lab.host_system import run, wait_for
from nornir_stack.node import Node
from nornir_stack.selection.selectors import hosts
from nornir_stack.tasks.storage.lvm import volume_groups
from nornir_stack.tasks.vm.create import create
from nornir_stack.tasks.vm.images import image
from nornir_stack.tasks.vm.lifecycle import delete, stop
from nornir_stack.tasks.vm.migrate import migrate
from nornir_stack.tasks.vm.networks import networks
from nornir_stack.tasks.vm.pools import pools
from tests.integration import boot_sector, usermode
from tests.integration.conftest import nornir
from tests.integration.hypervisors import problem, token_in

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from nornir.core import Nornir
    from nornir.core.task import Task

    from nornir_stack.lab import Lab
    from nornir_stack.reports.report import Report
    from nornir_stack.results.task_result import Result

PACKAGES = ("dnsmasq-base", "iptables", "libvirt-daemon-system", "lvm2", "netcat-openbsd", "qemu-system-x86", "qemu-utils")
GROUPS = {"hv1": "vg-one", "hv2": "vg-two"}
FOLDER = "/var/lib/libvirt/images"
ADDRESS = "10.77.81.11"
WITHIN = 300.0
IMAGE = "/srv/sector.qcow2"
# A second run must not change this.
STATE = "virsh dumpxml vm1; lvs --noheadings -o vg_name,lv_name,lv_size,lv_uuid; virsh net-dumpxml inner"


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    return boot("n1")  # the VMs use its bridge and its keys


@pytest.fixture(scope="module")
def nr(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Nornir]:
    """Start two hypervisors with a volume group each. The inventory declares a VM on the first."""
    folder = tmp_path_factory.mktemp("logical")
    (folder / "sector.raw").write_bytes(boot_sector.disk())
    run("qemu-img", "convert", "-f", "raw", "-O", "qcow2", str(folder / "sector.raw"), str(folder / "sector.qcow2"))
    digest = hashlib.sha256((folder / "sector.qcow2").read_bytes()).hexdigest()
    plan = {"inner": {"cidr": "10.77.81.0/24"}}
    with ExitStack() as stack:
        nr = stack.enter_context(nornir(lab, {}, {"defaults": {"networks": plan}}))
        for number, (name, group) in enumerate(GROUPS.items()):
            own = folder / name
            own.mkdir()
            files = {IMAGE: folder / "sector.qcow2"}
            vm = usermode.made(lab, own, name, PACKAGES, more_mib=1024, number=number, files=files)
            stack.enter_context(usermode.running(lab, vm, memory_mib=2048))
            usermode.known(nr, lab, vm, ["hypervisor"], hypervisor(group, digest))
        declare_vm(nr, folder, (lab.spec.state / "id_ed25519.pub").read_text().strip())
        stack.callback(nr.close_connections)
        yield nr


def hypervisor(group: str, digest: str) -> dict[str, Any]:
    return {
        "hypervisor": {
            "networks": {"inner": {"bridge": "vb-inner"}},
            "pools": {"disks": {"volume_group": group}, "images": {"path": FOLDER}},
            "images": {"sector": {"source": IMAGE, "sha256": digest}},
            "image_pool": "images",
            "accelerator": "emulated",
            "reserved": "512M",
        },
        "storage": {"volume_groups": {group: {"devices": [usermode.SECOND_DISK]}}},
    }


def declare_vm(nr: Nornir, folder: Path, key: str) -> None:
    """Add the VM to the inventory."""
    vm = {"cpus": 1, "memory": "64M", "disk": "64M", "disks": {"data": "32M", "logs": "8M"}, "image": "sector"}
    vm |= {"pool": "disks", "disk_pools": {"logs": "images"}}
    vm |= {"networks": {"inner": ADDRESS}, "authorized_keys": [key], "hypervisor": "hv1", "console": "none"}
    extras = {"known_hosts": str(folder / "known_hosts"), "config": [], "connect_timeout": 5}
    defaults = nr.inventory.defaults
    nr.inventory.hosts["vm1"] = Host(
        "vm1",
        hostname=ADDRESS,
        username="root",
        groups=ParentGroups([nr.inventory.groups.setdefault("vm", Group("vm", defaults=defaults))]),
        data={"vm": vm},
        connection_options={"ssh": ConnectionOptions(extras=extras)},
        defaults=defaults,
    )


def said(task: Task, *, script: str) -> Result[str]:
    node = Node(task)
    return node.result(node.read(sh(script, label="a script of the test"), timeout=600).text)


def good(report: Report) -> Report:
    assert not report.exit_code, problem(report)
    return report


def inside(nr: Nornir, name: str, script: str) -> str:
    return str(good(Chain("look", Stage("look", [bind(said, script=script)], hosts(name))).run(nr)).value(said, name))


def volumes(nr: Nornir, name: str) -> list[str]:
    return inside(nr, name, f"lvs --noheadings -o lv_name {GROUPS[name]} | sort").split()


def made() -> Chain:
    """Do what `vm.deploy` does on a hypervisor, without waiting for SSH: the VM has no system."""
    tasks: list[Any] = [networks, pools, bind(image, image="sector"), create]
    return Chain("made", *(Stage(f"{number}", [each], hosts(*GROUPS)) for number, each in enumerate(tasks)))


# The first two sectors of a disk, each as its checksum.
SECTORS = r"""
for n in 0 1; do dd if="$1" bs=512 skip=$n count=1 iflag=fullblock,direct status=none | sha256sum | cut -d' ' -f1; done
"""


def ran_from(nr: Nornir, name: str) -> bool:
    """Return whether the program has written itself to the second sector of its disk."""
    disk = f"/dev/{GROUPS[name]}/vm1-root"
    sector = hashlib.sha256(boot_sector.disk()[:512]).hexdigest()
    return inside(nr, name, SECTORS.replace('"$1"', disk)).split() == [sector, sector]


def test_disks_are_logical_volumes(nr: Nornir) -> None:
    """The root disk is a copy of the image. A disk can have its own pool. Disks grow while the VM runs."""
    groups = Chain("groups", Stage("groups", [volume_groups], hosts(*GROUPS)))
    assert good(groups.run(nr)).changed
    assert not good(groups.run(nr)).changed
    assert good(made().run(nr)).changed
    wait_for(lambda: ran_from(nr, "hv1"), WITHIN, "the VM's program")
    before = inside(nr, "hv1", STATE)
    assert "<source dev='/dev/vg-one/vm1-root'" in before
    assert f"<source file='{FOLDER}/vm1-logs.qcow2'" in before
    assert not good(made().run(nr)).changed
    assert inside(nr, "hv1", STATE) == before

    nr.inventory.hosts["vm1"].data["vm"]["disk"] = "70M"
    report = good(made().run(nr))
    assert any("enlarge" in line for line in report.changed)
    assert inside(nr, "hv1", "virsh domblkinfo vm1 vda | sed -n 's/^Capacity: *//p'") == str(72 << 20)  # whole extents
    assert not good(made().run(nr)).changed


MARK = "echo moved | dd of=/dev/vg-one/vm1-data bs=512 conv=sync,fsync status=none"


def test_logical_volumes_migrate(nr: Nornir) -> None:
    """The VM runs from the copies with the same MAC address. The old volumes stay."""
    off = Chain("off", Stage("off", [bind(stop, vm="vm1", timeout=1.0, force=True)], hosts("hv1")))
    assert good(off.run(nr)).changed
    inside(nr, "hv1", f"{MARK}; dd if=/dev/zero of=/dev/vg-one/vm1-root bs=512 seek=1 count=1 conv=fsync status=none")
    mac = inside(nr, "hv1", "virsh domiflist vm1 | grep -o '..:..:..:..:..:..'")
    nr.inventory.hosts["vm1"].data["vm"]["hypervisor"] = "hv2"
    wrong = problem(migrate(vm="vm1", timeout=5.0).run(nr))
    assert "No answer from vm1" in wrong
    wait_for(lambda: ran_from(nr, "hv2"), WITHIN, "the VM's program there")
    assert not ran_from(nr, "hv1")
    assert (
        inside(nr, "hv2", "head -c 5 /dev/vg-two/vm1-data; echo; virsh domiflist vm1 | grep -o '..:..:..:..:..:..'")
        == f"moved\n{mac}"
    )
    assert (volumes(nr, "hv1"), volumes(nr, "hv2")) == (["vm1-data", "vm1-root"], ["vm1-data", "vm1-root"])
    assert inside(nr, "hv1", "virsh domstate vm1") == "shut off"
    moved = inside(nr, "hv2", "virsh domblklist vm1").split()
    assert {"/dev/vg-two/vm1-root", f"{FOLDER}/vm1-logs.qcow2"} <= set(moved)
    assert not good(made().run(nr)).changed

    away = Chain("away", Stage("away", [bind(delete, vm="vm1")], hosts("hv1")))
    word = token_in(problem(away.run(nr)))
    away = Chain("away", Stage("away", [bind(delete, vm="vm1", confirm=word)], hosts("hv1")))
    assert good(away.run(nr)).changed
    assert (volumes(nr, "hv1"), volumes(nr, "hv2")) == ([], ["vm1-data", "vm1-root"])
