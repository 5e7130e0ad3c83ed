"""Two VMs with Debian's kernel carry the tunnels of OVN, and QEMU records the cable between them. The tests build on each other.

A network namespace on each VM stands in for an instance.
"""

import shlex
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from uuid import uuid4

import pytest
from nornir.core import Nornir
from nornir.core.configuration import Config, LoggingConfig
from nornir.core.inventory import ConnectionOptions, Defaults, Group, Groups, Host, Hosts, Inventory, ParentGroups

from nornir_stack import Chain, Node, Run, Secret, Stage, chain, hosts, role
from nornir_stack.connections.plugins import register_connections
from nornir_stack.execution.runner import StackRunner
from nornir_stack.lab.host_system import run as run_here
from nornir_stack.lab.host_system import wait_for
from nornir_stack.lab.keys import create_key_pair
from nornir_stack.tasks.openstack.conversion import way_back
from nornir_stack.tasks.openstack.neutron import tunnel_encryption
from nornir_stack.tasks.openstack.neutron.tunnel_encryption import TUNNELS_UNIT, encrypt_tunnels
from nornir_stack.tasks.openstack.status.broken_units import Fault, read_broken_units
from nornir_stack.tasks.openstack.status.expected_units import optional_units
from tests.integration.hypervisors import problem
from tests.vm import image, qemu

PACKAGES = ("ovn-central", "ovn-host", "openvswitch-switch", "wireguard-tools", "apparmor", "linux-sysctl-defaults")
SAVE = "/root/save"  # as a conversion makes it
DATA = """[Match]
Name=eth1
[Network]
Address=172.16.1.{number}/24
"""
CENTRAL = """set -e
ovn-sbctl set-connection ptcp:6642
ovn-nbctl ls-add tenant
for n in 1 2; do ovn-nbctl lsp-add tenant port$n -- lsp-set-addresses port$n "02:00:00:00:00:0$n 10.1.0.$n"; done
"""
CHASSIS = """set -e
ovs-vsctl set Open_vSwitch . external_ids:system-id=node{number} external_ids:ovn-remote=tcp:172.16.1.1:6642 \
    external_ids:ovn-encap-type=geneve external_ids:ovn-encap-ip=172.16.1.{number}
"""
# 1442 is the MTU that Neutron gives a network with Geneve.
INSTANCE = """set -e
ip netns add instance
ip link add tap type veth peer name eth0 netns instance
ip link set tap up
ip -n instance link set eth0 address 02:00:00:00:00:0{number} mtu 1442 up
ip -n instance address add 10.1.0.{number}/24 dev eth0
ovs-vsctl wait-until bridge br-int -- --may-exist add-port br-int tap -- set interface tap external_ids:iface-id=port{number}
"""
PORTS_UNIT = "systemd-run --unit=nornir-stack-ports --remain-after-exit true"  # the way back restarts the firewall
BLOCK = "nft 'add table ip wall; add chain ip wall in { type filter hook input priority 0; }; add rule ip wall in udp dport 6181 drop'"


@chain("tunnels", hosts=role("compute"))
def tunnels(run: Run, *, lost: tuple[str, ...] = ()) -> None:
    encrypt_tunnels(run, lost=lost)


def broken_units(task):
    node = Node(task)
    return node.result(read_broken_units(node, optional_units(), required=()).broken)


@dataclass
class Site:
    nr: Nornir
    vms: dict[int, qemu.RunningVm]
    cable: Path

    def encrypt(self, **arguments):
        report = tunnels(**arguments).run(self.nr)
        assert not report.exit_code, problem(report)
        return report

    def send(self) -> tuple[bool, bool]:
        """Send a packet of the full size. Return whether it was answered, and whether the cable showed its content."""
        mark = uuid4().bytes
        ping = f"ip netns exec instance ping -c 1 -W 5 -M do -s 1414 -p {mark.hex()} 10.1.0.2; :"
        return " 1 received" in self.vms[1].read(ping), mark in self.cable.read_bytes()

    def assert_encrypted(self) -> None:
        assert self.send() == (True, False)


