"""From `init --cloud` to a database cluster on instances, by the command line. Later tests use what earlier ones created.

one_host.py says which parts are real. This machine is outside of the cloud: it reaches only the machine and the floating IPs.
"""

from __future__ import annotations

import subprocess
import urllib.request
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING

import pymysql
import pytest

from nornir_stack.cli.cloud_inventory import IMAGE_URL
from nornir_stack.cli.main import main
from nornir_stack.execution.history import list_runs, read_report
from nornir_stack.lab.host_system import wait_for
from tests.integration.cloud_lab import address, enter, well
from tests.integration.cluster_lab import measured
from tests.integration.one_host import (
    CONTAINERS,
    NICS,
    connect_containers,
    debian_mirror,
    instance_image,
    prepare_machine,
    replace_vms,
)
from tests.integration.test_cloud_ovn import OFFERED
from tests.integration.test_hypervisor import served
from tests.unit.reports.browser import DESKTOP, open_browser
from tests.vm.qemu import EMULATION_PARAMETERS, KERNEL_PARAMETERS, free_port

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from nornir_stack.lab import Lab
    from nornir_stack.results import Report

pytestmark = [
    pytest.mark.cloud,
    pytest.mark.campaign("an hour and a half"),
    pytest.mark.filterwarnings("ignore::PendingDeprecationWarning"),
]
CONTROLLER = "172.16.99.11"
DATABASE = """
db:
  data:
    galera:
      {cluster_name: shop, network: main, buffer_pool_size: 128M, log_file_size: 48M, gcache_size: 32M, databases: [my_test_db],
       users: [{name: page, password: !secret 'file:SECRETS/admin', grants: [SELECT ON my_test_db.*]}]}
loadbalancer:
  data:
    loadbalancer:
      virtual_address: 10.1.0.20
      network: main
      keepalived: {virtual_router_id: 20, secret: !secret 'file:SECRETS/vrrp'}
      listeners: {reads: {port: 3307}}
web:
  data:
    web: {database: my_test_db, table: my_test_table, db_host: 10.1.0.20, db_port: 3307,
      user: page, password: !secret 'file:SECRETS/admin'}
"""


@dataclass(frozen=True)
class User:
    """A user in the folder that `init` wrote."""

    lab: Lab
    folder: Path

    def public(self, number: int) -> str:
        """Return one of the 16 public addresses. They are in the lab's network, and the machine answers for them by proxy ARP."""
        return str(self.lab.spec.network[64 + number])

    def run(self, *words: str) -> Report:
        main(["run", *words, "-i", str(self.folder / "inventory")])
        return read_report(list_runs()[-1])

    def edit(self, name: str, changes: dict[str, str]) -> None:
        file = self.folder / "inventory" / f"{name}.yaml"
        text = file.read_text()
        for old, new in changes.items():
            assert old in text, old
            text = text.replace(old, new)
        file.write_text(text)

    def ssh(self, login: str, script: str, *, jump: bool = False) -> str:
        """Run a script by OpenSSH, which must know the host key. Return its output, or '' if it fails."""
        options = [f"UserKnownHostsFile={self.lab.spec.state}/known_hosts", "StrictHostKeyChecking=yes", "ConnectTimeout=60"]
        options += [f"ProxyCommand={' '.join(self.lab.ssh_command('host1'))} -W %h:%p"] if jump else []
        ssh = ["ssh", "-F", "none", "-i", f"{self.folder}/secrets/id_ed25519", *(f"-o{one}" for one in options)]
        done = subprocess.run([*ssh, login, script], check=False, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True)
        return "" if done.returncode else done.stdout


