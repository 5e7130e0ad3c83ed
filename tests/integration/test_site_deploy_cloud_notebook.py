"""The layout of the operators' notebook, by the command line of the machine itself. Later tests use what earlier ones created.

Containers take the places of controller1 and storage1, as one_host.py explains.
"""

from __future__ import annotations

import re
import shutil
from typing import TYPE_CHECKING

import pytest

from nornir_stack.cli.init.cloud_files import create_secrets
from nornir_stack.lab.host_system import run, wait_for
from tests import ROOT
from tests.integration.cloud_lab import LIBVIRT, NODE, TAPS, address, enter, mask_controller_services, well
from tests.integration.cluster_lab import measured
from tests.integration.one_host import (
    FOLDER,
    VIRTUAL_IP,
    User,
    answers_ping,
    connect_containers,
    debian_mirror,
    prepare_machine,
    replace_vm,
)
from tests.unit.reports.browser import DESKTOP, open_browser

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from nornir_stack.lab import Lab

pytestmark = [
    pytest.mark.cloud,
    pytest.mark.filterwarnings("ignore::PendingDeprecationWarning"),
]
CONTROLLER, NAME = "172.16.99.11", "cloud1.internal"
CONTAINERS = ("controller1", "storage1")
NICS = {
    "host1": {"to-control": "control", "to-data": "data", "to-public": "public", "eno2": "cable"},
    "controller1": {"eth0": "control", "eth1": "data", "eth2": "public"},
    "storage1": {"eth0": "control", "eth1": "data"},
    "host2": {"data1": "cable"},
}
PAGE = ROOT / "docs/how-to/notebook-cloud.md"
SECOND_INSTANCE = "instance2: {{groups: [instance], data: {{instance: {{address: 10.1.0.12, floating_ip: {}}}}}}}\n"


@pytest.fixture(scope="module")
def user(boot: Callable[..., Lab]) -> Iterator[User]:
    """Install nornir-stack on the machine, and copy the example with the addresses, keys and image of the lab."""
    lab = boot(*NICS, image=dict.fromkeys((*CONTAINERS, "host2"), "cloud"), nics=NICS)
    user = User(lab)
    with debian_mirror(lab):
        prepare_machine(lab)
        public_key = create_secrets(user.folder / "secrets")
        shutil.copytree(ROOT / "inventory/notebook-cloud", user.folder / "inventory")
        for file in (user.folder / "inventory").iterdir():
            text = file.read_text().replace("~/.config/notebook-cloud", f"/{FOLDER}/secrets")
            text = text.replace("inventory/notebook-cloud", f"/{FOLDER}/inventory")
            text = re.sub(r"ssh-ed25519 .*", public_key, text)
            text = re.sub(r"203\.0\.113\.(\d+)", lambda found: user.public(int(found[1]) - 8), text)
            file.write_text(text.replace("/29", "/28").replace("interface: eno1", "interface: host0"))
        user.edit("defaults", {"workers: 2": "workers: 1"})
        user.edit("hosts", {"memory: 6G": "memory: 5G", "memory: 2G": "memory: 1G"})
        user.edit("hosts", {"openvswitch-switch]": "openvswitch-switch, ovn-host]"})  # saves the emulated network1 five minutes
        user.fit_to_lab()
        user.edit("defaults", {"    workers:": "    compute_driver: qemu\n    workers:"})
        # Unlike the VM, its container has a NIC in the lab's network, where it would answer ARP.
        run("ip", "route", "add", user.public(VIRTUAL_IP), "via", address(lab, "host1"))
        yield user


def test_the_vms_answer(user: User) -> None:
    """An empty Debian gets libvirt and three VMs. A VM has its whole disk, a name server, a way to Debian's mirror, and IPv6."""
    user.edit("defaults", {"    main:": "    six: {cidr: 'fd00:6::/64'}\n    main:", "#search_domains": "search_domains"})
    six = {"        data: {bridge": "        six: {address: 'fd00:6::1'}\n        data: {bridge"}
    user.edit("hosts", {**six, "data: 172.16.99.13}": "data: 172.16.99.13, six: 'fd00:6::13'}"})
    report = well(user.run("vm.deploy timeout=1200"))
    measured(f"vm.deploy: {report.duration:.0f} s")
    script = "df -BG --output=size / | tail -n 1; vgs --noheadings -o vg_name; /usr/lib/apt/apt-helper download-file"
    script += " http://deb.debian.org/debian/dists/trixie/InRelease /tmp/release >&2"
    script += " && ping -c 1 -w 30 fd00:6::1 >&2 && grep -q '^search example.net' /etc/resolv.conf"
    size, group = user.ssh("root@192.168.10.13", script, jump=True).split()
    assert (int(size.removesuffix("G")) > 90, group) == (True, "cinder-volumes")


