"""Volumes in a real `cinder-volumes` group on a kernel with device mapper: created, attached, and used to boot.

The controller is a host of the lab. A VM with its own kernel has the volume group, tgt, cinder-volume, nova-compute and
open-iscsi. Its instances are emulated within this VM, so they boot a disk of one sector. Its kernel has no nftables for IP,
so only the controller gets the cloud's firewall.
"""

from __future__ import annotations

import hashlib
import threading
import time
from importlib import import_module
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.chains.chain import Chain
from nornir_stack.commands import sh
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.node import Node
from nornir_stack.selection.selectors import hosts, role
from nornir_stack.tasks import galera, loadbalancer
from nornir_stack.tasks.maintenance.patch import patch
from nornir_stack.tasks.openstack.cinder.iscsi_initiator import NAME_FILE
from nornir_stack.tasks.openstack.cinder.volume_node import TGT_CONFIG
from nornir_stack.tasks.openstack.deploy import deploy
from nornir_stack.tasks.openstack.nova.instances.images_flavors_keypairs import flavor, image
from nornir_stack.tasks.openstack.nova.manage_nodes import add_node, drain_node
from nornir_stack.tasks.openstack.services import cinder, neutron, nova
from nornir_stack.tasks.storage.lvm import volume_groups
from tests.integration import boot_sector, security_updates, usermode
from tests.integration.cloud_lab import asked, enter, well
from tests.integration.cloud_site import SETTINGS, own_cloud

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from nornir.core import Nornir
    from nornir.core.task import Task

    from nornir_stack.lab import Lab
    from nornir_stack.results.task_result import Result
    from tests.integration.usermode import Machine

pytestmark = [
    pytest.mark.cloud,
    pytest.mark.filterwarnings("ignore::PendingDeprecationWarning"),
]
CLOUD = role("cloud")
GROUP = "cinder-volumes"
EMPTY = [f"lv {GROUP}-pool"]  # Cinder creates a thin pool in an empty volume group
PACKAGES = tuple(sorted({*cinder.VOLUME_PACKAGES, *nova.COMPUTE_PACKAGES, *neutron.COMPUTE_PACKAGES["openvswitch"]}))
WITHIN = 1800.0
_PAUSE = 3.0
# Services wait one minute for each other's answers by default. In this VM each LVM command takes seconds.
PATIENT = r"""
for f; do [ ! -e "$f" ] || sed -i 's/^\[DEFAULT\]$/&\nrpc_response_timeout = 900/' "$f"; done
"""
# cinder-volume sends no heartbeat while its driver starts. In this VM that takes the whole minute after which it counts as down.
SLOW_DRIVER = r"sed -i 's/^\[DEFAULT\]$/&\nservice_down_time = 180/' /etc/cinder/cinder.conf"
# systemd gives a service 90 seconds to start. While other tests run, nova-compute needs longer.
SLOWLY = r"""
mkdir -p /etc/systemd/system/service.d
printf '[Service]\nTimeoutStartSec=600\n' >/etc/systemd/system/service.d/slowly.conf
systemctl daemon-reload
"""
BOOT = "cat /proc/sys/kernel/random/boot_id"
PATIENT_FILES = ("/etc/nova/nova.conf", "/etc/cinder/cinder.conf")
LOOK = r"""
lvs --noheadings -o lv_name "$1" | sed 's/^ */lv /; s/ *$//'
tgtadm --lld iscsi --op show --mode target | sed -n 's/^Target [0-9]*: .*:/target /p'
iscsiadm -m session 2>/dev/null | sed -n 's/.*:\(volume-[^ ]*\).*/session \1/p'
ls /var/lib/cinder/volumes | sed 's/^/written /'
"""
# The first two sectors of a volume, each as its checksum.
SECTORS = r"""
for n in 0 1; do dd if="$1" bs=512 skip=$n count=1 iflag=fullblock status=none | sha256sum | cut -d' ' -f1; done
"""
# Check that the logical volume and the iSCSI disk have the same data. Print the device of the iSCSI disk.
SAME = r"""
set -e
lv=/dev/$1/volume-$2
by_iscsi=$(ls /dev/disk/by-path/*-iscsi-*:volume-"$2"-lun-1)
head -c 4096 /dev/urandom | dd of="$lv" bs=4096 count=1 oflag=direct conv=notrunc iflag=fullblock status=none
read_at() { dd if="$1" bs=4096 count=1 iflag=direct status=none | sha256sum; }
[ "$(read_at "$lv")" = "$(read_at "$by_iscsi")" ]
readlink -f "$by_iscsi"
"""


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    lab = boot("c1", image="cloud")
    enter(lab, "c1", PATIENT, *PATIENT_FILES)
    enter(lab, "c1", SLOW_DRIVER)
    return lab


