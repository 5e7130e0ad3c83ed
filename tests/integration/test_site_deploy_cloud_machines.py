"""The networks of `init --cloud` grow from one machine to three. Each test continues where the last one ended.

A network namespace at the bridge answers in place of each control VM. A VM without a system shows that libvirt keeps its NIC there.
"""

from __future__ import annotations

import re
import shutil
import subprocess
from dataclasses import dataclass
from importlib import import_module
from typing import TYPE_CHECKING
from unittest.mock import patch

import pytest

from nornir_stack import all_hosts, chain, survey
from nornir_stack.cli.main import main
from nornir_stack.importers import machine
from nornir_stack.inventory import load
from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks.vm.deploy_uplinks import uplink_rules
from nornir_stack.tasks.vm.hypervisor import cloud_machines
from nornir_stack.tasks.vm.hypervisor.install import libvirt
from nornir_stack.tasks.vm.networks import networks
from nornir_stack.tasks.vm.settings import HYPERVISORS
from tests.integration.cloud_lab import TAPS, address, enter, well
from tests.integration.cluster_lab import measured
from tests.integration.conftest import nornir
from tests.integration.logins import create_logins
from tests.integration.scans import neighbour
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir_stack import Chain, Report, Run
    from nornir_stack.lab import Lab

cloud = import_module("nornir_stack.tasks.site.deploy_cloud")
HOSTS = ("host1", "host2", "host3")
IN_A_CONTAINER = """printf '%s\\n' 'security_driver = "none"' 'cgroup_controllers = [ ]' 'namespaces = [ ]' 'remember_owner = 0' \\
    >>/etc/libvirt/qemu.conf"""
STAND_IN = """set -e
ip netns add vm
ip link add to-vm type veth peer name eth1 netns vm
ip link set to-vm master br-data up
ip -n vm address add "172.16.99.$1/24" dev eth1
ip -n vm link set eth1 up
"""
EMPTY_VM = """set -e
echo "<domain type='qemu'><name>empty</name><memory unit='MiB'>16</memory><os><type>hvm</type></os><devices>
<interface type='network'><source network='data'/><target dev='empty0'/></interface></devices></domain>" >/root/vm.xml
virsh define /root/vm.xml
virsh start --paused empty
"""
CONNECT_TO_SSH = ("timeout", "2", "bash", "-c", "exec 3<>/dev/tcp/$0/22")
BRIDGE_MAC = "cat /sys/class/net/br-data/address"
CUT_CABLE = "nft 'add table arp cut; add chain arp cut c { type filter hook input priority 0; }; add rule arp cut c iifname br-data drop'"


@chain("networks of the machines", hosts=HYPERVISORS)
def deploy_networks(run: Run) -> None:
    cloud_machines.connect_machines(run)
    run.stage("hypervisors", [libvirt, networks, uplink_rules], HYPERVISORS)


@dataclass(frozen=True)
class Machines:
    lab: Lab
    folder: Path

    def init(self, name: str, *hosts: str, uplink: str = "bridged") -> None:
        """Write an inventory from the real machines. The login is a user with sudo, with the key of the lab."""
        create_logins(self.lab, *hosts)
        with nornir(self.lab, {"hypervisor": list(hosts)}) as nr:
            for host in nr.inventory.hosts.values():
                host.username = "ops"
            found = {address(self.lab, host): facts for host, facts in survey(nr, machine._read, all_hosts).items()}
        block = f"{self.lab.spec.network[64]}/28" if uplink == "bridged" else "203.0.113.8/29"
        options = ["--name", "shop", "--address", f"ops@{','.join(found)}", "--public-addresses", block]
        options += ["--data-interface", "data0"] if len(hosts) > 1 else ["--uplink", uplink]
        with patch("nornir_stack.cli.init.questions.read_machine", lambda address, _: found[address]):
            assert main(["init", str(self.folder / name), "--cloud", *options, "--memory", "16", "--disk", "30"]) == 0
        defaults = self.folder / name / "inventory/defaults.yaml"
        defaults.write_text(defaults.read_text().replace("    workers:", "    compute_driver: qemu\n    workers:"))

    def deploy(self, name: str, steps: Callable[[], Chain] = deploy_networks, *, dry_run: bool = False) -> Report:
        with load(self.folder / name / "inventory").require().nornir() as nr:
            logins = nornir(self.lab, {"hypervisor": list(HYPERVISORS.resolve(nr.inventory))})
            for host in logins.inventory.hosts.values():
                nr.inventory.hosts[host.name].connection_options = host.connection_options
            return steps().run(nr, dry_run=dry_run)

    def vm_reaches(self, host: str, number: int) -> bool:
        return self.lab.enter(host, "ip", "netns", "exec", "vm", "ping", "-c1", "-w3", f"172.16.99.{number}").returncode == 0