def test_an_instance_answers_on_its_floating_ip(user: User) -> None:
    """The machine runs the instance next to its VMs. Nova keeps their memory free. The host key is known before the first login."""
    mask_controller_services(user.lab, "storage1")
    replace_vm(user.lab, "controller1", ("control", "data", "users"))
    replace_vm(user.lab, "storage1", ("control", "data"))
    connect_containers(user.lab)
    volumes = "    storage:\n      volume_groups:\n        cinder-volumes: {devices: [/dev/disk/by-id/virtio-cinder]}\n"
    user.edit("hosts", {volumes: "", "volume_group: cinder-volumes": "volume_group: cinder-volumes, backend: fake"})
    report = well(user.run("site.deploy_cloud"))
    measured(f"site.deploy_cloud: {report.duration:.0f} s")
    assert answers_ping(user.public(6))
    assert user.ssh(f"debian@{user.public(6)}", "uname -n") == "instance1\n"
    assert "reserved_host_memory_mb = 9216" in enter(user.lab, "host1", "cat /etc/nova/nova-compute.conf")


def test_the_second_run_changes_nothing(user: User) -> None:
    """The inventory and the cloud agree."""
    assert well(user.run("site.deploy_cloud")).changed == ()
    assert user.type(f"cd /{FOLDER} && nornir-stack inventory sync") == 0


def test_horizon_the_console_and_swift_in_a_browser(user: User, tmp_path: Path) -> None:
    """At the public virtual IP, admin logs in with the password in secrets/, and sees the instance and its screen."""
    with open_browser(f"--host-resolver-rules=MAP {NAME} {user.public(VIRTUAL_IP)}", "--no-proxy-server") as browser:
        page = browser.new_page(**DESKTOP, ignore_https_errors=True)
        page.set_default_timeout(120_000)
        page.goto(f"https://{NAME}/horizon/auth/login/")
        page.fill("#id_username", "admin")
        page.fill("#id_password", (user.folder / "secrets/admin").read_text().strip())
        page.click("#loginBtn")
        # Horizon starts in any project of the user.
        switch = page.locator("a[href*='/auth/switch/']", has_text="main").first.get_attribute("href")
        page.goto(f"https://{NAME}{switch}")
        page.goto(f"https://{NAME}/horizon/project/instances/")
        page.get_by_role("link", name="instance1").click()
        page.get_by_role("link", name="Console", exact=True).click()
        page.frame_locator("#console_embed").locator("canvas").wait_for()
        page.screenshot(path=tmp_path / "console.png")
        assert page.goto(f"https://{NAME}:8443/info").json()["s3api"]


def read_block(language: str) -> str:
    """Return the page's only block in this language."""
    (block,) = re.findall(rf"^```{language}\n(.*?)^```$", PAGE.read_text(), re.MULTILINE | re.DOTALL)
    return str(block)


def reaches_controller(lab: Lab, node: str) -> bool:
    return lab.enter(node, "ping", "-c", "1", "-w", "3", CONTROLLER).returncode == 0


def test_a_spare_nic_joins_the_network_data(user: User) -> None:
    """After the commands of the page, a second machine reaches the controller."""
    enter(user.lab, "host2", NODE, "172.16.99.2")
    assert not reaches_controller(user.lab, "host2")
    enter(user.lab, "host1", read_block("sh"))
    wait_for(lambda: reaches_controller(user.lab, "host2"), 60, "an answer of the controller")


def test_all_returns_after_a_power_cut(user: User) -> None:
    """The VMs, the services and the instance start without a command, and are as declared."""
    user.lab.kill(*NICS)
    user.lab.start(*NICS)
    connect_containers(user.lab)
    wait_for(lambda: answers_ping(user.public(6)), 1200, "an answer of the instance")
    wait_for(lambda: user.ssh(f"debian@{user.public(6)}", "uname -n") == "instance1\n", 600, "a login to the instance")
    assert well(user.run("site.deploy_cloud")).changed == ()


def test_a_second_machine_runs_an_instance(user: User) -> None:
    """The spare NIC has come back after the power cut. The new node has the most free memory, so it gets the next instance."""
    lab, login = user.lab, address(user.lab, "host2")
    enter(lab, "host1", "ethtool -K eno2 tx off")  # Open vSwitch in userspace does not complete checksums.
    enter(lab, "host2", "systemctl start openvswitch-switch")
    wait_for(lambda: reaches_controller(lab, "host2"), 60, "an answer of the controller")
    enter(lab, "host2", LIBVIRT)
    enter(lab, "host2", TAPS)
    public_key = enter(lab, "host1", "cp $1 /root/.ssh/id_ed25519 && ssh-keygen -y -f $1", f"/{FOLDER}/secrets/id_ed25519")
    enter(lab, "host2", 'echo "$1" >>/root/.ssh/authorized_keys', public_key)
    enter(lab, "host1", 'ssh-keyscan "$1" >>/root/.ssh/known_hosts', login)
    host = read_block("yaml").replace("192.0.2.12", login)
    user.edit("hosts", {"cloud1: #": f"{host}{SECOND_INSTANCE.format(user.public(5))}cloud1: #"})

    well(user.run("nova.add_node node=host2"))
    well(user.run("nova.deploy_instances"))
    assert len(enter(lab, "host2", "virsh list --name").split()) == 1
    assert user.ssh(f"debian@{user.public(5)}", "uname -n") == "instance2\n"