@pytest.fixture(scope="module")
def machine(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    found = usermode.made(lab, tmp_path_factory.mktemp("v1"), "v1", PACKAGES, suite="trixie", more_mib=4096)
    with usermode.running(lab, found):
        yield found


@pytest.fixture(scope="module")
def nr(lab: Lab, machine: Machine, tmp_path_factory: pytest.TempPathFactory) -> Nornir:
    return site(lab, machine, tmp_path_factory.mktemp("site"))


@pytest.fixture(autouse=True)
def no_rules_in_the_vm(monkeypatch: pytest.MonkeyPatch) -> None:
    firewall = import_module("nornir_stack.tasks.openstack.firewall.deploy")
    load = firewall._load
    monkeypatch.setattr(firewall, "_load", lambda node, rules: None if node.name == "v1" else load(node, rules))


def site(lab: Lab, machine: Machine, folder: Path) -> Nornir:
    """Return the cloud: a controller, and the VM that stores volumes and runs instances."""
    (folder / "sector.raw").write_bytes(boot_sector.disk())
    # such a disk can be detached without an answer of the instance, which has no operating system
    disks = {"hw_disk_bus": "scsi", "hw_scsi_model": "virtio-scsi"}
    wanted = {
        "images": {"sector": {"file": str(folder / "sector.raw"), "format": "raw", "properties": disks}},
        "flavors": {"tiny": {"vcpus": 1, "ram": 64, "disk": 1}},
    }
    own = {**SETTINGS, "compute_driver": "qemu", "network_driver": "openvswitch"}
    data: dict[str, Any] = {"openstack": own, "nova": wanted}
    nr = own_cloud(lab, {"controller": ["c1"]}, {"defaults": data})
    storage = {
        "storage": {"volume_groups": {GROUP: {"devices": [usermode.SECOND_DISK]}}},
        "cinder": {"volume_group": GROUP},
        "swift": {"devices": []},
    }
    usermode.known(nr, lab, machine, ["storage", "compute"], storage)
    return nr


def printed(task: Task, *, script: str, words: tuple[str, ...]) -> Result[str]:
    """Run a script and return its output."""
    node = Node(task)
    return node.result(node.read(sh(script, *words), timeout=600).text)


def on_v1(nr: Nornir, script: str, *words: str) -> list[str]:
    """Run a script in the VM and return the lines of its output."""
    look = bind(printed, script=script, words=words)
    return well(Chain("look", Stage("look", [look], hosts("v1"))).run(nr)).value(printed, "v1").splitlines()


def volume(nr: Nornir, name: str, **more: Any) -> str:
    """Create a volume of 1 GiB, and return its ID."""

    def make(c: Any) -> str:
        made = c.block_storage.create_volume(name=name, size=1, **more)
        return str(c.block_storage.wait_for_status(made, "available", ["error"], wait=WITHIN).id)

    return str(asked(nr, make))


def becomes(nr: Nornir, number: str, status: str) -> None:
    """Wait until a volume has this status."""
    failed = ["error", "error_attaching", "error_detaching", "error_deleting"]

    def look(c: Any) -> None:
        c.block_storage.wait_for_status(c.block_storage.get_volume(number), status, failed, wait=WITHIN)

    asked(nr, look)


def started(nr: Nornir, name: str, root: str) -> str:
    """Start an instance that boots from a volume and has no NIC. Return its ID."""

    def make(c: Any) -> str:
        disk = {"uuid": root, "source_type": "volume", "destination_type": "volume", "boot_index": 0}
        tiny = c.compute.find_flavor("tiny").id
        one = c.compute.create_server(name=name, flavor_id=tiny, networks="none", block_device_mapping=[disk])
        return str(c.compute.wait_for_server(one, wait=WITHIN).id)

    return str(asked(nr, make))


def console(nr: Nornir, server: str, wanted: str) -> str:
    """Wait until the instance's console has this text, and return the console's output."""
    end, pause = time.monotonic() + WITHIN, threading.Event()
    while True:
        said = str(asked(nr, lambda c: c.compute.get_server_console_output(server)["output"]))
        if wanted in said:
            return said
        assert time.monotonic() < end, f"no {wanted!r} on the console: {said[-2000:]!r}"
        pause.wait(_PAUSE)


def gone(nr: Nornir, servers: list[str], volumes: list[str]) -> None:
    """Delete instances and volumes, and wait until the cloud no longer lists them."""

    def delete(c: Any) -> None:
        for number in servers:
            one = c.compute.get_server(number)
            c.compute.delete_server(one)
            c.compute.wait_for_delete(one, wait=WITHIN)
        for number in volumes:
            one = c.block_storage.get_volume(number)
            c.block_storage.delete_volume(one)
            c.block_storage.wait_for_delete(one, wait=WITHIN)

    asked(nr, delete)


def put_up(nr: Nornir) -> None:
    """Create the volume group and deploy the cloud.

    Assert that the iSCSI initiator has a name, and that the package owns the file of tgt.
    """
    well(Chain("group", Stage("group", [volume_groups], role("storage"))).run(nr))
    well(Chain("foundation", galera.deploy(), loadbalancer.deploy()).run(nr))
    well(deploy(horizon=False, timeout=WITHIN).run(nr))
    assert on_v1(nr, 'cat "$1"', NAME_FILE)[0].startswith("InitiatorName=iqn.1993-08.org.debian:01:")
    assert on_v1(nr, 'dpkg-query -S "$1"', TGT_CONFIG) == [f"cinder-volume: {TGT_CONFIG}"]
    assert on_v1(nr, LOOK, GROUP) == EMPTY


def boots(nr: Nornir) -> tuple[str, str]:
    """Create a volume from an image, and an instance that boots from it and writes to it. Return both IDs."""
    well(Chain("parts", Stage("parts", [bind(image, image="sector"), bind(flavor, flavor="tiny")], CLOUD)).run(nr))
    sector = hashlib.sha256(boot_sector.disk()[:512]).hexdigest()
    nothing = hashlib.sha256(bytes(512)).hexdigest()
    root = volume(nr, "root", image_id=asked(nr, lambda c: c.image.find_image("sector").id))
    assert on_v1(nr, SECTORS, f"/dev/{GROUP}/volume-{root}") == [sector, nothing]
    server = started(nr, "boots", root)
    console(nr, server, boot_sector.SENTENCE)
    assert on_v1(nr, SECTORS, f"/dev/{GROUP}/volume-{root}") == [sector, sector]
    return server, root


def comes_and_goes(nr: Nornir, server: str, root: str) -> str:
    """Create another volume, attach it to the instance, and detach it. Return its ID."""
    data = volume(nr, "data")
    asked(nr, lambda c: c.compute.create_volume_attachment(server, volume_id=data))
    becomes(nr, data, "in-use")
    assert {f"{kind} volume-{one}" for kind in ("lv", "target", "session") for one in (root, data)} <= {*on_v1(nr, LOOK, GROUP)}
    device = on_v1(nr, SAME, GROUP, data)[0]
    assert device in "".join(on_v1(nr, "virsh -q domblklist --details $(virsh -q list --name)"))
    assert well(deploy(horizon=False, timeout=WITHIN).run(nr)).changed == ()

    asked(nr, lambda c: c.compute.delete_volume_attachment(server, data))
    becomes(nr, data, "available")
    seen = on_v1(nr, LOOK, GROUP)
    assert {f"{kind} volume-{root}" for kind in ("lv", "target", "session")} <= {*seen}
    assert [line for line in seen if data in line] == [f"lv volume-{data}"]
    return data


def kept_from_booting(nr: Nornir) -> None:
    """The chain installs packages that need a reboot. It does not reboot the VM, and the warning names the instance."""
    on_v1(nr, security_updates.MAKE, security_updates.ASKS_FOR_A_BOOT)
    before = on_v1(nr, BOOT)
    report = well(patch(nodes=["v1"]).run(nr))
    assert "+iputils-ping" in report.to_json()
    assert "instances: boots. To reboot v1, run maintenance.patch nodes=v1 reboot=yes" in " ".join(
        one for stage in report.stages for one in stage.warnings
    )
    assert on_v1(nr, BOOT) == before


def booted(nr: Nornir) -> None:
    """Without instances, the chain reboots the VM, which then returns to service. Second runs change nothing."""
    before = on_v1(nr, BOOT)
    well(drain_node(node="v1").run(nr))
    well(patch(nodes=["v1"], reboot=True).run(nr))  # its volumes have no substitute
    assert on_v1(nr, BOOT) != before
    well(add_node(node="v1").run(nr))
    assert well(patch(nodes=["v1"]).run(nr)).changed == ()
    assert well(deploy(horizon=False, timeout=WITHIN).run(nr)).changed == ()


def test_made_booted_from_attached_and_deleted(nr: Nornir) -> None:
    """An instance boots from a logical volume and writes to it. After the deletion, nothing of the volumes is left.

    The compute node gets newer packages meanwhile. It reboots only after its last instance was deleted.
    """
    on_v1(nr, SLOWLY)
    put_up(nr)
    server, root = boots(nr)
    data = comes_and_goes(nr, server, root)
    kept_from_booting(nr)
    gone(nr, [server], [root, data])
    assert on_v1(nr, LOOK, GROUP) == EMPTY
    booted(nr)
