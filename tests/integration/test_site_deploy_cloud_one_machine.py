"""The inventory of `init --cloud`, by the command line of the machine itself. Later tests use what earlier ones created.

A container takes the place of the control VM, as one_host.py explains.
"""

from __future__ import annotations

import socket
import ssl
import time
from typing import TYPE_CHECKING

import pytest

from nornir_stack.lab.host_system import wait_for
from tests.integration.cloud_lab import enter, well
from tests.integration.cluster_lab import measured
from tests.integration.one_host import (
    FOLDER,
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

pytestmark = [pytest.mark.cloud, pytest.mark.filterwarnings("ignore::PendingDeprecationWarning")]
NICS = {
    "host1": {"to-control": "control", "to-data": "data", "to-public": "public"},
    "control1": {"eth0": "control", "eth1": "data", "eth2": "public", "eth3": "public"},
}
NAME = "my-cloud.internal"
VIRTUAL_IP, FLOATING_IP = 2, 14  # of the public addresses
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


@pytest.fixture(scope="module")
def user(boot: Callable[..., Lab]) -> Iterator[User]:
    """Install nornir-stack on the machine, run `init --cloud` there, and add the lab's image to the inventory."""
    lab = boot(*NICS, image={"control1": "cloud"}, nics=NICS)
    user = User(lab)
    with debian_mirror(lab):
        prepare_machine(lab)
        assert (
            user.type(f"nornir-stack init /{FOLDER} --cloud --public-addresses {user.public(0)}/28 --memory 16 --disk 30") == 0
        )
        user.fit_to_lab()
        yield user


def openstack(user: User, line: str) -> str:
    """Run the command `openstack` on the machine, with the file that the deployment wrote for users."""
    return enter(user.lab, "host1", OPENSTACK, *line.split())


def in_instance(user: User, script: str) -> str:
    return user.ssh(f"debian@{user.public(FLOATING_IP)}", script)


def test_a_machine_without_kvm_is_refused(user: User) -> None:
    """The run changes nothing, and names the setting for a trial."""
    report = user.run("site.deploy_cloud")
    assert (report.changed, "openstack: compute_driver: qemu" in report.to_json()) == ((), True)
    user.edit("defaults", {"    workers:": "    compute_driver: qemu\n    workers:"})


def test_the_control_vm_answers(user: User) -> None:
    """An empty Debian gets libvirt and the VM, with its whole disk and its four NICs."""
    report = well(user.run("vm.deploy timeout=1200"))
    measured(f"vm.deploy: {report.duration:.0f} s")
    size, *nics = user.ssh(
        "root@192.168.10.11", "df -BG --output=size / | tail -n 1; cd /sys/class/net; echo eth*", jump=True
    ).split()
    assert (int(size.removesuffix("G")) > 90, nics) == (True, list(NICS["control1"]))


def test_an_instance_boots_from_ceph(user: User) -> None:
    """It answers at its floating IP, and its host key is known before the first login. Nova keeps the memory of the VM free."""
    replace_vm(user.lab, "control1", ("control", "data", "public", "users"))
    enter(user.lab, "control1", TUNNEL_END)
    # `vm.deploy` would not find the NIC of a container. Neutron's step creates this bridge too.
    user.edit("defaults", {"      bridge: br-ex\n": ""})
    connect_containers(user.lab)
    report = well(user.run("site.deploy_cloud"))
    measured(f"site.deploy_cloud: {report.duration:.0f} s")
    assert f"{NAME}. IN A {user.public(VIRTUAL_IP)}" in report.answer
    assert in_instance(user, "uname -n") == "instance1\n"
    assert "parent: images/" in enter(user.lab, "host1", 'rbd info "vms/$(rbd ls vms | grep _disk$)"')
    assert "reserved_host_memory_mb = 9216" in enter(user.lab, "host1", "cat /etc/nova/nova-compute.conf")


def test_the_second_run_changes_nothing(user: User) -> None:
    assert well(user.run("site.deploy_cloud")).changed == ()
    assert user.type(f"cd /{FOLDER} && nornir-stack inventory sync") == 0


def test_the_instance_writes_to_a_volume(user: User) -> None:
    enter(user.lab, "host1", "apt-get install -y --no-install-recommends python3-openstackclient")
    openstack(user, "volume create --size 1 data")
    wait_for(lambda: openstack(user, "volume show data -f value -c status") == "available\n", 300, "the volume")
    openstack(user, "server add volume instance1 data")
    write = (
        "test -b /dev/vdb && echo on the volume | sudo dd of=/dev/vdb conv=fsync && echo on the disk >kept && sync && echo done"
    )
    wait_for(lambda: in_instance(user, write) == "done\n", 300, "a write to the volume")


def test_users_need_no_tunnel(user: User, tmp_path: Path) -> None:
    """With the DNS record and the CA, admin logs in from outside of the machine, and sees the instance and its screen."""
    address = user.public(VIRTUAL_IP)
    trust = ssl.create_default_context(cafile=user.folder / "inventory/access/ca.pem")
    with socket.create_connection((address, 443), 60) as plain:
        trust.wrap_socket(plain, server_hostname=NAME).close()
    with open_browser(f"--host-resolver-rules=MAP {NAME} {address}", "--no-proxy-server") as browser:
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


def test_all_returns_after_a_silent_power_cut(user: User) -> None:
    """The VM, the clusters, Ceph and the instance start without a command, and the instance has its data."""
    began = time.monotonic()
    user.lab.disconnect(*NICS)
    user.lab.kill(*NICS)
    user.lab.start(*NICS)
    connect_containers(user.lab)
    wait_for(lambda: answers_ping(user.public(FLOATING_IP)), 1200, "an answer of the instance")
    read = "cat kept; sudo head -n 1 /dev/vdb"
    wait_for(lambda: in_instance(user, read) == "on the disk\non the volume\n", 600, "the data of the instance")
    measured(f"from the power cut to the data of the instance: {time.monotonic() - began:.0f} s")
    assert openstack(user, "server list -f value -c Status") == "ACTIVE\n"
    assert openstack(user, "volume list -f value -c Status") == "in-use\n"
    assert enter(user.lab, "host1", "virsh domstate control1").strip() == "running"
    assert well(user.run("site.deploy_cloud")).changed == ()
