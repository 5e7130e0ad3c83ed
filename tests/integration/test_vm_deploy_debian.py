"""`vm.deploy` on a real libvirt, with two VMs that run Debian."""

from __future__ import annotations

import os
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.commands import sh
from nornir_stack.lab.host_system import slowdown_factor
from nornir_stack.lab.keys import create_key_pair
from nornir_stack.node import Node
from nornir_stack.tasks.vm.deploy import deploy
from nornir_stack.tasks.vm.guest.names_and_macs import mac_of
from nornir_stack.tasks.vm.hotplug import attach_disk, detach_disk, detach_nic
from nornir_stack.tasks.vm.libvirt_xml.domain import disk_targets, macs_of
from nornir_stack.tasks.vm.migrate import migrate
from nornir_stack.tasks.vm.teardown import teardown
from tests.integration.hypervisors import BRIDGE, CONTROL, EXTERNAL, Site, problem, sockets, token_in
from tests.integration.libvirtd import reason_against

if TYPE_CHECKING:
    from nornir.core.task import Task

    from nornir_stack.results.task_result import Result

pytestmark = pytest.mark.skipif(bool(reason_against()), reason=reason_against())
# images are built once and kept, like the images of the lab
IMAGES = Path(os.environ.get("NORNIR_STACK_CACHE") or "/var/cache/nornir-stack") / "images"
WITHIN = 1500.0 * slowdown_factor()


def declared(folder: Path, sockets_: dict[str, Path]) -> Site:
    """Return two hypervisors. The first has a storage VM and a network VM with 384 MiB each, on two networks."""
    images = {"debian": {"packages": ["lvm2", "nfs-kernel-server", "openvswitch-switch"]}}
    own: dict[str, dict[str, Any]] = {
        "control": {"bridge": f"{BRIDGE}-control", "address": f"{CONTROL}.1", "dhcp": True},
        "external": {"mode": "nat", "bridge": f"{BRIDGE}-ext", "address": f"{EXTERNAL}.1"},
        "external2": {"bridge": f"{BRIDGE}-ext2"},
    }
    shared = {name: {"mode": "bridge", "bridge": each["bridge"]} for name, each in own.items()}
    hypervisors = {
        name: {
            "networks": networks,
            "pools": {"default": {"path": str(folder / f"{name}-pool")}, "images": {"path": str(IMAGES)}},
            "images": images if name == "hv1" else {},  # both use the same folder, so one hypervisor builds the images
            "image_pool": "images",
        }
        for name, networks in (("hv1", own), ("hv2", shared))
    }
    authorized = create_key_pair(folder / "id").strip()
    common = {"hypervisor": "hv1", "cpus": 1, "memory": "384M", "disk": "2G", "authorized_keys": [authorized]}
    group = {"devices": ["/dev/disk/by-id/virtio-cinder"], "volumes": {"glance": "200M"}}
    vms = {
        "storage1": {
            "vm": {
                **common,
                "disks": {"cinder": "1G"},
                "networks": {"control": f"{CONTROL}.11", "external": f"{EXTERNAL}.11"},
            },
            "storage": {"volume_groups": {"cinder-volumes": group}, "nfs_exports": {"/srv": {"clients": [f"{CONTROL}.0/24"]}}},
        },
        "network1": {"vm": {**common, "networks": {"control": f"{CONTROL}.12", "external": f"{EXTERNAL}.12"}}},
    }
    return Site(folder, sockets_, hypervisors, vms, key=str(folder / "id"))


def looked(task: Task, *, line: str) -> Result[str]:
    """Run a script in a VM, and return what it prints."""
    node = Node(task)
    return node.result(node.read(sh(line, label="a script of the test")).text)


# Wait until systemd-networkd reports whether it manages the link. Only then has it processed the link.
BY_HAND = """
set -e
ip link add link eth0 name byhand type vlan id 9
ip link set dev byhand up
until networkctl --no-legend list byhand | grep -Eq 'unmanaged|configured'; do sleep 0.2; done
networkctl --no-legend list byhand
ip -o -4 address show dev byhand
ip link delete dev byhand
"""


def in_vm(site: Site, name: str, line: str) -> str:
    report = site.task(name, looked, line=line)
    assert not report.exit_code, problem(report)
    return str(report.value(looked, name))


DISKS = "cat /sys/block/vd*/serial"


def devices(site: Site, name: str) -> tuple[set[str], set[str]]:
    """Return the serials of a running VM's disks, and the networks of its NICs."""
    with site.libvirt("hv1") as link:
        xml = link.lookupByName(name).XMLDesc()
    return set(disk_targets(xml)), set(macs_of(xml).values())


