"""From the installation to an instance, by the command line of the machine itself. Later tests use what earlier ones created.

one_host.py says which parts are real. This machine is outside of the cloud: it reaches only the machine and the floating IPs.
"""

from __future__ import annotations

import subprocess
from contextlib import ExitStack
from dataclasses import dataclass
from typing import TYPE_CHECKING

import pytest

from nornir_stack.cli.cloud_inventory import IMAGE_URL
from nornir_stack.lab.host_system import wait_for
from nornir_stack.results import Report
from tests.integration.cloud_lab import enter, well
from tests.integration.cluster_lab import measured
from tests.integration.one_host import (
    CONTAINERS,
    IMAGE,
    IMAGE_SOURCE,
    NICS,
    NO_OFFLOAD,
    connect_containers,
    debian_mirror,
    prepare_machine,
    replace_vms,
)
from tests.integration.test_site_deploy_cloud_ovn import OFFERED
from tests.unit.reports.browser import DESKTOP, open_browser
from tests.vm.qemu import EMULATION_PARAMETERS, KERNEL_PARAMETERS, free_port

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from nornir_stack.lab import Lab

pytestmark = [
    pytest.mark.cloud,
    pytest.mark.filterwarnings("ignore::PendingDeprecationWarning"),
]
CONTROLLER = "172.16.99.11"
FOLDER = "root/my-cloud"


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

    def ssh(self, login: str, script: str, *, jump: bool = False) -> str:
        """Run a script by OpenSSH, which must know the host key. Return its output, or '' if it fails."""
        options = [
            f"UserKnownHostsFile={self.folder.parent}/.ssh/known_hosts",
            "StrictHostKeyChecking=yes",
            "ConnectTimeout=60",
        ]
        options += [f"ProxyCommand={' '.join(self.lab.ssh_command('host1'))} -W %h:%p"] if jump else []
        ssh = ["ssh", "-F", "none", "-i", f"{self.folder}/secrets/id_ed25519", *(f"-o{one}" for one in options)]
        done = subprocess.run([*ssh, login, script], check=False, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True)
        return "" if done.returncode else done.stdout


@pytest.fixture(scope="module")
def user(boot: Callable[..., Lab]) -> Iterator[User]:
    """Install nornir-stack on the machine, run `init --cloud` there, and add the lab's image to the inventory."""
    lab = boot(*NICS, image=dict.fromkeys(CONTAINERS, "cloud"), nics=NICS, offered=OFFERED)
    user = User(lab)
    with debian_mirror(lab):
        prepare_machine(lab)
        assert user.type(f"nornir-stack init /{FOLDER} --cloud --public-addresses {user.public(0)}/28 --memory 16") == 0
        user.edit("groups", {"        client_keys:": "        connect_timeout: 120\n        client_keys:"})
        kernel = f"root=/dev/vda rw {KERNEL_PARAMETERS} {EMULATION_PARAMETERS} no_timer_check {NO_OFFLOAD}"
        files = (IMAGE_SOURCE, f"kernel: {IMAGE}/vmlinuz", f"initrd: {IMAGE}/initrd.img", f"kernel_cmdline: {kernel}")
        changes = {
            IMAGE_URL: "\n          ".join(files),
            "9.9.9.9": user.public(1),  # no request leaves the lab
            "openvswitch-switch]": "openvswitch-switch, ovn-host]",  # saves the emulated network1 five minutes
        }
        user.edit("hosts", changes)
        yield user


def answers_ping(target: str) -> bool:
    return subprocess.run(["ping", "-q", "-c", "1", "-w", "30", target], check=False).returncode == 0


def test_a_machine_without_kvm_is_refused(user: User) -> None:
    """The run changes nothing, and names the setting for a trial."""
    user.edit("groups", {"      hypervisor: host1": "      hypervisor: host1\n      cpus: 1"})
    report = user.run("site.deploy_cloud")
    assert (report.changed, "openstack: compute_driver: qemu" in report.to_json()) == ((), True)
    user.edit("defaults", {"    workers:": "    compute_driver: qemu\n    workers:"})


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
    replace_vms(user.lab)
    volumes = "    storage:\n      volume_groups:\n        cinder-volumes: {devices: [/dev/disk/by-id/virtio-cinder]}\n"
    user.edit("hosts", {volumes: "", "volume_group: cinder-volumes": "volume_group: cinder-volumes, backend: fake"})
    report = well(user.run("site.deploy_cloud"))
    measured(f"site.deploy_cloud: {report.duration:.0f} s")
    assert answers_ping(user.public(14))
    assert user.ssh(f"debian@{user.public(14)}", "uname -n") == "instance1\n"
    assert "reserved_host_memory_mb = 9216" in enter(user.lab, "host1", "cat /etc/nova/nova-compute.conf")


def test_the_second_run_changes_nothing(user: User) -> None:
    """The inventory and the cloud agree."""
    assert well(user.run("site.deploy_cloud")).changed == ()
    assert user.type(f"cd /{FOLDER} && nornir-stack inventory sync") == 0


def test_horizon_the_console_and_swift_in_a_browser(user: User, tmp_path: Path) -> None:
    """Through an SSH tunnel, admin logs in with the password in secrets/, and sees the instance and its screen."""
    *ssh, host = user.lab.ssh_command("host1")
    port = free_port()
    with subprocess.Popen([*ssh, "-qN", "-D", f"127.0.0.1:{port}", host]) as tunnel, ExitStack() as stack:
        stack.callback(tunnel.terminate)
        wait_for(lambda: subprocess.run(["nc", "-z", "127.0.0.1", str(port)], check=False).returncode == 0, 30, "the tunnel")
        proxy = {"server": f"socks5://127.0.0.1:{port}"}
        page = stack.enter_context(open_browser()).new_page(**DESKTOP, proxy=proxy, ignore_https_errors=True)
        page.set_default_timeout(120_000)
        page.goto(f"https://{CONTROLLER}/horizon/auth/login/")
        page.fill("#id_username", "admin")
        page.fill("#id_password", (user.folder / "secrets/admin").read_text().strip())
        page.click("#loginBtn")
        # Horizon starts in any project of the user.
        switch = page.locator("a[href*='/auth/switch/']", has_text="main").first.get_attribute("href")
        page.goto(f"https://{CONTROLLER}{switch}")
        page.goto(f"https://{CONTROLLER}/horizon/project/instances/")
        page.get_by_role("link", name="instance1").click()
        page.get_by_role("link", name="Console", exact=True).click()
        page.frame_locator("#console_embed").locator("canvas").wait_for()
        page.screenshot(path=tmp_path / "console.png")
        assert page.goto(f"https://{CONTROLLER}:8443/info").json()["s3api"]


def test_all_returns_after_a_power_cut(user: User) -> None:
    """The VMs, the services and the instance start without a command, and are as declared."""
    user.lab.kill(*NICS)
    user.lab.start(*NICS)
    connect_containers(user.lab)
    wait_for(lambda: answers_ping(user.public(14)), 1200, "an answer of the instance")
    wait_for(lambda: user.ssh(f"debian@{user.public(14)}", "uname -n") == "instance1\n", 600, "a login to the instance")
    assert well(user.run("site.deploy_cloud")).changed == ()
