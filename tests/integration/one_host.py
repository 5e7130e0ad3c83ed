"""The machine of a cloud in the lab: an empty Debian 13 that emulates its VMs and instances.

An emulated VM needs hours to install OpenStack. So a container takes the place of a VM after that has answered by SSH. It gets the
name, the addresses and the keys from the VM's seed disk, and is connected to the machine's bridges. This machine is outside of the
cloud: it reaches only the machine and the public addresses.
"""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
from contextlib import contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING

from nornir_stack.cli.init.cloud_files import IMAGE_URL
from nornir_stack.lab.debian_files import apt_sources
from nornir_stack.lab.host_system import run, wait_for
from nornir_stack.lab.images import MIRROR_URL, bootstrap, cached_build
from nornir_stack.reports.report import Report
from nornir_stack.tasks.vm.guest.names_and_macs import mac_of
from nornir_stack.tasks.vm.images import BASE_PACKAGES
from tests import ROOT
from tests.integration.cloud_lab import TAPS, address, enter
from tests.own_python import copy_python
from tests.vm.image import write_disk
from tests.vm.qemu import EMULATION_PARAMETERS, KERNEL_PARAMETERS

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

    from nornir_stack.lab import Lab

FOLDER = "root/my-cloud"
NICS = {
    "host1": {"to-control": "control", "to-data": "data", "to-public": "public"},
    "control1": {"eth0": "control", "eth1": "data", "eth2": "public", "eth3": "public"},
}
VIRTUAL_IP, FLOATING_IP = 2, 14  # of the public addresses
IMAGE, IMAGE_SOURCE = "/srv/image", "http://127.0.0.1:8000/disk.qcow2"
# Open vSwitch in userspace does not complete checksums, so the instance must.
NO_OFFLOAD = "virtio_net.csum=0 virtio_net.gso=0"
KERNEL_CMDLINE = f"root=/dev/vda rw {KERNEL_PARAMETERS} {EMULATION_PARAMETERS} no_timer_check {NO_OFFLOAD}"
# The instance needs no locale and no package index, and only the config drive of cloud-init's sources.
CLOUD_INIT = """datasource_list: [ConfigDrive]
locale: false
package_update: false
"""
_INSTALL = f"""
set -e
PIP_NO_INDEX=1 PIP_FIND_LINKS=/root/wheels /root/checkout/scripts/install libvirt openstack tempest
systemd-run --quiet python3.15 -m http.server --bind 127.0.0.1 --directory {IMAGE}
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
until ip link show br-control && ip link show br-public && ip address show br-data | grep -q 172.16.99.1/; do sleep 0.2; done
ip link set to-control master br-control up
ip link set to-data master br-data up
if ip link show to-public; then ip link set to-public master br-public up && ethtool -K to-public tx off; fi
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
# The public address answers instances directly, so its packets reach Open vSwitch without passing the machine.
_COMPLETE_CHECKSUMS = """
set -e
dpkg -i /srv/mirror/ethtool_*.deb
ethtool -K eth3 tx off
"""
_TAKE_OVER = r"""
set -e
tar -x -f /root/files.tar -C / --no-same-owner
for nic in $(seq 0 "$1"); do sed -i "s/^PermanentMAC.*/Name=eth$nic/" /etc/systemd/network/10-nic$nic.network; done
sed -i /^Gateway/d /etc/systemd/network/10-host0.network
ip route del default
systemctl restart systemd-networkd ssh
"""
# Open vSwitch in userspace sends the packets of a tunnel only from one of its own bridges, and leaves its NICs to the kernel too.
TUNNEL_END = r"""
set -e
systemctl enable --now openvswitch-switch
ovs-vsctl add-br br-data -- set bridge br-data datapath_type=netdev -- add-port br-data eth1
cd /etc/systemd/network
sed -i 's/^Name=eth1/Name=br-data/' 10-nic1.network
printf '[Match]\nName=eth1 eth2\n[Link]\nARP=no\n[Network]\nLinkLocalAddressing=no\n' >05-ports.network
networkctl reload
networkctl reconfigure eth1 eth2 br-data
"""
OPENSTACK = f"""
export OS_CLIENT_CONFIG_FILE=/{FOLDER}/inventory/access/clouds.yaml
exec openstack --os-cloud my-cloud --os-project-name main --os-password "$(cat /{FOLDER}/secrets/admin)" "$@"
"""


@dataclass(frozen=True)
class User:
    """A user who is logged in to the machine as root."""

    lab: Lab

    @property
    def folder(self) -> Path:
        """The folder that `init` wrote."""
        return self.lab.container("host1").root / FOLDER

    def public(self, number: int) -> str:
        """Return one of the 16 public addresses. They are in the lab's network, and the machine answers for them by proxy ARP."""
        return str(self.lab.spec.network[64 + number])

    def type(self, line: str) -> int:
        """Run a command line, and return its exit code."""
        return subprocess.run([*self.lab.ssh_command("host1"), line], check=False, stdin=subprocess.DEVNULL).returncode

    def run(self, words: str) -> Report:
        self.type(f"cd /{FOLDER} && rm -f report.json && nornir-stack run {words} --json report.json")
        return Report.from_json((self.folder / "report.json").read_text())

    def edit(self, name: str, changes: dict[str, str]) -> None:
        file = self.folder / "inventory" / f"{name}.yaml"
        text = file.read_text()
        for old, new in changes.items():
            assert old in text, old
            text = text.replace(old, new)
        file.write_text(text)

    def fit_to_lab(self) -> None:
        """Give the inventory the lab's image, and what slow VMs need."""
        files = (IMAGE_SOURCE, f"kernel: {IMAGE}/vmlinuz", f"initrd: {IMAGE}/initrd.img", f"kernel_cmdline: {KERNEL_CMDLINE}")
        self.edit("hosts", {IMAGE_URL: "\n          ".join(files), "9.9.9.9": self.public(1)})  # no request leaves the lab
        self.edit("groups", {"        client_keys:": "        connect_timeout: 120\n        client_keys:"})
        self.edit("groups", {"      hypervisor: host1": "      hypervisor: host1\n      cpus: 1"})
        hosts = self.folder / "inventory/hosts.yaml"
        hosts.write_text(re.sub(r" +cpus: .*\n", "", hosts.read_text()))  # `init` writes it on a small machine

    def ssh(self, login: str, script: str, *, jump: bool = False) -> str:
        """Run a script by OpenSSH, which must know the host key. Return its output, or '' if it fails."""
        options = [
            f"UserKnownHostsFile={self.folder}/inventory/known_hosts",
            "StrictHostKeyChecking=yes",
            "ConnectTimeout=60",
        ]
        options += [f"ProxyCommand={' '.join(self.lab.ssh_command('host1'))} -W %h:%p"] if jump else []
        ssh = ["ssh", "-F", "none", "-i", f"{self.folder}/secrets/id_ed25519", *(f"-o{one}" for one in options)]
        done = subprocess.run([*ssh, login, script], check=False, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True)
        return "" if done.returncode else done.stdout