def attach_and_detach(site: Site) -> None:
    """Detached disks and NICs disappear in libvirt and in the VM, which still runs."""
    extra = {"vm": "storage1", "disk": "extra"}
    plugged = site.task("hv1", attach_disk, **extra, size="16M")
    assert plugged.value(attach_disk, "hv1") == "/dev/disk/by-id/virtio-extra", problem(plugged)
    in_vm(site, "storage1", f"until {DISKS} | grep -q extra; do sleep 0.2; done")
    volume = site.folder / "hv1-pool" / "storage1-extra.qcow2"
    assert volume.exists()
    token = token_in(problem(site.task("hv1", detach_disk, **extra, delete=True)))
    taken = site.task("hv1", detach_disk, **extra, delete=True, confirm=token)
    assert taken.value(detach_disk, "hv1"), problem(taken)
    assert (devices(site, "storage1")[0], volume.exists()) == ({"root", "cinder", "seed"}, False)
    assert "extra" not in in_vm(site, "storage1", DISKS)

    del site.vms["network1"]["vm"]["networks"]["external2"]
    taken = site.task("hv1", detach_nic, vm="network1", network="external2")
    assert taken.value(detach_nic, "hv1"), problem(taken)
    assert devices(site, "network1")[1] == {"control", "external"}
    assert "eth2" not in in_vm(site, "network1", "ls /sys/class/net").split()


def test_deploy_migrate_and_teardown(tmp_path: Path) -> None:
    """A second run changes nothing, a NIC is attached while the VM runs, and a migrated VM keeps its addresses."""
    with sockets(tmp_path / "libvirt", "hv1", "hv2") as found:
        site = declared(tmp_path, found)
        first = site.run(deploy(timeout=WITHIN))
        assert not first.exit_code, problem(first)
        before = site.told("hv1")
        second = site.run(deploy(timeout=WITHIN))
        assert (second.changed, site.told("hv1")) == ((), before), problem(second)
        assert in_vm(site, "storage1", "vgs --noheadings -o vg_name") == "cinder-volumes"

        assert f"/srv  {CONTROL}.0/24(sync,wdelay,hide,no_subtree_check" in in_vm(site, "storage1", "exportfs -s")
        in_vm(site, "network1", f"mount -t nfs {CONTROL}.11:/srv /mnt")
        assert in_vm(site, "network1", "findmnt -n -o FSTYPE,SOURCE /mnt").split() == ["nfs4", f"{CONTROL}.11:/srv"]
        in_vm(site, "network1", "umount /mnt")

        # A VLAN has the MAC address of its NIC. The file of the NIC must not match it.
        said = in_vm(site, "network1", BY_HAND)
        assert ("unmanaged" in said, "inet" in said) == (True, False)

        boot = in_vm(site, "network1", "cat /proc/sys/kernel/random/boot_id")
        site.vms["network1"]["vm"]["networks"]["external2"] = None
        third = site.run(deploy(timeout=WITHIN))
        assert not third.exit_code, problem(third)
        assert in_vm(site, "network1", "cat /proc/sys/kernel/random/boot_id") == boot
        assert in_vm(site, "network1", "ovs-vsctl list-ports br-ex2") == "eth2"
        assert mac_of("network1", "external2") in in_vm(site, "network1", "cat /etc/systemd/network/20-external2.network")
        assert in_vm(site, "network1", "ovs-appctl dpif/show").startswith("system@ovs-system")
        assert not site.run(deploy(timeout=WITHIN)).changed
        attach_and_detach(site)

        site.vms["network1"]["vm"]["hypervisor"] = "hv2"
        moved = site.run(migrate(vm="network1", timeout=WITHIN))
        assert not moved.exit_code, problem(moved)
        assert in_vm(site, "network1", "cat /proc/sys/kernel/random/boot_id") != boot
        assert f"{EXTERNAL}.12/24" in in_vm(site, "network1", "ip -br address")
        token = token_in(problem(site.run(migrate(vm="network1", timeout=WITHIN, confirm="?"))))
        gone = site.run(migrate(vm="network1", timeout=WITHIN, confirm=token))
        assert gone.changed, problem(gone)

        report = site.run(teardown(confirm=token_in(problem(site.run(teardown())))))
        assert not report.exit_code, problem(report)
        assert (site.told("hv1"), site.told("hv2")) == ("", "")
        assert not [*tmp_path.glob("hv?-pool/*")]
