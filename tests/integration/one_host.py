"""The machine of `init --cloud` in the lab: an empty Debian 13 that emulates its VMs and instances.

An emulated VM needs hours to install OpenStack. So two containers take the places of controller1 and storage1 after these VMs have
answered by SSH. They get the name, the addresses and the keys from the VM's seed disk, and are connected to the machine's bridges.
"""

from __future__ import annotations

import shutil
import subprocess
import sys
from contextlib import contextmanager
from typing import TYPE_CHECKING

from nornir_stack.lab.host_system import run
from nornir_stack.lab.images import MIRROR_URL, bootstrap, cached_build
from nornir_stack.tasks.vm.images import BASE_PACKAGES
from nornir_stack.tasks.vm.naming import mac_of
from nornir_stack.vm_image import apt_sources
from tests import ROOT
from tests.integration.cloud_lab import enter
from tests.integration.test_site_deploy_cloud_real_instance import CLOUD_INIT, TAPS
from tests.vm.image import write_disk

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from nornir_stack.lab import Lab

CONTAINERS = ("controller1", "storage1")
NICS = {
    "host1": {"to-control": "control", "to-data": "data"},
    **{name: {"eth0": "control", "eth1": "data"} for name in CONTAINERS},
}
IMAGE, IMAGE_SOURCE = "/srv/image", "http://127.0.0.1:8000/disk.qcow2"
# Open vSwitch in userspace does not complete checksums, so the instance must.
NO_OFFLOAD = "virtio_net.csum=0 virtio_net.gso=0"
_INSTALL = f"""
set -e
PIP_NO_INDEX=1 PIP_FIND_LINKS=/root/wheels /root/checkout/scripts/install libvirt openstack
systemd-run --quiet python3 -m http.server --bind 127.0.0.1 --directory {IMAGE}
"""
_MIRROR = MIRROR_URL.removeprefix("http://")
# Arguments: the line for /etc/hosts, and apt's sources. In a container, QEMU can use neither control groups nor namespaces.
_MACHINE = r"""
set -e
echo "$1" >>/etc/hosts
echo "$2" >/etc/apt/sources.list
mkdir /etc/libvirt
printf '%s\n' 'security_driver = "none"' 'cgroup_controllers = [ ]' 'namespaces = [ ]' 'remember_owner = 0' >/etc/libvirt/qemu.conf
"""
# This kernel does not have Open vSwitch. In userspace it sends the packets of a tunnel only from one of its own bridges, and does
# not complete checksums.
_CONNECT = r"""
set -e
until ip link show br-control && ip address show br-data | grep -q 172.16.99.1/; do sleep 0.2; done
ip link set to-control master br-control up
ip link set to-data master br-data up
ip link add to-tunnel type veth peer name tunnel
ip link set to-tunnel master br-data up
ip link set tunnel arp off up
ethtool -K to-tunnel tx off
ovs-vsctl --may-exist add-br br-tunnel -- set bridge br-tunnel datapath_type=netdev -- --may-exist add-port br-tunnel tunnel
ip address del 172.16.99.1/24 dev br-data
ip address add 172.16.99.1/24 dev br-tunnel
ip link set br-tunnel up
echo 1 >/proc/sys/net/ipv4/conf/br-data/arp_ignore
ip neigh flush all
"""
# The image has the controller's packages too, and other units would start them.
_TAKE_OVER = r"""
set -e
tar -x -f /root/files.tar -C / --no-same-owner
for nic in 0 1; do sed -i "s/^PermanentMAC.*/Name=eth$nic/" /etc/systemd/network/10-nic$nic.network; done
sed -i /^Gateway/d /etc/systemd/network/10-host0.network
ip route del default
[ "$(uname -n)" = controller1 ] || systemctl mask keystone mariadb rabbitmq-server
systemctl restart systemd-networkd ssh
"""


def instance_image() -> Path:
    """Build a Debian 13 with cloud-init, once. Return the folder with `disk.qcow2`, `vmlinuz` and `initrd.img`."""
    packages = (*BASE_PACKAGES, "cloud-init", "cloud-guest-utils", "netplan.io", "systemd-resolved")
    with cached_build("instance", "trixie", *packages) as (folder, new):
        if new is not None:
            tree = new / "tree"
            new.mkdir()
            bootstrap(tree, "trixie", packages)
            (tree / "etc/resolv.conf").unlink()
            (tree / "etc/resolv.conf").symlink_to("../run/systemd/resolve/stub-resolv.conf")
            (tree / "etc/cloud/cloud.cfg.d/99-trial.cfg").write_text(f"{CLOUD_INIT}ssh_genkeytypes: [ed25519]\n")
            for name in ("vmlinuz", "initrd.img"):
                shutil.copy(tree / name, new / name)
            write_disk(tree, new / "raw", free_mib=100)
            run("qemu-img", "convert", "-O", "qcow2", str(new / "raw"), str(new / "disk.qcow2"))
            shutil.rmtree(tree)
            (new / "raw").unlink()
    return folder


@contextmanager
def debian_mirror(lab: Lab) -> Iterator[None]:
    """Forward HTTP from the lab's gateway to Debian's mirror. The lab has no other way out."""
    listen = f"TCP-LISTEN:80,bind={lab.spec.gateway},fork,reuseaddr"
    with subprocess.Popen(["socat", listen, f"TCP:{_MIRROR}:80"], stderr=subprocess.DEVNULL) as socat:
        try:
            yield
        finally:
            socat.terminate()


def prepare_machine(lab: Lab) -> None:
    """Give the machine Debian's mirror, nornir-stack and the image for instances.

    Its VMs and instances get the mirror's address from libvirt's name server.
    """
    sources = "\n".join(apt_sources("trixie", f"{MIRROR_URL}/debian"))
    enter(lab, "host1", _MACHINE, f"{lab.spec.gateway} {_MIRROR}", sources)
    enter(lab, "host1", TAPS)
    root = lab.container("host1").root
    shutil.copytree(instance_image(), root / IMAGE[1:])
    shutil.copytree(ROOT, root / "root/checkout", symlinks=True, ignore=shutil.ignore_patterns(".*", "__pycache__", "tests"))
    download = (sys.executable, "-m", "pip", "download", "--quiet", "--dest", str(root / "root/wheels"))
    run(*download, "--python-version=3.13", "--only-binary=:all:", f"{root}/root/checkout[openstack]", "setuptools", "wheel")
    run(*download, "--no-deps", "--no-binary=libvirt-python", "libvirt-python")
    enter(lab, "host1", _INSTALL)


def replace_vms(lab: Lab) -> None:
    """Unplug controller1 and storage1, and connect their containers."""
    enter(lab, "host1", "apt-get install -y --no-install-recommends openvswitch-switch ethtool")
    for name in CONTAINERS:
        for mac in (mac_of(name, network) for network in ("control", "data")):
            enter(lab, "host1", 'virsh domif-setlink "$1" "$2" down && virsh domif-setlink "$1" "$2" down --config', name, mac)
        (seed,) = (lab.container("host1").root / "var/lib/libvirt/images").glob(f"{name}-seed*")
        run("mcopy", "-i", str(seed), "::files.tar", str(lab.container(name).root / "root"))
        enter(lab, name, _TAKE_OVER)
    connect_containers(lab)


def connect_containers(lab: Lab) -> None:
    """Connect the containers to the bridges of the machine, until its next boot."""
    enter(lab, "host1", _CONNECT)