def answers_ping(target: str) -> bool:
    return subprocess.run(["ping", "-q", "-c", "1", "-w", "30", target], check=False).returncode == 0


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
    copy_python(root)
    download = (sys.executable, "-m", "pip", "download", "--quiet", "--dest", str(root / "root/wheels"))
    run(
        *download,
        "--only-binary=:all:",
        f"{root}/root/checkout[openstack,tempest]",
        "setuptools",
        "wheel",
    )
    run(*download, "--no-deps", "--no-binary=libvirt-python", "libvirt-python")
    enter(lab, "host1", _INSTALL)


def replace_vm(lab: Lab, name: str, networks: Sequence[str], machine: str = "host1") -> None:
    """Unplug a VM from its networks, and give its container its identity."""
    enter(lab, machine, "apt-get install -y --no-install-recommends openvswitch-switch ethtool")
    for mac in (mac_of(name, network) for network in networks):
        enter(lab, machine, 'virsh domif-setlink "$1" "$2" down && virsh domif-setlink "$1" "$2" down --config', name, mac)
    (seed,) = (lab.container(machine).root / "var/lib/libvirt/images").glob(f"{name}-seed*")
    run("mcopy", "-i", str(seed), "::files.tar", str(lab.container(name).root / "root"))
    enter(lab, name, _TAKE_OVER, str(len(networks) - 1))


def connect_containers(lab: Lab) -> None:
    """Connect the containers to the bridges of the machine, until its next boot."""
    enter(lab, "host1", _CONNECT)
    if any(host.name == "control1" for host in lab.spec.hosts):
        enter(lab, "control1", _COMPLETE_CHECKSUMS)


@contextmanager
def new_user(lab: Lab, *options: str) -> Iterator[User]:
    """Install nornir-stack on the machine, run `init --cloud` there, and add the lab's image to the inventory."""
    user = User(lab)
    answers = (f"--public-addresses {user.public(0)}/28 --uplink proxy_arp --memory 16 --disk 30", *options)
    with debian_mirror(lab):
        prepare_machine(lab)
        assert user.type(f"nornir-stack init /{FOLDER} --cloud {' '.join(answers)}") == 0
        user.fit_to_lab()
        # Unlike the VM, its container has a NIC in the lab's network. It would answer ARP there, and users would bypass the machine.
        run("ip", "route", "add", user.public(VIRTUAL_IP), "via", address(lab, "host1"))
        yield user


def replace_control_vm(user: User) -> None:
    """Let the container take the place of the running control VM."""
    replace_vm(user.lab, "control1", ("control", "data", "public", "users"))
    enter(user.lab, "control1", TUNNEL_END)
    # `vm.deploy` would not find the NIC of a container. Neutron's step creates this bridge too.
    defaults = user.folder / "inventory/defaults.yaml"
    defaults.write_text(defaults.read_text().replace("      bridge: br-ex\n", ""))
    connect_containers(user.lab)


def openstack(user: User, line: str) -> str:
    """Run the command `openstack` on the machine, with the file that the deployment wrote for users."""
    return enter(user.lab, "host1", OPENSTACK, *line.split())


def in_instance(user: User, script: str) -> str:
    return user.ssh(f"debian@{user.public(FLOATING_IP)}", script)


def install_client(user: User) -> None:
    enter(user.lab, "host1", "apt-get install -y --no-install-recommends python3-openstackclient")


def write_known_data(user: User) -> None:
    """Attach a new volume to the instance, and write a line to it and to the instance's disk."""
    install_client(user)
    openstack(user, "volume create --size 1 data")
    wait_for(lambda: openstack(user, "volume show data -f value -c status") == "available\n", 300, "the volume")
    openstack(user, "server add volume instance1 data")
    write = (
        "test -b /dev/vdb && echo on the volume | sudo dd of=/dev/vdb conv=fsync && echo on the disk >kept && sync && echo done"
    )
    wait_for(lambda: in_instance(user, write) == "done\n", 300, "a write to the volume")
