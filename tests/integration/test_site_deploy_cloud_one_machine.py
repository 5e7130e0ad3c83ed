"""The inventory of `init --cloud`, by the command line of the machine itself. Later tests use what earlier ones created.

A container takes the place of the control VM, as one_host.py explains.
"""

from __future__ import annotations

import re
import socket
import ssl
import sys
import time
from typing import TYPE_CHECKING

import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks.maintenance.outage.resume_note import NOTE_FILE, UNIT, UNIT_FILE
from tests.integration import security_updates
from tests.integration.cloud_lab import address, enter, well
from tests.integration.cluster_lab import measured
from tests.integration.one_host import (
    FLOATING_IP,
    FOLDER,
    NICS,
    VIRTUAL_IP,
    User,
    answers_ping,
    connect_containers,
    in_instance,
    new_user,
    openstack,
    replace_control_vm,
    write_known_data,
)
from tests.integration.scans import SCANNER, neighbour
from tests.unit.reports.browser import DESKTOP, open_browser
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from nornir_stack.lab import Lab

pytestmark = [pytest.mark.cloud, pytest.mark.filterwarnings("ignore::PendingDeprecationWarning")]
NAME = "my-cloud.internal"
PRIVATE_ADDRESSES = ("192.168.10.1", "192.168.10.11", "172.16.99.1", "172.16.99.10", "172.16.99.11")


@pytest.fixture(scope="module")
def user(boot: Callable[..., Lab]) -> Iterator[User]:
    """Install nornir-stack on the machine, run `init --cloud` there, and add the lab's image to the inventory."""
    with new_user(boot(*NICS, image={"control1": "cloud"}, nics=NICS)) as user:
        yield user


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
    (declared,) = re.findall(r"(?m)^      disk: (\d+)G # also for objects", (user.folder / "inventory/hosts.yaml").read_text())
    assert (int(size.removesuffix("G")) > 0.9 * int(declared), nics) == (True, list(NICS["control1"]))


def test_an_instance_boots_from_ceph(user: User) -> None:
    """It answers at its floating IP, and its host key is known before the first login. Nova keeps the memory of the VM free."""
    replace_control_vm(user)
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
    write_known_data(user)


def test_users_need_no_tunnel(user: User, tmp_path: Path) -> None:
    """With the DNS record and the CA, admin logs in from outside of the machine, and sees the instance and its screen."""
    public = user.public(VIRTUAL_IP)
    trust = ssl.create_default_context(cafile=user.folder / "inventory/access/ca.pem")
    with socket.create_connection((public, 443), 60) as plain:
        trust.wrap_socket(plain, server_hostname=NAME).close()
    with open_browser(f"--host-resolver-rules=MAP {NAME} {public}", "--no-proxy-server") as browser:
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


def scan(user: User, *, all_ports: bool) -> dict[str, set[str]]:
    """Return what answers an instance and a neighbour. Without `all_ports`, try those at which a program listens."""
    ports = "1-65535"
    if not all_ports:
        lines = [line for host in NICS for line in enter(user.lab, host, "ss -Hltn").splitlines()]
        ports = ",".join({line.split()[3].rpartition(":")[2] for line in lines})
    machine = address(user.lab, "host1")
    words = [ports, machine, user.public(1), user.public(VIRTUAL_IP), *PRIVATE_ADDRESSES]
    with neighbour(user.lab, router=machine) as run_there:
        from_neighbour = run_there(sys.executable, str(SCANNER), *words)
    from_instance = in_instance(user, f"sudo python3 - {' '.join(words)} <<'END'\n{SCANNER.read_text()}END")
    return {"instance": set(from_instance.split()), "neighbour": set(from_neighbour.split())}


def only_https(user: User) -> dict[str, set[str]]:
    """The machine's address in the lab is a private one, so instances do not reach its SSH."""
    https = {f"{user.public(VIRTUAL_IP)}:{port}" for port in (80, 443, 8443)}
    return {"instance": https, "neighbour": {*https, f"{address(user.lab, 'host1')}:22"}}