@pytest.fixture(scope="module")
def machines(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Machines:
    lab = boot(*HOSTS, image="cloud", disk_mib=24 << 10, nics={host: {"data0": "data"} for host in HOSTS})
    enter(lab, "host1", IN_A_CONTAINER)
    enter(lab, "host1", TAPS)
    machines = Machines(lab, tmp_path_factory.mktemp("inventories"))
    machines.init("one", "host1")
    machines.init("three", *HOSTS)
    well(machines.deploy("one"))
    enter(lab, "host1", STAND_IN, "11")
    enter(lab, "host1", EMPTY_VM)
    return machines


def test_machines_that_are_too_small_are_refused(machines: Machines) -> None:
    """A real run names both causes at once, and changes nothing."""
    shutil.copytree(machines.folder / "three", machines.folder / "large")
    file = machines.folder / "large/inventory/hosts.yaml"
    file.write_text(re.sub(r"(memory|file_size): \d+G", r"\1: 40000G", file.read_text()))
    report = machines.deploy("large", cloud.deploy_cloud)
    refusal = reasons(report)
    for host in HOSTS:
        assert f"{host}: not enough memory. The VMs need" in refusal
        assert re.search(rf"{host}: the deployment needs .* but only .* are free", refusal)
    assert report.changed == ()
    assert "br-data" not in enter(machines.lab, "host2", "ip link")


def test_the_dry_run_of_the_whole_cloud(machines: Machines) -> None:
    """It plans each machine with its bridge, its VM and its part of Ceph."""
    file = machines.folder / "three/inventory/hosts.yaml"
    for host in HOSTS:
        file.write_text(file.read_text().replace("file_size: 30G", f"disks: [{machines.lab.container(host).attach_disk()}]", 1))
    report = machines.deploy("three", cloud.deploy_cloud, dry_run=True)
    assert well(report).exit_code == 3
    changes = "\n".join(report.changed)
    assert all(f"control{number}" in changes for number in (1, 2, 3))


def test_a_missing_cable_is_named(machines: Machines, monkeypatch: pytest.MonkeyPatch) -> None:
    """The first machine already has its bridge then, with the MAC address that its VM remembers."""
    monkeypatch.setattr(cloud_machines, "PORT_SECONDS", 3)
    enter(machines.lab, "host3", CUT_CABLE)
    enter(
        machines.lab,
        "host1",
        "systemd-run --quiet --unit ping sh -c 'exec ip netns exec vm ping -i 0.2 172.16.99.1 >/root/ping'",
    )
    assert machines.deploy("three", dry_run=True).exit_code == 3
    mac = enter(machines.lab, "host1", BRIDGE_MAC)
    refusal = reasons(machines.deploy("three"))
    enter(machines.lab, "host3", "nft delete table arp cut")
    assert "host3 does not reach host1 and host2 through br-data" in refusal
    assert enter(machines.lab, "host1", BRIDGE_MAC) == mac


def test_the_vms_of_three_machines_reach_each_other(machines: Machines) -> None:
    """The VM on the first machine keeps its link, and a second run changes nothing."""
    well(machines.deploy("three"))
    assert well(machines.deploy("three")).changed == ()
    summary = enter(machines.lab, "host1", "systemctl kill --signal INT ping; sleep 1; cat /root/ping")
    sent, received = map(int, re.findall(r"(\d+) packets transmitted, (\d+) received", summary)[0])
    measured(f"the VM of the first machine lost {sent - received} of {sent} pings, at five a second")
    assert "master br-data" in enter(machines.lab, "host1", "ip link show empty0")
    enter(machines.lab, "host2", STAND_IN, "12")
    assert [machines.vm_reaches("host2", number) for number in (1, 3, 11)] == [True, True, True]


def test_a_neighbour_does_not_reach_the_shared_network(machines: Machines) -> None:
    with neighbour(machines.lab, router=address(machines.lab, "host2")) as run_there:
        run_there(*CONNECT_TO_SSH, address(machines.lab, "host2"))
        with pytest.raises(subprocess.CalledProcessError):
            run_there(*CONNECT_TO_SSH, "172.16.99.2")
        enter(machines.lab, "host2", "ip -n vm route add default via 172.16.99.2")
        with pytest.raises(subprocess.CalledProcessError):
            run_there("ping", "-c1", "-w2", "172.16.99.12")


def test_the_first_machine_returns_after_a_power_cut(machines: Machines) -> None:
    """Its network manager creates the bridge now, and libvirt uses it."""
    machines.lab.kill("host1")
    machines.lab.start("host1")
    wait_for(lambda: machines.vm_reaches("host2", 1), 60, "the bridge of host1")
    enter(machines.lab, "host1", TAPS)
    enter(machines.lab, "host1", "virsh start --paused empty")
    assert "master br-data" in enter(machines.lab, "host1", "ip link show empty0")
    assert well(machines.deploy("three")).changed == ()


def test_an_uplink_with_proxy_arp_becomes_bridged(boot: Callable[..., Lab], tmp_path: Path) -> None:
    """As the refusal of the growth advises. The guest keeps its public address, and the router becomes its gateway."""
    lab = boot("host1", "router", image={"host1": "cloud", "router": "base"}, disk_mib=24 << 10)
    enter(lab, "host1", IN_A_CONTAINER)
    enter(lab, "host1", TAPS)
    alone = Machines(lab, tmp_path)
    alone.init("one", "host1", uplink="proxy_arp")
    well(alone.deploy("one"))
    enter(lab, "host1", STAND_IN.replace("br-data", "br-public").replace("172.16.99.$1/24", "203.0.113.10/29"))
    enter(lab, "host1", EMPTY_VM.replace("'data'", "'public'"))

    file = tmp_path / "one/inventory/hosts.yaml"
    text = file.read_text().replace("mode: proxy_arp", "mode: bridged")
    file.write_text(text)
    assert "give the network public 'mode: bridge'" in reasons(alone.deploy("one"))
    file.write_text(text.replace("mode: route, bridge: br-public, address: 203.0.113.9", "mode: bridge, bridge: br-public"))
    static = "static: {control1: 203.0.113.10}"
    assert static in reasons(alone.deploy("one", cloud.deploy_cloud, dry_run=True))
    defaults = file.with_name("defaults.yaml")
    defaults.write_text(defaults.read_text().replace("kind: public", f"kind: public\n      {static}"))
    assert well(alone.deploy("one", dry_run=True)).exit_code == 3
    well(alone.deploy("one"))
    assert well(alone.deploy("one")).changed == ()

    assert "203.0.113.9" not in enter(lab, "host1", "ip address")
    assert "empty0" in enter(lab, "host1", "ls /sys/class/net/br-public/brif")
    enter(lab, "router", "ip address add 203.0.113.9/29 dev host0")
    enter(lab, "host1", "ip netns exec vm ping -c1 -w20 203.0.113.9")