def build_vm(folder: Path, tree: Path, number: int, cable: str) -> qemu.VmSpec:
    folder.mkdir()
    authorized, host_key = create_key_pair(folder / "id"), create_key_pair(folder / "host_key")
    with image.overlay_mount(tree, folder / "overlay") as root:
        image.write_vm_files(
            root, f"node{number}", qemu.ADDRESS, authorized=authorized, host_key=(folder / "host_key").read_text()
        )
        (root / "etc/systemd/network/20-data.network").write_text(DATA.format(number=number))
        (root / "etc/openvswitch/system-id.conf").write_text(f"node{number}\n")
        image.write_disk(root, folder / "disk", free_mib=256)
    devices = ("-netdev", cable, "-device", f"virtio-net-pci,netdev=cable,romfile=,mac=52:54:00:79:00:0{number}")
    devices += ("-action", "reboot=reset")
    if number == 1:
        devices += ("-object", f"filter-dump,id=listener,netdev=cable,file={folder.parent / 'cable'}")
    files = (tree / "vmlinuz", tree / "initrd.img", folder / "disk", folder / "console", folder / "id")
    return qemu.VmSpec(*files, host_key, "tcg", cpus=1, memory_mib=768, devices=devices)


def nornir_for(vms) -> Nornir:
    register_connections()
    defaults = Defaults(data={"openstack": {"secret": Secret(literal=uuid4().hex)}})
    groups, nodes = Groups(compute=Group("compute", defaults=defaults)), Hosts()
    for number, vm in vms.items():
        extras = {"known_hosts": str(vm.known_hosts), "client_keys": [str(vm.identity)], "config": [], "connect_timeout": 90}
        nodes[f"node{number}"] = Host(
            f"node{number}",
            hostname="127.0.0.1",
            port=vm.port,
            username="root",
            groups=ParentGroups(groups.values()),
            data={"openstack": {"address": f"172.16.1.{number}"}},
            connection_options={"ssh": ConnectionOptions(extras=extras)},
            defaults=defaults,
        )
    return Nornir(Inventory(nodes, groups, defaults), Config(logging=LoggingConfig(enabled=False)), runner=StackRunner(2))


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    folder, tree = tmp_path_factory.mktemp("tunnels"), image.build_vm_tree("trixie", PACKAGES, print)
    ports = {1: qemu.free_port(), 2: qemu.free_port()}
    cables = {n: f"socket,id=cable,localaddr=127.0.0.1:{ports[n]},udp=127.0.0.1:{ports[3 - n]}" for n in ports}
    specs = [build_vm(folder / f"node{number}", tree, number, cable) for number, cable in cables.items()]
    with ExitStack() as stack:
        pool = stack.enter_context(ThreadPoolExecutor())  # QEMU ends with the thread that has started it
        vms = dict(zip(ports, pool.map(lambda spec: stack.enter_context(spec.boot()), specs), strict=True))
        for vm in vms.values():
            vm.read(f"systemctl is-system-running --wait; mkdir {SAVE} && cp -a /etc {SAVE} && touch {SAVE}/units")
        vms[1].read(CENTRAL)
        for number, vm in vms.items():
            vm.read((CHASSIS + INSTANCE).format(number=number))
        site = Site(stack.enter_context(nornir_for(vms)), vms, folder / "cable")
        wait_for(lambda: site.send() == (True, True), 180, "an answer in clear text")
        yield site


def test_a_dry_run_changes_nothing(site) -> None:
    report = tunnels().run(site.nr, dry_run=True)
    assert report.exit_code == 3, problem(report)
    assert site.vms[1].read("ls /etc/wireguard") == ""


def test_a_closed_port_cuts_no_instance_off(site, monkeypatch) -> None:
    monkeypatch.setattr(tunnel_encryption, "_CONNECT_SECONDS", 5.0)
    site.vms[2].read(BLOCK)
    assert "node1: WireGuard gets no answer from node2. Open UDP port 6181" in problem(tunnels().run(site.nr))
    site.vms[2].read("nft delete table ip wall")
    assert site.send() == (True, True)


def test_the_tunnels_are_encrypted_without_a_lost_packet(site) -> None:
    site.vms[1].read("systemd-run --unit=ping ip netns exec instance ping -q -i 0.2 10.1.0.2")
    assert site.encrypt().changed
    site.assert_encrypted()
    summary = site.vms[1].read(
        "systemctl kill --signal=INT ping; sleep 3; journalctl --unit=ping --output=cat --grep=transmitted"
    )
    sent, received = (int(part.split()[0]) for part in summary.split(",")[:2])
    assert sent - received <= 1  # the last one may be on its way
    assert not site.encrypt().changed