def test_a_scan_finds_only_https_and_ssh(user: User) -> None:
    """The neighbour has routes to the private networks. The instance does not reach the machine's LAN either."""
    began = time.monotonic()
    assert scan(user, all_ports=True) == only_https(user)
    measured(f"two scans of all ports: {time.monotonic() - began:.0f} s")
    assert (
        in_instance(user, f"timeout 20 bash -c ': </dev/tcp/{user.lab.spec.gateway}/80' 2>/dev/null || echo closed")
        == "closed\n"
    )
    assert "from other hosts and the network of instances" in well(user.run("maintenance.audit")).to_json()


def test_the_rules_survive_nftables(user: User) -> None:
    """Debian's file flushes all tables, also those of libvirt. The control VM still has its way out."""
    for host in NICS:
        enter(user.lab, host, "systemctl start nftables && systemctl restart nftables")
    assert scan(user, all_ports=False) == only_https(user)
    enter(user.lab, "control1", f"ping -c 1 -w 20 -I eth0 {user.lab.spec.gateway}")


def test_the_audit_finds_an_open_machine(user: User) -> None:
    """Without the rules, the scan finds the console too. The advised command closes it."""
    enter(user.lab, "host1", "nft flush ruleset")
    assert "172.16.99.1:5901" in scan(user, all_ports=False)["instance"]  # the control VM has the first console
    assert "answers the network of instances at 172.16.99.1. Run site.deploy_cloud" in reasons(user.run("maintenance.audit"))
    well(user.run("site.deploy_cloud"))
    well(user.run("maintenance.audit"))


def test_the_vm_reaches_a_store_on_its_own_machine(user: User) -> None:
    assert well(user.run("site.backup")).exit_code == 3


def test_the_machine_patches_and_reboots_itself(user: User) -> None:
    """It reboots only with reboot=yes. The instance shuts down cleanly and runs again, and a unit finishes the work."""
    lab = user.lab
    enter(lab, "host1", f"{security_updates.ASKS_FOR_A_BOOT}; systemctl reset-failed")
    enter(lab, "control1", "systemctl reset-failed")
    pending = well(user.run("maintenance.patch nodes=host1"))
    assert "VMs: control1; instances: instance1. To reboot host1" in pending.to_json()
    assert openstack(user, "server list -f value -c Status") == "ACTIVE\n"

    # Only a clean shutdown runs this command.
    at_shutdown = "sudo systemd-run -q -p RemainAfterExit=yes -p ExecStop='/bin/touch /var/lib/stopped' true && echo done"
    assert in_instance(user, at_shutdown) == "done\n"
    lab.container("host1").reboot_note.unlink()  # it must boot together with the container of its control VM
    began = time.monotonic()
    assert f"journalctl -u {UNIT}" in well(user.run("maintenance.patch nodes=host1 reboot=yes")).to_json()
    # The container of the control VM did not get the request to shut down.
    wait_for(lambda: not lab.container("host1").running, 600, "the reboot")
    lab.stop("control1")
    lab.start(*NICS)
    connect_containers(lab)

    def journal() -> str:
        return lab.enter("host1", "journalctl", "-u", UNIT, "--no-pager").stdout

    wait_for(lambda: "Deactivated successfully" in journal() or "Failed with result" in journal(), 2400, "the end of the unit")
    assert "Deactivated successfully" in journal(), journal()
    measured(f"from the command to the end of maintenance.resume: {time.monotonic() - began:.0f} s")
    read = "cat kept; sudo head -n 1 /dev/vdb; ls /var/lib/stopped"
    assert in_instance(user, read) == "on the disk\non the volume\n/var/lib/stopped\n"
    assert "noout" not in enter(lab, "host1", "ceph osd dump")
    enter(lab, "host1", f"test ! -e {NOTE_FILE} && test ! -e {UNIT_FILE}")
    assert well(user.run("maintenance.resume")).changed == ()
    assert well(user.run("maintenance.patch nodes=host1 reboot=yes")).changed == ()
    assert well(user.run("site.deploy_cloud")).changed == ()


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
    assert scan(user, all_ports=False) == only_https(user)