@pytest.fixture(scope="module")
def user(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Iterator[User]:
    """Run `init --cloud`, and add the lab's keys and image to the inventory."""
    lab = boot(*NICS, image=dict.fromkeys(CONTAINERS, "cloud"), suite="trixie", nics=NICS, offered=OFFERED)
    prepare_machine(lab)
    user, image = User(lab, tmp_path_factory.mktemp("user") / "my-cloud"), instance_image()
    answers = ["--address", address(lab, "host1"), "--public-addresses", f"{user.public(0)}/28", "--memory", "16"]
    assert main(["init", str(user.folder), "--cloud", *answers]) == 0
    known = f"known_hosts: {lab.spec.state}/known_hosts"
    login = f"connection_options: {{ssh: {{extras: {{{known}, client_keys: [{lab.spec.state}/id_ed25519]}}}}}}"
    user.edit("defaults", {"username: root": f"username: root\n{login}"})
    user.edit("groups", {"        client_keys:": f"        {known}\n        connect_timeout: 120\n        client_keys:"})
    kernel = f"root=/dev/vda rw {KERNEL_PARAMETERS} {EMULATION_PARAMETERS} no_timer_check"
    with debian_mirror(lab), served(image) as url:
        files = (f"{url}/disk.qcow2", f"kernel: {image}/vmlinuz", f"initrd: {image}/initrd.img", f"kernel_cmdline: {kernel}")
        changes = {
            IMAGE_URL: "\n          ".join(files),
            "interface: eth0": "interface: host0",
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
    report = well(user.run("vm.deploy", "timeout=1200"))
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
    assert main(["inventory", "sync", "-i", str(user.folder / "inventory")]) == 0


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
        page.goto(f"https://{CONTROLLER}/horizon/auth/login/?next=/horizon/admin/instances/")
        page.fill("#id_username", "admin")
        page.fill("#id_password", (user.folder / "secrets/admin").read_text().strip())
        page.click("#loginBtn")
        page.get_by_role("link", name="instance1").click()
        page.get_by_role("link", name="Console", exact=True).click()
        page.frame_locator("#console_embed").locator("canvas").wait_for()
        page.screenshot(path=tmp_path / "console.png")
        assert page.goto(f"https://{CONTROLLER}:8443/info").json()["s3api"]


def test_a_database_cluster_on_instances(user: User) -> None:
    """Three members, and a load balancer on two of them. All answer at the floating IP of the virtual IP, also without one HAProxy."""
    virtual = f"virtual_floating_ip: {user.public(13)}"
    last = f"floating_ip: {user.public(14)}}}"
    more = [
        f"db2: {{groups: [instance, db, loadbalancer], data: {{instance: {{address: 10.1.0.12, {virtual}}}}}}}",
        "db3: {groups: [instance, db], data: {instance: {address: 10.1.0.13}}}",
    ]
    changes = {
        "groups: [instance]": "groups: [instance, db, loadbalancer, web]",
        last: "\n".join([f"{virtual}, {last}", *more]),
        "          dns:": "          allow_tcp: [80, 3307]\n          dns:",
    }
    user.edit("hosts", changes)
    (user.folder / "secrets/vrrp").write_text("vrrp1234")
    user.edit("groups", {"cloud: {}\n": "cloud: {}\n" + DATABASE.replace("SECRETS", str(user.folder / "secrets"))})
    for chain in ("neutron.deploy_projects", "nova.deploy_instances", "site.deploy_database"):
        measured(f"{chain}: {well(user.run(chain)).duration:.0f} s")
    assert well(user.run("site.deploy_database")).changed == ()

    def member() -> str:
        password = (user.folder / "secrets/admin").read_text().strip()
        with (
            suppress(pymysql.MySQLError),
            pymysql.connect(host=user.public(13), port=3307, user="page", password=password) as link,
        ):
            cursor = link.cursor()
            cursor.execute("SELECT @@wsrep_node_name")
            return str(cursor.fetchall()[0][0])
        return ""

    assert {member() for _ in range(6)} == {"instance1", "db2", "db3"}
    with urllib.request.urlopen(f"http://{user.public(14)}/", timeout=60) as page:
        assert b"wsrep_cluster_size" in page.read()
    for name in ("instance1", "db2"):  # one of them has the virtual IP
        assert main(["exec", "systemctl stop haproxy", "--limit", name, "-i", str(user.folder / "inventory")]) == 0
        wait_for(lambda: bool(member()), 120, f"an answer without the HAProxy of {name}")
        well(user.run("loadbalancer.deploy"))


def test_all_returns_after_a_power_cut(user: User) -> None:
    """The VMs, the services and the instance start without a command."""
    user.lab.kill(*NICS)
    user.lab.start(*NICS)
    connect_containers(user.lab)
    wait_for(lambda: answers_ping(user.public(14)), 1200, "an answer of the instance")