def test_a_stream_passes_a_strict_filter_whole(site) -> None:
    for vm in site.vms.values():
        vm.read("sysctl net.ipv4.conf.all.rp_filter=1")
    site.vms[2].read("systemd-run --unit=sink ip netns exec instance sh -c 'nc -l 5000 | sha256sum >/run/sum'")
    stream = "head -c 8M /dev/urandom >/run/data; sleep 2; ip netns exec instance nc -N 10.1.0.2 5000 </run/data"
    sent = site.vms[1].read(f"set -e; {stream}; sha256sum </run/data")
    wait_for(lambda: site.vms[2].read("cat /run/sum") == sent, 30, "the same checksum")


def test_a_restart_of_networkd_keeps_the_routes(site) -> None:
    site.vms[1].read("systemctl restart systemd-networkd && networkctl reconfigure eth1 && sleep 5")
    site.assert_encrypted()


def test_without_wireguard_nothing_is_sent(site) -> None:
    site.vms[1].read(f"systemctl stop {TUNNELS_UNIT}")
    assert site.send() == (False, False)
    report = Chain("status", Stage("units", [broken_units], hosts("node1"))).run(site.nr)
    assert report.value(broken_units, "node1") == {TUNNELS_UNIT: Fault.STOPPED}
    assert site.encrypt().changed == (f"connect tunnels node1: systemctl start -- {TUNNELS_UNIT}",)
    site.assert_encrypted()


def test_after_a_failed_start_nothing_is_sent(site) -> None:
    site.vms[1].read(f"systemctl stop {TUNNELS_UNIT}; ip route flush table 6181; echo damaged >/etc/wireguard/ns-tunnels.conf")
    site.vms[1].read(f"! systemctl start {TUNNELS_UNIT}")
    assert site.send() == (False, False)
    site.encrypt()
    site.assert_encrypted()


def test_a_new_secret_gives_new_keys(site) -> None:
    old = {vm.read("wg show ns-tunnels private-key") for vm in site.vms.values()}
    site.nr.inventory.defaults.data["openstack"] = {"secret": Secret(literal=uuid4().hex)}
    report = site.encrypt()
    new = {vm.read("wg show ns-tunnels private-key") for vm in site.vms.values()}
    assert len(old | new) == 4
    assert not any(key.strip() in report.to_json() for key in old | new)
    site.assert_encrypted()


def test_a_lost_node_is_routed_until_it_leaves_the_inventory(site) -> None:
    nodes = site.nr.inventory.hosts
    nodes["node3"] = Host("node3", hostname="172.16.1.3", groups=nodes["node1"].groups, defaults=site.nr.inventory.defaults)
    site.vms[2].read("echo 172.16.1.3 >>/etc/nornir-stack/tunnel-peers")
    site.encrypt(lost=("node3",))
    assert "dev ns-tunnels" in site.vms[1].read("ip route get 172.16.1.3 ipproto udp dport 6081")
    del nodes["node3"]
    site.encrypt()
    assert "172.16.1.3" not in site.vms[1].read("ip route show table all; wg show")
    site.assert_encrypted()


def test_a_boot_encrypts_before_open_vswitch_starts(site) -> None:
    vm, boot_id = site.vms[2], "cat /proc/sys/kernel/random/boot_id"
    old = vm.read(boot_id)
    vm.stream("systemctl reboot")
    wait_for(lambda: run_here(*vm.ssh(boot_id), check=False) not in {"", old}, 600, "the reboot")
    vm.read(f"systemctl is-system-running --wait; {INSTANCE.format(number=2)}")
    wait_for(lambda: site.send() == (True, False), 120, "an encrypted answer")
    encrypted = vm.read(f"systemctl show --value --property=ActiveEnterTimestampMonotonic {TUNNELS_UNIT}")
    switched = vm.read("systemctl show --value --property=InactiveExitTimestampMonotonic ovs-vswitchd")
    assert 0 < int(encrypted) < int(switched)


def test_a_conversion_that_goes_back_leaves_working_tunnels(site) -> None:
    for vm in site.vms.values():
        vm.read(f"{PORTS_UNIT}; sh -c {shlex.quote(way_back._RESTORE_FILES)} sh {SAVE}")
        assert vm.read(f"systemctl list-unit-files --no-legend {TUNNELS_UNIT}; :") == ""
    assert site.send() == (True, True)
